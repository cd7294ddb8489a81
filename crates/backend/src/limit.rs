//! The limit of one hold (`maxHold`, `extend()`), and the leases that keep within it. No clock is read here.
//!
//! On most servers the limit is only a moment at which the runtime releases the hold. Where [each hold expires by itself](crate::BackendTerms::expires_holds),
//! the limit is *stored*: a message asks for a *span* that ends with the limit, in place of the `ttl`, so a crash frees the lock by then.
//!
//! Messages can overtake each other, so an ordinary message must never replace a longer span at the server with a shorter one. Only a *shortening* does:
//! the message that follows a lowered limit. It may undo any other message that is sent before its answer arrives. So the answer to that other
//! message is no *proof*: it does not show how long the server keeps the hold, and does not extend the lease.
//!
//! If the answer to a shortening is lost, `extend()` fails, and the hold cannot be extended past the lowered limit.

use ipc_mutex_core::lease::{Lease, LeaseConfig};
use ipc_mutex_core::time::Moment;
use std::cell::Cell;
use std::time::Duration;

/// A shorter limit is raised to this, because a grant needs time to reach its caller. JavaScript's own timer ends a hold whose limit is shorter.
const SHORTEST_LIMIT: Duration = Duration::from_millis(250);
/// The shortest span of a grant with [`MaxHold::Announced`]. That limit starts some time after the grant, and the hold may need renewals until then.
const SHORTEST_INTERIM: Duration = Duration::from_secs(1);
/// If a lease ends within this time before the limit, the loss is blamed on the limit, and not on a failed renewal. A lease counts from when its
/// request was sent, but the limit counts from when the grant arrived. So a lease of the limit's length ends one round trip before the limit.
const NEARLY: Duration = Duration::from_millis(100);
const NEVER: Moment = Moment(u64::MAX);

/// The limit that a request comes with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MaxHold {
    FromGrant(Duration),
    /// The limit does not start with the grant. The caller will [set](Limit::set) it later, for example once it holds all of several names.
    Announced(Duration),
}

/// See the module's comment.
#[derive(Debug)]
pub struct Limit {
    asked: Option<MaxHold>,
    lease: Lease,
    is_stored: bool,
    grant_span: Cell<Duration>,
    /// When the limit ends the hold, and the length that the limit was set to.
    end: Cell<Option<(Moment, Duration)>>,
    /// The latest end of a lease that any message may have given.
    promised: Cell<Moment>,
    /// When to renew the present lease, if it is shorter than the `ttl`.
    renew_short_at: Cell<Option<Moment>>,
    /// When the last shortening was answered. Any other message sent before then is no proof. [`NEVER`] while a shortening is unanswered.
    proofs_from: Cell<Moment>,
    /// How many shortenings the server has answered.
    shortenings: Cell<u64>,
    /// How many answers have confirmed the lease.
    proofs: Cell<u64>,
}

impl Limit {
    pub fn new(lease: Lease, asked: Option<MaxHold>, is_stored: bool) -> Self {
        let span = match asked.filter(|_| is_stored) {
            Some(MaxHold::FromGrant(length)) => length.max(SHORTEST_LIMIT),
            Some(MaxHold::Announced(length)) => length.max(SHORTEST_INTERIM),
            None => Duration::MAX,
        };
        Self {
            asked,
            is_stored,
            grant_span: Cell::new(span.min(lease.terms.ttl)),
            lease,
            end: Cell::new(None),
            promised: Cell::new(Moment(0)),
            renew_short_at: Cell::new(None),
            proofs_from: Cell::new(Moment(0)),
            shortenings: Cell::new(0),
            proofs: Cell::new(0),
        }
    }

    pub fn asked(&self) -> Option<MaxHold> {
        self.asked
    }

    /// For how long the server is to grant the lock. Whole milliseconds.
    pub fn grant_span(&self) -> Duration {
        self.grant_span.get()
    }

    /// Whether a grant whose lease counts from `sent` is recent enough to use. A grant for less than the `ttl` must have more than half its span left:
    /// it needs time for the renewal that extends its lease to the limit.
    pub fn is_fresh(&self, sent: Moment, now: Moment) -> bool {
        match self.grant_span() {
            span if span < self.lease.terms.ttl => now < sent + span / 2,
            _ => now < self.lease.terms.valid_until(sent),
        }
    }

    /// Makes further attempts ask for the whole `ttl`, because a grant for less may expire before it arrives. A shortening then follows the grant.
    pub fn ask_for_ttl(&self) {
        self.grant_span.set(self.lease.terms.ttl);
    }

    /// Begins the lease and the limit with a grant that counts from `sent`. Returns `false` if the grant is too old.
    pub fn begin(&self, sent: Moment, now: Moment) -> bool {
        let terms = self.terms(self.grant_span());
        if !self.is_fresh(sent, now) || !self.lease.begin_until(terms.valid_until(sent.min(now)), now) {
            return false;
        }
        self.promised.set(terms.valid_until(now));
        self.plan_renewal(terms, sent);
        self.restart(now);
        true
    }

    /// Counts the request's own limit from `now`.
    pub fn restart(&self, now: Moment) {
        if let Some(MaxHold::FromGrant(length)) = self.asked {
            self.set(Some(length), now);
        }
    }

    /// Sets the limit: the hold ends `length` from `now`, or never. A stored limit may cut the lease short.
    pub fn set(&self, length: Option<Duration>, now: Moment) {
        self.end.set(length.map(|length| (self.end_of(length, now), length)));
        if let Some(end) = self.end().filter(|_| self.is_too_long())
            && self.lease.cut_short(end)
        {
            self.renew_short_at.set(Some(now));
        }
    }

    /// Whether a limit of `length` from `now` would need a shortening.
    pub fn would_shorten(&self, length: Duration, now: Moment) -> bool {
        self.is_stored && self.end_of(length, now) < self.promised.get()
    }

    /// When a limit of `length` from `now` ends the hold. With a stored limit, the holder gives up before the server's expiry, by the same margin for clock
    /// drift as with any lease ([`LeaseConfig::valid_until`]).
    fn end_of(&self, length: Duration, now: Moment) -> Moment {
        let ttl = length.max(SHORTEST_LIMIT);
        match self.is_stored {
            true => LeaseConfig {
                ttl,
                ..self.lease.terms
            }
            .valid_until(now),
            false => now + ttl,
        }
    }

    /// When the limit ends the hold.
    pub fn end(&self) -> Option<Moment> {
        self.end.get().map(|(end, _)| end)
    }

    /// The length of the limit, if `now` is past the limit or [nearly](NEARLY) so. The limit is then the reason why the hold ends.
    pub fn reached(&self, now: Moment) -> Option<Duration> {
        let (end, length) = self.end.get()?;
        (now + NEARLY >= end).then_some(length)
    }

    /// Whether the present lease is shorter than the `ttl`. Then [`Self::renewal_due`] alone says when to renew it.
    pub fn is_short(&self) -> bool {
        self.renew_short_at.get().is_some()
    }

    /// When the server needs a message because of the limit.
    pub fn renewal_due(&self) -> Option<Moment> {
        if self.needs_shortening() {
            return Some(Moment(0));
        }
        self.renew_short_at.get().filter(|_| !self.lasts_until(self.end()))
    }

    /// Makes the renewal of a [short](Self::is_short) lease due `now` at the latest.
    pub fn hurry(&self, now: Moment) {
        self.renew_short_at.update(|due| due.map(|due| due.min(now)));
    }

    /// Whether the server's expiry agrees with a limit that ends at `end`, or with the present limit if that ends sooner.
    /// It agrees if the lease has the whole `ttl` or reaches that limit, and no shortening is needed or unanswered.
    pub fn is_in_force(&self, end: Option<Moment>) -> bool {
        self.covers(end) && !self.is_too_long() && self.proofs_from.get() != NEVER
    }

    /// Returns an [`Extension`], which tells when the server has confirmed the limit that was just [set](Self::set).
    pub fn extension(&self) -> Extension {
        Extension {
            end: self.end(),
            earlier_shortenings: self.shortenings.get() + u64::from(self.proofs_from.get() == NEVER),
        }
    }

    /// Grows with each answer that confirms the lease or ends a shortening. A failure or a refused renewal leaves it unchanged.
    pub fn progress(&self) -> u64 {
        self.proofs.get() + self.shortenings.get()
    }

    fn covers(&self, end: Option<Moment>) -> bool {
        !self.is_short() || self.lasts_until(end) || self.lasts_until(self.end())
    }

    fn lasts_until(&self, end: Option<Moment>) -> bool {
        end.is_some() && self.lease.valid_until() >= end
    }

    fn is_too_long(&self) -> bool {
        self.is_stored && self.end().is_some_and(|end| end < self.promised.get())
    }

    pub fn needs_shortening(&self) -> bool {
        self.is_too_long() && self.proofs_from.get() != NEVER
    }

    /// The span for a renewal of the hold that is about to be sent.
    pub fn next_span(&self, now: Moment) -> Duration {
        let terms = self.lease.terms;
        let span = self.end().map_or(terms.ttl, |end| terms.span_for(end.since(now)));
        let until = self.within_limit(self.terms(span).valid_until(now));
        self.promised.update(|promised| promised.max(until));
        span
    }

    /// A renewal for `span` that left at `sent` has found the hold.
    pub fn confirm(&self, span: Duration, sent: Moment, now: Moment) {
        if sent >= self.proofs_from.get() {
            self.prove(span, sent, now);
        }
    }

    /// As [`Self::confirm`], for a message that no shortening can undo, such as the last shortening itself.
    pub fn prove(&self, span: Duration, sent: Moment, now: Moment) {
        let terms = self.terms(span);
        let until = terms.valid_until(sent.min(now));
        let within = self.within_limit(until);
        if self.lease.confirm_until(within, now) {
            self.proofs.update(|count| count + 1);
            self.plan_renewal(terms, sent);
            if within < until {
                self.renew_short_at.update(|due| due.or(Some(sent + terms.renew_every)));
            }
        }
    }

    /// The span for a shortening that is about to be sent. Without [an answer](Self::shortened), the hold never outlasts its present lease.
    pub fn begin_shortening(&self, now: Moment) -> Duration {
        self.proofs_from.set(NEVER);
        self.promised.set(Moment(0));
        self.next_span(now)
    }

    /// The server has answered the shortening.
    pub fn shortened(&self, now: Moment) {
        self.proofs_from.set(now);
        self.shortenings.update(|count| count + 1);
    }

    fn plan_renewal(&self, terms: LeaseConfig, sent: Moment) {
        let is_short = terms.ttl < self.lease.terms.ttl;
        self.renew_short_at.set(is_short.then(|| sent + terms.renew_every));
    }

    fn within_limit(&self, until: Moment) -> Moment {
        self.end()
            .filter(|_| self.is_stored)
            .map_or(until, |end| until.min(end))
    }

    fn terms(&self, span: Duration) -> LeaseConfig {
        self.lease.terms.shortened(span)
    }
}

/// One call of `extend()`. Later calls may replace its limit faster than the server answers, so it does not wait for the newest limit.
#[derive(Debug)]
pub struct Extension {
    /// The earliest end that the limit was seen to have since the call.
    end: Option<Moment>,
    /// How many shortenings were sent before the call.
    earlier_shortenings: u64,
}

impl Extension {
    /// Whether the server has confirmed this call's limit, or one that has replaced it.
    pub fn check(&mut self, limit: &Limit) -> bool {
        self.end = self.end.into_iter().chain(limit.end()).min();
        let is_shortened = limit.shortenings.get() > self.earlier_shortenings;
        limit.is_in_force(self.end) || is_shortened && limit.covers(self.end)
    }
}

#[cfg(test)]
mod tests;

//! One request of this process, from its first `acquire` until its entry is gone.

use super::format::{Entry, Place};
use super::plan::Arrival;
use super::session::Session;
use super::tickets::Ticket;
use super::view::{OwnEntries, View};
use super::waiting::crowd::Demand;
use ipc_mutex_backend::{AcquireError, Attempt, Event, Grant, Info, LockRequest, Released};
use ipc_mutex_core::error::{Error, Kind, Result};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::oneshot::{self, Receiver, Sender};

pub type Answer = Result<Grant, AcquireError>;

enum State {
    /// No call is under way. The entry, if there is one, keeps its place.
    Idle,
    Acquiring {
        caller: Sender<Answer>,
        /// Whether an exchange has begun since the call. An older view answers nothing.
        is_current: bool,
    },
    /// Without a caller after a failure, until the runtime calls again.
    Releasing(Option<Sender<Result<Released>>>),
    Done,
}

pub struct Claim {
    pub request: Rc<LockRequest>,
    pub number: u64,
    state: State,
    ticket: Option<Ticket>,
    /// Whether the runtime has a grant, and has not heard of its loss.
    is_granted: bool,
    /// Whether this is the try of a job, which must not take a dead holder for a run.
    is_job: bool,
    /// Whether the last plan has left the request outside the record.
    is_deferred: bool,
    /// Whether no renewal has checked the hold yet.
    is_new: bool,
}

impl Claim {
    pub fn new(request: Rc<LockRequest>, number: u64, is_job: bool) -> Self {
        Self {
            request,
            number,
            state: State::Idle,
            ticket: None,
            is_granted: false,
            is_job,
            is_deferred: false,
            is_new: true,
        }
    }

    pub fn acquire(&mut self) -> Receiver<Answer> {
        let (caller, answer) = oneshot::channel();
        (self.state, self.is_granted) = (
            State::Acquiring {
                caller,
                is_current: false,
            },
            false,
        );
        answer
    }

    pub fn release(&mut self) -> Receiver<Result<Released>> {
        let (caller, answer) = oneshot::channel();
        self.state = State::Releasing(Some(caller));
        answer
    }

    pub fn is_acquiring(&self) -> bool {
        matches!(&self.state, State::Acquiring { caller, .. } if !caller.is_closed())
    }

    /// Whether a call waits for its answer.
    pub fn is_pending(&self) -> bool {
        self.is_acquiring() || matches!(self.state, State::Releasing(Some(_)))
    }

    pub fn needs_exchange(&self) -> bool {
        self.is_acquiring() && !self.is_deferred && matches!(self.state, State::Acquiring { is_current: false, .. })
    }

    /// Whether the caller has waited since before the last exchange began.
    pub fn awaits_exchange(&self) -> bool {
        self.is_acquiring() && matches!(self.state, State::Acquiring { is_current: true, .. })
    }

    pub fn is_holding(&self) -> bool {
        self.is_granted && matches!(self.state, State::Idle)
    }

    pub fn is_deferred(&self) -> bool {
        self.is_deferred && self.is_acquiring()
    }

    pub fn add_to(&self, demand: &mut Demand) {
        let is_waiter = self.request.attempt == Attempt::Wait;
        demand.holds += usize::from(self.is_holding());
        demand.releases += usize::from(matches!(self.state, State::Releasing(Some(_))));
        demand.waiters += usize::from(self.is_acquiring() && is_waiter);
        demand.has_backlog |= self.is_deferred();
        demand.is_pressing |= self.is_acquiring() && !is_waiter;
    }

    pub fn wants_entry(&self) -> bool {
        matches!(self.state, State::Idle | State::Acquiring { .. })
    }

    pub fn is_done(&self) -> bool {
        matches!(self.state, State::Done)
    }

    /// The entry to write, with a new ticket, unless the record has a valid one.
    pub fn arrival(&mut self, session: &Session, own: &OwnEntries) -> Option<Arrival> {
        self.is_deferred = false;
        if !self.is_acquiring() || matches!(self.valid_entry(own), Some((Place::Held | Place::Queued, _))) {
            return None;
        }
        let ticket = self.ticket.insert(session.tickets.issue()).number;
        let info = Info::of(&self.request, &session.context.identity);
        let entry = Entry::new(&session.id(), self.number, ticket, session.terms.ttl, info);
        Some(Arrival {
            attempt: self.request.attempt,
            entry,
        })
    }

    /// An exchange leaves now, and may store these entries.
    pub fn exchange_begins(&mut self, written: &OwnEntries) {
        if let State::Acquiring { is_current, .. } = &mut self.state {
            *is_current = true;
            self.request.restarted();
        }
        if written.contains_key(&self.number) {
            self.request.sent();
        }
    }

    /// Answers the call if `view` does. `replaced` has the entries of the record that this process has just swapped out.
    pub fn observe(&mut self, session: &Session, view: &View, own: &OwnEntries, replaced: &OwnEntries) {
        let place = self.place(own);
        match self.state {
            State::Acquiring { is_current: true, .. } => self.observe_acquiring(view, own),
            State::Releasing(_) if place.is_none() => self.released(match self.place(replaced) {
                Some(Place::Held) => Released::Freed,
                _ => Released::NotHeld,
            }),
            _ if self.is_granted && place != Some(Place::Held) => self.lose(session, place),
            _ => {}
        }
    }

    /// The number of a new hold's ticket, if that is sealed. Only one caller gets it.
    pub fn take_replaceable_ticket(&mut self) -> Option<u64> {
        let ticket = self
            .ticket
            .as_ref()
            .filter(|ticket| self.is_holding() && ticket.is_sealed())?;
        std::mem::take(&mut self.is_new).then_some(ticket.number)
    }

    /// Takes the hold's new ticket out of `by_old_number`.
    pub fn replace_ticket(&mut self, by_old_number: &mut BTreeMap<u64, Ticket>) {
        if self.is_holding()
            && let Some(new) = self.ticket.as_ref().and_then(|old| by_old_number.remove(&old.number))
        {
            self.ticket = Some(new);
        }
    }

    /// Extends or ends a hold, by a read that began after its grant.
    pub fn verify(&mut self, session: &Session, view: &View, own: &OwnEntries) {
        self.is_new = false;
        match (self.place(own), self.grant(view, own)) {
            (_, Some(grant)) => self.request.confirmed(grant.leased_at),
            (Some(Place::Held), None) if self.ticket.as_ref().is_some_and(Ticket::is_sealed) => {
                self.is_granted = false;
                let cause = "the server's clock has jumped ahead, or the heartbeat of this process was deleted";
                session
                    .context
                    .lose(&self.request, "another process took it for expired", Some(cause.into()));
            }
            // The ticket has lapsed, and the runtime's lease with it.
            (Some(Place::Held), None) => {}
            (place, None) => self.lose(session, place),
        }
    }

    /// The plan has found the lock busy. If all who keep it busy are overdue, a job asks again after `pause`.
    pub fn refuse(&mut self, pause: Option<Duration>) {
        match pause.filter(|_| self.is_job) {
            _ if self.needs_exchange() => {}
            Some(pause) => self.answer(Err(AcquireError::Withheld(pause)), State::Idle),
            None => self.answer(Err(AcquireError::Busy), State::Done),
        }
    }

    /// The plan has left the request outside, behind the entries of this process. That needs no exchange.
    pub fn defer(&mut self) {
        (self.is_deferred, self.ticket) = (true, None);
        self.request.queued();
    }

    /// An exchange has failed. The runtime decides whether to call again.
    pub fn fail(&mut self, error: &Error) {
        match &mut self.state {
            State::Acquiring { .. } => self.answer(Err(error.clone().into()), State::Idle),
            State::Releasing(caller) => {
                // If only renewals get through, the next one frees the lock.
                self.ticket = None;
                if let Some(caller) = caller.take() {
                    let _ = caller.send(Err(error.clone()));
                }
            }
            State::Idle | State::Done => {}
        }
    }

    fn observe_acquiring(&mut self, view: &View, own: &OwnEntries) {
        let is_thief = self.request.attempt == Attempt::Steal;
        if let Some(grant) = self.grant(view, own) {
            self.is_granted = self.is_acquiring();
            return self.answer(Ok(grant), State::Idle);
        }
        let foreign = view.record.is_foreign().then(|| {
            let name = self.request.name();
            Error::new(
                Kind::Server,
                format!("the record of lock \"{name}\" is damaged, or of a later release"),
            )
        });
        match (self.place(own), foreign) {
            (Some(Place::Queued), _) => self.request.queued(),
            (Some(Place::Robbed), _) if is_thief => self.answer(Err(AcquireError::Busy), State::Idle),
            (_, Some(error)) if is_thief => self.answer(Err(AcquireError::Fatal(error)), State::Idle),
            (_, cause) => self.request.explain(cause),
        }
    }

    fn grant(&self, view: &View, own: &OwnEntries) -> Option<Grant> {
        let (_, entry) = self.valid_entry(own).filter(|(place, _)| *place == Place::Held)?;
        // A theft may have come right after the exchange left.
        let leased_at = self.ticket.as_ref()?.proven_at()?.min(view.sent);
        Some(Grant {
            token: entry.token,
            leased_at,
        })
    }

    fn place(&self, own: &OwnEntries) -> Option<Place> {
        own.get(&self.number).map(|(place, _)| *place)
    }

    fn valid_entry<'a>(&self, own: &OwnEntries<'a>) -> Option<(Place, &'a Entry)> {
        let ticket = self.ticket.as_ref().filter(|ticket| ticket.proven_at().is_some())?;
        own.get(&self.number)
            .copied()
            .filter(|(_, entry)| entry.ticket == ticket.number)
    }

    fn lose(&mut self, session: &Session, place: Option<Place>) {
        self.is_granted = false;
        match (&self.state, place) {
            (State::Releasing(_), Some(Place::Robbed)) => self.request.robbed(),
            (State::Releasing(_), _) => self.request.ended(),
            _ => {}
        }
        match place {
            Some(Place::Robbed) => session.context.tell(Event::Stolen(self.request.owner.clone())),
            _ => session.context.lose(&self.request, "the server no longer has it", None),
        }
    }

    // A caller that has given up calls `release` next, so it needs no answer.
    fn answer(&mut self, answer: Answer, next: State) {
        if let State::Acquiring { caller, .. } = std::mem::replace(&mut self.state, next) {
            let _ = caller.send(answer);
        }
    }

    fn released(&mut self, outcome: Released) {
        if let State::Releasing(Some(caller)) = std::mem::replace(&mut self.state, State::Done) {
            let _ = caller.send(Ok(outcome));
        }
    }
}

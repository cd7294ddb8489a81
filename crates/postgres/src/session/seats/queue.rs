//! Who gets the next seat, and when. Seats under a hard cap go first come, first served.
//!
//! A request *may be nested* in a hold if it arrived after that hold's grant: the holder may have made it, and may release only once it is served.
//!
//! Under a soft cap, every second seat goes to a request that may be nested in the oldest hold. Otherwise a nested request would wait behind the whole
//! queue while its outer hold keeps a server session, and the outer holds of several processes would fill the pooler's pool.
//!
//! When held locks have all seats, a soft cap gives out *extra* seats, because the holders may wait for nested locks, or never release. An extra seat serves
//! one request. It goes to a request that may be nested in the youngest hold: any other request could take a nested lock too, and need yet another seat.
//! Each extra seat doubles the wait for the next, because holds use up the server sessions that the application's own queries need.
//!
//! A hold beyond the cap never keeps the pool's last session: a waiting call goes on waiting, and a try fails with `ERR_CONNECT`. Nesting is only
//! guessed, so under lasting overload outer holds can still fill the pool.

use crate::options::HoldLimit;
use ipc_mutex_backend::Attempt;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The first and the longest wait for an extra seat, for a request that may be nested.
const NESTED: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];
/// The same for the head of the queue.
const HEAD: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(30)];
/// The longest wait for an extra seat, for a try while other tries wait too. Most such bursts start jobs of `once()`, and a pool that is full of jobs
/// has no room for their nested locks.
const LONGEST_TRY: Duration = Duration::from_secs(600);
/// No extra seat is given for this long after a release. If the released lock was nested, its holder has that time to release the outer lock,
/// or to request the next nested one.
const SETTLE: Duration = Duration::from_millis(10);

/// Numbers the requests in the order of their arrival.
pub type Ticket = u64;

#[derive(Clone, Copy)]
struct Grant {
    at: Instant,
    /// Only requests from this one on can be nested in the hold.
    next_ticket: Ticket,
}

pub struct Queue {
    limit: HoldLimit,
    next_ticket: Ticket,
    waiting: BTreeMap<Ticket, Attempt>,
    seated: BTreeMap<Ticket, Option<Grant>>,
    head_served: Instant,
    was_head_passed: bool,
    firm_until: Instant,
}

impl Queue {
    pub fn new(limit: HoldLimit, now: Instant) -> Self {
        Self {
            limit,
            next_ticket: 0,
            waiting: BTreeMap::new(),
            seated: BTreeMap::new(),
            head_served: now,
            was_head_passed: false,
            firm_until: now,
        }
    }

    pub fn arrive(&mut self, attempt: Attempt) -> Ticket {
        self.waiting.insert(self.next_ticket, attempt);
        self.next_ticket += 1;
        self.next_ticket - 1
    }

    /// Returns whether the seat is beyond the cap.
    pub fn seat(&mut self, ticket: Ticket, now: Instant) -> bool {
        self.was_head_passed = self.waiting.keys().next() != Some(&ticket);
        if !self.was_head_passed {
            self.head_served = now;
        }
        self.waiting.remove(&ticket);
        self.seated.insert(ticket, None);
        self.seated.len() > self.limit.count()
    }

    /// The lock of this seat has reached its caller.
    pub fn granted(&mut self, ticket: Ticket, at: Instant) {
        let next_ticket = self.next_ticket;
        if let Some(grant) = self.seated.get_mut(&ticket) {
            grant.get_or_insert(Grant { at, next_ticket });
        }
    }

    pub fn leave(&mut self, ticket: Ticket, now: Instant) {
        self.waiting.remove(&ticket);
        if self.seated.remove(&ticket).flatten().is_some() {
            self.stay_firm(now + SETTLE);
        }
    }

    /// No extra seat is given before `until`.
    pub fn stay_firm(&mut self, until: Instant) {
        self.firm_until = self.firm_until.max(until);
    }

    /// Whether some seat waits for the server rather than for a release.
    pub fn awaits_server(&self) -> bool {
        self.seated.values().any(Option::is_none)
    }

    /// When the next seat is due if nothing changes, and for whom.
    pub fn next(&self, now: Instant) -> Option<(Instant, Ticket)> {
        let head = *self.waiting.keys().next()?;
        match self.limit {
            HoldLimit::Soft(cap) if self.seated.len() < cap && !self.was_head_passed => {
                Some((now, self.nested_in_oldest().unwrap_or(head)))
            }
            limit if self.seated.len() < limit.count() => Some((now, head)),
            HoldLimit::Soft(_) if !self.awaits_server() => self.next_extra(head, now),
            HoldLimit::Soft(_) | HoldLimit::Hard(_) => None,
        }
    }

    fn nested_in_oldest(&self) -> Option<Ticket> {
        let first = self.seated.values().flatten().map(|grant| grant.next_ticket).min()?;
        let mut later = self.waiting.range(first..).map(|(ticket, _)| *ticket);
        later.find(|ticket| !self.is_try(*ticket))
    }

    fn next_extra(&self, head: Ticket, now: Instant) -> Option<(Instant, Ticket)> {
        let holds = self
            .seated
            .iter()
            .filter_map(|(ticket, grant)| Some((*ticket, (*grant)?)));
        let (youngest, grant) = holds.max_by_key(|(_, grant)| grant.at)?;
        let doublings = (self.seated.len() - self.limit.count()).min(16);
        let due = |ticket, since: Instant, [first, longest]: [Duration; 2]| {
            let longest = if self.is_in_burst(ticket) { LONGEST_TRY } else { longest };
            let due = since + longest.min(first * (1 << doublings));
            (due.max(self.firm_until).max(now), ticket)
        };
        let from = |first: Ticket| self.waiting.range(first..).map(|(ticket, _)| *ticket);
        let nested = (from(grant.next_ticket).find(|ticket| !self.is_try(*ticket)))
            .or_else(|| from(grant.next_ticket).next_back())
            // A hold that has overtaken the head may be the first lock of a call for several names. The call's other requests arrived right behind it.
            .or_else(|| from(youngest).next().filter(|_| head < youngest));
        // The head's wait runs on while other requests pass it.
        let for_head = due(head, self.head_served.min(grant.at), HEAD);
        Some(nested.map_or(for_head, |ticket| due(ticket, grant.at, NESTED).min(for_head)))
    }

    fn is_in_burst(&self, ticket: Ticket) -> bool {
        let mut tries = self.waiting.values().filter(|attempt| **attempt == Attempt::Try);
        self.is_try(ticket) && tries.nth(1).is_some()
    }

    fn is_try(&self, ticket: Ticket) -> bool {
        self.waiting.get(&ticket) == Some(&Attempt::Try)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One hold, and `backlog` requests that came before its grant.
    fn full(limit: HoldLimit, backlog: usize) -> (Queue, Instant) {
        let start = Instant::now();
        let mut queue = Queue::new(limit, start);
        for _ in 0..=backlog {
            queue.arrive(Attempt::Wait);
        }
        serve(&mut queue, start);
        (queue, start)
    }

    fn serve(queue: &mut Queue, now: Instant) -> (Instant, Ticket) {
        let (due, ticket) = queue.next(now).unwrap();
        queue.seat(ticket, due);
        queue.granted(ticket, due);
        (due, ticket)
    }

    #[test]
    fn a_hard_cap_waits_for_a_release() {
        let (mut queue, start) = full(HoldLimit::Hard(1), 2);
        assert_eq!(queue.next(start + LONGEST_TRY), None);
        queue.leave(0, start);
        assert_eq!(queue.next(start), Some((start, 1)));
    }

    #[test]
    fn a_soft_cap_yields_to_the_first_waiter_after_the_grant() {
        let (mut queue, start) = full(HoldLimit::Soft(1), 50);
        let [_, nested, _] = [Attempt::Try, Attempt::Wait, Attempt::Wait].map(|attempt| queue.arrive(attempt));
        assert_eq!(queue.next(start), Some((start + NESTED[0], nested)));
    }

    #[test]
    fn each_extra_seat_doubles_the_wait() {
        let (mut queue, start) = full(HoldLimit::Soft(1), 50);
        let waits = [(); 4].map(|()| (serve(&mut queue, start).0 - start).as_millis());
        assert_eq!(waits, [250, 750, 1750, 3750]);
    }

    #[test]
    fn only_a_burst_of_tries_waits_longer_than_other_requests() {
        let (mut queue, mut now) = full(HoldLimit::Soft(1), 14);
        for _ in 0..14 {
            now = serve(&mut queue, now).0;
        }
        let waits = [(); 2].map(|()| {
            queue.arrive(Attempt::Try);
            queue.next(now).unwrap().0 - now
        });
        assert_eq!(waits, [NESTED[1], LONGEST_TRY]);
    }

    #[test]
    fn free_seats_alternate_between_nested_requests_and_the_head() {
        let (mut queue, start) = full(HoldLimit::Soft(2), 50);
        let [first, second] = [(); 2].map(|()| queue.arrive(Attempt::Wait));
        let served = [(); 4].map(|()| {
            let (_, ticket) = serve(&mut queue, start);
            queue.leave(ticket, start);
            ticket
        });
        assert_eq!(served, [first, 1, second, 2]);
    }

    #[test]
    fn newcomers_do_not_starve_the_head() {
        let (mut queue, start) = full(HoldLimit::Soft(1), 1);
        let mut last = (start, 0);
        let served = [(); 3].map(|()| {
            queue.arrive(Attempt::Wait);
            let next = serve(&mut queue, last.0);
            queue.leave(last.1, next.0);
            last = next;
            next.1
        });
        assert_eq!(served, [2, 3, 1]);
    }
}

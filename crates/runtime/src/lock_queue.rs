//! The state that one process keeps for one lock on a server: its local queue, its thieves, its pending cleanups, and the tasks that wait for these.
//!
//! Requests line up here by the [`rules`] of every lock table, so a process never contends with itself over the network. An *admitted* request
//! has its turn: it may go to the server. A *thief*, a request with `steal`, has no place in the queue, and goes before all waiters.
//! A *cleanup* removes the *trace* of an ended request: what it may have left at the server. It is pending from its first failure until its retries end.
//!
//! Nothing here does I/O or reads a clock.
//!
//! Known limits:
//!
//! - A [successor](LockQueue::successor), which takes over the place of a cancelled request, also inherits its connection. So a backlog of waiters notices
//!   a silently dead connection up to one `timeout` later. A successor can also inherit a grant that was just stolen. Its caller then starts before it is
//!   notified of the loss, with a smaller token than the thief's.
//! - Steals and requests for one lock are sent in call order, so the last thief wins, and the waits of several thieves add up. A call waits at most a
//!   quarter of `connect_timeout` for the previous one, and not at all while the server is unreachable.
//! - A steal overtakes every queued request, even one that only waits for a release. A release does not wait for a steal, so the next waiter may get
//!   the lock and lose it to that steal.
//! - After a cancelled steal, later calls wait until the server has confirmed the withdrawal, or has been silent for `connect_timeout`.
//! - Holders in this process lose the lock before the thief gets it. Only a holder in another thread, whose own grant is still on its way, learns of
//!   the loss some milliseconds later.
//! - A thief that is robbed before its grant arrives may fail with `ERR_LOCK_LOST`. On etcd and Consul, a waiter that is robbed then may join the end
//!   of the queue again.

use super::request::{Phase, Request, Tally};
use ipc_mutex_backend::{Attempt, LockRequest};
use ipc_mutex_core::error::Error;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_core::rules::{self, Storage};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::Notify;

/// What becomes of a new request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// The request may go to the server now.
    Admitted,
    Queued,
    /// A try has met a hold of this process, and got no place.
    Busy,
}

/// Requests by their [serial](Request::serial).
type InOrder = RefCell<BTreeMap<u64, Rc<Request>>>;

#[derive(Default)]
pub struct LockQueue {
    admitted: InOrder,
    /// Former holds whose release is under way, and which a waiter need not wait for.
    leaving: InOrder,
    /// The phases of the admitted and leaving requests.
    tally: Rc<Tally>,
    waiting: InOrder,
    thieves: InOrder,
    /// Whether a caller that reads its fencing token has had to wait. That caller may become a [successor](Self::successor), and inherit the grant of
    /// another request. So from then on, no request is admitted with [`LockRequest::defers_token`].
    has_token_reader: Cell<bool>,
    /// Whether a place in the server's queue was given up only because the next call of its mutex had another label. From then on, a request that is
    /// admitted before such a call [hides its label](LockRequest::hides_label), so that the backlog is still served.
    has_lost_place: Cell<bool>,
    /// How many ended requests may still have a trace at the server, and why the last cleanup failed.
    cleanups: RefCell<Option<(usize, Box<Error>)>>,
    // Each kind of waiting task has its own `Notify`. During an outage, thousands of tries wait. If every change woke them, they would leave the runtime
    // no time to finish what they wait for.
    wake_tries: Notify,
    wake_thieves: Notify,
    wake_cleaned: Notify,
}

/// The lock as one request will find it at the server.
struct View<'a> {
    queue: &'a LockQueue,
    /// Whether the request may be sent right after a release, without waiting for its answer. The holds in `leaving` then do not count.
    follows: bool,
}

impl Storage for View<'_> {
    type Request = Rc<Request>;
    type Fault = Infallible;

    fn held(&self) -> Result<Option<Mode>, Infallible> {
        let mode = |requests: &InOrder| requests.borrow().values().next().map(|first| first.spec().mode);
        let leaving = mode(&self.queue.leaving).filter(|_| !self.follows);
        Ok(leaving.or_else(|| mode(&self.queue.admitted)))
    }

    fn weight_held(&self) -> Result<u32, Infallible> {
        let leaving = self.queue.leaving.borrow();
        let passed = leaving
            .values()
            .take_while(|_| self.follows)
            .map(|each| each.spec().mode.weight());
        Ok(passed.fold(self.queue.tally.weight_up_to(Phase::Releasing), u32::saturating_sub))
    }

    fn first_waiter(&self) -> Result<Option<(Rc<Request>, Mode)>, Infallible> {
        Ok(self.queue.next_waiter().map(|next| (next.clone(), next.spec().mode)))
    }
}

impl LockQueue {
    fn view_for(&self, request: &Request) -> View<'_> {
        // A try must not follow a release: if it overtook the release, it would find the lock held. Nor must a reader: a try for reading would be
        // queued until the release is answered, and `try_decided` would call it busy because that reader is acquiring.
        let follows = waits_alone(request.spec());
        View { queue: self, follows }
    }

    fn enter(&self, request: &Rc<Request>) -> Admission {
        let Ok(is_free) = rules::admits(&self.view_for(request), request.spec().mode);
        match request.attempt() {
            Attempt::Steal => _ = self.thieves.borrow_mut().insert(request.serial(), request.clone()),
            Attempt::Wait | Attempt::Try if is_free => self.admit(request),
            Attempt::Try if self.tally.has(Phase::Held) && !self.has_room_soon(request) => return Admission::Busy,
            // A try is queued too, until it is known whether the lock is held. See `try_decided`.
            Attempt::Wait | Attempt::Try => {
                let reads_token = request.spec().fenced && !request.spec().defers_token.get();
                self.has_token_reader.update(|has| has || reads_token);
                self.waiting.borrow_mut().insert(request.serial(), request.clone());
                return Admission::Queued;
            }
        }
        Admission::Admitted
    }

    /// Whether only releases that are under way keep a try from its permits.
    fn has_room_soon(&self, request: &Request) -> bool {
        request.spec().mode.permits().is_some_and(|wanted| {
            let waiting = self.waiting.borrow();
            rules::has_room(self.tally.weight_up_to(Phase::Held), wanted)
                && waiting
                    .range(..request.serial())
                    .all(|(_, earlier)| earlier.attempt() == Attempt::Try)
        })
    }

    fn admit(&self, request: &Rc<Request>) {
        (request.spec().defers_token).update(|defers| defers && !self.has_token_reader.get());
        if self.has_lost_place.get() && waits_alone(request.spec()) {
            let has_other_label = |next: Rc<Request>| next.spec().label != request.spec().label;
            (request.spec().hides_label).set(self.next_waiter().is_some_and(has_other_label));
        }
        self.admitted.borrow_mut().insert(request.serial(), request.clone());
        request.count_in(&self.tally);
        // While a cleanup is pending, only a hold makes the queued tries busy (see `try_decided`), so an admission need not wake them.
        if self.is_clean() {
            self.wake_tries.notify_waiters();
        }
    }

    fn leave(&self, request: &Request) -> Vec<Rc<Request>> {
        if self.thieves.borrow_mut().remove(&request.serial()).is_some() {
            self.wake_thieves.notify_waiters();
        }
        self.admitted.borrow_mut().remove(&request.serial());
        self.waiting.borrow_mut().remove(&request.serial());
        self.leaving.borrow_mut().remove(&request.serial());
        self.admit_waiters()
    }

    /// Notes that the release of `hold` is sent before any waiter's next message. Returns the waiters that are admitted behind it, in order.
    pub fn make_way(&self, hold: &Request) -> Vec<Rc<Request>> {
        if hold.spec().mode != Mode::Shared {
            let entry = self.admitted.borrow_mut().remove_entry(&hold.serial());
            self.leaving.borrow_mut().extend(entry);
        }
        self.admit_waiters()
    }

    fn admit_waiters(&self) -> Vec<Rc<Request>> {
        let mut admitted = Vec::new();
        while let Some(first) = self.next_waiter()
            && let Ok(Some(next)) = rules::next_holder(&self.view_for(&first))
        {
            self.waiting.borrow_mut().remove(&next.serial());
            self.admit(&next);
            admitted.push(next);
        }
        admitted
    }

    /// Wakes the requests that wait for `request` to hold.
    pub fn granted(&self, request: &Request) {
        match request.attempt() {
            Attempt::Steal => self.wake_thieves.notify_waiters(),
            Attempt::Wait | Attempt::Try => self.wake_tries.notify_waiters(),
        }
    }

    /// Whether this process holds the lock.
    pub fn is_held(&self) -> bool {
        self.tally.has(Phase::Held)
    }

    pub fn admitted(&self) -> Vec<Rc<Request>> {
        let (leaving, admitted) = (self.leaving.borrow(), self.admitted.borrow());
        leaving.values().chain(admitted.values()).cloned().collect()
    }

    #[cfg(test)]
    pub fn waiters(&self) -> Vec<Rc<Request>> {
        self.waiting.borrow().values().cloned().collect()
    }

    /// The first `most` requests that wait for the lock. A try that is about to be answered is not one of them.
    pub fn first_waiters(&self, most: usize) -> Vec<Rc<Request>> {
        let queued = self.waiting.borrow();
        let waiting = queued
            .values()
            .filter(|request| request.spec().attempt == Attempt::Wait);
        waiting.take(most).cloned().collect()
    }

    pub fn next_waiter(&self) -> Option<Rc<Request>> {
        self.waiting.borrow().values().next().cloned()
    }

    pub fn has_thieves(&self) -> bool {
        !self.thieves.borrow().is_empty()
    }

    pub fn thieves(&self) -> Vec<Rc<Request>> {
        self.thieves.borrow().values().cloned().collect()
    }

    /// The earliest request that has its turn.
    pub fn head(&self) -> Option<Rc<Request>> {
        self.admitted.borrow().values().next().cloned()
    }

    /// Why the head of the queue waits, if its store has said so.
    pub fn explanation(&self) -> Option<Error> {
        self.head()?.spec().explanation()
    }

    /// Resolves when the queued try can be answered with "busy", or is queued no longer. The caller checks that the server answers.
    ///
    /// "Held" and "unknown" are different answers. A request that is releasing says nothing about who has the lock. Nor does one that acquires
    /// while a cleanup is pending: it may only be waiting for the trace of the ended request to go.
    pub async fn try_decided(&self, request: &Request) {
        let is_busy = || self.tally.has(Phase::Held) || (self.tally.has(Phase::Acquiring) && self.is_clean());
        while request.phase() == Phase::Queued && (!is_busy() || self.has_room_soon(request)) {
            self.wake_tries.notified().await;
        }
    }

    /// Resolves when each earlier thief holds or is gone. So the last caller wins, in whatever order a server would serve them.
    pub async fn turn_to_steal(&self, thief: &Request) {
        let is_behind = || {
            let thieves = self.thieves.borrow();
            thieves
                .range(..thief.serial())
                .any(|(_, earlier)| earlier.phase() != Phase::Held)
        };
        while is_behind() {
            self.wake_thieves.notified().await;
        }
    }

    /// The requests of this process that may have stolen the lock from `request`, or from which `request` may have stolen it.
    pub fn rivals(&self, request: &Request) -> Vec<Rc<Request>> {
        let mut rivals = self.thieves();
        if request.attempt() == Attempt::Steal {
            rivals.extend(self.admitted());
        }
        rivals.retain(|rival| rival.serial() != request.serial());
        rivals
    }

    /// The waiter whose caller may take `request` over, when the present caller gives up.
    ///
    /// In a backlog of calls with a timeout, each gets its turn just before it gives up. If each began anew, none would ever be served. So the
    /// request goes on for the next caller, with its place in the server's queue. The store does not notice.
    pub fn successor(&self, request: &Request, now: Moment) -> Option<Rc<Request>> {
        let next = self.next_waiter().filter(|next| {
            request.is_viable(now) && next.phase() == Phase::Queued
                // The waiter arrived before `request` went to the server, and so before all that queue behind `request` there. It overtakes nobody.
                && next.entered() < request.entered()
                && next.caller().call.env == request.caller().call.env
                && are_alike(next.spec(), request.spec())
                // A thief goes before a waiter. If the waiter took `request` over, it could get the lock first, and then lose it to the thief.
                && self.thieves.borrow().values().all(|thief| thief.phase() == Phase::Held)
        })?;
        if request.spec().hides_label.get() || next.spec().label == request.spec().label {
            return Some(next);
        }
        let is_same_mutex = next.caller().mutex == request.caller().mutex;
        self.has_lost_place.update(|has| has || is_same_mutex);
        None
    }

    /// Why the server may still have a trace of an ended request.
    pub fn cleanup_failure(&self) -> Option<Error> {
        self.cleanups.borrow().as_ref().map(|(_, error)| Error::clone(error))
    }

    pub fn is_clean(&self) -> bool {
        self.cleanups.borrow().is_none()
    }

    /// Resolves when no cleanup is pending.
    pub async fn cleaned(&self) {
        while !self.is_clean() {
            self.wake_cleaned.notified().await;
        }
    }

    fn add_cleanup(&self, error: Error) {
        let pending = self.cleanups.take().map_or(0, |(count, _)| count);
        self.cleanups.replace(Some((pending + 1, Box::new(error))));
    }

    fn remove_cleanup(&self) {
        match self.cleanups.take() {
            Some((count @ 2.., error)) => _ = self.cleanups.replace(Some((count - 1, error))),
            _ => {
                self.wake_cleaned.notify_waiters();
                self.wake_tries.notify_waiters();
            }
        }
    }

    /// `waiting` needs no check: nobody waits unless some request is admitted or leaving.
    fn is_unused(&self) -> bool {
        let groups = [&self.admitted, &self.leaving, &self.thieves];
        groups.iter().all(|group| group.borrow().is_empty()) && self.is_clean()
    }
}

fn waits_alone(spec: &LockRequest) -> bool {
    match spec.mode {
        Mode::Exclusive | Mode::Permits(_) => spec.attempt == Attempt::Wait,
        Mode::Shared => false,
    }
}

/// Whether the grant of `other` would serve `one`. Readers acquire side by side, and need no successor.
fn are_alike(one: &LockRequest, other: &LockRequest) -> bool {
    waits_alone(one)
        && waits_alone(other)
        && one.mode == other.mode
        && one.fenced == other.fenced
        && (one.defers_token.get() || !other.defers_token.get())
        && one.limit.asked() == other.limit.asked()
}

/// The queues of one server's locks. A lock has a record only while it has a request or a pending cleanup.
#[derive(Default)]
pub struct LockQueues(RefCell<HashMap<Arc<str>, Rc<LockQueue>>>);

impl LockQueues {
    /// The record of lock `id`, or an empty one.
    pub fn of(&self, id: &str) -> Rc<LockQueue> {
        self.0.borrow().get(id).cloned().unwrap_or_default()
    }

    /// Gives a new request its place.
    pub fn enter(&self, request: &Rc<Request>) -> Admission {
        self.change(&request.spec().id, |queue| queue.enter(request))
    }

    /// Takes a request out that is done. Returns the waiters that are admitted in its place, in order.
    pub fn leave(&self, request: &Request) -> Vec<Rc<Request>> {
        self.change(&request.spec().id, |queue| queue.leave(request))
    }

    /// The cleanup of one more request has failed, and goes on.
    pub fn add_cleanup(&self, id: &Arc<str>, error: Error) {
        self.change(id, |queue| queue.add_cleanup(error));
    }

    pub fn remove_cleanup(&self, id: &Arc<str>) {
        self.change(id, LockQueue::remove_cleanup);
    }

    #[cfg(test)]
    pub fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    fn change<T>(&self, id: &Arc<str>, change: impl FnOnce(&LockQueue) -> T) -> T {
        let mut queues = self.0.borrow_mut();
        let entry = match queues.entry(id.clone()) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => entry.insert_entry(Rc::default()),
        };
        let outcome = change(entry.get());
        if entry.get().is_unused() {
            entry.remove();
        }
        outcome
    }
}

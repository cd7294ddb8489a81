//! Going in: read, decide, and write under checks that what was read still holds. A lock that is remembered, or expected to be unused, is not read.

use super::http::Lane;
use super::http::txn::{Objection, Op};
use super::keys;
use super::legacy::STAND_BACK;
use super::liveness;
use super::process::{Consul, Hold, Suspect, Trace, Write, trace_key};
use super::session::Sessions;
use super::sight::{Mark, Sight};
use super::steps::{dismiss, is_about};
use super::view::{Role, Step, View};
use crate::backend::slots::Slot;
use crate::backend::{AcquireError, Attempt, Grant, LockRequest};
use crate::clock;
use crate::core::mode::Mode;
use crate::error::Error;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::SemaphorePermit;

/// How long the first in line waits when the leader key vanished while somebody had it locked. Only a person deletes it, and whoever held the
/// lock has to hear of that first.
const VANISHED: Duration = Duration::from_secs(2);
/// How often the first in line looks whether a lock delay is over, of which Consul tells nobody.
const DELAYED: Duration = Duration::from_millis(200);

/// An ask on its way, and what it carries from one round to the next.
struct Asking<'a> {
    consul: &'a Consul,
    ask: &'a Rc<LockRequest>,
    slot: Slot,
    sight: &'a Rc<Sight>,
    /// The lock, if it need not be read. A transaction that goes by a wrong one is refused, or shows the truth.
    known: Option<View>,
    /// Its first read tells whether the next ask may do without one.
    is_sample: bool,
    /// A reader's turn to go in, and since when it has waited for that.
    turn: Option<(SemaphorePermit<'a>, Mark)>,
    /// How often it has waited for a change.
    looks: u32,
    /// How many transactions in a row were refused, and why the last.
    in_vain: u32,
    refused: Vec<Objection>,
    /// It took the lock, and nobody else was there.
    is_alone: bool,
    /// It met a lock delay, behind other waiters.
    is_delayed: bool,
    /// The last room that it has left to 1.1.2.
    stood_back: Option<u64>,
    /// The processes that it looks after.
    ahead: Vec<Rc<Suspect>>,
}

/// What one round goes by.
struct Round {
    trace: Rc<Trace>,
    sessions: Rc<Sessions>,
    view: Rc<View>,
    place: Option<usize>,
}

impl Consul {
    /// Takes the lock, waits for it or steals it. Dropped at any point, it leaves nothing that [`Consul::leave`] does not find.
    pub async fn strive(&self, ask: &Rc<LockRequest>) -> Result<Grant, AcquireError> {
        // Memory does not show what an earlier call for this ask has left.
        let is_new = !self.traces.borrow().contains_key(&trace_key(ask));
        let sight = self.sights.of(&ask.id, &self.link);
        let remembered = self.unlocked.borrow_mut().take(&ask.id).filter(|_| is_new);
        // A thief has to know whom it dismisses.
        let may_guess = remembered.is_none() && ask.attempt != Attempt::Steal && !self.has_traces(&ask.id);
        let guessed = (may_guess && self.expects_unused.get()).then(View::default);
        let mut asking = Asking {
            consul: self,
            ask,
            slot: self.slots.take(ask),
            sight: &sight,
            known: remembered.or(guessed),
            is_sample: may_guess,
            turn: None,
            looks: 0,
            in_vain: 0,
            refused: Vec::new(),
            is_alone: false,
            is_delayed: false,
            stood_back: None,
            ahead: Vec::new(),
        };
        loop {
            if let Some(taken) = asking.round().await? {
                return Ok(taken);
            }
        }
    }
}

impl<'a> Asking<'a> {
    /// Looks, and takes one step. `None`: there is another round.
    async fn round(&mut self) -> Result<Option<Grant>, AcquireError> {
        let Self { consul, ask, sight, .. } = *self;
        let (turn, since) = self.turn.take().unzip();
        let trace = consul.trace(ask);
        // What it has sent on its way out may still arrive, and would end a hold that began now.
        if trace.leaving.get() {
            return self.begin_anew().await;
        }
        let sessions = consul.sessions().await?;
        consul.settle(&trace, &sessions).await?;
        if let Some(hold) = trace.hold() {
            return consul.begin_hold(&trace, &hold, &sessions).await;
        }
        let since = since.unwrap_or(sight.now());
        let (view, is_stolen) = match self.known.take() {
            Some(known) => (Rc::new(known), false),
            None => {
                let (view, is_stolen) = sight.look(&ask.owner, since, true).await?;
                if std::mem::take(&mut self.is_sample) {
                    consul.expects_unused.set(view.leader.is_none());
                }
                (view, is_stolen)
            }
        };
        // Their holds were ended then, and this one would be dated by the next sessions.
        if sessions.ended.get() {
            return Ok(None);
        }
        let role = view.role(&ask.owner, sessions.names());
        if is_stolen || !matches!(role, Role::Nobody) {
            trace.is_known.set(true);
        }
        let place = match role {
            // It was handed the lock while it waited for its turn, and that may be long ago.
            Role::Holder { .. } if turn.is_some() => return Ok(None),
            Role::Holder { index, group } => {
                let is_enough = self.is_alone || group.is_none() && !view.queue.is_empty();
                let slot = view.reader_slot(&ask.owner).unwrap_or_else(|| self.slot.clone());
                trace.view.replace(Some(view).filter(|_| is_enough));
                trace.hold.replace(Some(Hold {
                    ask: ask.clone(),
                    slot,
                    index,
                    since: clock::now(),
                    group,
                }));
                return Ok(None);
            }
            Role::Stray { .. } | Role::Premature | Role::Twice { .. } => return self.begin_anew().await,
            Role::Waiter { place } => {
                ask.delayed();
                Some(place)
            }
            // It was granted and stolen before this process heard of either.
            Role::Nobody if is_stolen && ask.attempt == Attempt::Steal => return Err(AcquireError::Busy),
            Role::Nobody if is_stolen => return self.begin_anew().await,
            Role::Nobody => {
                ask.restarted();
                None
            }
        };
        let round = Round {
            trace,
            sessions,
            view,
            place,
        };
        self.step(&round, turn, since).await.map(|()| None)
    }

    async fn begin_anew(&self) -> Result<Option<Grant>, AcquireError> {
        self.consul.leave(self.ask).await?;
        Ok(None)
    }

    /// Of a try, which has nothing at the server.
    fn give_up(&self) -> AcquireError {
        self.consul.forget(self.ask);
        AcquireError::Busy
    }

    async fn step(
        &mut self,
        round: &Round,
        turn: Option<SemaphorePermit<'a>>,
        since: Mark,
    ) -> Result<(), AcquireError> {
        let Self { ask, sight, .. } = *self;
        let &Round { ref view, place, .. } = round;
        if let (Some(_), None, Some(room)) = (place, view.before(ask, place), view.room())
            && self.stood_back.replace(room) != Some(room)
        {
            drop(turn);
            ask.queued();
            // Not the whole time for each waiter: one after the other might give up before it is over.
            let passed = Duration::from_millis(clock::wall_ms().saturating_sub(room));
            clock::sleep(STAND_BACK.saturating_sub(passed)).await;
            return Ok(());
        }
        let step = match (ask.attempt, place) {
            // The first try may have come from memory. After the second, the lock changes faster than this process can ask: with a place,
            // it waits until the lock stands still or is handed over.
            (Attempt::Wait | Attempt::Steal, None) if self.in_vain > 1 => Step::Enqueue,
            // Of the readers that could go in, only the first one looks again and again whether a lock delay is over.
            (Attempt::Wait, Some(1..)) if std::mem::take(&mut self.is_delayed) => {
                Step::Await(view.queue[0].key.clone())
            }
            _ => view.step(ask, place),
        };
        let goes_in = matches!(step, Step::Take | Step::Join);
        let needs_turn = goes_in && ask.mode == Mode::Shared && ask.attempt == Attempt::Wait;
        let turn = needs_turn.then(|| turn.or_else(|| sight.turns.try_acquire().ok()));
        match (step, turn) {
            (_, Some(None)) => {
                self.turn = sight.turns.acquire().await.ok().map(|turn| (turn, since));
                Ok(())
            }
            (step, turn) if goes_in => self.enter(round, &step, turn.flatten()).await,
            _ if ask.attempt == Attempt::Try => Err(self.give_up()),
            (Step::Await(key), _) => self.wait(round, &key).await,
            _ => self.enqueue(round, false).await,
        }
    }

    async fn enter(
        &mut self,
        round: &Round,
        step: &Step,
        turn: Option<SemaphorePermit<'a>>,
    ) -> Result<(), AcquireError> {
        let Self { consul, ask, .. } = *self;
        let &Round { ref view, place, .. } = round;
        let mut ops = consul
            .plan_to_enter(ask, &self.slot, view, place, &round.sessions)
            .await?;
        if ask.attempt == Attempt::Steal {
            dismiss(ask, view, &self.refused, &mut ops);
        } else if place.is_none() && !(*step == Step::Join && self.sight.is_crowded(view)) {
            // Shows who else came. A reader that has just read the queue may do without.
            ops.push(Op::Tree(keys::queue(&ask.id)));
            ops.extend(view.leader.is_none().then(|| Op::Tree(keys::readers(&ask.id))));
        }
        let outcome = self.attempt(round, ops).await?;
        drop(turn);
        let mut after = match outcome {
            Ok(after) => after,
            Err(why) if is_about(&why, "lock delay") => return self.sit_out_delay(round).await,
            Err(why) => return self.read_again(why).await,
        };
        // Somebody came between our look and our step, and was first.
        if place.is_none() && after.before(ask, None).is_some() {
            // The key was deleted under a waiter, who must see that: see `VANISHED`.
            if view.leader.is_none() {
                round.trace.leaving.set(true);
                let ops = [after.unlock(&ask.id, b""), vec![Op::Delete(keys::leader(&ask.id))]].concat();
                consul
                    .write(&round.trace, ops, Write::Leave)
                    .await
                    .map_err(Error::from)?;
            }
            consul.leave(ask).await?;
            return if ask.attempt == Attempt::Try {
                Err(AcquireError::Busy)
            } else {
                Ok(())
            };
        }
        // Where one waited, more may wait by now.
        self.is_alone =
            *step == Step::Take && place.is_none() && view.readers.is_empty() && ask.attempt != Attempt::Steal;
        // Only the first in line knows who comes next.
        if place == Some(0) {
            after.queue = after.queue.iter().chain(view.behind(0)).cloned().collect();
        }
        self.known = Some(after);
        Ok(())
    }

    async fn sit_out_delay(&mut self, round: &Round) -> Result<(), AcquireError> {
        match self.ask.attempt {
            Attempt::Try => return Err(self.give_up()),
            // The place in line is taken now, not when the delay is over.
            attempt if round.place.is_none() => return self.enqueue(round, attempt == Attempt::Steal).await,
            Attempt::Wait if round.place > Some(0) => self.is_delayed = true,
            _ => {
                self.ask.queued();
                self.ask.authorized();
                clock::sleep(DELAYED).await;
            }
        }
        Ok(())
    }

    async fn enqueue(&mut self, round: &Round, first: bool) -> Result<(), AcquireError> {
        let Self { consul, ask, .. } = *self;
        let mut ops = consul.plan_to_wait(ask, &self.slot, &round.sessions, first);
        // Shows the lock as it is right after that.
        let shows = !self.sight.is_crowded(&round.view);
        ops.extend(shows.then(|| Op::Tree(keys::folder(&ask.id))));
        match self.attempt(round, ops).await? {
            Ok(after) => {
                ask.delayed();
                self.is_alone = false;
                self.known = shows.then_some(after);
                Ok(())
            }
            Err(why) => self.read_again(why).await,
        }
    }

    async fn wait(&mut self, round: &Round, key: &str) -> Result<(), AcquireError> {
        let Self { consul, ask, .. } = *self;
        let (Round { sessions, view, .. }, place) = (round, round.place.unwrap_or(0));
        // Not with the place itself: readers take one when their steps collide, with nobody to wait for.
        ask.queued();
        // Whoever is not reached finds out with the next renewal.
        let alarm = async || drop(consul.link.txn(Lane::Call, &liveness::alarm(view.holders(), &[])).await);
        self.ahead = consul.look_after(view.ahead_of(ask.mode, place), place, &sessions.key);
        if place == 0 && view.locked().is_none() {
            // Readers who have lost their leader key.
            alarm().await;
        }
        let seen = consul.look_out(sessions, key, view.index, self.looks).await?;
        ask.queued();
        ask.authorized();
        self.looks += 1;
        let Some(seen) = seen.filter(|_| key == keys::leader(&ask.id)) else {
            return Ok(());
        };
        let seen = View::new(&ask.id, &seen);
        if seen.leader.is_none() && !sessions.ended.get() {
            alarm().await;
            clock::sleep(VANISHED).await;
        }
        // A leader key that names us says all there is to know.
        if let Role::Holder { .. } = seen.role(&ask.owner, sessions.names()) {
            let queue = view.behind(place).iter().cloned().collect();
            self.known = Some(View { queue, ..seen });
        }
        Ok(())
    }

    async fn attempt(&mut self, round: &Round, ops: Vec<Op>) -> Result<Result<View, Vec<Objection>>, AcquireError> {
        let outcome = self
            .consul
            .attempt(self.ask, &round.trace, &round.sessions, ops)
            .await?;
        match outcome {
            Ok(_) => self.in_vain = 0,
            Err(_) => self.sight.outdate(),
        }
        Ok(outcome)
    }

    async fn read_again(&mut self, why: Vec<Objection>) -> Result<(), AcquireError> {
        self.consul.read_again(&mut self.in_vain, &why).await?;
        self.refused = why;
        Ok(())
    }
}

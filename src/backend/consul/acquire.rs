//! Going in: read, decide, and write under checks that what was read still holds.

use super::http::Lane;
use super::http::txn::{self, Objection, Op, Outcome, Pair};
use super::keys;
use super::legacy::STAND_BACK;
use super::liveness;
use super::process::{Consul, Hold, Trace};
use super::session::{self, Sessions};
use super::view::{Entry, Role, Step, View};
use crate::backend::{Ask, Attempt, Refusal, Taken};
use crate::clock;
use crate::core::mode::Mode;
use crate::error::Error;
use std::rc::Rc;
use std::time::Duration;

/// How long the first in line waits when the leader key vanished while somebody had it locked. Only a person deletes it, and whoever held the
/// lock has to hear of that first.
const VANISHED: Duration = Duration::from_secs(2);
/// How often the first in line looks whether a lock delay is over, of which Consul tells nobody.
const DELAYED: Duration = Duration::from_millis(200);

impl Consul {
    /// Takes the lock, waits for it or steals it. Dropped at any point, it leaves nothing that [`Consul::leave`] does not find.
    pub async fn strive(&self, ask: &Rc<Ask>) -> Result<Taken, Refusal> {
        // Memory does not show what an earlier call for this ask has left.
        let is_new = !self.traces.borrow().contains_key(&ask.owner);
        let mut known = self.unlocked.borrow_mut().take(&ask.id).filter(|_| is_new);
        let (mut looks, mut in_vain, mut refused) = (0, 0, Vec::new());
        let (mut is_alone, mut is_delayed, mut stood_back, mut _ahead) = (false, false, None, Vec::new());
        let (sight, mut next_turn) = (self.sights.of(&ask.id, &self.link), None);
        loop {
            let (turn, since) = next_turn.take().unzip();
            let trace = self.trace(&ask.owner);
            // What it has sent on its way out may still arrive, and would end a hold that began now.
            if trace.leaving.get() {
                self.leave(ask).await?;
                continue;
            }
            let sessions = self.sessions().await?;
            self.settle(&trace, &sessions).await?;
            if let Some(hold) = trace.hold() {
                match self.begin_hold(&trace, &hold, &sessions).await? {
                    Some(taken) => return Ok(taken),
                    None => continue,
                }
            }
            let since = since.unwrap_or(sight.now());
            let (view, is_stolen) = match known.take() {
                Some(known) => (Rc::new(known), false),
                None => sight.look(&ask.owner, since).await?,
            };
            // Their holds were ended then, and this one would be dated by the next sessions.
            if sessions.ended.get() {
                continue;
            }
            let role = view.role(&ask.owner, sessions.names());
            if is_stolen || !matches!(role, Role::Nobody) {
                trace.is_known.set(true);
            }
            let place = match role {
                // It was handed the lock while it waited for its turn, and that may be long ago.
                Role::Holder { .. } if turn.is_some() => continue,
                Role::Holder { index, group } => {
                    let is_enough = is_alone || group.is_none() && !view.queue.is_empty();
                    trace.view.replace(Some(view).filter(|_| is_enough));
                    trace.hold.replace(Some(Hold {
                        ask: ask.clone(),
                        index,
                        since: clock::now(),
                        group,
                    }));
                    continue;
                }
                Role::Stray { .. } => {
                    self.leave(ask).await?;
                    continue;
                }
                Role::Waiter { place } => {
                    ask.waited.set(true);
                    Some(place)
                }
                // It was granted and stolen before this process heard of either.
                Role::Nobody if is_stolen && ask.attempt == Attempt::Steal => return Err(Refusal::Busy),
                Role::Nobody if is_stolen => {
                    self.leave(ask).await?;
                    continue;
                }
                Role::Nobody => None,
            };
            if let (Some(_), None, Some(room)) = (place, view.before(ask, place), view.room())
                && stood_back.replace(room) != Some(room)
            {
                // Not the whole time for each waiter: one after the other might give up before it is over.
                let passed = Duration::from_millis(clock::wall_ms().saturating_sub(room));
                clock::sleep(STAND_BACK.saturating_sub(passed)).await;
                continue;
            }
            let step = match (ask.attempt, place) {
                // The first try may have come from memory. After the second, the lock changes faster than this process can ask: with a place,
                // it waits until the lock stands still or is handed over.
                (Attempt::Wait | Attempt::Steal, None) if in_vain > 1 => Step::Enqueue,
                // Of the readers that could go in, only the first one looks again and again whether a lock delay is over.
                (Attempt::Wait, Some(1..)) if std::mem::take(&mut is_delayed) => Step::Await(view.queue[0].key.clone()),
                _ => view.step(ask, place),
            };
            let needs_turn =
                matches!(step, Step::Take | Step::Join) && ask.mode == Mode::Shared && ask.attempt == Attempt::Wait;
            let turn = needs_turn.then(|| turn.or_else(|| sight.turns.try_acquire().ok()));
            if let Some(None) = turn {
                next_turn = sight.turns.acquire().await.ok().map(|turn| (turn, since));
                continue;
            }
            let is_crowded = sight.is_crowded(&view);
            let ops = match &step {
                Step::Take | Step::Join => {
                    let mut ops = self.plan_to_enter(ask, &view, place, &sessions).await?;
                    if ask.attempt == Attempt::Steal {
                        dismiss(ask, &view, &refused, &mut ops);
                    } else if place.is_none() && !(step == Step::Join && is_crowded) {
                        // Shows who else came. A reader that has just read the queue may do without.
                        ops.push(Op::Tree(keys::queue(&ask.id)));
                    }
                    ops
                }
                _ if ask.attempt == Attempt::Try => {
                    self.forget(ask);
                    return Err(Refusal::Busy);
                }
                Step::Enqueue if is_crowded => self.plan_to_wait(ask, &sessions),
                // With the lock as it is right after that.
                Step::Enqueue => [self.plan_to_wait(ask, &sessions), vec![Op::Tree(keys::folder(&ask.id))]].concat(),
                Step::Await(key) => {
                    let place = place.unwrap_or(0);
                    _ahead = self.look_after(&view.ahead_of(place), place, &sessions.key);
                    if place == 0 && view.locked().is_none() {
                        // Readers who have lost their leader key. Whoever is not reached finds out with the next renewal.
                        let _ = self.link.txn(Lane::Call, &liveness::alarm(view.holders(), &[])).await;
                    }
                    let seen = self.look_out(&sessions, key, view.index, looks).await?;
                    looks += 1;
                    let Some(seen) = seen.filter(|_| *key == keys::leader(&ask.id)) else {
                        continue;
                    };
                    let seen = View::new(&ask.id, &seen);
                    if seen.leader.is_none() && !sessions.ended.get() {
                        // Whoever is not reached finds out with the next renewal.
                        let _ = self.link.txn(Lane::Call, &liveness::alarm(view.holders(), &[])).await;
                        clock::sleep(VANISHED).await;
                    }
                    // A leader key that names us says all there is to know.
                    if let Role::Holder { .. } = seen.role(&ask.owner, sessions.names()) {
                        known = Some(View {
                            queue: view.behind(place),
                            ..seen
                        });
                    }
                    continue;
                }
            };
            let outcome = self.attempt(ask, &trace, &sessions, ops).await?;
            if outcome.is_err() {
                sight.outdate();
            }
            drop(turn);
            match outcome {
                Ok(_) if step == Step::Enqueue && is_crowded => {
                    in_vain = 0;
                    ask.waited.set(true);
                }
                Ok(mut after) => {
                    in_vain = 0;
                    // Somebody came between our look and our step, and was first.
                    if step != Step::Enqueue && place.is_none() && after.before(ask, None).is_some() {
                        self.leave(ask).await?;
                        if ask.attempt == Attempt::Try {
                            return Err(Refusal::Busy);
                        }
                        continue;
                    }
                    // Where one waited, more may wait by now.
                    is_alone = step == Step::Take
                        && place.is_none()
                        && view.readers.is_empty()
                        && ask.attempt != Attempt::Steal;
                    // Only the first in line knows who comes next.
                    after
                        .queue
                        .extend((place == Some(0)).then(|| view.behind(0)).into_iter().flatten());
                    known = Some(after);
                }
                Err(why) if is_about(&why, "lock delay") => match ask.attempt {
                    Attempt::Try => {
                        self.forget(ask);
                        return Err(Refusal::Busy);
                    }
                    // The place in line is taken now, not when the delay is over.
                    Attempt::Wait if place.is_none() => {
                        let ops = self.plan_to_wait(ask, &sessions);
                        let _ = self.attempt(ask, &trace, &sessions, ops).await?;
                    }
                    Attempt::Wait if place > Some(0) => is_delayed = true,
                    _ => clock::sleep(DELAYED).await,
                },
                Err(why) => {
                    self.read_again(&mut in_vain, &why).await?;
                    refused = why;
                }
            }
        }
    }

    /// Takes the leader key as it was read, whoever has it locked: nobody, readers of whom the last has gone, or those it is stolen from. Their
    /// sessions stay as they are, because they have other locks. A reader goes in beside those that are in; their leader key stays locked by a
    /// session that lives as long as that of any of them.
    async fn plan_to_enter(
        &self,
        ask: &Ask,
        view: &View,
        place: Option<usize>,
        sessions: &Sessions,
    ) -> Result<Vec<Op>, Error> {
        let record = sessions.record(ask, &self.context.identity);
        let mut ops = vec![sessions.fence()];
        let mut session = &*record.session;
        let group = view.group().filter(|_| ask.mode == Mode::Shared);
        let lasts = |reader: &Entry| reader.record.lasts(sessions.ttl);
        if let Some(group) = group.filter(|group| *group == session || view.readers.iter().any(lasts)) {
            session = group;
            ops.push(Op::CheckSession(keys::leader(&ask.id), session.to_owned()));
        } else {
            // Nobody with a longer time to live came meanwhile.
            ops.extend(view.unlock(&ask.id, b""));
            if group.is_some() {
                // The others count on it from now on.
                session::renew(&self.link, Lane::Call, session).await?;
                ops.extend(liveness::alarm(view.holders(), &[]));
            }
        }
        // A leader key is written in any case, so that whoever thinks the readers are gone finds out that they are not.
        ops.extend(view.grant(
            &ask.id,
            &record,
            session,
            &sessions.own,
            group.and_then(|_| view.unbroken()),
        ));
        ops.extend(
            place
                .and_then(|place| view.queue.get(place))
                .into_iter()
                .flat_map(Entry::delete),
        );
        Ok(ops)
    }

    /// Takes a place in line.
    fn plan_to_wait(&self, ask: &Ask, sessions: &Sessions) -> Vec<Op> {
        let place = keys::place(&ask.id, &ask.owner);
        let record = sessions.record(ask, &self.context.identity);
        vec![
            sessions.fence(),
            Op::Lock(place, sessions.own.clone(), keys::to_bytes(&record)),
        ]
    }

    /// Writes what should make something, and gives the lock as it is then, as far as it was written or read; or why it is to be read again.
    async fn attempt(
        &self,
        ask: &Ask,
        trace: &Rc<Trace>,
        sessions: &Rc<Sessions>,
        ops: Vec<Op>,
    ) -> Result<Result<View, Vec<Objection>>, Refusal> {
        let why = match self.write(trace, ops, false).await.map_err(Error::from)? {
            Outcome::Done(pairs) => return Ok(Ok(View::new(&ask.id, &pairs))),
            Outcome::Refused(why) => why,
        };
        let ended = if is_about(&why, "invalid session") {
            let own = [&sessions.own, &sessions.leads, &sessions.readers];
            own.into_iter().any(|session| is_about(&why, session))
        } else {
            // Refused at the fence: written anew for another ask, or gone with the session.
            why.iter().any(|why| why.op_index == 0) && !sessions.read_fence(&self.link).await?
        };
        if ended {
            self.end(sessions, "the session ended");
        }
        Ok(Err(why))
    }

    /// Returns when this changed, with what is there now; when sessions ended; or after a while.
    async fn look_out(
        &self,
        sessions: &Sessions,
        key: &str,
        index: u64,
        looks: u32,
    ) -> Result<Option<Rc<Vec<Pair>>>, Refusal> {
        let upset = self.upset.notified();
        if sessions.ended.get() {
            return Ok(None);
        }
        let path = keys::path(key);
        tokio::select! {
            () = upset => Ok(None),
            change = self.link.change(&path, index, looks) => Ok(change.map_err(Error::from)?),
        }
    }

    /// The server has granted: dates the hold by the last renewal that is proven, renews first if that is old, and sees to it that the hold
    /// is watched. `None` if it is over already.
    async fn begin_hold(
        &self,
        trace: &Rc<Trace>,
        hold: &Hold,
        sessions: &Rc<Sessions>,
    ) -> Result<Option<Taken>, Refusal> {
        let mut leased_at = self.leased_at(hold, sessions);
        if !leased_at.is_some_and(|at| self.is_fresh(at)) {
            self.renew_holds(sessions, Lane::Call, || vec![hold.clone()]).await?;
            let present = trace.hold().filter(|present| present.index == hold.index);
            leased_at = present.and_then(|present| self.leased_at(&present, sessions));
        }
        let Some(leased_at) = leased_at else {
            self.leave(&hold.ask).await?;
            return Ok(None);
        };
        self.watch_soon();
        Ok(Some(Taken {
            token: Some(hold.index),
            leased_at,
        }))
    }
}

fn is_about(why: &[Objection], what: &str) -> bool {
    why.iter().any(|why| why.what.contains(what))
}

/// What a thief does to the others, in the same transaction, so that they hear of it whatever becomes of the thief.
fn dismiss(ask: &Ask, view: &View, refused: &[Objection], ops: &mut Vec<Op>) {
    ops.push(Op::DeleteTree(keys::readers(&ask.id)));
    ops.extend(liveness::alarm(view.holders(), refused));
    let notes = liveness::notes(&ask.id, view.holders(), refused);
    ops.extend(notes.into_iter().take(txn::MOST - ops.len()));
}

//! Going out: hands the lock to the first in line, or leaves it free; withdraws a waiter; closes behind the last reader.

use super::entries::Entry;
use super::http::Lane;
use super::http::txn::{self, Objection, Op, Outcome};
use super::keys::{self, Occupant};
use super::legacy;
use super::liveness;
use super::process::{Consul, Trace, Write, traces_of};
use super::session::{self, Sessions};
use super::view::{Leader, Role, View};
use crate::backend::slots::Slot;
use crate::backend::{LockRequest, Released, Stage};
use crate::clock;
use crate::error::{Kind, Result};
use std::rc::{Rc, Weak};
use std::time::Duration;

/// After so many refusals in a row, others come and go faster than this process can ask. Then it leaves without handing anything over. The first
/// waiter takes an unlocked leader key itself. Readers renew the session that locks theirs, also if that is ours, and the last of them closes.
const OUTRUN: u32 = 3;

/// Pause of [`outstay`] after a failure.
const PAUSE: Duration = Duration::from_millis(500);

/// Removes the key of a released reader once the format 1 readers have left, see [`View::must_outstay`].
async fn outstay(me: Weak<Consul>, ask: Rc<LockRequest>) {
    let readers = keys::path(&keys::readers(&ask.id));
    while let Some(consul) = me.upgrade().filter(|consul| !consul.closed.get()) {
        let has_left = async {
            let view = consul.sights.of(&ask.id, &consul.link).view().await?;
            if view.has_format_1_reader() {
                consul.link.change(&readers, view.index, 0).await?;
                return Ok(false);
            }
            consul.give_back(&ask).await.map(|_| true)
        };
        match has_left.await {
            Ok(true) => return,
            Ok(false) => {}
            Err(_) => clock::sleep(PAUSE).await,
        }
    }
}

impl Consul {
    /// Ends a request for good.
    pub async fn give_back(&self, ask: &Rc<LockRequest>) -> Result<Released> {
        let must_stay = |view: &View, sessions: &Sessions| view.must_outstay(&ask.owner, &sessions.readers);
        let Some(released) = self.leave_unless(ask, must_stay).await? else {
            self.trace(ask).hold.take();
            tokio::task::spawn_local(outstay(self.me.clone(), ask.clone()));
            return Ok(Released::Freed);
        };
        self.slots.leave(&ask.owner);
        Ok(released)
    }

    /// Undoes whatever the ask has left at the server.
    pub async fn leave(&self, ask: &LockRequest) -> Result<()> {
        self.leave_unless(ask, |_, _| false).await.map(drop)
    }

    /// `None` if the request's keys `must_stay`.
    async fn leave_unless(
        &self,
        ask: &LockRequest,
        must_stay: impl Fn(&View, &Sessions) -> bool,
    ) -> Result<Option<Released>> {
        let trace = self.trace(ask);
        trace.leaving.set(true);
        let Some((sessions, slot)) = self.present_sessions().zip(self.slots.of(&ask.owner)) else {
            // What a session locked, it leaves when it ends; and an ask without a slot has sent nothing.
            self.forget(ask);
            return Ok(Some(Released::NotHeld));
        };
        self.settle(&trace, &sessions).await?;
        // As after an outage or a denial, which would stop clearing away as well.
        if !trace.is_known.get() {
            self.forget(ask);
            return Ok(Some(Released::NotHeld));
        }
        if self.leave_to_others(ask, &trace).await? {
            self.forget(ask);
            return Ok(Some(Released::Freed));
        }
        let (sight, mut known) = (self.sights.of(&ask.id, &self.link), trace.view.take());
        let (mut is_freed, mut in_vain) = (false, 0);
        loop {
            let is_known = known.is_some();
            let (view, is_stolen) = match known.take() {
                Some(view) => (view, false),
                None => {
                    // Readers of this process who have left it to others count on it that somebody closes behind them, and what they have sent
                    // may be slower than what is sent now.
                    for other in self.other_readers(ask, true, usize::MAX) {
                        self.settle(&other, &sessions).await?;
                    }
                    sight.look(&ask.owner, sight.now(), false).await?
                }
            };
            if must_stay(&view, &sessions) {
                return Ok(None);
            }
            let is_outrun = in_vain >= OUTRUN;
            let (mut ops, is_open) = self.way_out(ask, &slot, &view, &sessions, is_freed, is_outrun).await?;
            if is_stolen {
                if ask.stage() == Stage::Held {
                    ask.ended();
                }
                ops.push(Op::Delete(keys::stolen(&ask.id, &ask.owner.0)));
            }
            if ops.is_empty() {
                let place = keys::place(&ask.id, &slot);
                let reader = keys::reader(&ask.id, &slot);
                let is_empty = view.leader.is_none() && view.queue.is_empty() && view.readers.is_empty();
                if is_known || is_empty && !self.link.are_absent([keys::leader(&ask.id), place, reader]).await? {
                    continue;
                }
                // An earlier try may have unlocked it, whose answer was lost.
                self.unlocked.borrow_mut().insert(&ask.id, &view);
                break;
            }
            let kind = if is_known { Write::LeaveWithOthers } else { Write::Leave };
            let outcome = match self.write(&trace, ops, kind).await {
                // A hand-over carries the waiter's record, and may be too large for the server.
                Err(fault) if fault.error.kind == Kind::Server && !is_outrun => {
                    in_vain = OUTRUN;
                    continue;
                }
                outcome => outcome?,
            };
            let after = match outcome {
                Outcome::Done(pairs) => View::new(&ask.id, &pairs),
                Outcome::Refused(why) => {
                    self.end_remains(&view, &why).await?;
                    self.read_again(&mut in_vain, &why).await?;
                    continue;
                }
            };
            match view.role(&ask.owner, sessions.names()) {
                Role::Holder { .. } => is_freed = true,
                Role::Twice { .. } => continue,
                // The last holder may have left the unlocked leader key to this waiter.
                Role::Waiter { .. } if after.leader.is_some() && after.locked().is_none() => continue,
                _ => {}
            }
            // If others left at the same time, everybody thought that somebody else would close, or hand the leader key on: so go on.
            let is_deserted = after.readers.is_empty() && after.locked().is_some();
            if !(is_open && (is_deserted || after.is_left_by(&sessions.readers))) {
                self.unlocked.borrow_mut().insert(&ask.id, &after);
                break;
            }
        }
        self.forget(ask);
        Ok(Some(if is_freed { Released::Freed } else { Released::NotHeld }))
    }

    /// One of several readers of this process just goes, without a look at the lock: another one closes behind them, and waits for that.
    async fn leave_to_others(&self, ask: &LockRequest, trace: &Rc<Trace>) -> Result<bool> {
        let Some((slot, index, Some(group))) = trace.hold().map(|hold| (hold.slot, hold.index, hold.group)) else {
            return Ok(false);
        };
        if self.other_readers(ask, false, 1).is_empty() {
            return Ok(false);
        }
        let mut ops = Vec::from(txn::delete(&keys::reader(&ask.id, &slot), index));
        ops.push(Op::CheckSession(keys::leader(&ask.id), group));
        Ok(matches!(
            self.write(trace, ops, Write::LeaveWithOthers).await?,
            Outcome::Done(_)
        ))
    }

    /// The `most` latest other readers of this lock in this process: of those that stay, or of those that are on their way out.
    fn other_readers(&self, ask: &LockRequest, are_leaving: bool, most: usize) -> Vec<Rc<Trace>> {
        let traces = self.traces.borrow();
        let reads = |trace: &Trace| trace.hold.borrow().as_ref().is_some_and(|hold| hold.group.is_some());
        let others = traces
            .range(traces_of(&ask.id))
            .rev()
            .filter(|((_, owner), trace)| trace.leaving.get() == are_leaving && reads(trace) && *owner != ask.owner);
        others.take(most).map(|(_, trace)| trace.clone()).collect()
    }

    /// The next transaction on the way out, without operations if there is nothing left to do; and whether the leader key may stay locked after it
    /// although nobody is in, or by a session of this process although only others are.
    async fn way_out(
        &self,
        ask: &LockRequest,
        slot: &Slot,
        view: &View,
        sessions: &Sessions,
        is_freed: bool,
        is_outrun: bool,
    ) -> Result<(Vec<Op>, bool)> {
        let own = keys::reader(&ask.id, view.reader_slot(&ask.owner).as_ref().unwrap_or(slot));
        let reader = |index| Vec::from(txn::delete(&own, index));
        let (all, leader) = (Op::Tree(keys::folder(&ask.id)), Op::Tree(keys::leader(&ask.id)));
        Ok(match view.role(&ask.owner, sessions.names()) {
            Role::Holder { index, group: Some(_) } if is_outrun => ([reader(index), vec![all]].concat(), true),
            Role::Holder { index, group } => {
                let mut ops = group.as_ref().map_or_else(Vec::new, |_| reader(index));
                let Some((heir, group)) = view.heir(&ask.owner).zip(group) else {
                    ops.extend(self.pass_on(ask, view, is_outrun).await);
                    return Ok((ops, false));
                };
                ops.extend(self.leave_to(heir, ask, view, group, sessions).await?);
                ops.extend([leader, Op::Tree(keys::readers(&ask.id))]);
                (ops, true)
            }
            // Not handed on: the next one has to wait for the readers too.
            Role::Premature => ([view.unlock(&ask.id, b""), vec![all]].concat(), false),
            Role::Stray { index } => ([reader(index), vec![all]].concat(), true),
            Role::Waiter { place } | Role::Twice { place } => {
                ([view.queue[place].delete().into(), vec![leader]].concat(), false)
            }
            // Whoever left as one of many, or whose session it is, closes behind the readers. So does it where somebody has edited the leader key: it
            // stays locked, and nobody else would unlock it as long as this process lives.
            Role::Nobody => {
                // An edited value counts as a holder, so its key must not stay.
                if let Some(edited) = view.readers.iter().find(|reader| reader.key == own) {
                    return Ok(([reader(edited.index), vec![all]].concat(), true));
                }
                if view.is_left_by(&sessions.readers)
                    && !is_outrun
                    && let (Some(heir), Some(leader)) = (view.heir(&ask.owner), &view.leader)
                {
                    let mut ops = vec![Op::CheckIndex(keys::leader(&ask.id), leader.index)];
                    ops.extend(
                        self.leave_to(heir, ask, view, sessions.readers.clone(), sessions)
                            .await?,
                    );
                    return Ok((ops, false));
                }
                // Any session may lock the key for the readers that this one has left; a stranger's is that of 1.1.2.
                let is_ours = |session: &str| {
                    is_freed && view.group().is_some()
                        || [&sessions.leads, &sessions.readers].iter().any(|own| *own == session)
                        || self.groups.borrow().contains_key(session)
                };
                match view.locked() {
                    Some((Leader { occupant, .. }, session))
                        if !matches!(occupant, Occupant::One(_)) && view.readers.is_empty() && is_ours(session) =>
                    {
                        (self.pass_on(ask, view, is_outrun).await, false)
                    }
                    _ => (Vec::new(), false),
                }
            }
        })
    }

    /// What one of several readers checks or does with their leader key. Nobody may depend on a session of this process when it has left: then
    /// the key goes to that of the heir, and the others, who are told, count on it from now on.
    async fn leave_to(
        &self,
        heir: &Entry,
        ask: &LockRequest,
        view: &View,
        group: String,
        sessions: &Sessions,
    ) -> Result<Vec<Op>> {
        let leader = keys::leader(&ask.id);
        let is_same = Op::CheckSession(leader.clone(), group.clone());
        // A format 1 reader would lose its hold.
        let moves = |next: &&String| group == sessions.readers && **next != group && !view.has_format_1_reader();
        let Some(next) = heir.record.session.as_ref().filter(moves) else {
            return Ok(vec![is_same]);
        };
        session::renew(&self.link, Lane::Call, next).await?;
        let value = view.readers_value(&ask.owner.0, view.unbroken());
        let others = view.holders().filter(|other| other.process != sessions.key);
        let mut ops = liveness::alarm(others, &[]);
        ops.extend([
            match &view.leader {
                // Somebody may have come meanwhile whose time to live is longer than the heir's.
                Some(Leader { index, .. }) if !heir.record.lasts(sessions.ttl) => {
                    Op::CheckIndex(leader.clone(), *index)
                }
                _ => is_same,
            },
            Op::CheckIndex(heir.key.clone(), heir.index),
            Op::Unlock(leader.clone(), group, Vec::new()),
            Op::Lock(leader, next.clone(), value),
        ]);
        Ok(ops)
    }

    /// A process that has lost one of its sessions has lost all: the lock is not handed to it, and what is left of it must not be in the way.
    async fn end_remains(&self, view: &View, why: &[Objection]) -> Result<()> {
        for entry in view.queue.iter().chain(view.readers.iter()) {
            let Some(session) = &entry.record.session else { continue };
            let invalid = format!("invalid session \"{session}\"");
            if why.iter().any(|why| why.what.contains(&invalid)) {
                session::destroy(&self.link, &entry.session).await?;
            }
        }
        Ok(())
    }

    /// Moves the leader key to the first in line, or unlocks it.
    async fn pass_on(&self, ask: &LockRequest, view: &View, is_outrun: bool) -> Vec<Op> {
        let next = view.queue.first().filter(|_| !is_outrun);
        // A waiter that names no session takes the unlocked key itself.
        let next = next.and_then(|next| Some((next, next.record.session.as_deref()?)));
        let unbroken = match next {
            Some(_) => legacy::unbroken(&self.link, &ask.id, view).await,
            None => None,
        };
        if let (Some((next, session)), Some(_)) = (next, unbroken) {
            let mut ops = view.unlock(&ask.id, b"");
            ops.extend(next.delete());
            let to = (&next.record, &keys::slot_of(&next.key));
            ops.extend(view.grant(&ask.id, to, session, &next.session, unbroken));
            return ops;
        }
        let room = next.map(|_| keys::to_bytes(&Occupant::Room { room: clock::wall_ms() }));
        let mut ops = view.unlock(&ask.id, &room.unwrap_or_default());
        ops.push(Op::Tree(keys::queue(&ask.id)));
        ops
    }
}

//! The single steps on the way in: their transactions, the wait, and the beginning of a hold.

use super::entries::Entry;
use super::http::Lane;
use super::http::txn::{self, Objection, Op, Outcome, Pair};
use super::keys::{self, Record};
use super::liveness;
use super::process::{Consul, Hold, Trace, Write};
use super::session::{self, Sessions};
use super::view::View;
use crate::backend::slots::Slot;
use crate::backend::task::background::Detached;
use crate::backend::{AcquireError, Grant, LockRequest};
use crate::core::mode::Mode;
use crate::error::Error;
use std::rc::Rc;

impl Consul {
    /// Takes the leader key as it was read, whoever has it locked: nobody, readers of whom the last has gone, or those it is stolen from. Their
    /// sessions stay as they are, because they have other locks. A reader goes in beside those that are in; their leader key stays locked by a
    /// session that lives as long as that of any of them.
    pub async fn plan_to_enter(
        &self,
        ask: &LockRequest,
        slot: &Slot,
        view: &View,
        place: Option<usize>,
        sessions: &Sessions,
    ) -> Result<Vec<Op>, Error> {
        let record = sessions.record(ask, &self.context.identity);
        let mut ops = vec![sessions.fence()];
        let mut session = sessions.locking(ask.mode);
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
            (&record, slot),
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

    /// Takes a place in line: the last, or the `first`.
    pub fn plan_to_wait(&self, ask: &LockRequest, slot: &Slot, sessions: &Sessions, first: bool) -> Vec<Op> {
        let place = keys::place(&ask.id, slot);
        let record = Record {
            first,
            ..sessions.record(ask, &self.context.identity)
        };
        vec![
            sessions.fence(),
            Op::Lock(place, sessions.own.clone(), keys::to_bytes(&record)),
        ]
    }

    /// Writes what should make something, and gives the lock as it is then, as far as it was written or read; or why it is to be read again.
    pub async fn attempt(
        &self,
        ask: &LockRequest,
        trace: &Rc<Trace>,
        sessions: &Rc<Sessions>,
        ops: Vec<Op>,
    ) -> Result<Result<View, Vec<Objection>>, AcquireError> {
        let why = match self.write(trace, ops, Write::Take).await.map_err(Error::from)? {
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
    pub async fn look_out(
        &self,
        sessions: &Sessions,
        key: &str,
        index: u64,
        looks: u32,
    ) -> Result<Option<Rc<Vec<Pair>>>, AcquireError> {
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
    pub async fn begin_hold(
        &self,
        trace: &Rc<Trace>,
        hold: &Hold,
        sessions: &Rc<Sessions>,
    ) -> Result<Option<Grant>, AcquireError> {
        let mut leased_at = self.fresh_since(hold, sessions);
        if leased_at.is_none() {
            // Begins when this is over, or given up.
            let _afterwards = Detached::new(self.renew_for_the_next(sessions, hold));
            self.renew_holds(sessions, Lane::Call, || vec![hold.clone()]).await?;
            let present = trace.hold().filter(|present| present.index == hold.index);
            leased_at = present.and_then(|present| self.leased_at(&present, sessions));
        }
        let Some(leased_at) = leased_at else {
            self.leave(&hold.ask).await?;
            return Ok(None);
        };
        self.watch_soon();
        Ok(Some(Grant {
            token: Some(hold.index),
            leased_at,
        }))
    }
}

pub fn is_about(why: &[Objection], what: &str) -> bool {
    why.iter().any(|why| why.what.contains(what))
}

/// What a thief does to the others, in the same transaction, so that they hear of it whatever becomes of the thief.
pub fn dismiss(ask: &LockRequest, view: &View, refused: &[Objection], ops: &mut Vec<Op>) {
    ops.push(Op::DeleteTree(keys::readers(&ask.id)));
    ops.extend(liveness::alarm(view.holders(), refused));
    let notes = liveness::notes(&ask.id, view.holders(), refused);
    ops.extend(notes.into_iter().take(txn::MOST - ops.len()));
}

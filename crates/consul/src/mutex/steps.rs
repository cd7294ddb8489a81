//! The single steps on the way in: their transactions, the wait, and the beginning of a hold.

use super::entries::Entry;
use super::keys::{self, Record};
use super::state::{Hold, Mutexes, RequestRecord};
use super::view::View;
use super::{notify, release, renewal, watch};
use crate::client::fault::Fault;
use crate::client::kv;
use crate::client::route::Priority;
use crate::client::txn::{self, Objection, Op, Outcome, Pair};
use crate::session::api;
use crate::session::sessions::Sessions;
use crate::session::suspects::Suspect;
use ipc_mutex_admission::slots::Slot;
use ipc_mutex_backend::task::background::Detached;
use ipc_mutex_backend::{AcquireError, Grant, LockRequest};
use ipc_mutex_core::error::{Error, Result};
use ipc_mutex_core::mode::Mode;
use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;

/// How many processes one waiter looks after; more than that is left to Consul itself.
const MOST: usize = 32;

/// Takes the leader key as it was read, whoever has it locked: nobody, readers of whom the last has gone, or those it is stolen from. Their
/// sessions stay as they are, because they have other locks. A reader goes in beside those that are in; their leader key stays locked by a
/// session that lives as long as that of any of them.
pub async fn plan_to_enter(
    mutexes: &Mutexes,
    request: &LockRequest,
    slot: &Slot,
    view: &View,
    place: Option<usize>,
    sessions: &Sessions,
) -> Result<Vec<Op>, Error> {
    let record = Record::of(request, sessions, &mutexes.context.identity).granted_now();
    let (mut ops, session, unbroken) = plan_leader(mutexes, request, view, sessions).await?;
    // A leader key is written in any case, so that whoever thinks the readers are gone finds out that they are not.
    ops.extend(view.grant(&request.id, (&record, slot), session, &sessions.own, unbroken));
    ops.extend(
        place
            .and_then(|place| view.queue.get(place))
            .into_iter()
            .flat_map(Entry::delete),
    );
    Ok(ops)
}

/// The session under which the leader key can stay when a reader of this process joins.
pub fn lasting_group<'a>(view: &'a View, sessions: &Sessions) -> Option<&'a str> {
    let lasts = |reader: &Entry| reader.record.lasts(sessions.ttl);
    view.group()
        .filter(|group| *group == sessions.readers || view.readers.iter().any(lasts))
}

/// What an entry does before it locks the leader key, the session to lock that with, and its [`View::unbroken`].
pub async fn plan_leader<'a>(
    mutexes: &Mutexes,
    request: &LockRequest,
    view: &'a View,
    sessions: &'a Sessions,
) -> Result<(Vec<Op>, &'a str, Option<u64>), Error> {
    let mut ops = vec![sessions.fence()];
    let mut session = sessions.locking(request.mode);
    let group = match request.mode {
        Mode::Exclusive => None,
        Mode::Shared | Mode::Permits(_) => view.group(),
    };
    if let Some(group) = group.and_then(|_| lasting_group(view, sessions)) {
        session = group;
        ops.push(Op::CheckSession(keys::leader(&request.id), session.to_owned()));
    } else {
        // Nobody with a longer time to live came meanwhile.
        ops.extend(view.unlock(&request.id, b""));
        if group.is_some() {
            // The others count on it from now on.
            api::renew(&mutexes.link, Priority::Call, session).await?;
            ops.extend(notify::alarm(view.holders(), &[]));
        }
    }
    Ok((ops, session, group.and_then(|_| view.unbroken())))
}

/// Takes a place in line: the last, or the `first`.
pub fn plan_to_wait(
    mutexes: &Mutexes,
    request: &LockRequest,
    slot: &Slot,
    sessions: &Sessions,
    first: bool,
) -> Vec<Op> {
    let place = keys::place(&request.id, slot);
    let record = Record {
        first,
        ..Record::of(request, sessions, &mutexes.context.identity)
    };
    vec![
        sessions.fence(),
        Op::Lock(place, sessions.own.clone(), keys::to_bytes(&record)),
    ]
}

/// The lock after a transaction that should make something, as far as it was written or read; or why it is to be read again.
pub async fn outcome(
    mutexes: &Mutexes,
    id: &str,
    sessions: &Rc<Sessions>,
    written: Result<Outcome, Fault>,
) -> Result<Result<View, Vec<Objection>>, AcquireError> {
    let why = match written.map_err(Error::from)? {
        Outcome::Done(pairs) => return Ok(Ok(View::new(id, &pairs))),
        Outcome::Refused(why) => why,
    };
    let ended = if is_about(&why, "invalid session") {
        let own = [&sessions.own, &sessions.leads, &sessions.readers];
        own.into_iter().any(|session| is_about(&why, session))
    } else {
        // Refused at the fence: written anew for another lock request, or gone with the session.
        why.iter().any(|why| why.op_index == 0) && !sessions.read_fence(&mutexes.link).await?
    };
    if ended {
        mutexes.session.end(sessions, "the session ended");
    }
    Ok(Err(why))
}

/// Looks after the processes of these, for whoever is at `place` in the queue, as long as what this returns is kept. Where one is found dead,
/// all waiters look again.
pub fn look_after<'a>(
    mutexes: &Mutexes,
    others: impl Iterator<Item = &'a Record>,
    place: usize,
    own: &str,
) -> Vec<Rc<Suspect>> {
    let mut processes = HashSet::from([own]);
    let others = others.filter(|other| processes.insert(&other.process)).take(MOST);
    let suspect = |other: &Record| {
        // Without a time to live, only Consul can tell when the process is dead.
        let ttl = Duration::from_millis(other.ttl?);
        let leads = match other.info.mode {
            Mode::Exclusive => other.session.as_deref(),
            Mode::Shared | Mode::Permits(_) => None,
        };
        Some(mutexes.suspects.suspect(&other.process, ttl, leads, place < 2))
    };
    others.filter_map(suspect).collect()
}

/// Returns when this changed, with what is there now and its index; when sessions ended; or after a while.
pub async fn look_out(
    mutexes: &Mutexes,
    sessions: &Sessions,
    key: &str,
    index: u64,
    looks: u32,
) -> Result<Option<(Rc<Vec<Pair>>, u64)>, AcquireError> {
    let session_ended = mutexes.session.session_ended.notified();
    if sessions.ended.get() {
        return Ok(None);
    }
    let path = kv::path(key);
    tokio::select! {
        () = session_ended => Ok(None),
        change = mutexes.link.change(&path, index, looks) => Ok(change.map_err(Error::from)?),
    }
}

/// The server has granted: dates the hold by the last renewal that is proven, renews first if that is old, and sees to it that the hold
/// is watched. `None` if it is over already.
pub async fn begin_hold(
    mutexes: &Mutexes,
    record: &Rc<RequestRecord>,
    hold: &Hold,
    sessions: &Rc<Sessions>,
) -> Result<Option<Grant>, AcquireError> {
    let mut leased_at = mutexes.session.fresh_since(hold.group.as_deref(), sessions);
    if leased_at.is_none() {
        // Begins when this is over, or given up.
        let _afterwards = Detached::new(mutexes.session.renew_for_the_next(sessions, hold.group.as_deref()));
        renewal::renew_holds(mutexes, sessions, Priority::Call, || vec![hold.clone()]).await?;
        let present = record.hold().filter(|present| present.index == hold.index);
        leased_at = present.and_then(|present| mutexes.session.leased_at(present.group.as_deref(), sessions));
    }
    let Some(leased_at) = leased_at else {
        release::leave(mutexes, &hold.request).await?;
        return Ok(None);
    };
    watch::watch_soon(mutexes);
    Ok(Some(Grant {
        token: Some(hold.index),
        leased_at,
    }))
}

pub fn is_about(why: &[Objection], what: &str) -> bool {
    why.iter().any(|why| why.what.contains(what))
}

/// What a thief does to the others, in the same transaction, so that they hear of it whatever becomes of the thief.
pub fn dismiss(request: &LockRequest, view: &View, refused: &[Objection], ops: &mut Vec<Op>) {
    ops.push(Op::DeleteTree(keys::readers(&request.id)));
    ops.extend(notify::alarm(view.holders(), refused));
    let notes = notify::notes(&request.id, view.holders(), refused);
    ops.extend(notes.into_iter().take(txn::MOST - ops.len()));
}

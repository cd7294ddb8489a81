//! Noticing that a holder, or the waiter before, is dead before Consul does; and asking a holder to look at its holds.
//!
//! Consul ends a session no earlier than its time to live after the last renewal, but in practice at twice that. Whoever waits need
//! not wait so long, because a holder itself stops believing in its hold after one time to live.
//! What is missing is a renewal that others can see, and it is written only while somebody asks:
//!
//! 1. The waiter makes a key beside the key of the other's process, a ping, locked by the other's session.
//! 2. The other renews its sessions, then reads both keys, and deletes the ping if it is there. Only then does the
//!    renewal count. So a ping that was not deleted for one time to live means: the last renewal that counts was
//!    sent before the ping was made, and has run out.
//! 3. The waiter then deletes the key of the other's process, if the ping is still the one it made: the two
//!    transactions exclude each other. From there on the other's renewals and everything it would write fail, and its
//!    sessions can be ended.
//!
//! Its locks are free a moment later, see [`session::free`].
//!
//! The other answers with its next renewal, or at once if the ping says so. By that a thief tells those it has taken a lock from, and a reader
//! the others that their leader key has come to another session. For this a process watches its own key while it holds anything. It watches the
//! sessions that lock its leader keys as well.

use super::http::txn::{self, Objection, Op, Outcome};
use super::http::{Fault, Lane, Link, Reply};
use super::keys::{self, Record};
use super::process::{Consul, Suspect, Watched};
use super::session;
use crate::backend::Event;
use crate::clock;
use crate::core::mode::Mode;
use crate::error::Result;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

/// Two clocks may run at slightly different rates.
const GRACE: Duration = Duration::from_millis(50);
/// How long somebody is trusted between two pings: most holds are short, and nobody needs to know who lives. Whoever is far back has more time.
const CALM: Duration = Duration::from_millis(800);
/// How often a process looks whether its pings were answered.
const EVERY: Duration = Duration::from_millis(800);
/// How many processes one waiter looks after; more than that is left to Consul itself.
const MOST: usize = 32;
/// A hold is watched when it is this old.
const LASTING: Duration = Duration::from_millis(500);
/// Pause of a process after a look that failed.
const PAUSE: Duration = Duration::from_millis(500);
/// The same after one that somebody has asked for.
const CALLED: Duration = Duration::from_secs(1);
/// The same after a look that says what is not so.
const DOUBT: Duration = Duration::from_secs(5);
/// How many things a process watches at a time.
const WATCHED: usize = 6;

impl Consul {
    /// Looks after the processes of these, for whoever is at `place` in the queue, as long as what this returns is kept. Where one is found dead,
    /// all waiters look again.
    pub fn look_after<'a>(
        &self,
        others: impl Iterator<Item = &'a Record>,
        place: usize,
        own: &str,
    ) -> Vec<Rc<Suspect>> {
        let mut processes = HashSet::from([own]);
        let others = others.filter(|other| processes.insert(&other.process)).take(MOST);
        others.filter_map(|other| self.suspect(other, place < 2)).collect()
    }

    /// `None` for a record without a time to live: only Consul can tell when that process is dead.
    fn suspect(&self, other: &Record, is_urgent: bool) -> Option<Rc<Suspect>> {
        let ttl = Duration::from_millis(other.ttl?);
        let calm = if is_urgent { CALM } else { ttl / 4 };
        let mut suspects = self.suspects.borrow_mut();
        if suspects.is_empty() {
            tokio::task::spawn_local(examine_all(self.me.clone()));
        }
        let new = || {
            Rc::new(Suspect {
                process: other.process.clone(),
                leads: RefCell::default(),
                ttl,
                calm: Cell::new(calm),
                ping: Cell::default(),
                since: Cell::new(clock::now()),
            })
        };
        let suspect = suspects.entry(other.process.clone()).or_insert_with(new).clone();
        suspect.calm.set(calm.min(suspect.calm.get()));
        if other.info.mode == Mode::Exclusive {
            suspect.leads.replace(other.session.clone());
        }
        Some(suspect)
    }

    /// Sends pings, sees which were answered, and ends the sessions of those who did not answer in time.
    async fn examine(&self, suspects: &[Rc<Suspect>]) -> Result<(), Fault> {
        let look: Vec<Op> = suspects.iter().map(|one| Op::Tree(one.process.clone())).collect();
        let Outcome::Done(pairs) = self.link.txn(Lane::Call, &look).await? else {
            return Ok(());
        };
        let mut pings = Vec::new();
        for suspect in suspects {
            let (process, ping) = (&suspect.process, keys::ping(&suspect.process));
            let own = keys::session_of(process);
            let (now, out) = (clock::now(), txn::find(&pairs, &ping));
            // A thief's call rewrites the ping; only an answer deletes it.
            let made = out.map(|ping| ping.create_index);
            let mut is_dead = txn::find(&pairs, process).is_none();
            // Without its key it cannot renew. But only a ping proves that its last renewal has run out.
            let belief = if is_dead { suspect.ttl } else { Duration::ZERO };
            match (suspect.ping.replace(made), out) {
                _ if is_dead => {}
                (before, _) if before != made => suspect.since.set(now),
                (_, Some(out)) => {
                    if now.since(suspect.since.get()) >= suspect.ttl + GRACE {
                        let ops = [Op::CheckIndex(ping, out.modify_index), Op::Delete(process.clone())];
                        is_dead = matches!(self.link.txn(Lane::Call, &ops).await?, Outcome::Done(_));
                    }
                }
                (_, None) => {
                    pings.extend([
                        Op::CheckAbsent(ping.clone()),
                        Op::Lock(ping, own.to_owned(), Vec::new()),
                    ]);
                }
            }
            if is_dead && self.link.are_absent([process.clone()]).await? {
                // First, so that no lock is handed to it any more.
                session::destroy(&self.link, own).await?;
                let named = txn::find(&pairs, process).and_then(session::leads_of);
                if let Some(leads) = suspect.leads.take().or(named) {
                    let (link, delay) = (self.link.clone(), self.options.lock_delay);
                    // If that fails, whoever still waits for it finds it dead once more.
                    tokio::task::spawn_local(async move { session::free(&link, &leads, belief, delay).await });
                }
                self.suspects.borrow_mut().remove(process);
                self.upset.notify_waiters();
            }
        }
        // If somebody else was quicker with one of them, the next look shows it.
        if !pings.is_empty() {
            self.link.txn(Lane::Call, &pings).await?;
        }
        Ok(())
    }

    /// Watches what this process depends on, in a while: most holds are short.
    pub fn watch_soon(&self) {
        if !self.watches_soon.replace(true) {
            let me = self.me.clone();
            tokio::task::spawn_local(async move {
                clock::sleep(LASTING).await;
                if let Some(consul) = me.upgrade() {
                    consul.watches_soon.set(false);
                    consul.watch();
                    if consul.holds().iter().any(|hold| hold.age() < LASTING) {
                        consul.watch_soon();
                    }
                }
            });
        }
    }

    /// Watches in the background what this process depends on, as long as it does and as far as there is room.
    pub fn watch(&self) {
        for what in self.dependencies() {
            if self.watched.borrow().len() < WATCHED && self.watched.borrow_mut().insert(what.clone()) {
                tokio::task::spawn_local(watch(self.me.clone(), self.link.clone(), what));
            }
        }
    }

    /// First the session that locks leader keys, or where it locks that of the oldest exclusive hold, which somebody may delete or edit. Then the
    /// process's own key, and the sessions behind shared holds.
    fn dependencies(&self) -> Vec<Watched> {
        let (Some(sessions), false) = (self.present_sessions(), self.closed.get()) else {
            return Vec::new();
        };
        let holds = self.holds();
        let lasting = holds
            .iter()
            .filter(|hold| hold.group.is_none() && hold.age() >= LASTING);
        let of = |path, session: &str| Watched {
            path,
            session: session.to_owned(),
        };
        let leads = match lasting.max_by_key(|hold| hold.age()) {
            Some(hold) => keys::path(&keys::leader(&hold.ask.id)),
            None => session::path(&sessions.leads),
        };
        let own = (!holds.is_empty()).then(|| of(sessions.path(), &sessions.own));
        let groups = holds
            .iter()
            .filter_map(|hold| hold.group.as_deref())
            .map(|group| of(session::path(group), group));
        [of(leads, &sessions.leads)]
            .into_iter()
            .chain(own)
            .chain(groups)
            .collect()
    }

    /// Looks at the holds if this says that something is wrong with them. Returns how long nobody need look again.
    async fn heed(&self, session: &str, reply: &Reply) -> Result<Duration> {
        let is_there = String::from_utf8_lossy(&reply.body).contains(session);
        let pairs = self.link.pairs(reply).unwrap_or_default();
        let is_own = self.present_sessions().is_some_and(|sessions| sessions.own == session);
        let is_called = pairs.iter().any(|pair| pair.value() == keys::NOW) || is_own && self.owes_look.get();
        // Readers who come and go call each other all the time. If all holds here are as short, the call waits until one lasts.
        if !is_there || is_called && self.holds().iter().any(|hold| hold.age() >= LASTING) {
            self.look_at_holds(|_| true).await?;
            self.watch();
        }
        Ok(match (is_there, is_called) {
            // It has not ended: something else answered, or the token may not read it.
            (false, _) => DOUBT,
            (true, true) => CALLED,
            (true, false) => Duration::ZERO,
        })
    }
}

/// Examines all suspects again and again, as long as there are any.
async fn examine_all(me: Weak<Consul>) {
    loop {
        clock::sleep(EVERY).await;
        let Some(consul) = me.upgrade().filter(|consul| !consul.closed.get()) else {
            return;
        };
        let suspects: Vec<_> = {
            let mut suspects = consul.suspects.borrow_mut();
            // A ping that is out is waited for in any case: whoever comes next need not begin anew.
            suspects.retain(|_, one| Rc::strong_count(one) > 1 || one.ping.get().is_some());
            if suspects.is_empty() {
                return;
            }
            let is_due =
                |one: &&Rc<Suspect>| one.ping.get().is_some() || clock::now().since(one.since.get()) >= one.calm.get();
            suspects.values().filter(is_due).cloned().collect()
        };
        for some in suspects.chunks(txn::MOST / 2) {
            // What is not known now will be the next time.
            let _ = consul.examine(some).await;
        }
    }
}

/// Lets the processes of these holders know that their holds are not what they were, but for those whose session was `refused`.
pub fn alarm<'a>(holders: impl IntoIterator<Item = &'a Record>, refused: &[Objection]) -> Vec<Op> {
    let processes: BTreeSet<&String> = those_there(holders, refused).map(|holder| &holder.process).collect();
    let ping = |process: &String| {
        let own = keys::session_of(process).to_owned();
        Op::Lock(keys::ping(process), own, keys::NOW.to_owned())
    };
    processes.into_iter().take(txn::MOST / 2).map(ping).collect()
}

/// Leaves each of these holders a note that its hold is stolen: if it cannot be reached now, its release must not take the missing hold for the success
/// of an earlier try.
pub fn notes<'a>(id: &str, holders: impl IntoIterator<Item = &'a Record>, refused: &[Objection]) -> Vec<Op> {
    let note = |holder: &Record| {
        let own = keys::session_of(&holder.process).to_owned();
        Op::Lock(keys::stolen(id, &holder.owner), own, Vec::new())
    };
    those_there(holders, refused).map(note).collect()
}

fn those_there<'a>(
    holders: impl IntoIterator<Item = &'a Record>,
    refused: &[Objection],
) -> impl Iterator<Item = &'a Record> {
    let is_there = |holder: &&Record| {
        let session = keys::session_of(&holder.process);
        !refused.iter().any(|why| why.what.contains(session))
    };
    holders.into_iter().filter(is_there)
}

async fn watch(me: Weak<Consul>, link: Rc<Link>, what: Watched) {
    let (mut index, mut is_cut) = (1, false);
    for looks in 0_u32.. {
        let look = link.block(&what.path, index, link.length_of(looks)).await;
        let Some(consul) = me.upgrade() else { return };
        let dependencies = consul.dependencies();
        if !dependencies.contains(&what) {
            consul.watched.borrow_mut().remove(&what);
            return consul.watch();
        }
        let sound = match look {
            Ok(reply) => {
                index = reply.index;
                consul.heed(&what.session, &reply).await
            }
            Err(fault) => Err(fault.into()),
        };
        let was_cut = std::mem::replace(&mut is_cut, sound.is_err());
        // The one that every process has tells of outages.
        if dependencies.first() == Some(&what) && (is_cut || was_cut) {
            consul.context.tell(if is_cut {
                Event::Disconnected
            } else {
                Event::Reconnected
            });
        }
        drop(consul);
        let pause = sound.unwrap_or(PAUSE);
        if !pause.is_zero() {
            index = 1;
            clock::sleep(pause).await;
        }
    }
}

//! Noticing that another process is dead before Consul does.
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
//! Its locks are free a moment later, see [`api::free`].
//!
//! The full lock delay still applies if the first waiter comes more than a few seconds after the crash, or if every waiter gives up within about 2 s.
//! A server that restarts soon afterwards begins the delay anew.

use super::manager::SessionManager;
use super::{api, process};
use crate::client::fault::Fault;
use crate::client::route::Priority;
use crate::client::txn::{self, Op, Outcome};
use crate::options::Options;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

/// Two clocks may run at slightly different rates.
const GRACE: Duration = Duration::from_millis(50);
/// How long somebody is trusted before the first ping: most holds are short, and nobody needs to know who lives. Whoever is far back has more time.
const CALM: Duration = Duration::from_millis(800);
/// How often a process looks whether its pings were answered.
const EVERY: Duration = Duration::from_millis(800);

/// Another process that somebody here waits for.
#[derive(Debug)]
pub struct Suspect {
    process: String,
    /// Its session that locks leader keys of exclusive holds, if one of its records has said so.
    leads: RefCell<Option<String>>,
    ttl: Duration,
    /// How long it is trusted before the first ping.
    calm: Cell<Duration>,
    /// When the ping was made that is out, by the server's index.
    ping: Cell<Option<u64>>,
    /// At least since then it is out; before the first ping, when the process was there.
    since: Cell<Moment>,
}

impl Suspect {
    /// When the ping that is out proves that the process's last renewal has run out.
    fn deadline(&self) -> Option<Moment> {
        self.ping.get().map(|_| self.since.get() + self.ttl + GRACE)
    }
}

/// The processes that this one waits for.
pub struct Suspects {
    session: Rc<SessionManager>,
    /// By their keys.
    all: RefCell<HashMap<String, Rc<Suspect>>>,
}

impl Suspects {
    pub fn new(session: Rc<SessionManager>) -> Rc<Self> {
        Rc::new(Self {
            session,
            all: RefCell::default(),
        })
    }

    /// Pings the process with this key for as long as the result is kept. `leads` is its session for exclusive locks, if known.
    pub fn suspect(self: &Rc<Self>, process: &str, ttl: Duration, leads: Option<&str>, is_urgent: bool) -> Rc<Suspect> {
        let calm = if is_urgent { CALM } else { ttl / 4 };
        let mut suspects = self.all.borrow_mut();
        if suspects.is_empty() {
            tokio::task::spawn_local(examine_all(Rc::downgrade(self)));
        }
        let new = || {
            Rc::new(Suspect {
                process: process.to_owned(),
                leads: RefCell::default(),
                ttl,
                calm: Cell::new(calm),
                ping: Cell::default(),
                since: Cell::new(clock::now()),
            })
        };
        let suspect = suspects.entry(process.to_owned()).or_insert_with(new).clone();
        suspect.calm.set(calm.min(suspect.calm.get()));
        if let Some(leads) = leads {
            suspect.leads.replace(Some(leads.to_owned()));
        }
        suspect
    }

    /// Sends pings, sees which were answered, and ends the sessions of those who did not answer in time.
    async fn examine(&self, suspects: &[Rc<Suspect>]) -> Result<(), Fault> {
        let look: Vec<Op> = suspects.iter().map(|one| Op::Tree(one.process.clone())).collect();
        let Outcome::Done(pairs) = self.session.link.txn(Priority::Call, &look).await? else {
            return Ok(());
        };
        let mut pings = Vec::new();
        for suspect in suspects {
            let (process, ping) = (&suspect.process, process::ping(&suspect.process));
            let own = process::session_of(process);
            let (now, out) = (clock::now(), txn::find(&pairs, &ping));
            // A thief's call rewrites the ping; only an answer deletes it.
            let made = out.map(|ping| ping.create_index);
            let mut is_dead = txn::find(&pairs, process).is_none();
            // Without its key it cannot renew. But only a ping proves that its last renewal has run out.
            let belief = if is_dead { suspect.ttl } else { Duration::ZERO };
            match (suspect.ping.replace(made), out) {
                _ if is_dead => {}
                (before, Some(_)) if before != made => suspect.since.set(now),
                (_, Some(out)) => {
                    if suspect.deadline().is_some_and(|deadline| now >= deadline) {
                        let ops = [Op::CheckIndex(ping, out.modify_index), Op::Delete(process.clone())];
                        is_dead = matches!(self.session.link.txn(Priority::Call, &ops).await?, Outcome::Done(_));
                    }
                }
                // Only the list of all suspects and this round have it: nobody waits for it any more.
                (Some(_), None) if Rc::strong_count(suspect) <= 2 => {}
                // The next ping follows an answer at once. That is one ping for each renewal, because a process answers only then.
                (_, None) => {
                    pings.extend([
                        Op::CheckAbsent(ping.clone()),
                        Op::Lock(ping, own.to_owned(), Vec::new()),
                    ]);
                }
            }
            if is_dead && self.session.link.are_absent([process.clone()]).await? {
                // First, so that no lock is handed to it any more.
                api::destroy(&self.session.link, own).await?;
                let named = txn::find(&pairs, process).and_then(process::leads_of);
                if let Some(leads) = suspect.leads.take().or(named) {
                    let link = Rc::downgrade(&self.session.link);
                    let delay = Options::of(&self.session.options).lock_delay;
                    // If that fails, whoever still waits for it finds it dead once more.
                    tokio::task::spawn_local(async move {
                        // A process that has closed in good order lacks its key too. This wait must not keep our connection open after our own close.
                        if delay.is_none() && !belief.is_zero() {
                            clock::sleep(belief).await;
                        }
                        api::free(&link.upgrade()?, &leads, delay).await.ok()
                    });
                }
                self.all.borrow_mut().remove(process);
                self.session.session_ended.notify_waiters();
            }
        }
        // If somebody else was quicker with one of them, the next look shows it.
        if !pings.is_empty()
            && let Outcome::Done(made) = self.session.link.txn(Priority::Call, &pings).await?
        {
            for suspect in suspects {
                if let Some(ping) = txn::find(&made, &process::ping(&suspect.process)) {
                    suspect.ping.set(Some(ping.create_index));
                    suspect.since.set(clock::now());
                }
            }
        }
        Ok(())
    }

    /// How long to wait for the next look: not beyond the deadline of a ping. A deadline that had passed at `looked` has had its look.
    fn pause(&self, looked: Moment) -> Duration {
        let (now, all) = (clock::now(), self.all.borrow());
        let deadlines = all.values().filter_map(|one| one.deadline());
        let pauses = deadlines.filter(|at| looked < *at).map(|at| at.since(now).max(GRACE));
        pauses.fold(EVERY, Duration::min)
    }
}

/// Examines all suspects again and again, as long as there are any.
async fn examine_all(me: Weak<Suspects>) {
    let mut pause = EVERY;
    loop {
        clock::sleep(pause).await;
        let looked = clock::now();
        let Some(this) = me.upgrade().filter(|this| !this.session.is_closed()) else {
            return;
        };
        let suspects: Vec<_> = {
            let mut suspects = this.all.borrow_mut();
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
            let _ = this.examine(some).await;
        }
        pause = this.pause(looked);
    }
}

//! Keeps this process's holders and waiters alive. Each of their entries in a lock's record has a *ticket*: a number with a lease.
//! The process renews all tickets at once by writing its *heartbeat*, a record that lists the live ones.
//! Another process that finds the heartbeat expired overwrites it with a *seal*, a heartbeat without live tickets, and then deletes the seal.
//!
//! Each attempt to add an entry takes a new ticket. So if a write reaches the server after its request has ended, nobody renews its entry, which expires.

use super::client::Client;
use super::format::Heartbeat;
use super::store::{Key, Record, Version};
use futures_util::future::{join, join_all};
use ipc_mutex_backend::{Batcher, Exchange, Part, catch_panic};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_core::lease::{Lease, LeaseConfig};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// How often one renewal tries to swap the heartbeat. Conflicts are rare: they follow a write whose reply was lost, or a seal.
const ATTEMPTS: usize = 3;

type Leases = Rc<RefCell<BTreeMap<u64, Lease>>>;

/// Keeps one entry alive until the ticket is dropped, or until its [`Lease`] runs out for lack of a renewal. A lapsed ticket never revives.
pub struct Ticket {
    pub number: u64,
    lease: Lease,
    all: Leases,
}

impl Ticket {
    /// From when the ticket's lease counts; `None` if it has lapsed.
    pub fn proven_at(&self) -> Option<Moment> {
        self.lease.confirmed_at().filter(|_| self.lease.is_valid(clock::now()))
    }

    /// Whether another process has declared the ticket dead while its lease lasted.
    pub fn is_sealed(&self) -> bool {
        self.lease.confirmed_at().is_none()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.all.borrow_mut().remove(&self.number);
    }
}

/// One heartbeat is written at a time. The renewals that fall due meanwhile share the next one, so they do not pile up on a slow server.
pub struct Tickets(Rc<Batcher<Heartbeats>>);

impl Tickets {
    pub fn new(client: Client, key: Key, terms: LeaseConfig) -> Self {
        let heartbeats = Heartbeats {
            client,
            present: Stored::at(key).into(),
            former: RefCell::default(),
            terms,
            issued: Cell::new(0),
            leases: Leases::default(),
        };
        Self(Batcher::new(heartbeats, 1))
    }

    /// Issues a ticket that is valid for one lease even without a heartbeat.
    /// Its entry is written after this call, and others wait until an entry is `ttl` old before they declare it dead.
    pub fn issue(&self) -> Ticket {
        let Heartbeats {
            issued, leases, terms, ..
        } = &self.0.exchange;
        issued.update(|count| count + 1);
        let (number, lease, now) = (issued.get(), Lease::new(*terms), clock::now());
        lease.begin(now, now);
        leases.borrow_mut().insert(number, lease.clone());
        Ticket {
            number,
            lease,
            all: leases.clone(),
        }
    }

    /// Writes future heartbeats to `key`. The next renewal deletes the heartbeat at the old key.
    /// While any ticket exists, this does nothing and returns false.
    pub fn move_to(&self, key: Key) -> bool {
        let heartbeats = &self.0.exchange;
        if !heartbeats.leases.borrow().is_empty() {
            return false;
        }
        let former = heartbeats.present.replace(Stored::at(key));
        let is_being_written = Rc::strong_count(&former) > 1;
        if is_being_written || former.version.borrow().is_some() {
            heartbeats.former.borrow_mut().push(former);
        }
        true
    }

    pub fn is_valid(&self, number: u64) -> bool {
        let leases = self.0.exchange.leases.borrow();
        leases.get(&number).is_some_and(|lease| lease.is_valid(clock::now()))
    }

    /// Renews the valid tickets with one write that is sent after this call, and returns whether there were any. If there are none, it deletes the heartbeat.
    pub async fn renew(&self) -> Result<bool> {
        let unanswered = |_| Error::new(Kind::Server, "the write of the heartbeat was cut off");
        self.0.submit(()).await.map_err(unanswered)?
    }
}

/// What this process knows of the heartbeat at one key.
struct Stored {
    key: Key,
    version: RefCell<Option<Version>>,
    /// When the lease of the last written heartbeat ends. Before that, no other process has a reason to seal it.
    valid_until: Cell<Option<Moment>>,
}

impl Stored {
    fn at(key: Key) -> Rc<Self> {
        Rc::new(Self {
            key,
            version: RefCell::default(),
            valid_until: Cell::new(None),
        })
    }
}

struct Heartbeats {
    client: Client,
    present: RefCell<Rc<Stored>>,
    /// The heartbeats of this process's earlier ids. The next renewal deletes them.
    former: RefCell<Vec<Rc<Stored>>>,
    terms: LeaseConfig,
    issued: Cell<u64>,
    leases: Leases,
}

impl Exchange for Heartbeats {
    type Item = ();
    type Answer = Result<bool>;

    async fn send(&self, parts: Vec<Part<Self>>) {
        let former = self.former.take();
        let deletions = join_all(former.iter().map(|stored| catch_panic(self.delete(stored))));
        let (outcome, _) = join(catch_panic(self.write()), deletions).await;
        parts.into_iter().for_each(|part| part.answer(outcome.clone()));
    }
}

impl Heartbeats {
    /// Deletes the heartbeat. A failure is harmless, because the periodic cleanup (`sweep.rs`) deletes expired heartbeats.
    async fn delete(&self, stored: &Stored) -> Result<()> {
        stored.valid_until.set(None);
        if let Some(version) = stored.version.take() {
            self.client.delete(stored.key.clone(), version).await?;
        }
        Ok(())
    }

    async fn write(&self) -> Result<bool> {
        for _ in 0..ATTEMPTS {
            let (stored, (numbers, leases)) = (self.present.borrow().clone(), self.valid());
            if numbers.is_empty() {
                return self.delete(&stored).await.map(|()| false);
            }
            let heartbeat = Heartbeat::new(self.terms.ttl, self.issued.get(), &numbers);
            let expect = stored.version.borrow().clone();
            let reply = self.client.put(stored.key.clone(), expect, heartbeat.encode()).await?;
            stored.version.replace(reply.version());
            if reply.swapped {
                let now = clock::now();
                leases.iter().for_each(|lease| lease.confirm(reply.sent, now));
                stored.valid_until.set(Some(self.terms.valid_until(reply.sent)));
                return Ok(true);
            }
            // The process may have changed its id during the write. A seal under the old id says nothing about the tickets of the new one.
            if Rc::ptr_eq(&stored, &self.present.borrow()) {
                self.obey_seal(&stored, reply.record.as_ref());
            }
        }
        Err(Error::new(
            Kind::Connect,
            "the heartbeat of this process keeps changing on the server",
        ))
    }

    /// After a conflict on the heartbeat, ends the tickets that another process may have declared dead. `found` is the record that the swap found.
    /// Those tickets have normally lapsed already, unless the server's clock has jumped ahead or the store has lost its data.
    fn obey_seal(&self, stored: &Stored, found: Option<&Record>) {
        let up_to = match found {
            Some(record) => Heartbeat::decode(record)
                .filter(|seal| seal.live.is_empty())
                .map(|seal| seal.up_to),
            // A heartbeat that vanishes before `valid_until` may have been sealed and deleted. Which tickets the seal covered is unknown, so all of them end.
            None => stored
                .valid_until
                .take()
                .filter(|end| clock::now() < *end)
                .map(|_| u64::MAX),
        };
        let (leases, now) = (self.leases.borrow(), clock::now());
        for (_, lease) in leases
            .range(..=up_to.unwrap_or(0))
            .filter(|(_, lease)| lease.is_valid(now))
        {
            lease.end();
        }
    }

    fn valid(&self) -> (Vec<u64>, Vec<Lease>) {
        let (leases, now) = (self.leases.borrow(), clock::now());
        let valid = leases.iter().filter(|(_, lease)| lease.is_valid(now));
        valid.map(|(number, lease)| (*number, lease.clone())).unzip()
    }
}

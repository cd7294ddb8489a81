//! Some processes that want one lock, the server, and what is on its way between them.

mod client;
mod fingerprint;
mod rules;

use self::client::{Client, Phase};
use super::server::{Interpreter, Server};
use crate::mutex::calls::Calls;
use crate::mutex::waiting::{Next, Wait};
use ipc_mutex_backend::LockRequest;
use ipc_mutex_core::lease::LeaseConfig;
use ipc_mutex_core::time::Moment;
use std::rc::Rc;
use std::time::Duration;

pub const ID: &str = "a";
pub const TERMS: LeaseConfig = LeaseConfig {
    ttl: Duration::from_secs(3),
    renew_every: Duration::from_millis(1500),
};
/// Time passes by this many milliseconds. Two of them are a little more than the time to live.
const TICK: u64 = 1501;
/// For so long (ms) a lock may be free while somebody waits for it who is alive and connected. A gap for 1.1.2 does not count.
const LONGEST_FREE: u64 = 300;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Exclusive,
    Shared,
    Thief,
    /// A process of 1.1.2.
    Old,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Ask(usize),
    Withdraw(usize),
    Release(usize),
    Renew(usize),
    /// The client does what its clock says is due.
    Look(usize),
    /// The next message of a slow client reaches the server.
    Serve(usize),
    /// The next message reaches a slow client.
    Read(usize),
    /// The answer to its renewal reaches a slow client.
    ReadRenewal(usize),
    /// The connection breaks, and the client cannot hear. Renewals have another one.
    Cut(usize),
    Connect(usize),
    Kill(usize),
    /// Milliseconds pass.
    Pass(u64),
    /// Somebody sets the server's clock back.
    SetBack,
    /// Somebody deletes the main key.
    Delete,
    /// The server evicts the key with this position, for want of memory. Its holders remain entitled to their leases.
    Evict(usize),
}

/// Who plays, and what never changes.
pub struct Cast {
    pub roles: Vec<Role>,
    /// What goes from these to the server and back takes as long as it likes; for others it is there at once.
    pub is_slow: Vec<bool>,
    /// These begin on the express lane.
    pub has_lane: Vec<bool>,
    pub asks: Vec<Rc<LockRequest>>,
    pub calls: Calls,
    /// Whether the server evicts keys that have an expiry.
    pub evicts: bool,
    pub interpreter: Interpreter,
}

impl Cast {
    fn is_alike(&self, one: usize, other: usize) -> bool {
        let traits = |at: usize| (self.roles[at], self.is_slow[at], self.has_lane[at]);
        traits(one) == traits(other)
    }
}

#[derive(Debug, Clone, Hash)]
pub struct World {
    pub server: Server,
    /// The clock of the clients, which never jumps.
    pub now: Moment,
    clients: Vec<Client>,
    last_token: u64,
    /// Since then nobody has asked the server.
    was_deleted: bool,
    has_evicted: bool,
    /// How many more things may go wrong, and how often time may pass.
    faults: u8,
    ticks: u8,
}

pub fn owner(client: usize) -> String {
    format!("p{client}-1")
}

fn channel(client: usize, line: u8) -> String {
    format!("c{client}.{line}")
}

fn key(part: &str) -> String {
    format!("{{{ID}/lock.IPC-Mutex-rpm}}:{part}")
}

fn main_key() -> String {
    format!("{ID}/lock.IPC-Mutex-rpm")
}

impl World {
    pub fn new(cast: &Cast, faults: u8, ticks: u8) -> Self {
        let mut world = Self {
            server: Server {
                now: 1_700_000_000_000_000,
                ..Server::default()
            },
            now: Moment(1_000_000_000_000_000_000),
            clients: cast.has_lane.iter().copied().map(Client::new).collect(),
            last_token: 0,
            was_deleted: false,
            has_evicted: false,
            faults,
            ticks,
        };
        for client in 0..cast.roles.len() {
            world.connect(client);
        }
        world
    }

    fn connect(&mut self, at: usize) {
        let client = &mut self.clients[at];
        client.is_connected = true;
        self.server.heard.push(channel(at, client.line).into());
        self.server.heard.push(format!("IPC-Mutex-rpm:ipc-mutex:p{at}").into());
        self.server.heard.sort();
    }

    fn disconnect(&mut self, at: usize) {
        let client = &mut self.clients[at];
        client.is_connected = false;
        client.replies.clear();
        let (own, process) = (channel(at, client.line), format!(":p{at}"));
        self.server
            .heard
            .retain(|name| **name != *own && !name.ends_with(&process));
    }

    /// Everything that may happen now.
    pub fn steps(&self, cast: &Cast) -> Vec<Step> {
        let mut steps = Vec::new();
        let may_fail = self.faults > 0;
        let mut is_quiet = true;
        for (at, client) in self.clients.iter().enumerate() {
            let role = cast.roles[at];
            if cast.is_slow[at] && !client.requests.is_empty() && (client.is_connected || client.phase == Phase::Dead) {
                steps.push(Step::Serve(at));
            }
            if client.phase == Phase::Dead {
                continue;
            }
            if cast.is_slow[at] && !client.has_renewed && client.phase != Phase::Idle {
                // Also one that was sent before the client left.
                steps.push(Step::Renew(at));
            }
            match client.phase {
                // Who has done nothing yet is like any other of the same role: the first goes first.
                Phase::Idle
                    if (0..at).all(|other| !cast.is_alike(at, other) || self.clients[other].phase != Phase::Idle) =>
                {
                    if role != Role::Old || self.server.get(&main_key()).is_none() {
                        steps.push(Step::Ask(at));
                    }
                    continue;
                }
                Phase::Idle | Phase::Done => continue,
                Phase::Held(_) => steps.push(Step::Release(at)),
                Phase::Asking | Phase::Waiting(_) => steps.push(Step::Withdraw(at)),
                Phase::Leaving | Phase::Dead => {}
            }
            if role == Role::Old {
                continue;
            }
            if self.is_due(at) {
                steps.push(Step::Look(at));
                is_quiet &= cast.is_slow[at];
            }
            if cast.is_slow[at] {
                steps.extend((!client.replies.is_empty()).then_some(Step::Read(at)));
                steps.extend(client.renewal.is_some().then_some(Step::ReadRenewal(at)));
            } else if !client.has_renewed && matches!(client.phase, Phase::Held(_) | Phase::Waiting(_)) {
                steps.push(Step::Renew(at));
                is_quiet = false;
            }
            if !client.is_connected {
                steps.push(Step::Connect(at));
            } else if may_fail {
                steps.push(Step::Cut(at));
            }
            if may_fail {
                steps.push(Step::Kill(at));
            }
        }
        if may_fail && cast.evicts {
            let expiring = (0..)
                .zip(self.server.keys.values())
                .filter(|(_, (_, until))| until.is_some());
            steps.extend(expiring.map(|(at, _)| Step::Evict(at)));
        } else if may_fail {
            steps.extend([Step::SetBack, Step::Delete]);
        }
        if is_quiet {
            let gap = self.gap();
            if gap > 0 {
                steps.push(Step::Pass(gap));
            } else if self.ticks > 0 {
                steps.push(Step::Pass(TICK));
                let dues = (0..self.clients.len()).filter_map(|at| self.next_question(cast, at));
                steps.extend(dues.min().filter(|due| *due < TICK).map(Step::Pass));
            }
        }
        steps
    }

    /// How much longer (ms) the lock is left free for 1.1.2.
    fn gap(&self) -> u64 {
        let turns = self.server.get(&key("turns"));
        let end = turns.and_then(|turns| turns.split(' ').next()?.parse::<u64>().ok());
        let left = end.map_or(0, |end| end.saturating_sub(self.server.ms()));
        if self.server.get(&main_key()).is_none() && left <= 60 {
            left
        } else {
            0
        }
    }

    fn is_due(&self, at: usize) -> bool {
        let client = &self.clients[at];
        match client.phase {
            Phase::Waiting(asked) => client.is_connected && client.wait.clone().next(asked, self.now) == Next::Ask,
            Phase::Held(since) => self.now >= TERMS.valid_until(since),
            _ => false,
        }
    }

    /// In how many milliseconds this client asks, if it waits and nothing keeps it from asking.
    fn next_question(&self, cast: &Cast, at: usize) -> Option<u64> {
        let client = &self.clients[at];
        let Phase::Waiting(asked) = client.phase else {
            return None;
        };
        if cast.is_slow[at] || !client.is_connected {
            return None;
        }
        match client.wait.clone().next(asked, self.now) {
            Next::Wait(until) => until.map(|until| until.since(self.now).as_millis() as u64 + 1),
            _ => Some(0),
        }
    }

    /// # Errors
    /// What is wrong after this step.
    pub fn take(&mut self, cast: &Cast, step: Step) -> Result<(), String> {
        let now = self.now;
        match step {
            Step::Ask(at) if cast.roles[at] == Role::Old => {
                self.server
                    .set(&main_key(), "1700000000000", TERMS.ttl.as_millis() as u64);
                self.clients[at].phase = Phase::Held(now);
            }
            Step::Ask(at) => self.ask(at),
            Step::Release(at) if cast.roles[at] == Role::Old => {
                if !self.clients[at].is_robbed && self.is_valid(cast, at) {
                    self.server.keys.remove(&*main_key());
                }
                self.end(at, Phase::Done);
            }
            Step::Withdraw(at) | Step::Release(at) => self.leave(at),
            Step::Look(at) => self.look(at),
            Step::Renew(at) => self.renew(cast, at)?,
            Step::Serve(at) => self.serve(cast, at)?,
            Step::Read(at) => self.read(at),
            Step::ReadRenewal(at) => self.read_renewal(at),
            Step::Cut(at) => {
                self.faults -= 1;
                self.disconnect(at);
                let client = &mut self.clients[at];
                client.requests.clear();
                client.is_on_lane = false;
                client.wait.ask_by(now);
            }
            Step::Connect(at) => {
                self.clients[at].line += 1;
                self.connect(at);
                match self.clients[at].phase {
                    Phase::Asking => self.ask(at),
                    Phase::Leaving => self.leave(at),
                    _ => {}
                }
            }
            Step::Kill(at) => {
                self.faults -= 1;
                self.disconnect(at);
                self.end(at, Phase::Dead);
            }
            Step::Pass(ms) => {
                self.ticks -= u8::from(ms > 60 || self.gap() != ms);
                self.pass(ms);
            }
            Step::SetBack => {
                self.faults -= 1;
                // Not by whole milliseconds, so that no two questions are asked at the same time.
                self.server.now -= 2 * TICK * 1000 - 500;
            }
            Step::Delete => {
                self.faults -= 1;
                let holders = self.holders();
                self.server.keys.remove(&*main_key());
                self.rob(cast, &holders);
                self.was_deleted = true;
            }
            Step::Evict(at) => {
                self.faults -= 1;
                let key = self.server.keys.keys().nth(at).cloned().ok_or("no such key")?;
                self.server.keys.remove(&key);
                self.has_evicted = true;
            }
        }
        self.exchange(cast)?;
        self.exclusion(cast)?;
        self.leases_are_covered(cast)?;
        self.no_traces()?;
        self.somebody_looks(cast)
    }

    /// What goes to the server and back by a connection that is not slow is there at once.
    fn exchange(&mut self, cast: &Cast) -> Result<(), String> {
        let mut at = 0;
        while at < self.clients.len() {
            let client = &self.clients[at];
            if cast.is_slow[at] || !client.is_connected {
                at += 1;
            } else if !client.replies.is_empty() {
                self.read(at);
                at = 0;
            } else if !client.requests.is_empty() {
                self.serve(cast, at)?;
                at = 0;
            } else {
                at += 1;
            }
        }
        Ok(())
    }

    /// Nothing that it knows is of interest any more.
    fn end(&mut self, at: usize, phase: Phase) {
        let client = &mut self.clients[at];
        (client.phase, client.wait) = (phase, Wait::default());
        client.replies.clear();
        (client.renewal, client.is_robbed, client.was_granted) = (None, false, false);
    }

    fn pass(&mut self, ms: u64) {
        self.server.now += ms * 1000;
        self.now = self.now + Duration::from_millis(ms);
        let now = self.server.ms();
        self.server
            .keys
            .retain(|_, (_, until)| until.is_none_or(|until| now <= until));
        for client in &mut self.clients {
            client.has_renewed &= ms < TICK;
        }
    }
}

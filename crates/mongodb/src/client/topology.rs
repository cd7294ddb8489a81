//! Server discovery: the search for a writable server, which is a primary, a standalone server or a `mongos` router.
//! Nothing monitors the servers in the background.
//!
//! The search may pick a former primary that has not noticed its replacement.
//! Locks stay safe, because such a server cannot confirm a write or a linearizable read.

use super::connection::Connection;
use super::fault;
use super::findings::Findings;
use super::hello::{Hello, Role};
use super::login::Login;
use super::scram::KeyCache;
use super::seeds::Seeds;
use super::session::Session;
use super::survey::{Answer, Survey};
use crate::options::Options;
use bson::oid::ObjectId;
use ipc_mutex_backend::url::{Address, Server};
use ipc_mutex_core::error::{Error, Kind, Result};
use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::slice;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// How long a search contacts only the last known primary, before it contacts the other hosts too.
const HEAD_START: Duration = Duration::from_millis(250);
/// How long a server may be silent before the client suspects that it is gone.
/// A call then looks for a newer primary. A search then ends if one host has failed for a lasting reason, and no host has answered.
const SUSPICIOUS: Duration = Duration::from_secs(2);

pub struct Topology {
    pub server: Rc<Server>,
    seeds: RefCell<Option<Seeds>>,
    /// Whether no host has answered in the last search. The seed list may then be out of date, so the next search reads it again.
    are_seeds_stale: Cell<bool>,
    last_primary: RefCell<Option<(Address, Hello)>>,
    first_election: OnceCell<Option<ObjectId>>,
    keys: KeyCache,
}

impl Topology {
    pub fn new(server: &Server) -> Self {
        Self {
            server: Rc::new(server.clone()),
            seeds: RefCell::default(),
            are_seeds_stale: Cell::new(false),
            last_primary: RefCell::default(),
            first_election: OnceCell::new(),
            keys: KeyCache::default(),
        }
    }

    /// Finds a writable server and logs in. Waits for an election until `deadline`.
    pub async fn connect(&self, deadline: Instant) -> Result<Session> {
        let seeds = self.seeds(deadline).await?;
        let login = timeout_at(deadline, Login::new(&self.server, seeds.auth_source.as_deref())).await;
        let login =
            login.map_err(|_| Error::new(Kind::Connect, "the function credentials did not answer in time"))??;
        let found = self.search(&seeds, login.user_to_negotiate(), deadline).await;
        let (mut connection, hello) = found.map_err(|error| match error.kind {
            // An earlier connection has succeeded, so the URL is right, and the cause is a failover or maintenance.
            // The kind `Connect` lets calls that wait for a lock keep waiting.
            Kind::Server if self.first_election.get().is_some() => Error {
                kind: Kind::Connect,
                ..error
            },
            _ => error,
        })?;
        let host = connection.host.clone();
        self.last_primary.replace(Some((host.clone(), hello.clone())));
        let logging_in = login.run(&mut connection, hello.mechanism, &self.keys);
        self.bounded(&host, &hello, deadline, logging_in).await??;
        let follows_election = *self.first_election.get_or_init(|| hello.election) != hello.election;
        Ok(Session::new(connection, hello, follows_election, deadline))
    }

    /// Waits for `work`, which runs on the server `host`. Fails at `deadline`, or earlier if the replica set has elected another primary.
    pub async fn bounded<T>(
        &self,
        host: &Address,
        hello: &Hello,
        deadline: Instant,
        work: impl Future<Output = T>,
    ) -> Result<T> {
        tokio::select! {
            biased;
            outcome = timeout_at(deadline, work) => outcome.map_err(|_| fault::silent(host, &self.server)),
            () = self.find_successor(hello) => Err(fault::at(host, Kind::Connect, "did not answer, and is no longer the primary")),
        }
    }

    async fn find_successor(&self, primary: &Hello) {
        sleep(SUSPICIOUS).await;
        let mut survey = Survey::new(&self.server, None);
        survey.add(self.named_by(primary), Duration::ZERO);
        loop {
            match survey.next().await {
                (host, Ok((_, hello)))
                    if hello.role == Role::Primary && hello.set == primary.set && hello.election > primary.election =>
                {
                    self.last_primary.replace(Some((host, hello)));
                    return;
                }
                (host, answer) => survey.repeat(host, answer),
            }
        }
    }

    /// The hosts at which a search begins. They are cached, and DNS is queried again only after a search in which no host has answered.
    /// If that query fails, the cached hosts stay in use.
    async fn seeds(&self, deadline: Instant) -> Result<Seeds> {
        let known = self.seeds.borrow().clone();
        let seeds = match known {
            None => Seeds::of(&self.server, deadline).await?,
            Some(known) if self.are_seeds_stale.get() => {
                let halfway = deadline - (deadline - Instant::now()) / 2;
                Seeds::of(&self.server, halfway).await.unwrap_or(known)
            }
            Some(known) => known,
        };
        self.seeds.replace(Some(seeds.clone()));
        Ok(seeds)
    }

    async fn search(&self, seeds: &Seeds, user: Option<String>, deadline: Instant) -> Answer {
        let (mut survey, mut findings) = (Survey::new(&self.server, user), Findings::default());
        let mut set = Options::of(&self.server.options)
            .replica_set
            .clone()
            .or(seeds.replica_set.clone());
        let mut delay = Duration::ZERO;
        if let Some((host, hello)) = &*self.last_primary.borrow() {
            (set, delay) = (set.or(hello.set.clone()), HEAD_START);
            survey.add(slice::from_ref(host), Duration::ZERO);
            survey.add(self.named_by(hello), delay);
        }
        survey.add(&seeds.hosts, delay);
        // The search ends at `early` if one host has failed for a lasting reason, such as its certificate, and no host has answered.
        // The caller then gets that error without waiting until `deadline` for the silent hosts.
        let (early, mut limit) = (deadline.min(Instant::now() + SUSPICIOUS), deadline);
        while let Ok((host, answer)) = timeout_at(limit, survey.next()).await {
            let answer =
                answer.and_then(|(connection, hello)| admit(connection, hello, set.as_deref(), seeds.hosts.len()));
            if let Ok((_, hello)) = &answer {
                if hello.role.is_writable() {
                    self.are_seeds_stale.set(false);
                    return answer;
                }
                set = set.or(hello.set.clone());
                survey.add(self.named_by(hello), Duration::ZERO);
            }
            findings.note(
                &host,
                answer.as_ref().map(|(_, hello)| hello.clone()).map_err(Error::clone),
            );
            if findings.is_hopeless(survey.hosts().len()) {
                break;
            }
            limit = if findings.has_refusal() && !findings.has_member() {
                early
            } else {
                deadline
            };
            survey.repeat(host, answer);
        }
        self.are_seeds_stale.set(!findings.has_member());
        Err(findings
            .error()
            .unwrap_or_else(|| fault::all_silent(&seeds.hosts, &self.server)))
    }

    fn named_by<'a>(&self, hello: &'a Hello) -> &'a [Address] {
        match Options::of(&self.server.options).is_direct {
            true => &[],
            false => &hello.others,
        }
    }
}

/// Passes a server's answer on, or refuses the server if it is too old, is no MongoDB, or is not in the expected replica set `set`.
/// A standalone server is also refused if there are several seeds: it shares no data with the other hosts, so their locks would not exclude each other.
fn admit(connection: Connection, hello: Hello, set: Option<&str>, seed_count: usize) -> Answer {
    let what = match (hello.role, set) {
        _ if hello.is_too_old => "is too old: locks need MongoDB 5.0 or later".to_owned(),
        _ if hello.is_imitation => {
            "only imitates MongoDB, as FerretDB and DocumentDB do: keep the locks in another store".to_owned()
        }
        (Role::Standalone, _) if set.is_some() || seed_count > 1 => {
            "is a standalone server, but a replica set is expected".to_owned()
        }
        (role, Some(name)) if role != Role::Uninitiated && hello.set.as_deref() != set => {
            format!("is not in the replica set {name:?}: check the parameter replicaSet")
        }
        _ => return Ok((connection, hello)),
    };
    Err(fault::at(&connection.host, Kind::Server, &what))
}

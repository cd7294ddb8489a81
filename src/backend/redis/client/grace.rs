//! When a node has been primary for the grace period.
//!
//! A new primary may lack the last writes, and so grant a lock that is held. One `ttl` after the promotion, such a holder has given up.
//! Redis does not tell when it was promoted. Every estimate here is at most the true age, so an error only makes the wait longer.

use super::fault::{Fault, Peer};
use super::link::{Link, Live};
use super::script::Script;
use crate::backend::SingleFlight;
use crate::clock;
use crate::core::time::Moment;
use redis::Value;
use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::sync::LazyLock;
use std::time::Duration;

static SINCE: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("since.lua")));

/// How long a reading is trusted. In a cluster, a connection survives demotion and promotion.
const FRESH: Duration = Duration::from_secs(1);

/// What is known of one node's time as a primary.
#[derive(Default)]
pub struct Tenure {
    last: RefCell<Option<Reading>>,
    reading: SingleFlight<Result<Moment, Fault>>,
}

#[derive(Clone)]
struct Reading {
    replication_id: String,
    grace_ends: Moment,
    sent: Moment,
    connection: Weak<Live>,
}

/// A reading that found the grace period over.
pub struct Proof {
    /// Another connection to the same address leads to the same primary only if it finds this id.
    pub replication_id: String,
    pub until: Moment,
}

impl Tenure {
    /// The last reading, if it can still be trusted and the grace period is over.
    pub fn proof(&self, link: &Link) -> Option<Proof> {
        self.fresh(link).filter(|ends| *ends <= clock::now())?;
        self.last.borrow().as_ref().map(|last| Proof {
            replication_id: last.replication_id.clone(),
            until: last.sent + FRESH,
        })
    }

    /// Whether the link's present connection has had a reading.
    pub fn is_known(&self, link: &Link) -> bool {
        let last = self.last.borrow();
        let both = last.as_ref().zip(link.current());
        both.is_some_and(|(last, live)| last.connection.as_ptr() == Rc::as_ptr(&live))
    }

    /// When the grace period ends, by the last reading.
    pub fn grace_ends(&self) -> Option<Moment> {
        Some(self.last.borrow().as_ref()?.grace_ends)
    }

    /// When the grace period ends, if the last reading can still be trusted.
    pub fn fresh(&self, link: &Link) -> Option<Moment> {
        let last = self.last.borrow();
        let last = last.as_ref()?;
        (self.is_known(link) && clock::now().since(last.sent) < FRESH).then_some(last.grace_ends)
    }

    /// Asks the node when `grace` ends, whoever waits for that. `tag` is a hash tag that leads to the node.
    pub fn read(
        self: &Rc<Self>,
        peer: &Peer,
        link: &Rc<Link>,
        grace: Duration,
        tag: u32,
    ) -> impl Future<Output = Result<Moment, Fault>> + use<> {
        let (tenure, peer, link) = (self.clone(), peer.clone(), link.clone());
        self.reading.join(async move {
            let live = link.live().await?;
            let sent = clock::now();
            let replication = link.info(&live, "replication").await?;
            if replication.get::<String>("role").is_some_and(|role| role != "master") {
                return Err(peer.replica());
            }
            let replication_id: String = replication.get("master_replid").ok_or_else(|| peer.unexpected())?;
            let last = tenure.last.borrow().clone();
            let grace_ends = match last {
                Some(last) if last.replication_id == replication_id => last.grace_ends,
                _ => {
                    let age = match replication.get::<i64>("second_repl_offset") {
                        // The node was never promoted.
                        Some(-1) => uptime(&link, &live).await?,
                        _ => marker_age(&link, &live, tag, &replication_id).await,
                    };
                    clock::now() + grace.saturating_sub(age)
                }
            };
            let connection = Rc::downgrade(&live);
            tenure.last.replace(Some(Reading {
                replication_id,
                grace_ends,
                sent,
                connection,
            }));
            Ok(grace_ends)
        })
    }
}

/// Less a second, because the server subtracts whole seconds.
async fn uptime(link: &Rc<Link>, live: &Live) -> Result<Duration, Fault> {
    let seconds: Option<u64> = link.info(live, "server").await?.get("uptime_in_seconds");
    Ok(Duration::from_secs(seconds.unwrap_or(0).saturating_sub(1)))
}

/// Zero if the marker cannot be used, as while its slot migrates: this process then counts by itself.
async fn marker_age(link: &Rc<Link>, live: &Live, tag: u32, replication_id: &str) -> Duration {
    let call = SINCE.call(|command| {
        command.arg((1, format!("{{{tag}}}lock.IPC-Mutex-rpm:since"), replication_id));
    });
    match link.call(live, &call).await {
        Ok((_, Value::Int(age))) => Duration::from_millis(age.try_into().unwrap_or(0)),
        _ => Duration::ZERO,
    }
}

//! Wakes waiters when the Lease of their lock changes.
//! One Kubernetes watch covers the Leases of all locks, so a process needs one connection however many locks it waits for.

use super::client::{Client, Pool, Verb};
use super::lease;
use ipc_mutex_backend::net::backoff::Backoff;
use ipc_mutex_backend::net::bounded::LONGEST;
use ipc_mutex_core::error::{Kind, Result};
use ipc_mutex_records::store::{Key, Space};
use reqwest::Response;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch::Sender;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

const SPACE: Space = Space::Lock;
/// The interval at which waiters poll while the watch is broken, or lags behind what they have read.
const POLL: Duration = Duration::from_secs(1);
/// The time limit of a *round*: one listing of the Leases and the watch that follows it.
/// The watch is restarted this often, because a dead connection looks like a quiet one.
const ROUND: Duration = Duration::from_secs(60);
/// The pause after the server has denied the watch.
const DENIED: Duration = Duration::from_secs(10);

/// The Leases as of `revision`.
#[derive(Default)]
struct View {
    /// 0 while the watch is broken.
    revision: u64,
    /// The version of each Lease, by the Lease's name.
    versions: HashMap<String, u64>,
}

pub struct Watch {
    client: Rc<Client>,
    view: Sender<View>,
    task: RefCell<JoinSet<()>>,
    /// Polls are due at multiples of [`POLL`] from this instant. The engine may drop and repeat `changed` more often than that,
    /// so a timer that started with each call might never fire.
    epoch: Instant,
}

impl Watch {
    pub fn new(client: Rc<Client>) -> Self {
        Self {
            client,
            view: Sender::default(),
            task: RefCell::default(),
            epoch: Instant::now(),
        }
    }

    pub async fn changed(&self, key: &Key, seen: Option<u64>) {
        let until_poll = POLL - Duration::from_nanos((self.epoch.elapsed().as_nanos() % POLL.as_nanos()) as u64);
        if key.space != SPACE {
            return sleep(until_poll).await;
        }
        let (name, mut views) = (lease::name(key), self.view.subscribe());
        self.start();
        let version = |view: &View| view.versions.get(&name).copied();
        // The watch may lag behind the read that gave the caller `seen`. Until it has caught up, a different version is no sign of a change.
        let is_current = |view: &View| match seen {
            Some(seen) => view.revision >= seen,
            None => view.revision > 0 && version(view).is_none(),
        };
        if timeout(until_poll, views.wait_for(is_current)).await.is_ok() {
            let _ = views.wait_for(|view| view.revision == 0 || version(view) != seen).await;
        }
    }

    pub fn stop(&self) {
        self.task.take();
        self.view.send_replace(View::default());
    }

    fn start(&self) {
        let mut task = self.task.borrow_mut();
        task.try_join_next();
        if task.is_empty() {
            task.spawn_local(run(self.client.clone(), self.view.clone()));
        }
    }
}

/// Keeps `view` up to date, round after round. Returns if no waiter is subscribed at the end of a round, nor after the pause that follows.
async fn run(client: Rc<Client>, view: Sender<View>) {
    let (pool, mut backoff) = (Pool::default(), Backoff::default());
    loop {
        let began = Instant::now();
        let pause = match timeout(ROUND, round(&client, &pool, &view)).await {
            Ok(Err(error)) if error.kind == Kind::Auth => DENIED,
            _ if began.elapsed() < ROUND / 4 => backoff.next_pause(),
            _ => {
                backoff = Backoff::default();
                Duration::ZERO
            }
        };
        let was_needed = !view.is_closed();
        view.send_replace(View::default());
        sleep(pause).await;
        if !was_needed && view.is_closed() {
            return;
        }
    }
}

/// Lists the Leases, and then watches from the list's version. A watch without the list would not show that a Lease was deleted before it began.
async fn round(client: &Client, pool: &Pool, view: &Sender<View>) -> Result<()> {
    let (mut versions, mut cursor) = (HashMap::new(), None);
    let (revision, from) = loop {
        let list = client
            .call(pool, Verb::List, &lease::page(SPACE, cursor.as_deref()), None)
            .await?
            .body;
        for item in lease::items(&list) {
            versions.insert(lease::metadata(item, "name").to_owned(), lease::version(item)?);
        }
        cursor = lease::next_page(&list);
        if cursor.is_none() {
            break (
                lease::version(&list)?,
                lease::metadata(&list, "resourceVersion").to_owned(),
            );
        }
    };
    let query = format!(
        "{}&watch=true&resourceVersion={from}&timeoutSeconds={}",
        lease::in_space(SPACE),
        ROUND.as_secs()
    );
    let events = client.watch(pool, &query).await?;
    view.send_replace(View { revision, versions });
    follow(events, view).await;
    Ok(())
}

/// Applies events, one a line, until the stream ends or fails. The server reports a failure, such as 410, as an event.
async fn follow(mut events: Response, view: &Sender<View>) -> Option<()> {
    let mut line = Vec::new();
    while line.len() <= LONGEST {
        for piece in events.chunk().await.ok()??.split_inclusive(|&byte| byte == b'\n') {
            line.extend_from_slice(piece);
            if line.ends_with(b"\n") {
                apply(&serde_json::from_slice(&std::mem::take(&mut line)).ok()?, view)?;
            }
        }
    }
    None
}

fn apply(event: &Value, view: &Sender<View>) -> Option<()> {
    let exists = match event["type"].as_str()? {
        "ADDED" | "MODIFIED" => true,
        "DELETED" => false,
        _ => return None,
    };
    let (name, version) = (
        lease::metadata(&event["object"], "name"),
        lease::version(&event["object"]).ok()?,
    );
    view.send_modify(|view| {
        view.revision = view.revision.max(version);
        match exists {
            true => view.versions.insert(name.to_owned(), version),
            false => view.versions.remove(name),
        };
    });
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ipc_mutex_core::fuzz::fuzz;

    #[test]
    fn whatever_a_watch_reports_the_revision_never_falls_and_covers_each_lease() {
        fuzz(include_str!("../../testing/corpus/lease-events.txt"), 2000, |bytes| {
            let sender = Sender::<View>::default();
            for line in bytes.split(|&byte| byte == b'\n') {
                let before = sender.borrow().revision;
                apply(&serde_json::from_slice(line).unwrap_or_default(), &sender);
                let view = sender.borrow();
                assert!(view.revision >= before);
                assert!(view.versions.values().all(|&version| version <= view.revision));
            }
        });
    }
}

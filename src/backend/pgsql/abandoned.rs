//! Connections that were given up while they waited in a pooler's queue.
//!
//! PgBouncer does not notice that such a client has left: the place stays taken until its turn comes, and counts against the limit for the clients of
//! all databases. So the connection is kept until it is answered, which tells when the queue has moved, and no further ones join the queue meanwhile.

use crate::url::Address;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

/// With so many of them at a host, new connections wait.
const MOST: usize = 2;
/// One new connection in this time is made all the same: the others may be dead.
const PAUSE: Duration = Duration::from_secs(15);
/// PgBouncer's `query_wait_timeout`.
const LONGEST: Duration = Duration::from_secs(120);

#[derive(Default)]
pub struct Abandoned {
    hosts: RefCell<HashMap<Address, Rc<Host>>>,
    kept: RefCell<JoinSet<()>>,
}

struct Host {
    count: watch::Sender<usize>,
    dialled: Cell<Instant>,
}

impl Abandoned {
    fn host(&self, address: &Address) -> Rc<Host> {
        let new = || {
            let (count, dialled) = (watch::Sender::new(0), Cell::new(Instant::now()));
            Rc::new(Host { count, dialled })
        };
        self.hosts
            .borrow_mut()
            .entry(address.clone())
            .or_insert_with(new)
            .clone()
    }

    /// Resolves when a connection may be made.
    pub async fn room(&self, address: &Address) {
        let host = self.host(address);
        let mut count = host.count.subscribe();
        while *count.borrow_and_update() >= MOST && host.dialled.get().elapsed() < PAUSE {
            let _ = timeout_at(host.dialled.get() + PAUSE, count.changed()).await;
        }
        host.dialled.set(Instant::now());
    }

    /// Counts a connection until it is `answered`.
    pub fn keep(&self, address: &Address, answered: impl Future<Output = ()> + 'static) {
        let (host, mut kept) = (self.host(address), self.kept.borrow_mut());
        while kept.try_join_next().is_some() {}
        host.count.send_modify(|count| *count += 1);
        kept.spawn_local(async move {
            let _ = timeout(LONGEST, answered).await;
            host.count.send_modify(|count| *count -= 1);
        });
    }

    /// Closes all of them.
    pub fn close(&self) {
        self.kept.take();
        self.hosts.take();
    }
}

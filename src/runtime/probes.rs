//! Whether the server answers, found out once for all tries that want to know.
//!
//! A stalled server has to work off all that it was sent before it gets to a renewal, so the number of probes must not follow the number of tries.

use crate::backend::{Backend, catch_panic};
use crate::clock;
use crate::core::time::Moment;
use crate::error::Result;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_local};

/// A probe that is older may be waiting on a dead connection: the next try begins another one.
pub const SHARED_FOR: Duration = Duration::from_secs(1);

pub struct Probes {
    backend: Rc<dyn Backend>,
    /// How many have begun.
    count: Cell<u64>,
    /// Two at most: the oldest, which a slow server gets the time to answer, and the newest.
    under_way: RefCell<Vec<Probe>>,
    /// The number of the last one that has ended, and how.
    ended: watch::Sender<(u64, Result<()>)>,
}

struct Probe {
    begun: Moment,
    task: JoinHandle<()>,
}

impl Probes {
    pub fn new(backend: Rc<dyn Backend>) -> Self {
        Self {
            backend,
            count: Cell::new(0),
            under_way: RefCell::default(),
            ended: watch::Sender::new((0, Ok(()))),
        }
    }

    /// Resolves when any probe is answered, and fails when one fails that began after this call. Probes outlast their callers.
    pub async fn answered(&self) -> Result<()> {
        let (earlier, mut ended) = (self.count.get(), self.ended.subscribe());
        loop {
            self.begin_if_due();
            // It cannot fail: `self` has the sender.
            let _ = ended.changed().await;
            let (number, outcome) = &*ended.borrow_and_update();
            if outcome.is_ok() || *number > earlier {
                return outcome.clone();
            }
        }
    }

    fn begin_if_due(&self) {
        let (mut under_way, now) = (self.under_way.borrow_mut(), clock::now());
        under_way.retain(|probe| !probe.task.is_finished());
        if under_way
            .last()
            .is_some_and(|probe| now.since(probe.begun) < SHARED_FOR)
        {
            return;
        }
        under_way.truncate(1);
        self.count.update(|count| count + 1);
        let (backend, number, ended) = (self.backend.clone(), self.count.get(), self.ended.clone());
        let task = spawn_local(async move { drop(ended.send_replace((number, catch_panic(backend.check()).await))) });
        under_way.push(Probe { begun: now, task });
    }

    /// Stops those under way, which could connect again to a server that is being left.
    pub fn stop(&self) {
        self.under_way.take();
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.task.abort();
    }
}

//! Tracks whether the application is using the engine, so that an idle process can stop its background work and close its connections.
//! That background work (`chores.rs`) does not count as a use, except for the sweep at the start.

use ipc_mutex_core::clock;
use ipc_mutex_core::time::Moment;
use std::cell::Cell;
use std::rc::Rc;
use tokio::sync::Notify;

pub struct Activity {
    uses: Cell<usize>,
    last_use: Cell<Moment>,
    begun: Notify,
}

/// A guard that counts as a use until it is dropped. A call has one while it runs, and a lock has one while this process holds it or waits for it.
pub struct Use(Rc<Activity>);

impl Activity {
    pub fn new() -> Rc<Self> {
        Rc::new(Self {
            uses: Cell::new(0),
            last_use: Cell::new(clock::now()),
            begun: Notify::new(),
        })
    }

    pub fn begin(self: &Rc<Self>) -> Use {
        if self.uses.replace(self.uses.get() + 1) == 0 {
            self.begun.notify_waiters();
        }
        Use(self.clone())
    }

    /// When the last use ended, or the current time if a use is under way.
    pub fn last_use(&self) -> Moment {
        match self.uses.get() {
            0 => self.last_use.get(),
            _ => clock::now(),
        }
    }

    /// Resolves when there has been a use since `moment`.
    pub async fn used_after(&self, moment: Moment) {
        if self.last_use() <= moment {
            self.begun.notified().await;
        }
    }
}

impl Drop for Use {
    fn drop(&mut self) {
        self.0.uses.update(|uses| uses - 1);
        self.0.last_use.set(clock::now());
    }
}

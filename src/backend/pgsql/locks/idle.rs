//! Connections that nobody needs go back to the server.

use super::Locks;
use crate::backend::pgsql::request::Claim;
use crate::url::Server;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long connections stay open when nobody holds or waits, at most.
const IDLE: Duration = Duration::from_secs(10);
/// The same in a template, which nobody can copy meanwhile: CREATE DATABASE waits for up to 5 s.
const IDLE_IN_TEMPLATE: Duration = Duration::from_secs(1);
/// How often somebody looks whether there are connections to close.
const TIDY: Duration = Duration::from_millis(500);

pub struct Idle {
    /// How long connections stay open when nobody holds or waits.
    longest: Duration,
    used: Cell<Instant>,
    is_tidying: Cell<bool>,
}

impl Idle {
    pub fn new(server: &Server) -> Self {
        Self {
            longest: match server.database.as_deref() {
                None | Some("template1") => IDLE_IN_TEMPLATE,
                Some(_) => IDLE.min(server.options.ttl),
            },
            used: Cell::new(Instant::now()),
            is_tidying: Cell::new(false),
        }
    }
}

impl Locks {
    /// Closes the connections if nobody holds or waits. The next one may lead to another server.
    pub fn leave_if_unused(&self) {
        if self.requests.borrow().is_empty() {
            self.main.close();
            let _ = self.control.close();
            self.login.home.set(None);
        }
    }

    /// The main session could not be opened. In a pool that is nearly full, sessions that look after nothing may be what keeps it out.
    pub fn make_room(&self) {
        let is_at_server = |claim: &Claim| claim.session().is_some();
        if self.claims.all(is_at_server).is_empty() {
            let _ = self.control.close();
        }
    }

    /// Closes connections when nobody has needed them for a while.
    pub fn tidy_soon(self: &Rc<Self>) {
        self.idle.used.set(Instant::now());
        if self.idle.is_tidying.replace(true) {
            return;
        }
        let this = Rc::downgrade(self);
        tokio::task::spawn_local(async move {
            loop {
                sleep(TIDY).await;
                let Some(this) = this.upgrade() else { return };
                let (some_idle, in_use) = (this.waiting.tidy(), !this.requests.borrow().is_empty());
                let is_over = this.idle.used.get().elapsed() >= this.idle.longest;
                if is_over {
                    this.leave_if_unused();
                }
                if !some_idle && (in_use || is_over) {
                    return this.idle.is_tidying.set(false);
                }
            }
        });
    }
}

//! What the scripts are told: one place for both ways to the server, this backend's connections and the express lane.

use super::info;
use super::script::{self, Call};
use crate::backend::{Ask, Identity};
use crate::clock;
use crate::url::Server;
use std::iter::once;
use std::rc::Rc;
use std::sync::Arc;

pub(super) struct Calls {
    /// Milliseconds, as the scripts want it.
    ttl: String,
    identity: Arc<Identity>,
}

impl Calls {
    pub fn new(server: &Server, identity: Arc<Identity>) -> Self {
        Self {
            ttl: server.options.ttl.as_millis().to_string(),
            identity,
        }
    }

    /// Takes the lock, or else a place in the queue if there is a `channel` on which the grant is heard.
    pub fn acquire(&self, ask: &Ask, channel: Option<&str>) -> Call {
        self.ask(ask, if channel.is_some() { "wait" } else { "try" }, channel)
    }

    /// The same, but for a place that the owner has already: that is left as it is. For the lane, whose question may come to the server after
    /// that of whoever has adopted the request.
    pub fn join(&self, ask: &Ask, channel: &str) -> Call {
        self.ask(ask, "join", Some(channel))
    }

    fn ask(&self, ask: &Ask, attempt: &str, channel: Option<&str>) -> Call {
        let arguments = vec![
            ask.owner.0.to_string(),
            info::letter(ask.mode).to_owned(),
            attempt.to_owned(),
            fenced(ask),
            self.ttl.clone(),
            channel.unwrap_or("-").to_owned(),
            info::write(ask, &self.identity),
        ];
        script::ACQUIRE.call(&ask.id, arguments)
    }

    /// Takes the lock from whoever has it.
    pub fn steal(&self, ask: &Ask) -> Call {
        script::STEAL.call(&ask.id, self.insist(ask))
    }

    /// The arguments of a call that takes the lock exclusively and at once.
    fn insist(&self, ask: &Ask) -> Vec<String> {
        let info = info::write(ask, &self.identity);
        vec![ask.owner.0.to_string(), fenced(ask), self.ttl.clone(), info]
    }

    /// Takes the lock if that is the simplest case, else does nothing.
    pub fn acquire_simply(&self, ask: &Ask) -> Call {
        script::EXPRESS_ACQUIRE.call(&ask.id, self.insist(ask))
    }

    /// Releases the lock if that is the simplest case, else does nothing.
    pub fn release_simply(&self, ask: &Ask) -> Call {
        script::EXPRESS_RELEASE.call(&ask.id, vec![held_by(ask)])
    }

    pub fn release(&self, ask: &Ask) -> Call {
        let knows = !ask.lease.is_believed(clock::now());
        let note = if knows { "DEL" } else { "EXISTS" };
        script::RELEASE.call(&ask.id, vec![ask.owner.0.to_string(), note.to_owned()])
    }

    /// Renews the holds and places of `asks`, which are for the same lock.
    pub fn renew(&self, asks: &[Rc<Ask>]) -> Call {
        let owners = asks.iter().map(|ask| ask.owner.0.to_string());
        script::RENEW.call(&asks[0].id, once(self.ttl.clone()).chain(owners).collect())
    }

    /// Renews an exclusive hold if it is there, else does nothing.
    pub fn renew_simply(&self, ask: &Ask) -> Call {
        script::EXPRESS_RENEW.call(&ask.id, vec![held_by(ask), self.ttl.clone()])
    }

    pub fn query(&self, id: &str) -> Call {
        script::QUERY.call(id, Vec::new())
    }
}

/// How the main key begins while this is its exclusive holder.
fn held_by(ask: &Ask) -> String {
    format!("ipc-mutex:x {} ", ask.owner.0)
}

/// Whether a token is wanted, as the scripts want it.
fn fenced(ask: &Ask) -> String {
    u8::from(ask.fenced).to_string()
}

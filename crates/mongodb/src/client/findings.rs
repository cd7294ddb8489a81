//! Collects the answers of the hosts during a search for the primary, as long as no host is writable. It does no I/O.
//!
//! The answers decide whether the search goes on, and which error it reports. A *member* here is a host whose last answer was a `Hello`.

use super::fault;
use super::hello::{Hello, Role};
use ipc_mutex_backend::url::Address;
use ipc_mutex_core::error::{Error, Kind, Result};

/// The last answer of each host.
#[derive(Default)]
pub struct Findings(Vec<(Address, Result<Hello>)>);

impl Findings {
    pub fn note(&mut self, host: &Address, answer: Result<Hello>) {
        self.0.retain(|(known, _)| known != host);
        self.0.push((host.clone(), answer));
    }

    pub fn has_member(&self) -> bool {
        self.members().next().is_some()
    }

    /// Whether a host has failed for a reason that a retry does not fix, such as an invalid certificate.
    pub fn has_refusal(&self) -> bool {
        self.refusal().is_some()
    }

    /// Whether the search should end without waiting for an election. `asked` is the number of hosts that the search has contacted.
    /// The search ends when all of them have failed, or all but one member of a larger replica set.
    /// A lone member is normally no majority of its set, so it cannot become the primary.
    pub fn is_hopeless(&self, asked: usize) -> bool {
        let mut members = self.members();
        let is_lone = members.next().is_none_or(|(_, hello)| !hello.others.is_empty()) && members.next().is_none();
        self.0.len() == asked && is_lone
    }

    /// The error that best explains why the search has found no primary. `None` if no host has answered or failed yet.
    pub fn error(&self) -> Option<Error> {
        let failure = self.refusal().or(self.failures().min_by_key(|error| &error.message));
        let Some((host, hello)) = self.members().max_by_key(|(_, hello)| hello.role == Role::Secondary) else {
            return failure.cloned();
        };
        let (kind, what) = match (hello.role, hello.knows_primary) {
            (Role::Uninitiated, _) => (Kind::Connect, "has no primary: its replica set is not initiated"),
            (_, true) if self.has_refusal() => return failure.cloned(),
            (_, true) if self.members().count() == 1 => (Kind::Server, fault::READ_ONLY),
            (_, true) => (Kind::Connect, "is a secondary, and its primary does not answer"),
            (_, false) => (
                Kind::Connect,
                "is read-only, and its set has no primary: a majority of the members must be up",
            ),
        };
        Some(Error {
            cause: failure.map(Error::to_string),
            ..fault::at(host, kind, what)
        })
    }

    fn members(&self) -> impl Iterator<Item = (&Address, &Hello)> {
        self.0
            .iter()
            .filter_map(|(host, answer)| Some((host, answer.as_ref().ok()?)))
    }

    fn failures(&self) -> impl Iterator<Item = &Error> {
        self.0.iter().filter_map(|(_, answer)| answer.as_ref().err())
    }

    fn refusal(&self) -> Option<&Error> {
        self.failures().find(|error| error.kind != Kind::Connect)
    }
}

//! One request for one lock, as the runtime and a backend share it.

use super::{Attempt, Latch};
use crate::core::lease::{Lease, Terms};
use crate::core::mode::Mode;
use crate::core::time::Moment;
use crate::url;
use std::cell::Cell;
use std::sync::Arc;

/// Who asks: unique among all processes of all machines, so that a process recognises its own traces on the server
/// after a reply was lost. Letters, digits and hyphens only.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Owner(pub Arc<str>);

/// Where an ask is in its life, as the runtime sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Waiting,
    Held,
}

/// One request for one lock, and the hold that it becomes.
#[derive(Debug)]
pub struct Ask {
    /// The lock's name, as in the URL.
    pub id: Arc<str>,
    pub owner: Owner,
    pub mode: Mode,
    pub attempt: Attempt,
    /// Whether a fencing token is wanted. The 1.x `acquire()` wants none and must not pay for one.
    pub fenced: bool,
    /// What to show to whoever asks who holds the lock.
    pub label: Option<Arc<str>>,
    /// The JavaScript thread that asks (0 is the main thread).
    pub thread: u32,
    /// When the user asked, in milliseconds since 1970.
    pub since: u64,
    pub stage: Cell<Stage>,
    /// It has waited, in its process or at the server: what goes wrong for a moment does not end it, see [`super::Refusal::Failed`].
    pub waited: Cell<bool>,
    /// It has had its first answer. The backend reports a place in the queue ([`Ask::stands_in_line`]), the runtime all else.
    pub answered: Latch,
    /// Since when the server has refused it, and those before it in this process, without letting it wait in between.
    pub refused_since: Cell<Option<Moment>>,
    /// The server refuses to let it wait, for a reason that concerns this ask only. The backend says so, and takes it back when the ask
    /// stands in the queue; until then, a renewal that succeeds does not mean that all is well with it.
    pub refused: Cell<bool>,
    /// A message that may take the lock, or a place in line, has left for the server. Said by the express lane, and by a backend that keeps no other
    /// record of it.
    pub was_sent: Cell<bool>,
    /// The largest token that this process was granted, while this one asked, for a hold that excludes it. See [`Ask::starts_afresh`].
    pub rival_token: Cell<Option<u64>>,
    /// How long the hold may be believed in, once there is one. The backend proves it ([`Ask::prove`]), the runtime begins and ends it.
    pub lease: Lease,
}

impl Ask {
    /// An ask that wants a token, and shows nothing of whoever asks.
    pub fn new(id: Arc<str>, owner: Owner, mode: Mode, attempt: Attempt, terms: Terms) -> Self {
        Self {
            id,
            owner,
            mode,
            attempt,
            fenced: true,
            label: None,
            thread: 0,
            since: 0,
            stage: Cell::new(Stage::Waiting),
            waited: Cell::new(false),
            answered: Latch::default(),
            refused_since: Cell::new(None),
            refused: Cell::new(false),
            was_sent: Cell::new(false),
            rival_token: Cell::new(None),
            lease: Lease::new(terms),
        }
    }

    /// The lock is held, and this ask waits for it: `query` shows that from now on.
    pub fn stands_in_line(&self) {
        self.waited.set(true);
        self.answered.set();
    }

    /// The server lets it wait, whatever it said before.
    pub fn waits(&self) {
        self.stands_in_line();
        self.refused_since.set(None);
    }

    /// Its grant will answer a question that is not sent yet. So it is later than all that this process has heard of, even with a smaller token: a server
    /// that has lost its data may count from the start.
    pub fn starts_afresh(&self) {
        self.rival_token.set(None);
    }

    /// A message that was sent at `sent` has proven that the server still has this hold, and that its time counts from then. What
    /// counts as proven says [`super::Backend::renew`].
    pub fn prove(&self, sent: Moment) {
        self.lease.prove(sent, crate::clock::now());
    }

    /// The lock's name for people.
    pub fn name(&self) -> &str {
        url::shown(&self.id)
    }
}

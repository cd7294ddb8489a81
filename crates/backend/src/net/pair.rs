//! The state of a client that has one connection for work and one for renewals. No I/O.

use crate::{Context, Event};
use std::cell::Cell;
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

/// An answer this recent makes a ping needless.
const RECENT: Duration = Duration::from_millis(250);
/// The least time that [`ConnectionPair::limit`] allows a renewal, however short the lease is. Only the call's own deadline can come sooner.
const SHORTEST_RENEWAL: Duration = Duration::from_secs(1);

struct Slot<Session> {
    session: Mutex<Option<Session>>,
    /// True from the start of a login until the first answer on its connection.
    is_opening: Cell<bool>,
    /// When this connection last answered. `None` after a failure of either connection.
    answered: Cell<Option<Instant>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State<Channel> {
    Opening,
    Up,
    /// An outage began on this channel, and lasts until this channel answers again.
    Down(Channel),
    Closed,
}

/// Keeps the `Session` of each `Channel`, and reports the start and the end of each outage once.
pub struct ConnectionPair<Channel, Session> {
    context: Context,
    ttl: Duration,
    renewal_channel: Channel,
    work: Slot<Session>,
    renewal: Slot<Session>,
    state: Cell<State<Channel>>,
    /// Whether the connections are closed, or being closed, as idle. True from [`Self::rest`] until the next call.
    is_resting: Cell<bool>,
}

impl<Channel: Copy + PartialEq, Session> ConnectionPair<Channel, Session> {
    pub fn new(renewal_channel: Channel, ttl: Duration, context: Context) -> Self {
        let empty = || Slot {
            session: Mutex::new(None),
            is_opening: Cell::new(false),
            answered: Cell::new(None),
        };
        Self {
            context,
            ttl,
            renewal_channel,
            work: empty(),
            renewal: empty(),
            state: Cell::new(State::Opening),
            is_resting: Cell::new(false),
        }
    }

    /// Begins to report outages. A failure before this call, while the client is still opening, causes no event.
    pub fn report_outages(&self) {
        self.state.set(State::Up);
    }

    /// Waits for the channel's earlier calls. A call takes the session out, and puts it back only after a complete answer.
    /// So a dropped call closes the connection.
    pub async fn begin_call(&self, channel: Channel) -> MutexGuard<'_, Option<Session>> {
        self.is_resting.set(false);
        self.slot(channel).session.lock().await
    }

    /// When a call stops waiting on a reused connection, which may have died unnoticed. A renewal may stop before `deadline`, to leave time for another
    /// attempt within the lease.
    pub fn limit(&self, channel: Channel, deadline: Instant) -> Instant {
        match channel == self.renewal_channel {
            true => deadline.min(Instant::now() + SHORTEST_RENEWAL.max(self.ttl / 3)),
            false => deadline,
        }
    }

    pub fn note_login(&self, channel: Channel) {
        self.slot(channel).is_opening.set(true);
    }

    pub fn note_answer(&self, channel: Channel) {
        self.slot(channel).answered.set(Some(Instant::now()));
        self.slot(channel).is_opening.set(false);
        if self.state.get() == State::Down(channel) {
            self.state.set(State::Up);
            self.context.tell(Event::Reconnected);
        }
    }

    /// Forgets the answers of both connections, because the other one has probably ended too.
    pub fn note_outage(&self, channel: Channel) {
        self.work.answered.set(None);
        self.renewal.answered.set(None);
        if self.state.get() == State::Up {
            self.state.set(State::Down(channel));
            self.context.tell(Event::Disconnected);
        }
    }

    /// Whether the channel has answered since the last failure of either connection.
    pub fn has_answered(&self, channel: Channel) -> bool {
        self.slot(channel).answered.get().is_some()
    }

    pub fn answered_within(&self, channel: Channel, span: Duration) -> bool {
        self.slot(channel).answered.get().is_some_and(|at| at.elapsed() < span)
    }

    /// Whether the connection for work needs no ping.
    pub fn answered_recently(&self) -> bool {
        self.state.get() == State::Up && self.work.answered.get().is_some_and(|at| at.elapsed() < RECENT)
    }

    /// Whether the channel's connection is open and has answered.
    pub fn is_open(&self, channel: Channel) -> bool {
        let slot = self.slot(channel);
        // `try_lock` fails while a call is under way. That call has the connection, which then counts as open.
        !slot.is_opening.get() && slot.session.try_lock().map_or(true, |kept| kept.is_some())
    }

    /// Whether an outage has begun and not ended.
    pub fn is_down(&self) -> bool {
        matches!(self.state.get(), State::Down(_))
    }

    pub fn is_resting(&self) -> bool {
        self.is_resting.get()
    }

    pub fn is_closed(&self) -> bool {
        self.state.get() == State::Closed
    }

    /// Drops the channel's session, unless a call has it.
    pub fn drop_idle(&self, channel: Channel) {
        if let Ok(mut idle) = self.slot(channel).session.try_lock() {
            *idle = None;
        }
    }

    /// Closes the connections as idle: passes each session to `disconnect` when its calls have ended, unless a new call begins first.
    pub async fn rest(&self, disconnect: impl AsyncFn(Session)) {
        self.is_resting.set(true);
        for slot in [&self.work, &self.renewal] {
            let session = slot.session.lock().await.take_if(|_| self.is_resting());
            if let Some(session) = session {
                disconnect(session).await;
            }
        }
    }

    /// Closes the pair, and returns the sessions that no call is using. A call that is under way must not put its session back afterwards.
    pub fn close(&self) -> Vec<Session> {
        self.state.set(State::Closed);
        let slots = [&self.work, &self.renewal].into_iter();
        slots.filter_map(|slot| slot.session.try_lock().ok()?.take()).collect()
    }

    fn slot(&self, channel: Channel) -> &Slot<Session> {
        match channel == self.renewal_channel {
            true => &self.renewal,
            false => &self.work,
        }
    }
}

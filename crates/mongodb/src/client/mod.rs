//! The two connections of a process.

pub mod connection;
pub mod fault;
pub mod fields;
mod findings;
pub mod hello;
mod login;
pub mod scram;
pub mod seeds;
pub mod session;
mod survey;
mod topology;
pub mod wire;

use self::fault::Failure;
use self::session::Session;
use self::topology::Topology;
use futures_util::future::LocalBoxFuture;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{Context, Event};
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_records::stand_in::Connections;
use ipc_mutex_records::store::Channel;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

/// An answer this recent makes a ping needless.
const RECENT: Duration = Duration::from_millis(250);
/// A renewal gets this long, however short the lease is.
const SHORTEST_RENEWAL: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Slot {
    /// A call takes the session out, and puts it back only after a complete answer. So a dropped call closes the connection.
    session: Mutex<Option<Session>>,
    /// From the start of a login until the first answer on its connection.
    is_opening: Cell<bool>,
    /// `None` after a failure of either connection.
    answered: Cell<Option<Instant>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Opening,
    Up,
    /// Until this channel answers again.
    Down(Channel),
    Closed,
}

pub struct Client {
    topology: Topology,
    context: Context,
    /// By channel.
    slots: [Slot; 2],
    state: Cell<State>,
    /// From [`Client::rest`] until the next call.
    is_resting: Cell<bool>,
}

impl Client {
    pub fn new(server: &Server, context: Context) -> Rc<Self> {
        Rc::new(Self {
            topology: Topology::new(server),
            context,
            slots: Default::default(),
            state: Cell::new(State::Opening),
            is_resting: Cell::new(false),
        })
    }

    /// Ends the opening.
    pub fn report_outages(&self) {
        self.state.set(State::Up);
    }

    pub fn server(&self) -> &Server {
        &self.topology.server
    }

    /// The deadline of a call that begins now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.server().options.patience()
    }

    /// A new session that belongs to no channel. Boxed, so that a call with an open connection needs no room for this.
    pub fn connect(&self, deadline: Instant) -> LocalBoxFuture<'_, Result<Session>> {
        Box::pin(self.topology.connect(deadline))
    }

    /// Runs `task` on one connection. If an old connection fails before the task has written, the task runs again on a new one.
    pub async fn run<T>(
        &self,
        channel: Channel,
        deadline: Instant,
        task: impl AsyncFn(&mut Session) -> Result<T, Failure>,
    ) -> Result<T> {
        self.is_resting.set(false);
        let turn = timeout_at(deadline, self.slot(channel).session.lock()).await;
        let mut kept = turn.map_err(|_| self.unavailable("did not answer an earlier command in time"))?;
        loop {
            let (mut session, is_reused) = self.prepare(channel, kept.take(), deadline).await?;
            let outcome = self.attempt(&mut session, &task).await;
            match &outcome {
                Err(failure) if failure.is_outage() => {
                    session.connection.blame_address();
                    self.note_outage(channel);
                    if is_reused && !session.may_have_written && Instant::now() < deadline {
                        continue;
                    }
                }
                // The next login may have other credentials.
                Err(failure) if failure.code.is_none() || failure.error.kind == Kind::Auth => {}
                _ => {
                    self.note_answer(channel);
                    *kept = (self.state.get() != State::Closed).then_some(session);
                }
            }
            return Ok(outcome?);
        }
    }

    /// The session for a call, and whether it is the `old` one.
    async fn prepare(&self, channel: Channel, old: Option<Session>, deadline: Instant) -> Result<(Session, bool)> {
        if self.state.get() == State::Closed {
            return Err(self.unavailable("is no longer connected"));
        }
        if let Some(mut session) = old {
            if self.is_alive(channel, &mut session, deadline).await {
                (session.deadline, session.may_have_written) = (self.limit(channel, deadline), false);
                return Ok((session, true));
            }
            self.note_outage(channel);
        }
        self.slot(channel).is_opening.set(true);
        let session = self.connect(deadline).await;
        if session.as_ref().is_err_and(|error| error.kind == Kind::Connect) {
            self.note_outage(channel);
        }
        Ok((session?, false))
    }

    /// After a failure of the other connection, this one must answer a ping: a write could not be repeated.
    async fn is_alive(&self, channel: Channel, session: &mut Session, deadline: Instant) -> bool {
        if self.slot(channel).answered.get().is_some() {
            return !session.connection.has_ended();
        }
        session.deadline = self.limit(channel, deadline - (deadline - Instant::now()) / 2);
        self.attempt(session, &Session::ping).await.is_ok()
    }

    async fn attempt<T>(
        &self,
        session: &mut Session,
        task: &impl AsyncFn(&mut Session) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let (host, hello) = (session.connection.host.clone(), session.hello.clone());
        self.topology
            .bounded(&host, &hello, session.deadline, Box::pin(task(session)))
            .await?
    }

    /// When to give up an old connection. A renewal must leave time for another one within the lease.
    fn limit(&self, channel: Channel, deadline: Instant) -> Instant {
        match channel {
            Channel::Work => deadline,
            Channel::Renewal => deadline.min(Instant::now() + SHORTEST_RENEWAL.max(self.server().options.ttl / 3)),
        }
    }

    pub fn answered_recently(&self) -> bool {
        let answered = self.slot(Channel::Work).answered.get();
        self.state.get() == State::Up && answered.is_some_and(|at| at.elapsed() < RECENT)
    }

    /// Closes the connections. The next call opens another.
    pub async fn rest(&self) {
        self.is_resting.set(true);
        for slot in &self.slots {
            slot.session.lock().await.take_if(|_| self.is_resting.get());
        }
    }

    /// A connection that is in use ends with its call.
    pub fn close(&self) {
        self.state.set(State::Closed);
        for mut idle in self.slots.iter().filter_map(|slot| slot.session.try_lock().ok()) {
            *idle = None;
        }
    }

    fn slot(&self, channel: Channel) -> &Slot {
        &self.slots[channel as usize]
    }

    fn unavailable(&self, what: &str) -> Error {
        Error::new(Kind::Connect, format!("{} {what}", self.server()))
    }

    fn note_answer(&self, channel: Channel) {
        self.slot(channel).answered.set(Some(Instant::now()));
        self.slot(channel).is_opening.set(false);
        if self.state.get() == State::Down(channel) {
            self.state.set(State::Up);
            self.context.tell(Event::Reconnected);
        }
    }

    fn note_outage(&self, channel: Channel) {
        self.slots.iter().for_each(|slot| slot.answered.set(None));
        if self.state.get() == State::Up {
            self.state.set(State::Down(channel));
            self.context.tell(Event::Disconnected);
        }
    }
}

impl Connections for Client {
    fn is_open(&self, channel: Channel) -> bool {
        let slot = self.slot(channel);
        // While a call has the lock, it also has the connection.
        !slot.is_opening.get() && slot.session.try_lock().map_or(true, |kept| kept.is_some())
    }

    async fn ping(&self, channel: Channel) -> Result<()> {
        self.run(channel, self.deadline(), Session::ping).await.map(drop)
    }
}

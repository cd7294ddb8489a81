//! The two connections of a process.

pub mod fault;
mod login;
mod running;
pub mod script;

use self::fault::Failure;
use self::login::{IDLE_LIMIT, Login, Session};
use self::script::{Interruption, Reply, Script};
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{Context, Event, catch_panic};
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_records::stand_in::Connections;
use ipc_mutex_records::store::Channel;
use mysql_async::prelude::Queryable;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout_at};

/// An answer this recent makes a ping needless.
const RECENT: Duration = Duration::from_millis(250);
/// A renewal gets this long, however short the lease is.
const LEAST_PATIENCE: Duration = Duration::from_secs(1);
const CHANNELS: [Channel; 2] = [Channel::Work, Channel::Renewal];

#[derive(Default)]
struct Line {
    /// A call takes the connection out, and puts it back only after a complete answer. So a dropped call closes it.
    session: Mutex<Option<Session>>,
    /// From the start of a login until the first answer on its connection.
    is_opening: Cell<bool>,
    /// `None` after a failure.
    answered: Cell<Option<Instant>>,
}

impl Line {
    fn answered_within(&self, span: Duration) -> bool {
        self.answered.get().is_some_and(|at| at.elapsed() < span)
    }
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
    login: Login,
    context: Context,
    work: Line,
    renewal: Line,
    state: Cell<State>,
    /// From [`Client::rest`] until the next call.
    is_resting: Cell<bool>,
}

impl Client {
    pub fn new(server: &Server, context: Context) -> Rc<Self> {
        Rc::new(Self {
            login: Login::new(server),
            context,
            work: Line::default(),
            renewal: Line::default(),
            state: Cell::new(State::Opening),
            is_resting: Cell::new(false),
        })
    }

    /// Ends the opening. From now on outages are reported, and idle connections are pinged well within [`IDLE_LIMIT`].
    pub fn keep_alive(self: &Rc<Self>) {
        self.state.set(State::Up);
        for channel in CHANNELS {
            let client = Rc::downgrade(self);
            spawn_local(async move {
                loop {
                    sleep(IDLE_LIMIT / 6).await;
                    let Some(client) = client.upgrade() else { return };
                    if !client.is_resting.get() && !client.line(channel).answered_within(IDLE_LIMIT / 3) {
                        // A failure is reported as an event.
                        let _ = client.ping(channel).await;
                    }
                }
            });
        }
    }

    /// For messages.
    pub fn name(&self) -> String {
        self.login.server.to_string()
    }

    /// The deadline of a call that begins now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.login.server.options.patience()
    }

    /// Runs `script`, on a new connection if necessary. Repeats it only if its writes are known not to be committed.
    pub async fn run(&self, channel: Channel, script: &Script, deadline: Instant) -> Result<Vec<Reply>, Failure> {
        self.is_resting.set(false);
        let outcome = timeout_at(deadline, catch_panic(self.run_in_turn(channel, script, deadline))).await;
        let outcome = outcome.unwrap_or_else(|_| Err(self.login.silent(&self.login.endpoints.current()).into()));
        match &outcome {
            Ok(_) => self.note_answer(channel),
            Err(failure) if failure.error.kind == Kind::Connect && !failure.is_blocked() => self.note_outage(channel),
            Err(_) => {}
        }
        outcome
    }

    async fn run_in_turn(&self, channel: Channel, script: &Script, deadline: Instant) -> Result<Vec<Reply>, Failure> {
        let line = self.line(channel);
        let mut slot = line.session.lock().await;
        // mysql_async notices the end of an idle connection only when it is used, and a write cannot be repeated then.
        if let Some(doubted) = slot.take_if(|_| !line.answered_within(IDLE_LIMIT * 2 / 3)) {
            let halfway = deadline - (deadline - Instant::now()) / 2;
            let _ = self
                .attempt(&mut slot, doubted, &Script::ping(), self.limit(channel, halfway))
                .await;
        }
        loop {
            let is_reused = slot.is_some();
            let (session, limit) = match slot.take() {
                _ if self.state.get() == State::Closed => {
                    return Err(
                        Error::new(Kind::Connect, format!("the connection to {} is closed", self.name())).into(),
                    );
                }
                Some(session) => (session, self.limit(channel, deadline)),
                None => {
                    line.is_opening.set(true);
                    (self.login.connect(deadline).await?, deadline)
                }
            };
            match self.attempt(&mut slot, session, script, limit).await {
                Err(failure) if failure.is_blocked() => return Err(failure),
                Err(failure) if failure.is_undone && failure.code == Some(fault::DEADLOCK) => {}
                Err(failure) if failure.is_undone && is_reused && failure.error.kind == Kind::Connect => {
                    self.note_outage(channel)
                }
                outcome => return outcome,
            }
        }
    }

    /// When to give up an old connection. A renewal must leave time for another one within the lease.
    fn limit(&self, channel: Channel, deadline: Instant) -> Instant {
        match channel {
            Channel::Work => deadline,
            Channel::Renewal => deadline.min(Instant::now() + LEAST_PATIENCE.max(self.login.server.options.ttl / 3)),
        }
    }

    /// Puts `session` into `slot` if it is fit for another script. Closing it rolls back what is open.
    async fn attempt(
        &self,
        slot: &mut Option<Session>,
        mut session: Session,
        script: &Script,
        limit: Instant,
    ) -> Result<Vec<Reply>, Failure> {
        let Ok(outcome) = timeout_at(limit, running::run(script, &mut session)).await else {
            self.login.endpoints.failed(&session.host, session.address);
            return Err(self.login.silent(&session.host).into());
        };
        let outcome = outcome.map_err(|Interruption { cause, is_undone }| Failure {
            error: fault::describe(&cause, &session.host.to_string(), &self.login.server),
            code: fault::code(&cause),
            is_undone,
        });
        let is_fit = match outcome.as_ref().map_err(|failure| failure.code) {
            Ok(_) | Err(Some(fault::TABLE_EXISTS)) => true,
            Err(Some(fault::DEADLOCK | fault::NO_TABLE)) => session.connection.query_drop("ROLLBACK").await.is_ok(),
            Err(Some(fault::LOCK_WAIT)) => session.connection.query_drop("ROLLBACK").await.is_ok(),
            Err(_) => false,
        };
        *slot = (is_fit && self.state.get() != State::Closed).then_some(session);
        outcome
    }

    /// Ends a connection whose server has become read-only, so that the next call looks for the primary.
    pub fn leave_replica(&self, channel: Channel) -> Error {
        let line = self.line(channel);
        // If another call has the connection, the next read finds the same.
        if let Ok(mut slot) = line.session.try_lock() {
            *slot = None;
        }
        self.note_outage(channel);
        fault::read_only(&self.login.endpoints.current().to_string(), Kind::Connect)
    }

    pub fn answered_recently(&self) -> bool {
        self.state.get() == State::Up && self.work.answered_within(RECENT)
    }

    /// Closes the connections. The next call opens another.
    pub async fn rest(&self) {
        self.is_resting.set(true);
        for channel in CHANNELS {
            let session = self
                .line(channel)
                .session
                .lock()
                .await
                .take_if(|_| self.is_resting.get());
            if let Some(session) = session {
                let _ = timeout_at(self.deadline(), session.connection.disconnect()).await;
            }
        }
    }

    /// A connection that is in use ends with its call.
    pub async fn close(&self) {
        self.state.set(State::Closed);
        let deadline = self.deadline();
        let idle = CHANNELS.map(|channel| self.line(channel).session.try_lock().ok()?.take());
        for session in idle.into_iter().flatten() {
            let _ = timeout_at(deadline, session.connection.disconnect()).await;
        }
    }

    fn line(&self, channel: Channel) -> &Line {
        match channel {
            Channel::Work => &self.work,
            Channel::Renewal => &self.renewal,
        }
    }

    fn note_answer(&self, channel: Channel) {
        self.line(channel).answered.set(Some(Instant::now()));
        self.line(channel).is_opening.set(false);
        if self.state.get() == State::Down(channel) {
            self.state.set(State::Up);
            self.context.tell(Event::Reconnected);
        }
    }

    /// The other connection has probably ended too.
    fn note_outage(&self, channel: Channel) {
        self.work.answered.set(None);
        self.renewal.answered.set(None);
        if self.state.get() == State::Up {
            self.state.set(State::Down(channel));
            self.context.tell(Event::Disconnected);
        }
    }
}

impl Connections for Client {
    fn is_open(&self, channel: Channel) -> bool {
        let line = self.line(channel);
        // While a call has the lock, it also has the connection.
        !line.is_opening.get() && line.session.try_lock().map_or(true, |slot| slot.is_some())
    }

    async fn ping(&self, channel: Channel) -> Result<()> {
        let outcome = self.run(channel, &Script::ping(), self.deadline()).await;
        outcome.map(drop).map_err(|failure| failure.error)
    }
}

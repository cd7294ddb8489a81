//! The MongoDB client. It keeps two connections, one for each `Channel`: one for lease renewals, and one for all other work.
//!
//! It opens a connection when a call needs one, and retries a call only if the call has written no record.

mod atlas;
mod codes;
pub mod connection;
mod dns;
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
use ipc_mutex_backend::Context;
use ipc_mutex_backend::net::backoff::Backoff;
use ipc_mutex_backend::net::pair::ConnectionPair;
use ipc_mutex_backend::url::Server;
use ipc_mutex_core::error::{Error, Kind, Result};
use ipc_mutex_records::stand_in::Connections;
use ipc_mutex_records::store::Channel;
use std::rc::Rc;
use tokio::time::{Instant, sleep, timeout_at};

/// How many times a task is retried after the server has refused it for a temporary reason, such as overload.
const MOST_REPEATS: u32 = 3;

pub struct Client {
    topology: Topology,
    pair: ConnectionPair<Channel, Session>,
}

impl Client {
    pub fn new(server: &Server, context: Context) -> Rc<Self> {
        Rc::new(Self {
            topology: Topology::new(server),
            pair: ConnectionPair::new(Channel::Renewal, server.options.ttl, context),
        })
    }

    /// To be called once the store has opened. From then on, the start and the end of an outage are reported as events.
    pub fn report_outages(&self) {
        self.pair.report_outages();
    }

    pub fn server(&self) -> &Server {
        &self.topology.server
    }

    /// The deadline of a call that begins now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.server().options.patience()
    }

    /// Opens a new connection to a writable server, and logs in. The caller owns the session: this function does not store it for a channel.
    /// The future is boxed, so that it does not enlarge the future of every call, which seldom has to connect.
    pub fn connect(&self, deadline: Instant) -> LocalBoxFuture<'_, Result<Session>> {
        Box::pin(self.topology.connect(deadline))
    }

    /// Runs `task` on the connection of `channel`. If a reused connection fails before the task has written, the task runs again on a new one.
    pub async fn run<T>(
        &self,
        channel: Channel,
        deadline: Instant,
        task: impl AsyncFn(&mut Session) -> Result<T, Failure>,
    ) -> Result<T> {
        let turn = timeout_at(deadline, self.pair.begin_call(channel)).await;
        let mut kept = turn.map_err(|_| self.unavailable("did not answer an earlier command in time"))?;
        loop {
            let (mut session, is_reused) = self.prepare(channel, kept.take(), deadline).await?;
            let outcome = self.attempt(&mut session, &task).await;
            match &outcome {
                Err(failure) if failure.is_outage() => {
                    session.connection.blame_address();
                    self.pair.note_outage(channel);
                    if is_reused && !session.may_have_written && Instant::now() < deadline {
                        continue;
                    }
                }
                // These failures drop the connection. Without a code, its state is unknown.
                // After an error of the kind `Auth`, a new login may get other credentials, which the server may accept.
                Err(failure)
                    if (failure.code.is_none() && !failure.is_transient) || failure.error.kind == Kind::Auth => {}
                _ => {
                    self.pair.note_answer(channel);
                    *kept = (!self.pair.is_closed()).then_some(session);
                }
            }
            return Ok(outcome?);
        }
    }

    /// Returns the session for a call: `old`, which the channel has kept, if that is still alive, or else a new one. The flag is true for `old`.
    async fn prepare(&self, channel: Channel, old: Option<Session>, deadline: Instant) -> Result<(Session, bool)> {
        if self.pair.is_closed() {
            return Err(self.unavailable("is no longer connected"));
        }
        if let Some(mut session) = old {
            if self.is_alive(channel, &mut session, deadline).await {
                (session.deadline, session.may_have_written) = (self.pair.limit(channel, deadline), false);
                return Ok((session, true));
            }
            self.pair.note_outage(channel);
        }
        self.pair.note_login(channel);
        let session = self.connect(deadline).await;
        if session.as_ref().is_err_and(|error| error.kind == Kind::Connect) {
            self.pair.note_outage(channel);
        }
        Ok((session?, false))
    }

    /// Whether the idle `session` can be reused. If either connection has failed since this one last answered, this one must answer a ping first.
    /// It has probably ended too, and a write that fails on it would have an unknown outcome, and so could not be retried.
    async fn is_alive(&self, channel: Channel, session: &mut Session, deadline: Instant) -> bool {
        if self.pair.has_answered(channel) {
            return !session.connection.has_ended();
        }
        session.deadline = self.pair.limit(channel, deadline - (deadline - Instant::now()) / 2);
        let failure = self.attempt(session, &Session::ping).await.err();
        failure.is_none_or(|failure| failure.is_transient)
    }

    async fn attempt<T>(
        &self,
        session: &mut Session,
        task: &impl AsyncFn(&mut Session) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let (host, hello) = (session.connection.host.clone(), session.hello.clone());
        self.topology
            .bounded(
                &host,
                &hello,
                session.deadline,
                Box::pin(repeat_if_refused(session, task)),
            )
            .await?
    }

    pub fn answered_recently(&self) -> bool {
        self.pair.answered_recently()
    }

    /// Closes the connections of an idle process. The next call reconnects.
    pub async fn rest(&self) {
        self.pair.rest(async |session| drop(session)).await;
    }

    /// Closes the client for good. A connection that a call is using closes when that call ends.
    pub fn close(&self) {
        self.pair.close();
    }

    fn unavailable(&self, what: &str) -> Error {
        Error::new(Kind::Connect, format!("{} {what}", self.server()))
    }
}

impl Connections for Client {
    fn is_open(&self, channel: Channel) -> bool {
        self.pair.is_open(channel)
    }

    async fn ping(&self, channel: Channel) -> Result<()> {
        self.run(channel, self.deadline(), Session::ping).await.map(drop)
    }
}

/// Runs `task`, and retries it with backoff after a temporary refusal, such as for overload.
/// A task that may have written is not retried, whatever the error's labels say: the router `mongos` can mislabel a write as safe to retry.
/// The record engine gets that error, and finds out whether the write took effect.
async fn repeat_if_refused<T>(
    session: &mut Session,
    task: &impl AsyncFn(&mut Session) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (mut backoff, mut repeats) = (Backoff::default(), 0);
    loop {
        let failure = match task(session).await {
            Err(failure) if failure.is_transient && !session.may_have_written && repeats < MOST_REPEATS => failure,
            outcome => return outcome,
        };
        let pause = backoff.next_pause();
        // Give up if little time is left. If the deadline passed during the retry, the client would drop a connection that still works.
        if Instant::now() + pause * 2 >= session.deadline {
            return Err(failure);
        }
        sleep(pause).await;
        repeats += 1;
    }
}

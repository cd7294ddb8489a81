//! One connection to whichever address answers, and exchanges over it that end in time.
//!
//! An exchange that fails for want of a good connection is repeated at the next address, and at the same one once, because
//! a connection that was cut meanwhile is noticed only by using it. **Every exchange may therefore reach the server more
//! than once**, also long after it was given up here; whoever composes one takes care that this does no harm.

use super::channel::{Reached, lazy, with_headers};
use super::fault::{self, Fault};
use crate::backend::dial::Host;
use crate::backend::{Context, Event, SingleFlight};
use crate::clock;
use crate::error::Kind;
use crate::url::{Address, Server};
use etcd_client::{Channel, Client};
use futures_util::future::LocalBoxFuture;
use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// An administrator who changes users and roles makes tokens old several times in a row: so many new ones per exchange,
const NEW_TOKENS: u32 = 5;
/// with this pause before each.
const TOKEN_PAUSE: Duration = Duration::from_millis(20);
/// How many addresses of a name the first exchange tries.
const MOST_TRIES: usize = 4;
/// How long a server may take to check a password. One that goes silent meanwhile is given up sooner, by HTTP/2.
const LONGEST_LOGIN: Duration = Duration::from_secs(120);

/// What an exchange does with a connection.
type Exchange<'a> = dyn Fn(Arc<Connection>) -> LocalBoxFuture<'a, Result<(), etcd_client::Error>> + 'a;

/// A connection to one address, with the token that its user has there.
pub struct Connection {
    pub client: Client,
    /// What the client uses, for what it cannot say.
    pub channel: Channel,
    /// The same without the token.
    bare: Channel,
}

pub struct Link {
    /// Itself, for logins that outlast a call.
    me: Weak<Link>,
    server: Server,
    /// How long one exchange may take, all addresses included.
    pub limit: Duration,
    /// Where to tell that the connection is lost, and that it is back.
    context: Option<Context>,
    current: RefCell<Option<Arc<Connection>>>,
    /// One that only needs another token. A new connection may not be possible, as while DNS is away.
    kept: RefCell<Option<Channel>>,
    /// For each address, the connection that is being made. To check a password costs the server a tenth of a second of computing, which it does to
    /// the end whether or not anybody waits for it. After a restart of the server, all processes ask at once: whoever gave up and asked anew each time
    /// would keep it busy for ever, and nobody would be let in.
    logins: Vec<SingleFlight<Result<Arc<Connection>, Fault>>>,
    /// Index of the address in use.
    at: Cell<usize>,
    /// For each address, which of those of its name is in use.
    reached: Vec<Reached>,
    /// Whether `open()` waits for its first connection.
    is_new: Cell<bool>,
    /// Counts connections, so that of several exchanges that fail together only one goes on to the next address.
    epoch: watch::Sender<u64>,
    down: Cell<bool>,
}

impl Link {
    pub fn new(server: &Server, limit: Duration, context: Option<Context>) -> Rc<Self> {
        Rc::new_cyclic(|me| Self {
            me: me.clone(),
            server: server.clone(),
            limit,
            is_new: Cell::new(context.is_some()),
            context,
            current: RefCell::new(None),
            kept: RefCell::new(None),
            logins: server.addresses.iter().map(|_| SingleFlight::default()).collect(),
            at: Cell::new(0),
            reached: server.addresses.iter().map(|_| Reached::default()).collect(),
            epoch: watch::Sender::new(0),
            down: Cell::new(false),
        })
    }

    /// Host and port of the address in use.
    pub fn peer(&self) -> String {
        self.server.addresses[self.at.get()].to_string()
    }

    /// Whether there is a connection in use.
    pub fn is_open(&self) -> bool {
        self.current.borrow().is_some()
    }

    /// Changes with every new connection.
    pub fn epoch(&self) -> u64 {
        *self.epoch.borrow()
    }

    /// Ends when the connection that is in use at the time of this call is given up.
    pub fn given_up(&self) -> impl Future<Output = ()> + use<> {
        let mut epoch = self.epoch.subscribe();
        async move { drop(epoch.changed().await) }
    }

    /// What this `work` with the connection gives. If that does not come within the limit, the connection is given up.
    pub async fn in_time<T>(&self, work: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
        let (peer, epoch) = (self.peer(), self.epoch());
        timeout(self.limit, work).await.unwrap_or_else(|_| {
            self.drop_connection(epoch);
            Err(fault::silent(&peer, self.limit))
        })
    }

    /// Does one exchange. Bounded by the limit.
    pub async fn call<T>(
        &self,
        exchange: impl AsyncFn(Arc<Connection>) -> Result<T, etcd_client::Error>,
    ) -> Result<T, Fault> {
        let answer = RefCell::new(None);
        let once = |connection| -> LocalBoxFuture<'_, Result<(), etcd_client::Error>> {
            let (exchange, answer) = (&exchange, &answer);
            Box::pin(async move {
                *answer.borrow_mut() = Some(exchange(connection).await?);
                Ok(())
            })
        };
        self.repeat(&once).await?;
        // It is there when an exchange succeeded.
        answer.take().ok_or_else(|| fault::silent(&self.peer(), self.limit))
    }

    /// The part of `call` that is the same for all exchanges, and compiled once.
    async fn repeat(&self, exchange: &Exchange<'_>) -> Result<(), Fault> {
        let deadline = Instant::now() + self.limit;
        let addresses = self.server.addresses.len();
        let (mut attempt, mut tokens) = (0, 0);
        let mut worst = None;
        let has_untried = |address: &Address| Host::of(&address.host, address.port).untried() > 0;
        while attempt <= addresses
            || attempt < MOST_TRIES && self.server.addresses.iter().any(has_untried) && self.is_new.get()
        {
            let left = deadline.saturating_duration_since(Instant::now());
            // What is left may be too little to find out anything that is worth telling.
            if left <= self.limit / 10 {
                break;
            }
            // Not an equal share: with many addresses, a node that is only slow would never be heard.
            let share = if attempt + 1 < addresses { left / 2 } else { left };
            let epoch = self.epoch();
            let peer = self.peer();
            let once = async {
                let answered = exchange(self.connection().await?).await;
                answered.map_err(|error| fault::sort(&error, &self.peer(), &self.server.credentials))
            };
            let fault = match timeout(share, once).await {
                Ok(Ok(())) => {
                    if self.down.replace(false) {
                        self.tell(Event::Reconnected);
                    }
                    return Ok(());
                }
                Ok(Err(fault)) => fault,
                Err(_) => fault::silent(&peer, share),
            };
            match &fault {
                Fault::OldToken(_) | Fault::Refused(_) if tokens < self.new_tokens(&fault) => {
                    tokens += 1;
                    clock::sleep(TOKEN_PAUSE).await;
                    self.forget(epoch, 0);
                }
                Fault::Unusable(error) => {
                    attempt += 1;
                    self.drop_connection(epoch);
                    // Whether to wait on is for the address to say that may come back, not for the one with a bad certificate.
                    if worst.is_some() && error.kind == Kind::Tls {
                        continue;
                    }
                }
                _ => return Err(fault),
            }
            worst = Some(fault);
        }
        Err(worst.unwrap_or_else(|| fault::silent(&self.peer(), self.limit)))
    }

    /// Whether the server has refused an exchange for its token.
    pub fn is_old_token(&self, error: &etcd_client::Error) -> bool {
        matches!(fault::sort(error, "", &self.server.credentials), Fault::OldToken(_))
    }

    /// How many new tokens are worth a try: the program may have another password by now.
    fn new_tokens(&self, fault: &Fault) -> u32 {
        match fault {
            Fault::OldToken(_) => NEW_TOKENS,
            Fault::Refused(error) if error.kind == Kind::Auth && self.server.credentials.provider.is_some() => 1,
            _ => 0,
        }
    }

    /// The connection in use. Without a user this needs no exchange.
    pub async fn connection(&self) -> Result<Arc<Connection>, Fault> {
        if let Some(connection) = &*self.current.borrow() {
            return Ok(connection.clone());
        }
        let at = self.at.get();
        let (me, kept) = (self.me.clone(), self.kept.borrow().clone());
        let login = log_in(
            self.server.clone(),
            at,
            self.reached[at].clone(),
            self.is_new.get(),
            self.limit,
            kept,
        );
        let login = self.logins[at].join(async move {
            let connection = login.await?;
            if let Some(link) = me.upgrade() {
                link.begin(at, &connection);
            }
            Ok(connection)
        });
        login.await
    }

    /// Uses this connection to the address `at`, unless another one was quicker.
    fn begin(&self, at: usize, connection: &Arc<Connection>) {
        if self.current.borrow().is_some() {
            return;
        }
        if self.at.replace(at) != at {
            // Who gives up waiting for another address does not mean this one.
            self.epoch.send_modify(|epoch| *epoch += 1);
        }
        self.kept.take();
        self.is_new.set(false);
        *self.current.borrow_mut() = Some(connection.clone());
    }

    /// Forgets the connection `epoch` and turns to the next address.
    pub fn drop_connection(&self, epoch: u64) {
        if self.forget(epoch, 1) && !self.down.replace(true) {
            self.tell(Event::Disconnected);
        }
    }

    /// Forgets the token of the connection `epoch`, and the connection too if the next one goes some addresses `further`. `false`: another one is in use by now.
    fn forget(&self, epoch: u64, further: usize) -> bool {
        let is_current = self.epoch() == epoch;
        if is_current {
            self.epoch.send_replace(epoch + 1);
            let address = &self.server.addresses[self.at.get()];
            if let Some(failed) = self.reached[self.at.get()].lock().take_if(|_| further > 0) {
                Host::of(&address.host, address.port).blame(failed);
            }
            self.at.set((self.at.get() + further) % self.server.addresses.len());
            let bare = self.current.take().map(|connection| connection.bare.clone());
            self.kept.replace(bare.or(self.kept.take()).filter(|_| further == 0));
        }
        is_current
    }

    fn tell(&self, event: Event) {
        if let Some(context) = &self.context {
            context.tell(event);
        }
    }
}

/// Gets a token at the address `at`: on the connection that was `kept`, or on a new one. A server that says nothing at all for `limit` is given
/// up, and sooner for another address of its name if the link `is_new`. One that answers may take its time for the password.
async fn log_in(
    server: Server,
    at: usize,
    reached: Reached,
    is_new: bool,
    limit: Duration,
    kept: Option<Channel>,
) -> Result<Arc<Connection>, Fault> {
    let (address, credentials) = (&server.addresses[at], &server.credentials);
    let peer = address.to_string();
    let bare = kept.map_or_else(|| lazy(address, &server.options, reached), Ok);
    let bare = bare.map_err(Fault::Unusable)?;
    let given = credentials
        .current(server.options.connect_timeout)
        .await
        .map_err(|error| match error.kind {
            Kind::Connect => Fault::Unusable(error),
            _ => Fault::Refused(error),
        })?;
    // By itself, etcd-client would balance over all addresses, dead ones included.
    let client_of = async |channel: &Channel| {
        let client = Client::from_channel(channel.clone(), None).await;
        client.map_err(|error| fault::sort(&error, &peer, credentials))
    };
    let mut token = None;
    let may_choose = is_new && address.host.parse::<IpAddr>().is_err();
    if given.user.is_some() || may_choose {
        let overdue = async {
            sleep(limit / 4).await;
            if !may_choose || Host::of(&address.host, address.port).untried() < 2 {
                sleep(limit - limit / 4).await;
            }
        };
        let mut client = client_of(&bare).await?;
        let answer = tokio::select! {
            answer = client.status() => answer,
            () = overdue => return Err(fault::silent(&peer, limit)),
        };
        // Any answer of etcd will do: what is wrong, the next exchange will tell.
        if let Err(error) = answer
            && let fault @ Fault::Unusable(_) = fault::sort(&error, &peer, credentials)
            && may_choose
        {
            return Err(fault);
        }
    }
    if let Some(user) = given.user {
        let password = given.password.as_ref().map_or("", |password| password.reveal());
        let mut auth = client_of(&with_headers(bare.clone(), None)).await?.auth_client();
        let login = timeout(LONGEST_LOGIN, auth.authenticate(user, password.to_owned())).await;
        token = match login.map_err(|_| fault::silent(&peer, LONGEST_LOGIN))? {
            Ok(answer) => answer.token().parse().ok(),
            Err(error) if fault::lets_all_in(&error) => None,
            Err(error) => {
                return Err(match fault::sort(&error, &peer, credentials) {
                    // That would say of the caller's own message that it has done nothing.
                    Fault::Forbidden(error) => Fault::Refused(error),
                    fault => fault,
                });
            }
        };
    }
    let channel = with_headers(bare.clone(), token);
    let client = client_of(&channel).await?;
    // It has a dozen parts, and each exchange would have a copy of all.
    Ok(Arc::new(Connection { client, channel, bare }))
}

//! The ACL token that goes along with each request. It is asked for at the first one, and again when the server refuses it. It stays until there
//! is another one: one refusal says nothing about the other requests, and renewals must not wait for the program.

use super::fault::Fault;
use super::reply::Reply;
use ipc_mutex_backend::SingleFlight;
use ipc_mutex_backend::options::Credentials;
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_core::error::{Kind, Result};
use reqwest::header::HeaderValue;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::timeout;

pub struct Token {
    /// The token, or that there is none; unknown before the first request.
    pub known: Rc<RefCell<Option<Option<Secret>>>>,
    credentials: RefCell<Credentials>,
    next_token: SingleFlight<Result<Option<Secret>>>,
    /// How long the program's function may take.
    timeout: Duration,
}

impl Token {
    pub fn new(credentials: &Credentials, timeout: Duration) -> Self {
        Self {
            known: Rc::default(),
            credentials: RefCell::new(credentials.clone()),
            next_token: SingleFlight::default(),
            timeout,
        }
    }

    /// The next request gets its token from these credentials.
    pub fn reset(&self, credentials: &Credentials) {
        self.credentials.replace(credentials.clone());
        self.known.take();
    }

    pub fn is_being_fetched(&self) -> bool {
        self.next_token.is_under_way()
    }

    /// Sends a request with the token. A refused request had no effect, so it is sent once more if the program has another token.
    pub async fn with_token(
        &self,
        limit: Duration,
        send: impl AsyncFn(Option<Secret>) -> Result<Reply, Fault>,
    ) -> Result<Reply, Fault> {
        let known = || self.known.borrow().clone();
        let token = match known() {
            Some(token) => token,
            None => self.next_token(limit).await?,
        };
        match send(token.clone()).await {
            Err(fault) if fault.error.kind == Kind::Auth && self.credentials.borrow().provider.is_some() => {
                let next = match known() {
                    // Another request has replaced it already.
                    Some(next) if next != token => next,
                    _ => self.next_token(limit).await.map_err(|failure| Fault {
                        denied: fault.denied.clone(),
                        ..failure
                    })?,
                };
                if next == token { Err(fault) } else { send(next).await }
            }
            answer => answer,
        }
    }

    /// The program's function may take longer than `limit`. Its answer then serves the next request.
    async fn next_token(&self, limit: Duration) -> Result<Option<Secret>, Fault> {
        let (credentials, patience, known) = (self.credentials.borrow().clone(), self.timeout, self.known.clone());
        let next = self.next_token.join(async move {
            let current = credentials.current(patience).await?;
            let token = current.password.filter(|token| !token.reveal().is_empty());
            known.replace(Some(token.clone()));
            Ok(token)
        });
        let Ok(answer) = timeout(limit, next).await else {
            let message = format!("the function credentials did not answer within {limit:?}");
            return Err(Fault::without_effect(Kind::Connect, message));
        };
        answer.map_err(|error| Fault {
            // It has taken the time that another connection would have had.
            unanswered: error.kind == Kind::Connect,
            error,
            denied: Vec::new(),
            is_agent_full: false,
        })
    }
}

pub fn header(token: &Secret) -> Result<HeaderValue, Fault> {
    let mut value = HeaderValue::from_str(token.reveal())
        .map_err(|_| Fault::without_effect(Kind::Auth, "the token has characters that no Consul token has"))?;
    value.set_sensitive(true);
    Ok(value)
}

//! The ACL token that goes along with each request. It is asked for at the first one, and again when the server refuses it. It stays until there
//! is another one: one refusal says nothing about the other requests, and renewals must not wait for the program.

use super::fault::Fault;
use super::{Link, Reply};
use crate::error::Kind;
use crate::secret::Secret;
use reqwest::header::HeaderValue;
use std::time::Duration;
use tokio::time::timeout;

impl Link {
    /// Sends a request with the token. A refused request had no effect, so it is sent once more if the program has another token.
    pub(super) async fn with_token(
        &self,
        limit: Duration,
        send: impl AsyncFn(Option<Secret>) -> Result<Reply, Fault>,
    ) -> Result<Reply, Fault> {
        let known = || self.peer.token.borrow().clone();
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
        let (credentials, patience, known) = (
            self.credentials.borrow().clone(),
            self.patience,
            self.peer.token.clone(),
        );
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
        })
    }
}

pub fn header(token: &Secret) -> Result<HeaderValue, Fault> {
    let mut value = HeaderValue::from_str(token.reveal())
        .map_err(|_| Fault::without_effect(Kind::Auth, "the token has characters that no Consul token has"))?;
    value.set_sensitive(true);
    Ok(value)
}

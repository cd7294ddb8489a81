//! The ACL token that goes along with each request. It is asked for at the first one, and again when the server refuses it.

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
        let token = self.token(limit).await?;
        match send(token.clone()).await {
            Err(fault) if fault.error.kind == Kind::Auth && self.credentials.provider.is_some() => {
                // Another request may have replaced it already.
                self.peer.token.borrow_mut().take_if(|known| *known == token);
                let next = self.token(limit).await?;
                if next == token { Err(fault) } else { send(next).await }
            }
            answer => answer,
        }
    }

    /// The program's function may take longer than `limit`. Its answer then serves the next request.
    async fn token(&self, limit: Duration) -> Result<Option<Secret>, Fault> {
        if let Some(token) = self.peer.token.borrow().clone() {
            return Ok(token);
        }
        let (credentials, patience, known) = (self.credentials.clone(), self.patience, self.peer.token.clone());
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
        })
    }
}

pub fn header(token: &Secret) -> Result<HeaderValue, Fault> {
    let mut value = HeaderValue::from_str(token.reveal())
        .map_err(|_| Fault::without_effect(Kind::Auth, "the token has characters that no Consul token has"))?;
    value.set_sensitive(true);
    Ok(value)
}

//! Draws a token on the session that holds its lock, so that a first call does not wait for the login of the session for tokens.
//!
//! The session draws the token while it has the lock, so the token lies between those of earlier and later holders.
//!
//! Heartbeats wait behind the commit. So the request must be the only one of its process, and the commit must not wait for a standby. A try that
//! comes later waits behind the commit too, and so becomes a hold only after it.
//!
//! The session for tokens logs in meanwhile. It serves later calls, and this one if the commit outlasts the lease of the main session.

use super::request::Request;
use crate::client::fault::{self, Fault};
use crate::mutex::sql;
use crate::session::control::Control;
use crate::session::dedicated::Session;
use crate::session::group::Purpose;
use crate::session::sql::guard;
use ipc_mutex_backend::task::background::Background;
use ipc_mutex_core::clock;
use ipc_mutex_core::error::Result;
use std::rc::Rc;

pub struct FirstToken {
    control: Rc<Control>,
    login: Background,
}

impl FirstToken {
    pub fn new(control: &Rc<Control>) -> Self {
        Self {
            control: control.clone(),
            login: Background::default(),
        }
    }

    /// The session on which the only request of this process may draw its token.
    pub fn session_for(&self, request: &Request) -> Option<Rc<Session>> {
        let is_fit = |session: &Rc<Session>| session.purpose == Purpose::Main && !session.has_synchronous_standby.get();
        match self.control.tokens.current() {
            Some(_) => None,
            None => request.held_at().filter(is_fit),
        }
    }

    /// The first poll sends the commit, so no try gets ahead of it. `None` leaves the token to the session for tokens: a reload has named a standby
    /// since the grant, or the statement was cancelled.
    pub async fn draw(&self, main: &Rc<Session>) -> Result<Option<u64>> {
        self.begin_login(main);
        let rows = match main
            .rows(&sql::token_without_standby(&guard(main.id.marker)), &[])
            .await
        {
            Err(Fault::Cancelled(_)) => return Ok(None),
            answer => answer?,
        };
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        let token: i64 = row.try_get(0).map_err(|_| fault::not_postgresql(&main.peer))?;
        // The lease counts from when the commit was sent, and a slow one has used up part of it.
        if clock::now().since(main.heard.get()) > main.group.login.terms.ttl / 10 {
            main.ping().await?;
        }
        Ok(Some(token.cast_unsigned()))
    }

    /// Resolves when the login has ended, or waits in a pooler's queue. A server logs a client that leaves in the middle of a login.
    pub async fn await_login(&self) {
        self.login.done().await;
    }

    /// If the login fails, the next token tries again.
    fn begin_login(&self, main: &Rc<Session>) {
        let (tokens, main) = (self.control.tokens.clone(), main.clone());
        let login = async move { drop(tokens.session_or(|| Some(main.clone())).await) };
        drop(self.login.run(login));
    }
}

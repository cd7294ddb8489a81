//! Readers of one process share a claim, and with it a connection, as long as that passes no writer.

use super::Locks;
use crate::backend::pgsql::login::uncancelled;
use crate::backend::pgsql::request::{Claim, Request, State, withdrawn};
use crate::backend::pgsql::sql::Verb;
use crate::clock;
use crate::core::mode::Mode;
use crate::error::Result;
use std::rc::Rc;

impl Locks {
    /// Lets a reader join those of this process that have the lock or wait for it, if that passes no writer. All others get their own claim.
    pub(super) async fn claim(self: &Rc<Self>, request: &Rc<Request>) -> Result<Option<Rc<Claim>>> {
        loop {
            let Some(others) = self.claims.readers_before(request) else {
                return Ok(Some(self.claims.begin(request)));
            };
            let is_awaited = self.is_awaited(&others, request).await?;
            if request.is_withdrawn() {
                return Err(withdrawn());
            }
            // Meanwhile they may have left, or another reader with the same answer may have gone behind the writer.
            let are_last = (self.claims.readers_before(request)).is_some_and(|last| Rc::ptr_eq(&last, &others));
            if !are_last {
                continue;
            }
            if is_awaited {
                return Ok(Some(self.claims.begin(request)));
            }
            others.join(request);
            if others.state() == State::Held {
                self.complete(request.clone()).await;
            }
            return Ok(None);
        }
    }

    /// Whether a writer stands behind these readers in the server's queue. As long as they are not in the queue themselves, nobody does.
    async fn is_awaited(&self, readers: &Claim, request: &Request) -> Result<bool> {
        let Some(session) = readers.session().filter(|_| readers.state() != State::Trying) else {
            return Ok(false);
        };
        // A question that was sent after this reader came serves it too.
        let (came, main) = (clock::now(), self.main.session().await?);
        let mut last = readers.last_look.lock().await;
        if let Some((_, answer)) = last.filter(|(sent, _)| *sent > came) {
            return Ok(answer);
        }
        let _turn = self.looking.acquire().await;
        if request.is_withdrawn() {
            return Err(withdrawn());
        }
        let sent = clock::now();
        let is_awaited = async |_| {
            main.call(Verb::IsAwaited, Mode::Shared, readers.key, Some(session.id.pid))
                .await
        };
        Ok(last.insert((sent, uncancelled(is_awaited).await?)).1)
    }
}

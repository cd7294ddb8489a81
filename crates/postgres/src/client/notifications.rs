//! Receives what one server says unasked: `NOTIFY`, and warnings.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::broadcast::{Receiver, Sender};
use tokio_postgres::{AsyncMessage, Connection, Error};

#[derive(Clone)]
pub struct Notifications {
    /// The payloads of `NOTIFY` that are numbers. Other payloads are dropped.
    payloads: Sender<i64>,
    cancelled_commits: Arc<AtomicUsize>,
}

impl Default for Notifications {
    fn default() -> Self {
        Self {
            payloads: Sender::new(64),
            cancelled_commits: Arc::default(),
        }
    }
}

impl Notifications {
    pub fn subscribe(&self) -> Receiver<i64> {
        self.payloads.subscribe()
    }

    pub fn send(&self, payload: i64) {
        // Fails if nobody has subscribed.
        let _ = self.payloads.send(payload);
    }

    /// How many commits have succeeded without the confirmation of the synchronous standby.
    pub fn cancelled_commits(&self) -> usize {
        self.cancelled_commits.load(Ordering::Relaxed)
    }

    /// Drives a connection to its end.
    pub async fn pump<S, T>(self, mut connection: Connection<S, T>) -> Result<(), Error>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        T: AsyncRead + AsyncWrite + Unpin,
    {
        while let Some(message) = poll_fn(|cx| connection.poll_message(cx)).await {
            match message? {
                AsyncMessage::Notification(notification) => {
                    if let Ok(payload) = notification.payload().parse() {
                        self.send(payload);
                    }
                }
                // The server warns that a commit's wait for the synchronous standby was cancelled. That warning has no code of its own, and its text is
                // translated, so the name of the server's routine identifies it.
                AsyncMessage::Notice(notice) if notice.routine() == Some("SyncRepWaitForLSN") => {
                    self.cancelled_commits.fetch_add(1, Ordering::Relaxed);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

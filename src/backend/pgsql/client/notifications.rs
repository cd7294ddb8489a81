//! Receives what `NOTIFY` sends to the connections of one server.

use std::future::poll_fn;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::broadcast::{Receiver, Sender};
use tokio_postgres::{AsyncMessage, Connection, Error};

/// The payloads that are numbers.
#[derive(Clone)]
pub struct Notifications(Sender<i64>);

impl Default for Notifications {
    fn default() -> Self {
        Self(Sender::new(64))
    }
}

impl Notifications {
    pub fn subscribe(&self) -> Receiver<i64> {
        self.0.subscribe()
    }

    pub fn send(&self, payload: i64) {
        // Fails if nobody has subscribed.
        let _ = self.0.send(payload);
    }

    /// Drives a connection to its end.
    pub async fn pump<S, T>(self, mut connection: Connection<S, T>) -> Result<(), Error>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        T: AsyncRead + AsyncWrite + Unpin,
    {
        while let Some(message) = poll_fn(|cx| connection.poll_message(cx)).await {
            if let AsyncMessage::Notification(notification) = message?
                && let Ok(payload) = notification.payload().parse()
            {
                self.send(payload);
            }
        }
        Ok(())
    }
}

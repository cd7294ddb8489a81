//! Keeps a connection from pipelining: nothing is sent before the ReadyForQuery of what was sent last.
//!
//! PgBouncer before 1.21 considers a server session idle at the first ReadyForQuery. If our connection then ends with a request unanswered, the session's
//! next client gets that answer. The rule is enforced in the stream below the driver, `tokio_postgres`. Callers could not enforce it, because the driver
//! also sends messages for dropped futures and statements, and reports an error before its ReadyForQuery has arrived.

mod linger;
mod queue;

use futures_util::future::{BoxFuture, FutureExt, TryFutureExt};
use linger::Linger;
use queue::Queue;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

/// Whether a connection is in lockstep. It is off during the login, whose messages have another format.
#[derive(Clone, Default)]
pub struct Switch(Arc<AtomicBool>);

impl Switch {
    /// No request may be unanswered when the switch is turned on.
    pub fn set(&self, is_on: bool) {
        self.0.store(is_on, Ordering::Relaxed);
    }
}

/// The driver's stream, above TLS.
pub struct Lockstep<S> {
    stream: S,
    switch: Switch,
    queue: Queue,
    linger: Linger,
}

impl<S> Lockstep<S> {
    pub fn new(stream: S, switch: Switch) -> Self {
        Self {
            stream,
            switch,
            queue: Queue::default(),
            linger: Linger::default(),
        }
    }

    fn is_off(&self) -> bool {
        !self.switch.0.load(Ordering::Relaxed) && self.queue.is_empty()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Lockstep<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.is_off() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let (Self { stream, queue, .. }, before) = (&mut *self, buf.filled().len());
        while queue.to_driver.is_empty() {
            ready!(Pin::new(&mut *stream).poll_read(cx, buf))?;
            match &buf.filled()[before..] {
                [] => return Poll::Ready(Ok(())),
                bytes => queue.server_wrote(bytes)?,
            }
            buf.set_filled(before);
        }
        let (bytes, _) = queue.to_driver.as_slices();
        let count = bytes.len().min(buf.remaining());
        buf.put_slice(&bytes[..count]);
        queue.to_driver.drain(..count);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Lockstep<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if self.is_off() {
            return Pin::new(&mut self.stream).poll_write(cx, buf);
        }
        self.linger.driver_wrote();
        Poll::Ready(self.queue.driver_wrote(buf).map(|()| buf.len()))
    }

    /// The driver also flushes after each read, which sends the requests that waited for that answer.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self {
            stream, queue, linger, ..
        } = &mut *self;
        if !queue.awaits_answer() {
            ready!(linger.poll(cx));
        }
        if queue.dispatch() {
            linger.batch_sent();
        }
        while !queue.to_server.is_empty() {
            match ready!(Pin::new(&mut *stream).poll_write(cx, queue.to_server.make_contiguous()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => queue.to_server.drain(..count),
            };
        }
        Pin::new(stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

impl<S: TlsStream + Unpin> TlsStream for Lockstep<S> {
    fn channel_binding(&self) -> ChannelBinding {
        self.stream.channel_binding()
    }
}

/// A connector that puts TLS below the [`Lockstep`] of its stream.
pub struct Below<T>(pub T);

impl<S, T: TlsConnect<S, Future: Send + 'static>> TlsConnect<Lockstep<S>> for Below<T> {
    type Stream = Lockstep<T::Stream>;
    type Error = T::Error;
    type Future = BoxFuture<'static, Result<Self::Stream, T::Error>>;

    fn connect(self, Lockstep { stream, switch, .. }: Lockstep<S>) -> Self::Future {
        self.0.connect(stream).map_ok(|tls| Lockstep::new(tls, switch)).boxed()
    }
}

#[cfg(test)]
mod tests;

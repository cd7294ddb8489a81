//! Runs a script of SQL statements so that cancelling it also stops its transmission.
//!
//! mysql_async closes a dropped connection gracefully, so the operating system would go on sending the buffered bytes of the script.
//! A write that the caller has given up could then reach the server much later. So this module resets the TCP connection if such bytes may remain.

use super::login::Session;
use super::script::{Interruption, Reply, Script};
use ipc_mutex_backend::net::socket::give_up_socket_of;

/// Runs `script` on `session`. If the future is dropped before the script has ended, a TCP connection sends nothing more.
pub async fn run(script: &Script, session: &mut Session) -> Result<Vec<Reply>, Interruption> {
    let mut running = Running {
        session,
        has_ended: false,
    };
    let outcome = script.run(&mut running.session.connection).await;
    running.has_ended = true;
    outcome
}

struct Running<'a> {
    session: &'a mut Session,
    has_ended: bool,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        if !self.has_ended {
            give_up(self.session);
        }
    }
}

/// Keeps the session's TCP connection from sending its buffered bytes. Returns whether its socket was found, which is never so for a Unix socket.
#[allow(unsafe_code, reason = "mysql_async shows its socket only in its `Debug` text")]
fn give_up(session: &Session) -> bool {
    // SAFETY: `give_up_socket_of` takes the first `TcpStream` in the `Debug` text, which must stay open during the call.
    // In the text of a `Conn`, that is the connection's own stream, and the `Conn` cannot close it while it is borrowed.
    session
        .address
        .is_some_and(|peer| unsafe { give_up_socket_of(&session.connection, peer) })
}

#[cfg(test)]
mod tests;

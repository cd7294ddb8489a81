//! A script under way. mysql_async ends a dropped connection in good order, so the system would go on sending the script.

use super::login::Session;
use super::script::{Interruption, Reply, Script};
use ipc_mutex_backend::net::socket::give_up_socket_of;

/// To drop the future is to give up the connection, which then sends nothing more.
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

/// Returns whether the session's TCP socket was found.
#[allow(unsafe_code, reason = "mysql_async shows its socket only in its `Debug` text")]
fn give_up(session: &Session) -> bool {
    // SAFETY: a `Conn` shows its own stream first, and cannot close it while it is borrowed.
    session
        .address
        .is_some_and(|peer| unsafe { give_up_socket_of(&session.connection, peer) })
}

#[cfg(test)]
mod tests;

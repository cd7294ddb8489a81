//! What only the operating system knows of a socket.
#![allow(unsafe_code)]

use socket2::SockRef;
use std::fmt::Debug;
use std::net::{Shutdown, SocketAddr};
#[cfg(unix)]
use std::os::fd::BorrowedFd as Borrowed;
#[cfg(windows)]
use std::os::windows::io::BorrowedSocket as Borrowed;

/// What precedes the descriptor in the `Debug` text of a `TcpStream`.
const LABEL: &str = if cfg!(windows) { ", socket: " } else { ", fd: " };

/// [Gives up](super) the connection to `peer` of a library's `client` that opens its own socket, and exposes it only in its `Debug` text.
/// The caller then drops the client. Returns whether the socket was found.
///
/// # Safety
/// The first `TcpStream` that the text shows, if any, must stay open while `client` is borrowed.
pub unsafe fn give_up_socket_of(client: &dyn Debug, peer: SocketAddr) -> bool {
    let text = format!("{client:?}");
    let descriptor = || {
        let (_, rest) = text.split_once("TcpStream { ")?;
        let (fields, _) = rest.split_once(" }")?;
        let number: usize = fields.split_once(LABEL)?.1.parse().ok()?;
        number.try_into().ok()
    };
    let Some(descriptor) = descriptor() else { return false };
    // SAFETY: the caller guarantees that the descriptor stays open.
    let borrowed = unsafe { Borrowed::borrow_raw(descriptor) };
    let socket = SockRef::from(&borrowed);
    let is_found = socket.peer_addr().is_ok_and(|found| found.as_socket() == Some(peer));
    if is_found && super::prepare_reset(&socket) {
        // A dropped client may wait for the rest of an answer before it closes the socket. The shutdown ends that wait.
        let _ = socket.shutdown(Shutdown::Both);
    }
    is_found
}

/// Whether bytes were written that the peer has not acknowledged. True if the system does not tell.
#[cfg(target_os = "linux")]
pub fn may_have_unacknowledged(socket: &SockRef<'_>) -> bool {
    use std::os::fd::AsRawFd;
    let mut count: libc::c_int = 0;
    // SAFETY: the descriptor is open, and this request writes one `c_int`.
    let status = unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut count) };
    status != 0 || count > 0
}

#[cfg(target_os = "macos")]
pub fn may_have_unacknowledged(socket: &SockRef<'_>) -> bool {
    use std::os::fd::AsRawFd;
    let (mut count, mut size): (libc::c_int, _) = (0, size_of::<libc::c_int>() as libc::socklen_t);
    let (descriptor, value) = (socket.as_raw_fd(), (&raw mut count).cast());
    // SAFETY: the descriptor is open, and `value` has room for `size` bytes.
    let status = unsafe { libc::getsockopt(descriptor, libc::SOL_SOCKET, libc::SO_NWRITE, value, &raw mut size) };
    status != 0 || count > 0
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
pub fn may_have_unacknowledged(_: &SockRef<'_>) -> bool {
    true
}

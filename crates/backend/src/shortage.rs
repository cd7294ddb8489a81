//! Recognizes the errors of a machine that has run out of file descriptors, memory or threads.
//! Such a shortage is temporary, so it is reported as an outage, and not as a mistake in the configuration.

use ipc_mutex_core::error::Kind;
use std::io;

pub fn is_shortage(error: &io::Error) -> bool {
    let lacks_descriptors = cfg!(unix) && matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE));
    lacks_descriptors || matches!(error.kind(), io::ErrorKind::OutOfMemory | io::ErrorKind::WouldBlock)
}

/// `Connect` for a shortage, and `otherwise` for any other error.
pub fn kind_of(error: &io::Error, otherwise: Kind) -> Kind {
    if is_shortage(error) { Kind::Connect } else { otherwise }
}

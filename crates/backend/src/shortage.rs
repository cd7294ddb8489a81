//! A host that has no descriptor, memory or thread left. That passes, so it is an outage and says nothing about the configuration.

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

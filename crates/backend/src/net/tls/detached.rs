//! TLS without I/O, for the express lane, whose sockets JavaScript owns. This only turns plain text into bytes for the socket, and back.

use rustls::{ClientConfig, ClientConnection};
use rustls_pki_types::ServerName;
use std::io::{self, BufRead, Write};
use std::sync::Arc;

/// The client's side of one connection.
pub struct DetachedTls(ClientConnection);

impl DetachedTls {
    pub fn new(config: Arc<ClientConfig>, name: ServerName<'static>) -> Result<Self, rustls::Error> {
        let mut connection = ClientConnection::new(config, name)?;
        connection.set_buffer_limit(None);
        Ok(Self(connection))
    }

    /// Replaces `bytes` by what is to be written to the socket. Plain text stays here until the server's certificate is verified.
    pub fn encrypt(&mut self, bytes: &mut Vec<u8>) {
        // Errors are ignored, because both writes go to memory without a limit. If rustls still refuses one, the connection is broken, and its calls time out.
        let _ = self.0.writer().write_all(bytes);
        bytes.clear();
        while self.0.wants_write() && self.0.write_tls(bytes).is_ok() {}
    }

    /// Passes the plain text in `bytes` to `take`, in pieces. After an error, the connection is of no use.
    pub fn decrypt(&mut self, mut bytes: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<()> {
        while !bytes.is_empty() && self.0.read_tls(&mut bytes)? > 0 {
            self.0.process_new_packets().map_err(io::Error::other)?;
            let mut reader = self.0.reader();
            while let Ok(piece @ [_, ..]) = reader.fill_buf() {
                let length = piece.len();
                take(piece);
                reader.consume(length);
            }
        }
        Ok(())
    }

    /// Whether [`DetachedTls::encrypt`] has bytes even without new plain text, as during the handshake.
    pub fn wants_write(&self) -> bool {
        self.0.wants_write()
    }
}

//! One connection to a MongoDB server. It sends one command at a time, and reads the reply.

use super::fault::{self, Failure};
use super::wire;
use bson::RawDocumentBuf;
use bson::raw::cstr;
use futures_util::FutureExt;
use ipc_mutex_backend::net::dial::{Host, Stream};
use ipc_mutex_backend::url::{Address, Server};
use ipc_mutex_core::error::Kind;
use std::net::IpAddr;
use std::rc::Rc;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

pub struct Connection {
    pub server: Rc<Server>,
    pub host: Address,
    /// The IP address by which `host` was reached. `None` for a Unix socket.
    address: Option<IpAddr>,
    stream: BufReader<Box<dyn Stream>>,
    last_id: u32,
}

impl Connection {
    pub fn new(server: &Rc<Server>, host: &Address, address: Option<IpAddr>, stream: Box<dyn Stream>) -> Self {
        Self {
            server: server.clone(),
            host: host.clone(),
            address,
            stream: BufReader::new(stream),
            last_id: 0,
        }
    }

    /// Sends `command` to `database`, and returns the reply. This has no timeout, so the caller must set one.
    /// If the caller stops waiting, or no valid reply arrives, the stream may be broken or hold an unread reply. The caller must then drop the connection.
    pub async fn run(&mut self, database: &str, mut command: RawDocumentBuf) -> Result<RawDocumentBuf, Failure> {
        command.append(cstr!("$db"), database);
        self.last_id = self.last_id.wrapping_add(1);
        let Self {
            server,
            host,
            stream,
            last_id,
            ..
        } = self;
        let round_trip = async {
            stream.write_all(&wire::encode(*last_id, &command)).await?;
            stream.flush().await?;
            wire::read(stream, *last_id).await
        };
        let reply = round_trip
            .await
            .map_err(|cause| fault::of_network(&cause, host, server, *last_id == 1))?;
        let reply = reply.ok_or_else(|| fault::at(host, Kind::Server, "does not speak MongoDB's protocol"))?;
        fault::of_reply(&reply, host, server).map_or(Ok(reply), Err)
    }

    /// Whether the server has closed this idle connection. The check sends nothing, and does not wait.
    /// Without it, the next write would fail with an unknown outcome, and such a write cannot be retried.
    pub fn has_ended(&mut self) -> bool {
        self.stream.fill_buf().now_or_never().is_some()
    }

    /// Records that this connection's IP address has failed, so that new connections prefer the other addresses of the host.
    pub fn blame_address(&self) {
        if let Some(address) = self.address {
            Host::of(&self.host.host, self.host.port).blame(address);
        }
    }
}

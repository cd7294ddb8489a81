//! One connection, which carries one command at a time.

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
    /// `None` for a Unix socket.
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

    /// The caller bounds the wait. It must drop the connection if it gives up, or if the failure has no code.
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

    /// Whether the server has closed this idle connection. A write that is sent to find out could not be repeated.
    pub fn has_ended(&mut self) -> bool {
        self.stream.fill_buf().now_or_never().is_some()
    }

    /// Makes new connections prefer the other addresses of the host.
    pub fn blame_address(&self) {
        if let Some(address) = self.address {
            Host::of(&self.host.host, self.host.port).blame(address);
        }
    }
}

//! The `hello` command and its reply, in which a server describes its role and its replica set.

use super::fields::{self, flag, text, texts};
use crate::options::Mechanism;
use bson::oid::ObjectId;
use bson::{RawDocument, RawDocumentBuf, rawdoc};
use ipc_mutex_backend::url::Address;
use std::env::consts;

/// The wire protocol version of MongoDB 5.0, the oldest supported release.
const OLDEST_WIRE_VERSION: i64 = 13;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Standalone,
    Mongos,
    Primary,
    Secondary,
    /// An arbiter, or a member of a replica set that is starting or recovering.
    OtherMember,
    /// A server that was started with `--replSet`, but belongs to no replica set yet.
    Uninitiated,
}

impl Role {
    pub fn is_writable(self) -> bool {
        matches!(self, Self::Standalone | Self::Mongos | Self::Primary)
    }
}

#[derive(Debug, Clone)]
pub struct Hello {
    pub role: Role,
    pub is_too_old: bool,
    /// Whether the reply lacks `topologyVersion`, which MongoDB sends from 4.4 on. FerretDB and DocumentDB claim a later version, but do not send it.
    /// They keep their data in another database, whose failover can undo a write that they have confirmed for a majority.
    pub is_imitation: bool,
    pub set: Option<String>,
    /// The `electionId`, which a primary reports. It grows with each election.
    pub election: Option<ObjectId>,
    /// The addresses of the other members of the replica set, as this server lists them.
    /// The server's own entry is left out: if the client has come through a mapped port, that address leads nowhere, or to another server.
    pub others: Vec<Address>,
    /// How many members of the set are neither arbiters nor hidden.
    pub data_members: usize,
    pub knows_primary: bool,
    /// The strongest SCRAM mechanism that the server offers for the user whom the command named in `saslSupportedMechs`. The default is SHA-1.
    pub mechanism: Mechanism,
    /// The server's time, in milliseconds since 1970.
    pub now: Option<u64>,
}

impl Hello {
    pub fn of(reply: &RawDocument) -> Self {
        let set = text(reply, "setName");
        let role = match set {
            _ if flag(reply, "isreplicaset") => Role::Uninitiated,
            None if text(reply, "msg") == Some("isdbgrid") => Role::Mongos,
            None => Role::Standalone,
            Some(_) if flag(reply, "ismaster") || flag(reply, "isWritablePrimary") => Role::Primary,
            Some(_) if flag(reply, "secondary") => Role::Secondary,
            Some(_) => Role::OtherMember,
        };
        let members = ["hosts", "passives", "arbiters"]
            .into_iter()
            .flat_map(|list| texts(reply, list));
        let own_name = text(reply, "me");
        Self {
            role,
            is_too_old: fields::number(reply, "maxWireVersion") < Some(OLDEST_WIRE_VERSION),
            is_imitation: role.is_writable() && fields::value(reply, "topologyVersion").is_none(),
            set: set.map(str::to_owned),
            election: reply.get_object_id("electionId").ok(),
            others: members
                .filter(|name| Some(*name) != own_name)
                .filter_map(address)
                .collect(),
            data_members: texts(reply, "hosts").len() + texts(reply, "passives").len(),
            knows_primary: text(reply, "primary").is_some_and(|name| Some(name) != own_name),
            mechanism: match texts(reply, "saslSupportedMechs").contains(&Mechanism::ScramSha256.name()) {
                true => Mechanism::ScramSha256,
                false => Mechanism::ScramSha1,
            },
            now: fields::time(reply, "localTime"),
        }
    }
}

/// Parses a member's `host:port`. Port 0 is refused: in an `Address` it stands for a Unix socket, which only the URL may name, not a server.
fn address(name: &str) -> Option<Address> {
    let (host, port) = name.rsplit_once(':')?;
    Some(Address {
        host: host.trim_matches(['[', ']']).to_ascii_lowercase(),
        port: port.parse().ok().filter(|port| *port != 0)?,
    })
}

/// The first command of a connection.
pub fn handshake() -> RawDocumentBuf {
    let system = match consts::OS {
        "linux" => "Linux",
        "macos" => "Darwin",
        "windows" => "Windows",
        other => other,
    };
    rawdoc! {
        "isMaster": 1,
        "helloOk": true,
        "client": {
            "driver": { "name": "ipc-mutex", "version": env!("CARGO_PKG_VERSION") },
            "os": { "type": system, "architecture": consts::ARCH },
        },
    }
}

/// The command that asks for the server's state again, on a connection that has had its handshake.
pub fn again() -> RawDocumentBuf {
    rawdoc! { "hello": 1 }
}

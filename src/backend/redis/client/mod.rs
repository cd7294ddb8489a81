//! Connections to Redis, and which node a key belongs to. This layer knows no locks.
//!
//! - A connection is ended at the server before its successor is used (`connect.rs`), so an abandoned command cannot arrive late.
//! - Renewals have a connection of their own (`node.rs`).
//! - A failure says whether and how to retry (`fault.rs`).

pub mod connect;
pub mod fault;
pub mod frame;
pub mod link;
pub mod node;
pub mod script;

use self::fault::{Fault, Peer};
use self::link::{Live, Pushes};
use self::node::Node;
use self::script::Call;
use crate::backend::Context;
use crate::core::time::Moment;
use crate::url::Server;
use redis::Value;
use std::rc::Rc;

pub struct Client {
    /// The server as the URL names it.
    pub peer: Peer,
    node: Rc<Node>,
}

/// A script's answer, and where it came from.
pub struct Reply {
    pub value: Value,
    /// When the answered call was sent.
    pub sent: Moment,
    pub node: Rc<Node>,
    pub live: Rc<Live>,
}

impl Client {
    /// Resolves when the server has answered.
    pub async fn connect(server: &Server, context: &Context, pushes: Pushes) -> Result<Self, Fault> {
        let peer = Peer::new(server);
        let node = Node::new(peer.clone(), context, &pushes);
        node.foreground.live().await?;
        Ok(Self { peer, node })
    }

    /// The primary that has `key`.
    pub fn node_for(&self, _key: &str) -> Rc<Node> {
        self.node.clone()
    }

    /// All known primaries.
    pub fn nodes(&self) -> Vec<Rc<Node>> {
        vec![self.node.clone()]
    }

    /// The node that has all keys, now and later.
    pub fn single_node(&self) -> Option<&Rc<Node>> {
        Some(&self.node)
    }

    /// Runs a script on the node of `key`. `call` builds the call once there is a connection.
    pub async fn call(&self, key: &str, call: impl Fn(&Live) -> Call) -> Result<Reply, Fault> {
        let node = self.node_for(key);
        let live = node.foreground.live().await?;
        let (sent, value) = node.foreground.call(&live, &call(&live)).await?;
        Ok(Reply {
            value,
            sent,
            node,
            live,
        })
    }

    pub async fn ping(&self) -> Result<(), Fault> {
        self.node.foreground.ping().await.map(drop)
    }

    pub fn close(&self) {
        self.node.close();
    }
}

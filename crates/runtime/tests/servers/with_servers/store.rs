//! One test's view of a server.

use super::client::{Client, Request, Waiter, eventually, in_time};
use ipc_mutex_backend::url::{Server, Target};
use ipc_mutex_backend::{Backend, Extent, Snapshot};
use ipc_mutex_runtime::stores;
use serde::Deserialize;
use std::cell::RefCell;
use std::rc::Rc;

/// What the registry says of a running server.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Description {
    url: String,
    /// Seconds.
    pub short_ttl: u64,
    /// Whether a hold ends without renewals, although its connection lives.
    pub has_leases: bool,
}

pub struct Store {
    pub description: Description,
    pub server: Server,
    /// Makes no request, so its queries show only what the server knows.
    pub observer: Rc<dyn Backend>,
    clients: RefCell<Vec<Client>>,
}

impl Store {
    pub async fn open(description: Description) -> Self {
        let Target::Remote(remote) = stores::parse(&description.url).unwrap().target else {
            panic!("the URL names no server")
        };
        let observer = Client::connect(&remote.server).await.unwrap();
        Self {
            description,
            server: remote.server,
            observer: observer.backend.clone(),
            clients: RefCell::new(vec![observer]),
        }
    }

    pub async fn clients<const N: usize>(&self) -> [Client; N] {
        let mut clients = Vec::new();
        for _ in 0..N {
            clients.push(self.client_of(&self.server).await);
        }
        std::array::from_fn(|index| clients[index].clone())
    }

    /// A client with options of its own.
    pub async fn client_of(&self, server: &Server) -> Client {
        let client = Client::connect(server).await.unwrap();
        self.clients.borrow_mut().push(client.clone());
        client
    }

    pub async fn query(&self, id: &str) -> Snapshot {
        in_time("a query", self.observer.query(id.into(), Extent::Everybody))
            .await
            .unwrap()
    }

    /// Waits until lock `id` has so many holders and waiters.
    pub async fn until(&self, id: &str, held: usize, pending: usize) {
        eventually(&format!("{held} holders and {pending} waiters of {id}"), async || {
            let seen = self.query(id).await;
            (seen.held.len(), seen.pending.len()) == (held, pending)
        })
        .await;
    }

    /// Begins a request, and waits until the server has queued it.
    pub async fn enqueue(&self, request: Request) -> Waiter {
        let id = request.spec.id.clone();
        let before = self.query(&id).await;
        let waiter = request.begin();
        self.until(&id, before.held.len(), before.pending.len() + 1).await;
        waiter
    }

    pub async fn close(self) {
        let clients = self.clients.into_inner();
        // The end of a session would hide what a release has missed.
        eventually("all locks to be free", async || {
            let known = clients.iter().flat_map(Client::ids).collect();
            self.observer
                .list(known, &[])
                .await
                .unwrap()
                .iter()
                .all(|(_, seen)| seen.is_empty())
        })
        .await;
        for client in clients {
            in_time("a close", client.backend.close()).await;
        }
    }
}

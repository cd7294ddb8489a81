//! What a process keeps of the requests that an outage has failed.

use super::client::eventually;
use super::registry::on_every_store;
use ipc_mutex_backend::Attempt;
use ipc_mutex_backend::url::Address;
use ipc_mutex_core::mode::Mode;
use std::rc::Rc;
use std::sync::Arc;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, spawn_local};

/// The stores of a table, whose clients reach only the address in the URL.
const TABLES: [&str; 3] = ["pgsql+table", "mysql", "oracle-mysql"];

/// Carries connections to `target`. Dropping the future cuts them.
async fn relay(listener: Rc<TcpListener>, target: Address) {
    let mut connections = JoinSet::new();
    loop {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut server = TcpStream::connect((&*target.host, target.port)).await.unwrap();
        connections.spawn_local(async move { copy_bidirectional(&mut client, &mut server).await });
    }
}

async fn cut_each_connection(listener: Rc<TcpListener>) {
    loop {
        drop(listener.accept().await);
    }
}

#[test]
fn nothing_stays_of_a_name_that_is_not_asked_for_again() {
    on_every_store(async |store| {
        if !TABLES.contains(&std::thread::current().name().unwrap()) {
            return;
        }
        let listener = Rc::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
        let (mut server, target) = (store.server.clone(), store.server.addresses[0].clone());
        server.addresses[0].port = listener.local_addr().unwrap().port();
        let healthy = spawn_local(relay(listener.clone(), target.clone()));
        let client = store.client_of(&server).await;

        healthy.abort();
        let _ = healthy.await;
        let outage = spawn_local(cut_each_connection(listener.clone()));
        let mut names = Vec::new();
        for name in ["a", "b", "c"] {
            let request = client.request(name, Mode::Exclusive, Attempt::Wait);
            assert!(request.acquire().await.is_err());
            assert!(client.backend.abandon(&request.spec));
            names.push(Arc::downgrade(&request.spec.id));
        }
        outage.abort();
        spawn_local(relay(listener, target));

        eventually("the end of the outage", async || client.backend.ping().await.is_ok()).await;
        client.writer().take().await.free().await;
        let is_dropped = async || names.iter().all(|name| name.strong_count() == 0);
        eventually("the names to be dropped", is_dropped).await;
    });
}

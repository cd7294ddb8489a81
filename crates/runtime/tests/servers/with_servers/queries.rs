//! Calls that change nothing.

use super::client::{Client, LABEL, LOCK};
use super::registry::on_every_store;
use ipc_mutex_backend::{Attempt, Extent, Info};
use ipc_mutex_core::error::Kind;
use ipc_mutex_core::mode::Mode::{Exclusive, Shared};
use ipc_mutex_testing::free_port;

#[test]
fn a_server_answers_pings_and_a_missing_one_is_named() {
    on_every_store(async |store| {
        assert_eq!(store.observer.ping().await, Ok(()));
        assert_eq!(store.observer.check_lock(LOCK).await, Ok(()));
        let mut missing = store.server.clone();
        missing.addresses[0].port = free_port();
        let error = Client::connect(&missing).await.err().unwrap();
        assert_eq!(error.kind, Kind::Connect);
        assert!(error.message.contains(&missing.addresses[0].to_string()), "{error}");
    });
}

#[test]
fn a_query_shows_the_holder_and_the_waiters_in_order() {
    on_every_store(async |store| {
        let [a, b, c] = store.clients().await;
        assert!(store.query(LOCK).await.is_empty());
        let holder = a.reader().take().await;
        let waiters = [store.enqueue(b.writer()).await, store.enqueue(c.reader()).await];
        let seen = b.backend.query(LOCK.into(), Extent::Everybody).await.unwrap();
        let modes = |infos: &[Info]| infos.iter().map(|info| info.mode).collect::<Vec<_>>();
        assert_eq!(modes(&seen.held), [Shared]);
        assert_eq!(modes(&seen.pending), [Exclusive, Shared]);
        for info in seen.held.iter().chain(&seen.pending) {
            assert_eq!((info.host.as_deref(), info.pid), (Some("test"), Some(7)));
        }
        assert!(seen.held[0].token.is_none_or(|token| token == holder.token()));
        assert_eq!(seen.pending[0].label.as_deref(), Some(LABEL));
        let first = b.backend.query(LOCK.into(), Extent::FirstHolder).await.unwrap();
        assert_eq!(first.held, seen.held);
        holder.free().await;
        for waiter in waiters {
            waiter.granted().await.free().await;
        }
    });
}

#[test]
fn a_list_has_each_lock_in_use_once() {
    on_every_store(async |store| {
        let [a, b] = store.clients().await;
        assert!(!a.is_busy("released", Exclusive).await);
        let mut holds = vec![a.writer().take().await];
        for (client, id) in [(&a, "lock-queue"), (&b, "lock-queue"), (&b, "Lock"), (&b, "a%2Fb")] {
            holds.push(client.request(id, Shared, Attempt::Wait).take().await);
        }
        let waiter = store.enqueue(b.writer()).await;
        let known = a.ids().into_iter().chain(b.ids()).collect();
        let mut list = store.observer.list(known, &[]).await.unwrap();
        // As the runtime does: a store may list a free lock.
        list.retain(|(_, seen)| !seen.is_empty());
        let mut counts: Vec<_> = list
            .iter()
            .map(|(id, seen)| (&**id, seen.held.len(), seen.pending.len()))
            .collect();
        counts.sort_unstable();
        assert_eq!(
            counts,
            [("Lock", 1, 0), ("a%2Fb", 1, 0), (LOCK, 1, 1), ("lock-queue", 2, 0)]
        );
        waiter.cancel().await;
        for hold in holds {
            hold.free().await;
        }
    });
}

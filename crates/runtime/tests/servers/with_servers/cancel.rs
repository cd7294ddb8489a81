//! A dropped `acquire`, and the `release` that follows it.

use super::client::LOCK;
use super::registry::on_every_store;
use ipc_mutex_backend::Released;
use ipc_mutex_core::mode::Mode;
use std::time::Duration;
use tokio::task::yield_now;
use tokio::time::sleep;

#[test]
fn a_cancelled_waiter_is_gone_and_the_next_moves_up() {
    on_every_store(async |store| {
        let [a, b, c] = store.clients().await;
        for client in [&a, &b, &c] {
            let holder = a.writer().take().await;
            let quitter = store.enqueue(b.writer()).await;
            let next = store.enqueue(client.writer()).await;
            assert_eq!(quitter.cancel().await, Released::NotHeld);
            store.until(LOCK, 1, 1).await;
            assert!(next.is_waiting());
            holder.free().await;
            next.granted().await.free().await;
        }
    });
}

#[test]
fn a_cancelled_writer_lets_in_the_reader_behind_it() {
    on_every_store(async |store| {
        let [a, b, c] = store.clients().await;
        let holder = a.reader().take().await;
        let writer = store.enqueue(b.writer()).await;
        let reader = store.enqueue(c.reader()).await;
        assert_eq!(writer.cancel().await, Released::NotHeld);
        reader.granted().await.free().await;
        holder.free().await;
    });
}

#[test]
fn a_turn_that_comes_between_the_drop_and_the_release_is_passed_on() {
    on_every_store(async |store| {
        let [a, b] = store.clients().await;
        let holder = a.writer().take().await;
        let quitter = store.enqueue(b.writer()).await;
        let next = store.enqueue(a.writer()).await;
        let quitter = quitter.stop().await;
        holder.free().await;
        quitter.release().await;
        next.granted().await.free().await;
    });
}

#[test]
fn a_request_for_a_free_lock_leaves_nothing_whenever_it_is_cancelled() {
    on_every_store(async |store| {
        let [a] = store.clients().await;
        assert_eq!(a.writer().release().await, Released::NotHeld);
        for round in 0..20 {
            for request in [a.writer(), a.reader()] {
                let waiter = request.begin();
                sleep(Duration::from_micros(round * 180)).await;
                waiter.cancel().await;
                let seen = store.query(LOCK).await;
                assert!(seen.is_empty(), "round {round}: {seen:?}");
            }
        }
    });
}

#[test]
fn a_cancel_that_races_with_the_grant_leaves_nothing() {
    on_every_store(async |store| {
        let [a, b] = store.clients().await;
        // Each of the seven delays, before and after the waiter has its place.
        for round in 0..3 * 7 {
            let holder = a.writer().take().await;
            let waiter = b.writer().fenced(round % 2 == 0).begin();
            if round % 3 > 0 {
                store.until(LOCK, 1, 1).await;
            }
            tokio::join!(holder.free(), async {
                for _ in 0..round % 7 * 4 {
                    yield_now().await;
                }
                waiter.cancel().await;
            });
            store.until(LOCK, 0, 0).await;
        }
        assert!(!a.is_busy(LOCK, Mode::Exclusive).await);
    });
}

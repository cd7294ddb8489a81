//! Who gets a lock, and in which order.

use super::client::{Client, LOCK};
use super::registry::on_every_store;
use futures_util::future::join_all;
use ipc_mutex_backend::Released;
use ipc_mutex_core::mode::Mode::{Exclusive, Shared};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::sleep;

#[test]
fn a_hold_refuses_tries_until_its_release_which_may_be_repeated() {
    on_every_store(async |store| {
        let [a, b] = store.clients().await;
        let first = a.writer().take().await;
        for client in [&a, &b] {
            assert!(client.is_busy(LOCK, Exclusive).await && client.is_busy(LOCK, Shared).await);
            assert!(!client.is_busy("other", Exclusive).await);
        }
        store.until(LOCK, 1, 0).await;
        first.free().await;
        assert_eq!(first.release().await, Released::NotHeld);
        let second = a.writer().take().await;
        assert!(second.token() > first.token());
        assert_eq!(first.release().await, Released::NotHeld);
        assert!(b.is_busy(LOCK, Shared).await);
        second.free().await;
    });
}

#[test]
fn a_repeated_acquire_finds_its_own_grant() {
    on_every_store(async |store| {
        let [a] = store.clients().await;
        for request in [a.writer(), a.reader()] {
            let first = a.backend.acquire(request.spec.clone()).await.unwrap();
            let again = request.acquire().await.unwrap();
            assert_eq!(again.token, first.token);
            assert!(again.leased_at >= first.leased_at);
            request.free().await;
        }
    });
}

#[test]
fn waiters_get_the_lock_in_order_with_growing_tokens() {
    on_every_store(async |store| {
        let [a, b, c] = store.clients().await;
        let mut holder = a.writer().take().await;
        let mut waiters = VecDeque::new();
        for client in [&a, &b, &c, &b, &a] {
            waiters.push_back(store.enqueue(client.writer()).await);
        }
        while let Some(next) = waiters.pop_front() {
            assert!(b.is_busy(LOCK, Exclusive).await && a.is_busy(LOCK, Shared).await);
            assert!(next.is_waiting() && waiters.iter().all(|later| later.is_waiting()));
            holder.free().await;
            let next = next.granted().await;
            assert!(next.token() > holder.token());
            assert_eq!(holder.release().await, Released::NotHeld);
            holder = next;
        }
        a.renew([&holder]).await.unwrap();
        holder.free().await;
        assert!(store.query(LOCK).await.is_empty());
        let last = c.writer().take().await;
        assert!(last.token() > holder.token());
        last.free().await;
    });
}

#[test]
fn readers_share_and_a_waiting_writer_holds_back_later_readers() {
    on_every_store(async |store| {
        let [a, b] = store.clients().await;
        let (first, second) = (a.reader().take().await, b.reader().take().await);
        assert!(second.token() > first.token());
        let writer = store.enqueue(a.writer()).await;
        assert!(a.is_busy(LOCK, Shared).await && b.is_busy(LOCK, Shared).await);
        store.until(LOCK, 2, 1).await;
        // Readers of one process may share a place in the queue.
        let late = [
            store.enqueue(b.reader()).await,
            store.enqueue(a.reader()).await,
            a.reader().begin(),
        ];
        first.free().await;
        b.renew([&second]).await.unwrap();
        assert!(writer.is_waiting());
        second.free().await;
        let writer = writer.granted().await;
        assert!(writer.token() > second.token());
        assert!(late.iter().all(|reader| reader.is_waiting()));
        writer.free().await;
        let readers = join_all(late.map(|reader| reader.granted())).await;
        assert_eq!(store.query(LOCK).await.pending, []);
        for reader in readers {
            assert!(reader.token() > writer.token());
            assert!(b.is_busy(LOCK, Exclusive).await);
            reader.free().await;
        }
        assert!(!b.is_busy(LOCK, Exclusive).await);
    });
}

#[test]
fn each_reader_of_a_process_holds_by_itself() {
    on_every_store(async |store| {
        let [a, b] = store.clients().await;
        let readers = [
            a.reader().take().await,
            a.reader().take().await,
            a.reader().take().await,
        ];
        for index in [0, 2, 1] {
            assert!(a.is_busy(LOCK, Exclusive).await && b.is_busy(LOCK, Exclusive).await);
            readers[index].free().await;
        }
        assert!(!b.is_busy(LOCK, Exclusive).await);
    });
}

#[test]
fn contenders_that_give_up_now_and_then_never_meet_a_writer() {
    on_every_store(async |store| {
        let clients: [_; 4] = store.clients().await;
        // Its borrows follow the rules of the lock, and panic otherwise.
        let guarded = RefCell::new(());
        let contend = async |client: &Client, mut random: u64| {
            for _ in 0..8 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let dice = random >> 33;
                let writes = dice.is_multiple_of(3);
                let waiter = if writes { client.writer() } else { client.reader() }.begin();
                if dice.is_multiple_of(5) {
                    sleep(Duration::from_micros(dice % 10_000)).await;
                    waiter.cancel().await;
                    continue;
                }
                let hold = waiter.granted().await;
                let borrows = (
                    writes.then(|| guarded.borrow_mut()),
                    (!writes).then(|| guarded.borrow()),
                );
                sleep(Duration::from_micros(dice % 2_000)).await;
                if dice.is_multiple_of(7) {
                    client.renew([&hold]).await.unwrap();
                }
                drop(borrows);
                hold.free().await;
            }
        };
        join_all(
            clients
                .iter()
                .cycle()
                .zip(1..=12)
                .map(|(client, seed)| contend(client, seed)),
        )
        .await;
    });
}

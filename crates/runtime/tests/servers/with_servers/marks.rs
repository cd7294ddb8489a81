//! The marks of `once()`. The check for leftovers ignores ids with "marked".

use super::registry::on_every_store;
use futures_util::future::join_all;
use ipc_mutex_core::mode::Mode;

#[test]
fn a_mark_only_grows_until_it_is_cleared() {
    on_every_store(async |store| {
        let [a, b] = store.clients().await;
        let last_date = 8_640_000_000_000_000;
        for (client, period, previous) in [
            (&a, 0, 0),
            (&a, 9, 0),
            (&b, 10, 9),
            (&a, 9, 10),
            (&b, 0, 10),
            (&a, last_date, 10),
        ] {
            assert_eq!(
                client.backend.marks().raise_mark("marked".into(), period).await,
                Ok(previous)
            );
        }
        assert!(!a.is_busy("marked", Mode::Exclusive).await);
        assert_eq!(b.backend.marks().raise_mark("marked".into(), 0).await, Ok(last_date));
        assert_eq!(b.backend.marks().raise_mark("unmarked".into(), 0).await, Ok(0));
        for id in ["marked", "unmarked"] {
            b.backend.marks().clear_mark(id.into()).await.unwrap();
            assert_eq!(a.backend.marks().raise_mark(id.into(), 1).await, Ok(0));
            a.backend.marks().clear_mark(id.into()).await.unwrap();
        }
    });
}

#[test]
fn exactly_one_of_several_processes_raises_a_mark() {
    on_every_store(async |store| {
        let clients: [_; 4] = store.clients().await;
        for period in 1..=5 {
            let calls = clients
                .iter()
                .map(|client| client.backend.marks().raise_mark("marked".into(), period));
            let mut previous: Vec<_> = join_all(calls).await.into_iter().map(Result::unwrap).collect();
            previous.sort_unstable();
            assert_eq!(previous, [period - 1, period, period, period]);
        }
        clients[0].backend.marks().clear_mark("marked".into()).await.unwrap();
    });
}

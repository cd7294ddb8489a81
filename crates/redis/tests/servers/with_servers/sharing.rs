//! Concurrent calls for different locks share a script call. The calls of one `join_all` are concurrent for certain: the store has one thread.
//! The first of them goes alone.

use super::{Private, assert_clean, server};
use futures_util::future::join_all;
use ipc_mutex_backend::url::Server;
use ipc_mutex_backend::{AcquireError, Attempt, Extent, Grant, LockRequest, Released};
use ipc_mutex_core::error::{Kind, Result};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_testing::{LIMIT, Process, TTL, ask_for, begin, free, free_port, granted, pending, run, take};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{spawn_local, yield_now};

/// What clients have sent through a relay.
#[derive(Clone, Default)]
struct Sent(Rc<RefCell<Vec<u8>>>);

impl Sent {
    /// How many script calls have passed since the last look.
    fn scripts(&self) -> usize {
        String::from_utf8(self.0.take()).unwrap().matches("\r\nEVAL").count()
    }
}

/// Starts a relay to `target`, and gives its port.
async fn relay(target: u16, sent: Sent) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    spawn_local(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut requests, mut to_client) = client.into_split();
            let (mut replies, mut to_server) = TcpStream::connect(("127.0.0.1", target)).await.unwrap().into_split();
            spawn_local(async move { copy(&mut replies, &mut to_client).await });
            let sent = sent.clone();
            spawn_local(async move {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(count @ 1..) = requests.read(&mut buffer).await {
                    sent.0.borrow_mut().extend(&buffer[..count]);
                    to_server.write_all(&buffer[..count]).await.unwrap();
                }
            });
        }
    });
    port
}

/// A process that has sent a probe for shards, and has its answers. Until then, it shares no call.
async fn process(server: &Server, name: &str) -> Process {
    let process = super::process(server, name).await;
    probe(&process).await;
    process
}

/// Makes calls that could share a script, and waits for the end of the probe that they begin.
async fn probe(process: &Process) {
    let tries = asks("probe", Attempt::Try, &["shop:a", "shop:b", "shop:c"]);
    take_all(process, &tries).await;
    // Each of the probe's two exchanges leaves in the background: it may follow one ping, but not two.
    for _ in 0..4 {
        process.backend.ping().await.unwrap();
    }
    free_all(process, &tries).await;
}

fn asks(owner: &str, attempt: Attempt, ids: &[&str]) -> Vec<Rc<LockRequest>> {
    let ask = |(at, id): (usize, &&str)| ask_for(id, &format!("{owner}-{at}"), Mode::Exclusive, attempt, true);
    ids.iter().enumerate().map(ask).collect()
}

async fn take_all(process: &Process, asks: &[Rc<LockRequest>]) -> Vec<Result<Grant, AcquireError>> {
    let grants = join_all(asks.iter().map(|ask| process.backend.acquire(ask.clone()))).await;
    for (ask, _) in asks.iter().zip(&grants).filter(|(_, grant)| grant.is_ok()) {
        ask.granted();
    }
    grants
}

async fn free_all(process: &Process, asks: &[Rc<LockRequest>]) -> Vec<Result<Released>> {
    join_all(asks.iter().map(|ask| process.backend.release(ask.clone()))).await
}

async fn command(server: &Private, words: &str) -> redis::Value {
    let mut command = redis::Cmd::new();
    command.arg(Vec::from_iter(words.split(' ')));
    command.query_async(&mut server.plain().await).await.unwrap()
}

#[test]
fn sixty_four_calls_share_a_script_call_and_a_reading_of_the_clock() {
    run(async {
        let (private, sent) = (Private::start(&[]), Sent::default());
        let a = process(&server(relay(private.port, sent.clone()).await, TTL), "a").await;
        let b = process(&private.server(TTL), "b").await;
        let names = Vec::from_iter((0..150).map(|at| format!("order:{at}")));
        let ids = Vec::from_iter(names.iter().map(String::as_str));
        let first = asks("first", Attempt::Wait, &ids);
        let earlier = take_all(&a, &first).await;
        free_all(&a, &first).await;
        sent.scripts();
        command(&private, "CONFIG RESETSTAT").await;

        let holds = asks("a", Attempt::Wait, &ids);
        let grants = take_all(&a, &holds).await;
        assert_eq!(sent.scripts(), 4);
        let counts = command(&private, "INFO commandstats").await;
        assert!(format!("{counts:?}").contains("cmdstat_time:calls=4,"), "{counts:?}");
        for ((id, grant), earlier) in ids.iter().zip(grants).zip(earlier) {
            let token = grant.unwrap().token;
            assert!(token > earlier.unwrap().token);
            assert_eq!(
                b.backend.query((*id).into(), Extent::Everybody).await.unwrap().held[0].token,
                token
            );
        }

        let tries = take_all(&a, &asks("try", Attempt::Try, &ids)).await;
        assert!(tries.iter().all(|tried| matches!(tried, Err(AcquireError::Busy))));
        assert_eq!(sent.scripts(), 4);

        assert_eq!(free_all(&a, &holds).await, vec![Ok(Released::Freed); 150]);
        assert_eq!(sent.scripts(), 4);
        assert_clean(&private).await;
    });
}

/// Takes and frees `ids` at once, and gives the tokens.
async fn burst(process: &Process, ids: &[&str]) -> Vec<Option<u64>> {
    let holds = asks("a", Attempt::Wait, ids);
    let grants = take_all(process, &holds).await;
    assert_eq!(free_all(process, &holds).await, vec![Ok(Released::Freed); ids.len()]);
    grants.into_iter().map(|grant| grant.unwrap().token).collect()
}

#[test]
fn calls_are_shared_under_a_narrow_acl_and_after_a_lack_of_memory() {
    for (before, after) in [
        ("ACL SETUSER default -info resetkeys ~*lock.IPC-Mutex-rpm*", "PING"),
        (
            "ACL SETUSER default -info resetkeys ~shop:* ~{shop:* ~*lock.IPC-Mutex-rpm*:ledger",
            "PING",
        ),
        ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"),
    ] {
        run(async {
            let (private, sent) = (Private::start(&[]), Sent::default());
            command(&private, before).await;
            let a = process(&server(relay(private.port, sent.clone()).await, TTL), "a").await;
            command(&private, after).await;
            probe(&a).await;
            let ids = ["shop:1", "shop:2", "shop:3", "shop:4"];
            // The first shared burst loads the scripts.
            burst(&a, &ids).await;
            sent.scripts();
            burst(&a, &ids).await;
            assert_eq!(sent.scripts(), 4, "{before}");
        });
    }
}

#[test]
fn in_a_cluster_only_the_locks_of_one_slot_share_a_call() {
    run(async {
        // Redis 6.2 has its cluster bus 10,000 above its port: here between the ports of the tests and those that Linux gives out.
        let has_bus = |port: &u16| (22_000..22_768).contains(port);
        let port = std::iter::repeat_with(free_port).find(has_bus).unwrap();
        let file = format!("/tmp/ipc-mutex-nodes-{}-{port}.conf", std::process::id());
        let private = Private::start_on(port, &["--cluster-enabled", "yes", "--cluster-config-file", &file]);
        let slots = Vec::from_iter((0..16_384).map(|slot| slot.to_string()));
        command(&private, &format!("CLUSTER ADDSLOTS {}", slots.join(" "))).await;
        let until = Instant::now() + LIMIT;
        while !format!("{:?}", command(&private, "CLUSTER INFO").await).contains("cluster_state:ok") {
            assert!(Instant::now() < until, "the cluster did not form");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let cluster = private.server(TTL);
        let a = super::process(&cluster, "a").await;
        let tokens = burst(&a, &["first", "{x}a", "{y}b", "{x}c"]).await;
        assert_eq!(tokens[1], tokens[3], "a shared call gives its locks one token");
        let errors = format!("{:?}", command(&private, "INFO errorstats").await);
        assert!(!errors.contains("CROSSSLOT"), "{errors}");
        drop(private);
        std::fs::remove_file(file).unwrap();
    });
}

#[test]
fn a_lock_that_the_server_refuses_fails_alone() {
    for (fault, kind) in [
        ("HSET bad/lock.IPC-Mutex-rpm a b", Kind::Server),
        ("HSET {bad/lock.IPC-Mutex-rpm}:token a b", Kind::Server),
        ("ACL SETUSER default resetkeys ~*good*", Kind::Auth),
    ] {
        run(async {
            let server = Private::start(&[]);
            let a = process(&server.server(TTL), "a").await;
            command(&server, fault).await;
            for attempt in [Attempt::Wait, Attempt::Try] {
                let asks = asks("a", attempt, &["good:0", "good:1", "bad", "good:2"]);
                let grants = take_all(&a, &asks).await;
                let is_refused =
                    matches!(&grants[..], [Ok(_), Ok(_), Err(AcquireError::Fatal(error)), Ok(_)] if error.kind == kind);
                assert!(is_refused, "{fault}: {grants:?}");
                let good = [0, 1, 3].map(|at| asks[at].clone());
                assert_eq!(free_all(&a, &good).await, vec![Ok(Released::Freed); 3]);
            }
        });
    }
}

#[test]
fn a_release_that_fails_or_comes_late_concerns_no_other() {
    run(async {
        let server = Private::start(&[]);
        let a = process(&server.server(TTL), "a").await;
        let holds = asks("a", Attempt::Wait, &["first", "one", "bad", "lost", "two"]);
        take_all(&a, &holds).await;
        command(&server, "DEL bad/lock.IPC-Mutex-rpm").await;
        command(&server, "HSET bad/lock.IPC-Mutex-rpm a b").await;
        command(&server, "SET lost/lock.IPC-Mutex-rpm 1700000000000").await;
        let released = free_all(&a, &holds).await;
        use Released::{Freed, NotHeld};
        assert!(
            matches!(released[..], [Ok(Freed), Ok(Freed), Err(_), Ok(NotHeld), Ok(Freed)]),
            "{released:?}"
        );
        assert_eq!(
            command(&server, "EXISTS lost/lock.IPC-Mutex-rpm").await,
            redis::Value::Int(1)
        );
    });
}

#[test]
fn a_shared_call_takes_only_free_locks_and_overtakes_no_waiter() {
    run(async {
        let server = Private::start(&[]);
        let a = process(&server.server(TTL), "a").await;
        let b = process(&server.server(TTL), "b").await;
        command(&server, "SET old/lock.IPC-Mutex-rpm 1700000000000").await;
        take(&b, &ask_for("read", "b-r", Mode::Shared, Attempt::Wait, true)).await;
        let tries = asks("try", Attempt::Try, &["first", "old", "free", "read", "free"]);
        let taken = Vec::from_iter(take_all(&a, &tries).await.iter().map(Result::is_ok));
        assert_eq!(taken, [true, false, true, false, false]);

        let holds = asks("a", Attempt::Wait, &["ahead", "lock", "other"]);
        take_all(&a, &holds).await;
        let waiter = asks("b", Attempt::Wait, &["lock"]);
        let waiting = begin(&b, &waiter[0]);
        pending(&b, 1).await;
        assert_eq!(free_all(&a, &holds).await, vec![Ok(Released::Freed); 3]);
        granted(waiting).await;

        let next = asks("next", Attempt::Wait, &["ahead", "lock", "other"]);
        let [ahead, waiting, other] = [0, 1, 2].map(|at| begin(&a, &next[at]));
        granted(ahead).await;
        granted(other).await;
        pending(&b, 1).await;
        // As after the holder's expiry: the lock is free, and has a queue.
        command(&server, "DEL lock/lock.IPC-Mutex-rpm").await;
        let tries = take_all(&b, &asks("late", Attempt::Try, &["second", "lock", "third"])).await;
        assert!(
            matches!(tries[..], [Ok(_), Err(AcquireError::Busy), Ok(_)]),
            "{tries:?}"
        );
        granted(waiting).await;
    });
}

#[test]
fn a_withdrawal_comes_after_the_repetition_of_its_shared_call() {
    run(async {
        let server = Private::start(&[]);
        let a = process(&server.server(TTL), "a").await;
        command(&server, "SCRIPT FLUSH").await;
        // The server now knows the script of a withdrawal, but not the shared one.
        let lone = asks("lone", Attempt::Wait, &["lone"]);
        take_all(&a, &lone).await;
        free_all(&a, &lone).await;
        let both = asks("a", Attempt::Wait, &["left", "kept"]);
        let ahead = begin(&a, &asks("ahead", Attempt::Wait, &["ahead"])[0]);
        let (leaving, keeping) = (begin(&a, &both[0]), begin(&a, &both[1]));
        while !both[0].was_sent() {
            yield_now().await;
        }
        leaving.abort();
        free(&a, &both[0]).await;
        granted(ahead).await;
        granted(keeping).await;
        free(&a, &both[1]).await;
        let keys = "EXISTS left/lock.IPC-Mutex-rpm kept/lock.IPC-Mutex-rpm";
        assert_eq!(command(&server, keys).await, redis::Value::Int(0));
    });
}

//! What only the Redis backend does, against private servers. Each backend here stands for a process.

mod sharing;

use ipc_mutex_backend::options::{Credentials, RemoteOptions, Tls};
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_backend::url::{Address, Server};
use ipc_mutex_backend::{AcquireError, Attempt, Event, Extent, LockRequest, Owner, Released};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_core::lease::LeaseConfig;
use ipc_mutex_core::mode::Mode;
use ipc_mutex_redis::options::Options;
use ipc_mutex_redis::{STORE, connect};
use ipc_mutex_testing::{
    LIMIT, Process, TTL, ask_for, begin, busy, exclusive, free, free_port, granted, impostor, pending, run, shared,
    take,
};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// `lock` as 1.1.2 has it, and the time to live of what it sets there: no test lasts so long.
const MAIN: &str = "lock/lock.IPC-Mutex-rpm";
const OLD_TTL_MS: u64 = 600_000;

/// A redis-server without persistence, killed when dropped.
struct Private {
    child: Child,
    port: u16,
}

impl Private {
    fn start(extra: &[&str]) -> Self {
        Self::start_on(free_port(), extra)
    }

    fn start_on(port: u16, extra: &[&str]) -> Self {
        let child = Command::new(ipc_mutex_testing::program("redis", "redis"))
            .args([
                "--port",
                &port.to_string(),
                "--bind",
                "127.0.0.1",
                "--save",
                "",
                "--dir",
                "/tmp",
            ])
            .args(extra)
            .stdout(Stdio::null())
            .spawn()
            .expect("redis-server is needed for this test");
        let until = Instant::now() + LIMIT;
        while std::net::TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(Instant::now() < until, "redis-server did not start");
            std::thread::sleep(Duration::from_millis(5));
        }
        Self { child, port }
    }

    fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    fn server(&self, ttl: Duration) -> Server {
        server(self.port, ttl)
    }

    async fn plain(&self) -> redis::aio::MultiplexedConnection {
        let client = redis::Client::open(("127.0.0.1", self.port)).unwrap();
        // By itself it waits for half a second.
        let patient = redis::AsyncConnectionConfig::new()
            .set_connection_timeout(Some(LIMIT))
            .set_response_timeout(Some(LIMIT));
        client
            .get_multiplexed_async_connection_with_config(&patient)
            .await
            .unwrap()
    }
}

impl Drop for Private {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn server(port: u16, ttl: Duration) -> Server {
    let mut server = Server {
        scheme: STORE.scheme,
        addresses: vec![Address {
            host: "127.0.0.1".into(),
            port,
        }],
        credentials: Credentials::default(),
        database: None,
        options: RemoteOptions {
            tls: Tls::Off,
            ca: None,
            crt: None,
            key: None,
            ttl,
            connect_timeout: LIMIT,
            max_hold: None,
            ..RemoteOptions::default()
        },
    };
    // A long `ttl` is refused without `grace`, and any other value would pause a new server.
    let no_grace = |options: &mut Options| options.grace = Some(Duration::ZERO);
    server.options.own.change(no_grace);
    server
}

async fn join(server: &Server) -> Result<Process, Error> {
    Process::join("x", |context| connect(server, context)).await
}

async fn process(server: &Server, name: &str) -> Process {
    Process::join(name, |context| connect(server, context)).await.unwrap()
}

/// How a 1.1.2 process tries to take `lock`.
fn set(px: u64) -> redis::Cmd {
    let mut command = redis::cmd("SET");
    command.arg(MAIN).arg("1700000000000").arg("PX").arg(px).arg("NX");
    command
}

async fn del(plain: &mut redis::aio::MultiplexedConnection) {
    let () = redis::cmd("DEL").arg(MAIN).query_async(plain).await.unwrap();
}

/// The keys but for the token counters, each with the milliseconds until it runs out, or -1 if it never does.
async fn keys(plain: &mut redis::aio::MultiplexedConnection) -> Vec<(String, i64)> {
    let names: Vec<String> = redis::cmd("KEYS").arg("*").query_async(plain).await.unwrap();
    let mut keys = Vec::new();
    for name in names.into_iter().filter(|name| !name.ends_with(":token")) {
        let left = redis::cmd("PTTL").arg(&name).query_async(plain).await.unwrap();
        keys.push((name, left));
    }
    keys
}

/// Only the token counter may be left, and the key that says when 1.1.2 processes get room, which runs out by itself.
async fn assert_clean(server: &Private) {
    let mut plain = server.plain().await;
    let until = Instant::now() + LIMIT;
    loop {
        let mut keys = keys(&mut plain).await;
        keys.retain(|(name, left)| !name.ends_with(":turns") || *left == -1);
        if keys.is_empty() {
            return;
        }
        assert!(Instant::now() < until, "left behind: {keys:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Makes the main key run out in `px` milliseconds.
async fn expire(plain: &mut redis::aio::MultiplexedConnection, px: u64) {
    let () = redis::cmd("PEXPIRE")
        .arg(MAIN)
        .arg(px)
        .query_async(plain)
        .await
        .unwrap();
}

/// A listener that answers nobody, and its port. A replica of it never gets a primary.
fn silent_listener() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

#[test]
fn the_server_grants_to_a_dropped_waiter_whose_release_frees_the_lock() {
    run(async {
        let server = Private::start(&[]);
        let a = process(&server.server(TTL), "a").await;
        let b = process(&server.server(TTL), "b").await;
        let (held, quitter, next) = (exclusive("h"), exclusive("q"), exclusive("n"));
        take(&a, &held).await;
        let quitting = begin(&b, &quitter);
        pending(&a, 1).await;
        let waiting = begin(&a, &next);
        pending(&a, 2).await;
        quitting.abort();
        // The server hands the lock to the one who has just left.
        free(&a, &held).await;
        assert_eq!(free(&b, &quitter).await, Released::Freed);
        granted(waiting).await;
        free(&a, &next).await;
        assert_clean(&server).await;
    });
}

#[test]
fn old_and_new_processes_exclude_each_other() {
    run(async {
        let server = Private::start(&[]);
        let mut old = server.plain().await;
        let a = process(&server.server(TTL), "a").await;
        let taken: Option<String> = set(OLD_TTL_MS).query_async(&mut old).await.unwrap();
        assert!(taken.is_some());
        assert!(busy(&a, Mode::Exclusive).await && busy(&a, Mode::Shared).await);
        let snapshot = a.backend.query("lock".into(), Extent::Everybody).await.unwrap();
        assert_eq!(snapshot.held[0].since, Some(1_700_000_000_000));
        let ask = exclusive("a1");
        let waiting = begin(&a, &ask);
        pending(&a, 1).await;
        del(&mut old).await;
        // Long before the key would have run out.
        granted(waiting).await;
        let refused: Option<String> = set(OLD_TTL_MS).query_async(&mut old).await.unwrap();
        assert!(refused.is_none());
        free(&a, &ask).await;
        let reader = shared("r");
        take(&a, &reader).await;
        let refused: Option<String> = set(OLD_TTL_MS).query_async(&mut old).await.unwrap();
        assert!(refused.is_none(), "readers keep a 1.1.2 process out");
        free(&a, &reader).await;
        let taken: Option<String> = set(50).query_async(&mut old).await.unwrap();
        assert!(taken.is_some());
        // It dies, and its key runs out.
        let last = exclusive("a2");
        take(&a, &last).await;
        free(&a, &last).await;
        assert_clean(&server).await;
    });
}

#[test]
fn the_hold_of_a_dead_process_ends_with_its_lease_and_a_dead_waiter_is_skipped() {
    run(async {
        let server = Private::start(&[]);
        let mut plain = server.plain().await;
        let dead = process(&server.server(TTL), "dead").await;
        let gone = process(&server.server(TTL), "gone").await;
        let alive = process(&server.server(TTL), "alive").await;
        // A grant lasts as long as its request says.
        let ttl = Duration::from_secs(2);
        let terms = LeaseConfig {
            ttl,
            renew_every: ttl / 3,
        };
        let mortal = LockRequest::new("lock".into(), Owner("d".into()), Mode::Exclusive, Attempt::Wait, terms);
        let before = Instant::now();
        dead.backend.acquire(Rc::new(mortal)).await.unwrap();
        let left: i64 = redis::cmd("PTTL").arg(MAIN).query_async(&mut plain).await.unwrap();
        assert!(left <= 2000, "{left} ms left");
        dead.backend.close().await;
        // Nobody renews, so only the waiter's own timer can bring this grant.
        let held = exclusive("a1");
        take(&alive, &held).await;
        let elapsed = before.elapsed();
        assert!(elapsed > ttl - Duration::from_millis(100), "after {elapsed:?}");

        let lost = begin(&gone, &exclusive("g"));
        pending(&alive, 1).await;
        let ask = exclusive("a2");
        let waiting = begin(&alive, &ask);
        pending(&alive, 2).await;
        let channel = place(&mut plain, "g").await.swap_remove(3);
        lost.abort();
        gone.backend.close().await;
        let (until, mut listeners) = (Instant::now() + LIMIT, redis::cmd("PUBSUB"));
        listeners.arg("NUMSUB").arg(channel);
        while listeners.query_async::<(String, u32)>(&mut plain).await.unwrap().1 > 0 {
            assert!(Instant::now() < until, "the dead waiter still listens");
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        // The hold runs out. A grant to the dead waiter would outlast the wait for this one.
        expire(&mut plain, 0).await;
        alive.backend.renew(vec![ask.clone()]).await.unwrap();
        granted(waiting).await;
        free(&alive, &ask).await;
        let keys = keys(&mut plain).await;
        let runs_out = |left: i64| left != -1 && left <= 2 * TTL.as_millis() as i64;
        assert!(keys.iter().all(|(_, left)| runs_out(*left)), "{keys:?}");
    });
}

#[test]
fn renewal_keeps_holds_and_tells_of_deleted_ones() {
    run(async {
        let server = Private::start(&[]);
        let mut plain = server.plain().await;
        let a = process(&server.server(TTL), "a").await;
        let one = exclusive("a1");
        take(&a, &one).await;
        expire(&mut plain, 100_000).await;
        assert_eq!(a.backend.renew(vec![one.clone()]).await.unwrap(), vec![]);
        let left: i64 = redis::cmd("PTTL").arg(MAIN).query_async(&mut plain).await.unwrap();
        assert!(left > 200_000, "{left} ms left");
        let () = redis::cmd("FLUSHALL").query_async(&mut plain).await.unwrap();
        assert_eq!(
            a.backend.renew(vec![one.clone()]).await.unwrap(),
            vec![one.owner.clone()]
        );
        assert_eq!(free(&a, &one).await, Released::NotHeld);
        let (two, three) = (shared("r1"), shared("r2"));
        take(&a, &two).await;
        take(&a, &three).await;
        assert_eq!(a.backend.renew(vec![two.clone(), three.clone()]).await.unwrap(), vec![]);
        del(&mut plain).await;
        assert_eq!(
            a.backend.renew(vec![two.clone(), three.clone()]).await.unwrap().len(),
            2
        );
        assert_clean(&server).await;
    });
}

#[test]
fn a_restart_without_data_is_found_out_and_waiters_go_on() {
    run(async {
        let mut server = Private::start(&[]);
        let mut a = process(&server.server(TTL), "a").await;
        let held = exclusive("h");
        let before = take(&a, &held).await;
        server.kill();
        let port = server.port;
        server = Private::start_on(port, &[]);
        // The runtime pings after a disconnect.
        let cut = async { while !matches!(a.events.recv().await, Some(Event::Disconnected)) {} };
        tokio::time::timeout(LIMIT, cut).await.unwrap();
        a.backend.ping().await.unwrap();
        // With that the runtime asks about all that is held.
        let back = async { while !matches!(a.events.recv().await, Some(Event::Reconnected)) {} };
        tokio::time::timeout(LIMIT, back).await.unwrap();
        assert_eq!(
            a.backend.renew(vec![held.clone()]).await.unwrap(),
            vec![held.owner.clone()]
        );
        let next = exclusive("n");
        assert!(take(&a, &next).await.token > before.token);
        free(&a, &next).await;
        assert_clean(&server).await;
    });
}

#[test]
fn what_cannot_work_is_a_clear_error_without_secrets() {
    run(async {
        let protected = Private::start(&["--requirepass", "right-secret"]);
        let mut wrong = protected.server(TTL);
        let error = join(&wrong).await.err().unwrap();
        assert_eq!(error.kind, Kind::Auth, "{error:?}");
        wrong.credentials.password = Some(Secret::new("wrong-secret"));
        let error = join(&wrong).await.err().unwrap();
        assert_eq!(error.kind, Kind::Auth, "{error:?}");
        assert!(!format!("{error:?}").contains("secret") && error.message.contains(&format!(":{}", protected.port)));
        wrong.credentials.password = Some(Secret::new("right-secret"));
        assert!(join(&wrong).await.is_ok());
        wrong.options.own.change(|own: &mut Options| own.database = 99);
        assert_eq!(join(&wrong).await.err().unwrap().kind, Kind::Server);

        let (_listener, silent) = silent_listener();
        let mut mute = server(silent, TTL);
        mute.options.connect_timeout = Duration::from_millis(200);
        assert_eq!(join(&mute).await.err().unwrap().kind, Kind::Connect);

        let web = impostor(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        assert_eq!(join(&server(web, TTL)).await.err().unwrap().kind, Kind::Server);

        let replica = Private::start(&["--replicaof", "127.0.0.1", &silent.to_string()]);
        assert_eq!(join(&replica.server(TTL)).await.err().unwrap().kind, Kind::Server);

        let full = Private::start(&["--maxmemory", "1"]);
        let a = process(&full.server(TTL), "a").await;
        let Err(AcquireError::Fatal(error)) = a.backend.acquire(exclusive("a1")).await else {
            panic!("granted")
        };
        assert_eq!(error.kind, Kind::Server, "{error:?}");
    });
}

#[test]
fn old_processes_get_their_turn_though_new_ones_always_wait() {
    run(async {
        let server = Private::start(&[]);
        let mut old = server.plain().await;
        let (a, b) = (
            process(&server.server(TTL), "a").await,
            process(&server.server(TTL), "b").await,
        );
        let (mut holder, mut next, mut held) = (&a, &b, exclusive("first"));
        take(holder, &held).await;
        // A busy machine may miss one of the moments in which the lock is free, and each comes later after the one before.
        let (until, mut turns) = (Instant::now() + 10 * LIMIT, 0);
        for round in 0.. {
            let ask = exclusive(&format!("r{round}"));
            let waiter = begin(next, &ask);
            pending(holder, 1).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
            assert_eq!(free(holder, &held).await, Released::Freed);
            let taken: Option<String> = set(OLD_TTL_MS).query_async(&mut old).await.unwrap();
            if taken.is_some() {
                assert!(!waiter.is_finished());
                del(&mut old).await;
                turns += 1;
            }
            granted(waiter).await;
            (holder, next, held) = (next, holder, ask);
            if turns == 3 {
                break;
            }
            assert!(Instant::now() < until, "an old process had only {turns} turns");
        }
        free(holder, &held).await;
        assert_clean(&server).await;
    });
}

/// What the server has noted of a waiter: `<mode> <fenced> <ttl> <channel> <asked> <info>`.
async fn place(plain: &mut redis::aio::MultiplexedConnection, owner: &str) -> Vec<String> {
    let mut command = redis::cmd("HGET");
    command.arg(format!("{{{MAIN}}}:info")).arg(owner);
    let entry: String = command.query_async(plain).await.unwrap();
    entry.splitn(6, ' ').map(str::to_owned).collect()
}

/// Resolves when what the server has noted of the waiter is not `before` any more.
async fn asks_again(plain: &mut redis::aio::MultiplexedConnection, owner: &str, before: &[String]) -> Vec<String> {
    let until = Instant::now() + LIMIT;
    loop {
        let now = place(plain, owner).await;
        if now != before {
            return now;
        }
        assert!(Instant::now() < until, "{owner} does not ask again");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

async fn replicate(plain: &mut redis::aio::MultiplexedConnection, host: &str, port: &str) {
    let () = redis::cmd("REPLICAOF")
        .arg(host)
        .arg(port)
        .query_async(plain)
        .await
        .unwrap();
}

#[test]
fn a_waited_grant_is_dated_by_the_last_moment_at_which_it_had_not_come() {
    run(async {
        let server = Private::start(&[]);
        let (a, b) = (
            process(&server.server(TTL), "a").await,
            process(&server.server(TTL), "b").await,
        );
        let held = exclusive("a1");
        take(&a, &held).await;
        let asked = clock::now();
        let waits = exclusive("b1");
        let waiter = begin(&b, &waits);
        pending(&a, 1).await;
        free(&a, &held).await;
        let freed = clock::now();
        let taken = granted(waiter).await;
        assert!(asked <= taken.leased_at && taken.leased_at <= freed);
        free(&b, &waits).await;

        // A renewal that finds the waiter waiting is later than its question.
        take(&a, &held).await;
        let waits = exclusive("b2");
        let waiter = begin(&b, &waits);
        pending(&a, 1).await;
        tokio::task::yield_now().await;
        let renewed = clock::now();
        assert_eq!(b.backend.renew(vec![waits.clone()]).await.unwrap(), []);
        free(&a, &held).await;
        let freed = clock::now();
        let taken = granted(waiter).await;
        assert!(renewed <= taken.leased_at && taken.leased_at <= freed);
        free(&b, &waits).await;
        assert_clean(&server).await;
    });
}

#[test]
fn a_grant_that_answers_another_question_is_asked_about_and_not_believed() {
    run(async {
        let server = Private::start(&[]);
        let (a, b) = (
            process(&server.server(TTL), "a").await,
            process(&server.server(TTL), "b").await,
        );
        let held = exclusive("a1");
        take(&a, &held).await;
        let waits = exclusive("b1");
        let waiter = begin(&b, &waits);
        pending(&a, 1).await;
        let mut plain = server.plain().await;
        let before = place(&mut plain, "b1").await;
        for stale in ["1", "99999999999999999"] {
            let before = place(&mut plain, "b1").await;
            let () = redis::cmd("PUBLISH")
                .arg(&before[3])
                .arg(format!("b1 7 {stale}"))
                .query_async(&mut plain)
                .await
                .unwrap();
            asks_again(&mut plain, "b1", &before).await;
            assert!(!waiter.is_finished());
        }
        assert_eq!(place(&mut plain, "b1").await[3], before[3]);
        free(&a, &held).await;
        granted(waiter).await;
        free(&b, &waits).await;
    });
}

#[test]
fn a_waiter_that_becomes_the_first_is_told_so() {
    run(async {
        let server = Private::start(&[]);
        let mut plain = server.plain().await;
        let (b, c) = (
            process(&server.server(TTL), "b").await,
            process(&server.server(TTL), "c").await,
        );
        // Nobody renews in this test: without a word the second would never poll, nor come when the key runs out.
        for runs_out in [false, true] {
            let () = set(OLD_TTL_MS).query_async(&mut plain).await.unwrap();
            let (first, second) = (exclusive("b1"), exclusive("c1"));
            let gives_up = begin(&b, &first);
            pending(&c, 1).await;
            let waiter = begin(&c, &second);
            pending(&b, 2).await;
            gives_up.abort();
            let _ = gives_up.await;
            if runs_out {
                expire(&mut plain, 700).await;
            }
            free(&b, &first).await;
            if !runs_out {
                del(&mut plain).await;
            }
            granted(waiter).await;
            free(&c, &second).await;
        }
        assert_clean(&server).await;
    });
}

#[test]
fn each_connection_has_a_channel_of_its_own() {
    run(async {
        let server = Private::start(&[]);
        let (a, b) = (
            process(&server.server(TTL), "a").await,
            process(&server.server(TTL), "b").await,
        );
        let held = exclusive("a1");
        take(&a, &held).await;
        let waits = exclusive("b1");
        let waiter = begin(&b, &waits);
        pending(&a, 1).await;
        let mut plain = server.plain().await;
        let before = place(&mut plain, "b1").await;
        let () = redis::cmd("CLIENT")
            .arg("KILL")
            .arg("TYPE")
            .arg("pubsub")
            .query_async(&mut plain)
            .await
            .unwrap();
        let after = asks_again(&mut plain, "b1", &before).await;
        assert_ne!(after[3], before[3]);
        free(&a, &held).await;
        granted(waiter).await;
        free(&b, &waits).await;
    });
}

#[test]
fn a_primary_that_has_become_a_replica_is_waited_for_and_the_connection_replaced() {
    run(async {
        let server = Private::start(&[]);
        let a = process(&server.server(TTL), "a").await;
        let mut plain = server.plain().await;
        let held = exclusive("a1");
        take(&a, &held).await;
        let (_listener, silent) = silent_listener();
        replicate(&mut plain, "127.0.0.1", &silent.to_string()).await;
        let other = ask_for("other", "a2", Mode::Exclusive, Attempt::Wait, true);
        for _ in 0..2 {
            let Err(AcquireError::Unavailable(error)) = a.backend.acquire(other.clone()).await else {
                panic!("final, or granted")
            };
            assert_eq!(error.kind, Kind::Server);
        }
        assert!(a.backend.release(held.clone()).await.is_err());
        assert!(a.backend.renew(vec![held.clone()]).await.is_err());
        replicate(&mut plain, "NO", "ONE").await;
        take(&a, &other).await;
        assert_eq!(free(&a, &held).await, Released::Freed);
        free(&a, &other).await;
        assert_clean(&server).await;
    });
}

#[test]
fn a_server_without_another_connection_renews_on_the_one_that_is_open() {
    run(async {
        let server = Private::start(&[]);
        let a = process(&server.server(TTL), "a").await;
        let mut plain = server.plain().await;
        let () = redis::cmd("CONFIG")
            .arg("SET")
            .arg("maxclients")
            .arg("1")
            .query_async(&mut plain)
            .await
            .unwrap();
        let held = exclusive("a1");
        let taken = take(&a, &held).await;
        assert_eq!(a.backend.renew(vec![held.clone()]).await.unwrap(), []);
        assert!(held.lease.confirmed_at().unwrap() > taken.leased_at);
        free(&a, &held).await;
    });
}

#[test]
fn the_connection_for_renewals_is_there_before_the_first_renewal() {
    run(async {
        let server = Private::start(&[]);
        let a = process(&server.server(TTL), "a").await;
        let held = exclusive("a1");
        take(&a, &held).await;
        let mut plain = server.plain().await;
        let until = Instant::now() + LIMIT;
        loop {
            let list: String = redis::cmd("CLIENT").arg("LIST").query_async(&mut plain).await.unwrap();
            if list.matches(" name=ipc-mutex:a-").count() == 2 {
                break;
            }
            assert!(Instant::now() < until, "{list}");
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        free(&a, &held).await;
    });
}

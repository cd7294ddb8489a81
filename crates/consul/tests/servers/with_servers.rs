//! What only the Consul backend does, against private servers. Each backend here stands for a process.

use ipc_mutex_backend::options::{Credentials, Own, RemoteOptions, Tls};
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_backend::url::{Address, Server};
use ipc_mutex_backend::{Attempt, Event, Extent, LockRequest, Owner, Released};
use ipc_mutex_consul::options::Options;
use ipc_mutex_consul::{STORE, connect};
use ipc_mutex_core::clock;
use ipc_mutex_core::error::{Error, Kind};
use ipc_mutex_core::mode::Mode;
use ipc_mutex_testing::{
    LIMIT, Process, StoppedClock, TTL, ask_for, begin, busy, exclusive, free, free_port, granted, impostor, pending,
    program, run, shared, take,
};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use tokio::task::spawn_local;

/// From version 1.14 on, a server also listens on port 8503. Earlier ones refuse the flag that closes it.
static HAS_GRPC_TLS: LazyLock<bool> = LazyLock::new(|| {
    let help = Command::new(program("consul", "consul"))
        .args(["agent", "-help"])
        .output()
        .unwrap();
    String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("-grpc-tls-port")
});

/// A Consul agent in development mode, killed when dropped.
struct Private {
    child: Child,
    port: u16,
}

impl Private {
    async fn start() -> Self {
        let port = free_port();
        let mut command = Command::new(program("consul", "consul"));
        command.args([
            "agent",
            "-dev",
            "-node",
            "test",
            "-bind",
            "127.0.0.1",
            "-client",
            "127.0.0.1",
        ]);
        for (flag, port) in [
            ("-http-port", port.to_string()),
            ("-serf-lan-port", free_port().to_string()),
            ("-server-port", free_port().to_string()),
            ("-serf-wan-port", "-1".into()),
            ("-dns-port", "-1".into()),
            ("-grpc-port", "-1".into()),
        ] {
            command.args([flag, &port]);
        }
        if *HAS_GRPC_TLS {
            command.args(["-grpc-tls-port", "-1"]);
        }
        let child = command
            .args(["-log-level", "err"])
            .stdout(Stdio::null())
            .spawn()
            .expect("consul is needed for this test");
        let mut private = Self { child, port };
        let until = Instant::now() + LIMIT;
        loop {
            if let Ok(probe) = join(&private.server(), "probe").await {
                probe.backend.close().await;
                private.end_sessions().await;
                break;
            }
            let ended = private.child.try_wait().unwrap();
            assert!(
                ended.is_none() && Instant::now() < until,
                "consul did not start: {ended:?}"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        private
    }

    /// Also of those who joined in vain, or did not get everything done at their close.
    async fn end_sessions(&self) {
        while let serde_json::Value::Array(sessions) = self.get("/v1/session/list").await
            && !sessions.is_empty()
        {
            for session in sessions {
                let id = session["ID"].as_str().unwrap();
                self.put(&format!("/v1/session/destroy/{id}")).await;
            }
        }
    }

    fn server(&self) -> Server {
        server(self.port)
    }

    fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }

    async fn get(&self, path: &str) -> serde_json::Value {
        let text = reqwest_text(reqwest::Method::GET, &self.url(path)).await;
        serde_json::from_str(&text).unwrap_or(serde_json::Value::Null)
    }

    async fn put(&self, path: &str) -> String {
        let text = reqwest_text(reqwest::Method::PUT, &self.url(path)).await;
        text.trim().to_owned()
    }

    /// The session of a 1.1.2 process, which depends on the health of the server's node. An agent that has just started may not know that yet,
    /// and refuses.
    async fn old_session(&self) -> String {
        let asked = r#"{"Name":"IPC-Mutex-RPM/lock/session","Behavior":"release","TTL":"600s","LockDelay":"500ms"}"#;
        let until = Instant::now() + LIMIT;
        loop {
            let request = client().put(self.url("/v1/session/create")).body(asked);
            let text = request.send().await.unwrap().text().await.unwrap();
            if let Ok(created) = serde_json::from_str::<serde_json::Value>(&text) {
                return created["ID"].as_str().unwrap().to_owned();
            }
            assert!(Instant::now() < until, "{text}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn keys(&self) -> Vec<String> {
        match self.get("/v1/kv/IPC-Mutex-RPM/?keys").await {
            serde_json::Value::Array(keys) => keys.iter().map(|key| key.as_str().unwrap().to_owned()).collect(),
            _ => Vec::new(),
        }
    }
}

/// Whatever the environment says of proxies. Without the system's certificates, which take long to read.
fn client() -> reqwest::Client {
    #[expect(deprecated, reason = "as in crates/backend/src/net/tls.rs")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .build()
        .unwrap()
}

async fn reqwest_text(method: reqwest::Method, url: &str) -> String {
    let request = client().request(method, url);
    request.send().await.unwrap().text().await.unwrap()
}

impl Drop for Private {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn server(port: u16) -> Server {
    Server {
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
            ttl: TTL,
            connect_timeout: LIMIT,
            own: Own::new(Options {
                lock_delay: Some(Duration::from_millis(500)),
                // Longer than anything is waited for: what is noticed is noticed because it happened.
                read_wait: 2 * LIMIT,
            }),
            max_hold: None,
            ..RemoteOptions::default()
        },
    }
}

async fn join(server: &Server, name: &str) -> Result<Process, Error> {
    Process::join(name, |context| connect(server, context)).await
}

async fn process(server: &Private, name: &str) -> Process {
    join(&server.server(), name).await.unwrap()
}

/// Renews a request that must still have its hold or its place.
async fn lives_on(process: &Process, ask: &Rc<LockRequest>) {
    assert_eq!(process.backend.renew(vec![ask.clone()]).await.unwrap(), vec![]);
}

/// A process whose locks are free as soon as its sessions have ended. A lock delay counts on the server's clock, which no test can stop.
async fn process_without_delay(server: &Private, name: &str) -> Process {
    let mut server = server.server();
    let no_delay = |own: &mut Options| own.lock_delay = Some(Duration::ZERO);
    server.options.own.change(no_delay);
    join(&server, name).await.unwrap()
}

/// The next hold that a process is told to have lost, and why.
async fn loss(process: &mut Process) -> (Owner, Error) {
    loop {
        let event = tokio::time::timeout(LIMIT, process.events.recv()).await.unwrap();
        if let Some(Event::Lost { owner, error }) = event {
            return (owner, error);
        }
    }
}

/// Closes the backends; then nothing is left. Nothing is waited for: what is left when that has resolved is left for good by a process
/// that ends.
async fn clean(server: &Private, processes: &[&Process]) {
    for process in processes {
        process.backend.close().await;
    }
    let (left, sessions) = (server.keys().await, server.get("/v1/session/list").await);
    let is_clean = left.is_empty() && sessions == serde_json::json!([]);
    assert!(is_clean, "left behind: {left:?} {sessions}");
}

#[test]
fn a_query_shows_the_holders_token_and_each_reader_gets_a_larger_one_of_its_own() {
    run(async {
        let server = Private::start().await;
        let (p1, p2) = (process(&server, "p1").await, process(&server, "p2").await);
        let (w, r1, r2) = (exclusive("w"), shared("r1"), shared("r2"));
        let token = take(&p1, &w).await.token;
        let held = p2.backend.query("lock".into(), Extent::Everybody).await.unwrap().held;
        assert_eq!((held[0].token, held[0].label.as_deref()), (token, Some("some label")));
        let first = begin(&p1, &r1);
        pending(&p1, 1).await;
        let second = begin(&p2, &r2);
        pending(&p1, 2).await;
        free(&p1, &w).await;
        // Readers of two processes enter side by side, so either may write its grant first.
        let (first, second) = (granted(first).await.token, granted(second).await.token);
        assert!(first > token && second > token);
        assert_ne!(first, second);
        free(&p1, &r1).await;
        free(&p2, &r2).await;
        clean(&server, &[&p1, &p2]).await;
    });
}

#[test]
fn a_wait_dropped_while_sessions_are_made_leaves_none() {
    run(async {
        let server = Private::start().await;
        for round in 0..40u64 {
            let p1 = process(&server, "p1").await;
            let ask = exclusive(&format!("r{round}"));
            // Whoever renews finds out that there are none.
            server.end_sessions().await;
            let _ = p1.backend.renew(vec![ask.clone()]).await;
            let task = begin(&p1, &ask);
            tokio::time::sleep(Duration::from_micros(round * 200)).await;
            task.abort();
            let _ = task.await;
            if round % 2 == 0 {
                free(&p1, &ask).await;
            }
            p1.backend.close().await;
            let sessions = server.get("/v1/session/list").await;
            assert_eq!(sessions, serde_json::json!([]), "round {round}");
        }
    });
}

#[test]
fn whoever_gives_up_while_it_closes_behind_readers_leaves_no_session_of_theirs() {
    run(async {
        let server = Private::start().await;
        let (p1, p2) = (process(&server, "p1").await, process(&server, "p2").await);
        for round in 0..20u64 {
            let reader = ask_for("lock", &format!("r{round}"), Mode::Shared, Attempt::Wait, true);
            take(&p1, &reader).await;
            // What a reader leaves that ended without a word.
            let key = server.url(&format!("/v1/kv/IPC-Mutex-RPM/lock/readers/r{round}"));
            reqwest_text(reqwest::Method::DELETE, &key).await;
            let writer = ask_for("lock", &format!("w{round}"), Mode::Exclusive, Attempt::Wait, true);
            let task = begin(&p2, &writer);
            tokio::time::sleep(Duration::from_micros(round * 180)).await;
            task.abort();
            let _ = task.await;
            free(&p2, &writer).await;
            free(&p1, &reader).await;
        }
        clean(&server, &[&p1, &p2]).await;
    });
}

#[test]
fn a_readers_session_that_ended_while_it_locked_nothing_is_replaced() {
    run(async {
        let server = Private::start().await;
        let p1 = process(&server, "p1").await;
        let (r1, r2) = (shared("r1"), shared("r2"));
        let first = take(&p1, &r1).await;
        let key = server.get("/v1/kv/IPC-Mutex-RPM/lock/leader").await;
        let session = key[0]["Session"].as_str().unwrap().to_owned();
        free(&p1, &r1).await;
        server.put(&format!("/v1/session/destroy/{session}")).await;
        assert!(take(&p1, &r2).await.token > first.token);
        assert_eq!(free(&p1, &r2).await, Released::Freed);
        clean(&server, &[&p1]).await;
    });
}

#[test]
fn a_renewal_proves_every_hold_by_itself() {
    run(async {
        let server = Private::start().await;
        let (p1, p2) = (process(&server, "p1").await, process(&server, "p2").await);
        let of = |id: &str, mode| ask_for(id, id, mode, Attempt::Wait, true);
        let asks = [
            of("lock0", Mode::Exclusive),
            of("lock1", Mode::Exclusive),
            of("lock2", Mode::Shared),
        ];
        let guest = ask_for("lock2", "guest", Mode::Shared, Attempt::Wait, true);
        for ask in &asks {
            take(&p1, ask).await;
        }
        // The readers' session is one that another process has made.
        take(&p2, &guest).await;
        let before = clock::now();
        reqwest_text(
            reqwest::Method::DELETE,
            &server.url("/v1/kv/IPC-Mutex-RPM/lock0/leader"),
        )
        .await;
        let _ = p1.backend.renew(asks.to_vec()).await.unwrap();
        assert_eq!(p2.backend.renew(vec![guest.clone()]).await.unwrap(), vec![]);
        assert!(asks[0].lease.confirmed_at().unwrap() < before);
        for ask in [&asks[1], &asks[2], &guest] {
            let proven = ask.lease.confirmed_at().unwrap();
            assert!(proven >= before && proven <= clock::now());
        }
        assert_eq!(free(&p1, &asks[0]).await, Released::NotHeld);
        for ask in &asks[1..] {
            assert_eq!(free(&p1, ask).await, Released::Freed);
        }
        assert_eq!(free(&p2, &guest).await, Released::Freed);
        clean(&server, &[&p1, &p2]).await;
    });
}

#[test]
fn a_destroyed_session_is_a_loss_at_once_and_the_process_goes_on_with_a_new_one() {
    run(async {
        let server = Private::start().await;
        let (mut p1, p2) = (process(&server, "p1").await, process(&server, "p2").await);
        let (a, b) = (exclusive("a"), exclusive("b"));
        let first = take(&p1, &a).await;
        let waiting = begin(&p2, &b);
        pending(&p1, 1).await;
        let key = server.get("/v1/kv/IPC-Mutex-RPM/lock/leader").await;
        let session = key[0]["Session"].as_str().unwrap().to_owned();
        server.put(&format!("/v1/session/destroy/{session}")).await;
        let (owner, error) = loss(&mut p1).await;
        assert_eq!((owner, error.kind), (a.owner.clone(), Kind::LockLost));
        assert_eq!(free(&p1, &a).await, Released::NotHeld);
        assert!(granted(waiting).await.token > first.token);
        let c = exclusive("c");
        let third = begin(&p1, &c);
        pending(&p2, 1).await;
        free(&p2, &b).await;
        granted(third).await;
        free(&p1, &c).await;
        clean(&server, &[&p1, &p2]).await;
    });
}

#[test]
fn a_deleted_leader_key_is_noticed_by_the_renewal() {
    run(async {
        let server = Private::start().await;
        let mut p1 = process(&server, "p1").await;
        let a = exclusive("a");
        take(&p1, &a).await;
        assert_eq!(p1.backend.renew(vec![a.clone()]).await.unwrap(), vec![]);
        reqwest_text(reqwest::Method::DELETE, &server.url("/v1/kv/IPC-Mutex-RPM/lock/leader")).await;
        let mut lost = p1.backend.renew(vec![a.clone()]).await.unwrap();
        if lost.is_empty() {
            // A hold that has lasted is watched: it may be given up while the renewal is on its way.
            assert_eq!(loss(&mut p1).await.0, a.owner);
            lost = p1.backend.renew(vec![a.clone()]).await.unwrap();
        }
        assert_eq!(lost, vec![a.owner.clone()]);
        assert_eq!(free(&p1, &a).await, Released::NotHeld);
        clean(&server, &[&p1]).await;
    });
}

#[test]
fn the_holder_of_a_deleted_leader_key_is_told_without_a_renewal_and_before_the_first_in_line_comes_in() {
    run(async {
        let server = Private::start().await;
        let clock = StoppedClock::stop();
        let (mut p1, p2) = (process(&server, "p1").await, process(&server, "p2").await);
        let (a, b) = (exclusive("a"), exclusive("b"));
        let first = take(&p1, &a).await;
        let waiting = begin(&p2, &b);
        pending(&p1, 1).await;
        let told = spawn_local(async move {
            let loss = loss(&mut p1).await;
            (p1, loss)
        });
        reqwest_text(reqwest::Method::DELETE, &server.url("/v1/kv/IPC-Mutex-RPM/lock/leader")).await;
        // The first in line gives the holder two seconds, of which it needs one at most. The small steps add less than another.
        clock.advance(Duration::from_secs(1));
        let is_told = async || told.is_finished();
        clock
            .advance_until("the loss", Duration::from_micros(150), is_told)
            .await;
        assert!(!waiting.is_finished(), "the waiter came in while the holder believed");
        let is_in = async || waiting.is_finished();
        clock.advance_until("the grant", Duration::from_millis(20), is_in).await;
        assert!(clock.elapsed() >= Duration::from_secs(2), "after {:?}", clock.elapsed());
        assert!(granted(waiting).await.token > first.token);
        let (p1, (owner, error)) = told.await.unwrap();
        assert_eq!((owner, error.kind), (a.owner.clone(), Kind::LockLost));
        assert_eq!(free(&p1, &a).await, Released::NotHeld);
        assert_eq!(free(&p2, &b).await, Released::Freed);
        clean(&server, &[&p1, &p2]).await;
    });
}

#[test]
fn one_lasting_hold_after_the_other_is_watched_and_a_release_is_no_loss() {
    run(async {
        let server = Private::start().await;
        let mut p1 = process(&server, "p1").await;
        for round in 0..4 {
            let asks: Vec<_> = (0..2)
                .map(|number| {
                    let (id, owner) = (format!("lock{number}"), format!("a{round}-{number}"));
                    ask_for(&id, &owner, Mode::Exclusive, Attempt::Wait, true)
                })
                .collect();
            for ask in &asks {
                take(&p1, ask).await;
            }
            reqwest_text(
                reqwest::Method::DELETE,
                &server.url("/v1/kv/IPC-Mutex-RPM/lock0/leader"),
            )
            .await;
            assert_eq!(loss(&mut p1).await.0, asks[0].owner);
            assert_eq!(free(&p1, &asks[0]).await, Released::NotHeld);
            assert_eq!(free(&p1, &asks[1]).await, Released::Freed);
        }
        clean(&server, &[&p1]).await;
        while let Ok(event) = p1.events.try_recv() {
            assert!(!matches!(event, Event::Lost { .. }), "{event:?}");
        }
    });
}

#[test]
fn an_old_contender_excludes_and_is_excluded() {
    run(async {
        let server = Private::start().await;
        let p1 = process(&server, "p1").await;
        let old = server.old_session().await;
        let acquire = format!("/v1/kv/IPC-Mutex-RPM/lock/leader?acquire={old}");
        let release = format!("/v1/kv/IPC-Mutex-RPM/lock/leader?release={old}");
        let (a, r) = (exclusive("a"), shared("r"));
        take(&p1, &a).await;
        assert_eq!(server.put(&acquire).await, "false");
        free(&p1, &a).await;
        assert_eq!(server.put(&acquire).await, "true");
        let held = p1.backend.query("lock".into(), Extent::Everybody).await.unwrap().held;
        assert!(held.len() == 1 && held[0].pid.is_none() && held[0].host.is_none());
        assert!(busy(&p1, Mode::Exclusive).await && busy(&p1, Mode::Shared).await);
        let waiting = begin(&p1, &r);
        pending(&p1, 1).await;
        assert_eq!(server.put(&release).await, "true");
        granted(waiting).await;
        assert_eq!(server.put(&acquire).await, "false");
        free(&p1, &r).await;
        assert_eq!(server.put(&acquire).await, "true");
        assert_eq!(server.put(&release).await, "true");
        server.put(&format!("/v1/session/destroy/{old}")).await;
        take(&p1, &a).await;
        free(&p1, &a).await;
        clean(&server, &[&p1]).await;
    });
}

#[test]
fn room_for_old_contenders_lasts_however_short_the_looks_of_the_first_in_line_are() {
    run(async {
        let server = Private::start().await;
        let mut hasty = server.server();
        hasty
            .options
            .own
            .change(|own: &mut Options| own.read_wait = Duration::from_millis(50));
        let p1 = join(&hasty, "p1").await.unwrap();
        let old = server.old_session().await;
        let leader = "/v1/kv/IPC-Mutex-RPM/lock/leader";
        assert_eq!(server.put(&format!("{leader}?acquire={old}")).await, "true");
        let a = exclusive("a");
        let waiting = begin(&p1, &a);
        pending(&p1, 1).await;
        let left = Instant::now();
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
        let room = client()
            .put(server.url(&format!("{leader}?release={old}")))
            .body(format!(r#"{{"room":{now}}}"#));
        assert_eq!(room.send().await.unwrap().text().await.unwrap().trim(), "true");
        granted(waiting).await;
        // An old one tries half a second after it has seen that the key is not locked.
        assert!(left.elapsed() > Duration::from_millis(700));
        free(&p1, &a).await;
        server.put(&format!("/v1/session/destroy/{old}")).await;
        clean(&server, &[&p1]).await;
    });
}

#[test]
fn what_is_not_a_usable_consul_server_is_refused_without_secrets() {
    run(async {
        // Something that answers, but not in HTTP.
        let talker = impostor(b"-ERR unknown command\r\n");
        let error = join(&server(talker), "p").await.err().unwrap();
        assert_eq!(error.kind, Kind::Server, "{error:?}");
        // Something that never answers.
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut quiet = server(silent.local_addr().unwrap().port());
        quiet.options.connect_timeout = Duration::from_millis(200);
        quiet.credentials.password = Some(Secret::new("hush"));
        let error = join(&quiet, "p").await.err().unwrap();
        assert_eq!(error.kind, Kind::Connect);
        assert!(!format!("{error:?}").contains("hush"));
    });
}

#[test]
fn a_holder_that_stops_renewing_is_found_dead_after_its_ttl() {
    run(async {
        let server = Private::start().await;
        let clock = StoppedClock::stop();
        let dead = process_without_delay(&server, "dead").await;
        let p2 = process_without_delay(&server, "p2").await;
        let (a, b) = (exclusive("a"), exclusive("b"));
        let first = take(&dead, &a).await;
        let waiting = begin(&p2, &b);
        pending(&p2, 1).await;
        // On Consul's own clock, the session outlasts this wait.
        let is_in = async || {
            lives_on(&p2, &b).await;
            waiting.is_finished()
        };
        clock.advance_until("the grant", TTL / 50, is_in).await;
        assert!(clock.elapsed() > TTL, "after {:?}", clock.elapsed());
        assert!(granted(waiting).await.token > first.token);
        assert_eq!(
            dead.backend.renew(vec![a.clone()]).await.unwrap(),
            vec![a.owner.clone()]
        );
        free(&p2, &b).await;
        clean(&server, &[&dead, &p2]).await;
    });
}

#[test]
fn a_holder_that_renews_keeps_the_lock_while_others_look_after_it() {
    run(async {
        let server = Private::start().await;
        let clock = StoppedClock::stop();
        let p1 = process_without_delay(&server, "p1").await;
        let p2 = process_without_delay(&server, "p2").await;
        let p3 = process_without_delay(&server, "p3").await;
        let (r1, r2, w) = (shared("r1"), shared("r2"), exclusive("w"));
        take(&p1, &r1).await;
        take(&p2, &r2).await;
        let waiting = begin(&p3, &w);
        pending(&p1, 1).await;
        let all_renew = async || {
            for (process, ask) in [(&p1, &r1), (&p2, &r2), (&p3, &w)] {
                lives_on(process, ask).await;
            }
            assert!(!waiting.is_finished());
            clock.elapsed() > 2 * TTL
        };
        clock.advance_until("two leases", TTL / 5, all_renew).await;
        // One reader dies; the other goes on reading until it leaves.
        let one_is_left = async || {
            lives_on(&p1, &r1).await;
            lives_on(&p3, &w).await;
            assert!(!waiting.is_finished());
            let held = p1.backend.query("lock".into(), Extent::Everybody).await.unwrap().held;
            clock.elapsed() > 4 * TTL && held.len() == 1
        };
        clock
            .advance_until("the end of the dead reader", TTL / 5, one_is_left)
            .await;
        free(&p1, &r1).await;
        let is_in = async || waiting.is_finished();
        clock.advance_until("the grant", Duration::from_millis(20), is_in).await;
        granted(waiting).await;
        assert_eq!(
            p2.backend.renew(vec![r2.clone()]).await.unwrap(),
            vec![r2.owner.clone()]
        );
        free(&p3, &w).await;
        clean(&server, &[&p1, &p2, &p3]).await;
    });
}

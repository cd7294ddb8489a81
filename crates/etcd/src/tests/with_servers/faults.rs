//! What is said when a server is not there, not an etcd, or does not want us. Needs no etcd.

use super::fault::Fault;
use super::*;
use ipc_mutex_backend::secret::Secret;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn at(port: u16) -> Server {
    Server {
        scheme: STORE.scheme,
        addresses: vec![Address {
            host: "127.0.0.1".into(),
            port,
        }],
        credentials: Credentials::default(),
        database: None,
        options: options(TTL),
    }
}

/// A server that answers whatever comes with `reply` and hangs up.
fn stranger(reply: &'static [u8]) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let mut buffer = [0; 1024];
            let _ = stream.read(&mut buffer);
            let _ = stream.write_all(reply);
        }
    });
    port
}

async fn failure(server: &Server) -> Error {
    let (sender, _events) = mpsc::unbounded_channel();
    let context = Context {
        identity: Arc::new(Identity {
            host: "h".into(),
            pid: 7,
            instance: "0".repeat(32),
        }),
        events: sender,
    };
    let begun = Instant::now();
    let error = match connect(server, context).await {
        Ok(_) => panic!("connected"),
        Err(error) => error,
    };
    assert!(begun.elapsed() < LIMIT / 2, "{error:?} after {:?}", begun.elapsed());
    assert!(
        error.message.contains(&server.addresses[0].port.to_string()),
        "{error:?}"
    );
    eprintln!("{error:?}");
    error
}

#[test]
fn nobody_there_is_a_failure_to_connect() {
    run(async {
        assert_eq!(failure(&at(free_port())).await.kind, Kind::Connect);
    });
}

#[test]
fn a_silent_server_is_given_up_in_time() {
    run(async {
        let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let mut server = at(silent.local_addr().unwrap().port());
        server.options.connect_timeout = Duration::from_secs(1);
        assert_eq!(failure(&server).await.kind, Kind::Connect);
    });
}

/// Leaves the first connection silent. On the second, it answers the first request, and waits for the user's name.
async fn until_login(listener: &tokio::net::TcpListener) -> std::io::Result<[tokio::net::TcpStream; 2]> {
    let (silent, _) = listener.accept().await?;
    let (mut login, _) = listener.accept().await?;
    let _ = login.read(&mut [0; 1024]).await?;
    sleep(Duration::from_millis(50)).await;
    // SETTINGS, and the first answer: nothing but `:status: 200`.
    let answer = b"\0\0\0\x04\0\0\0\0\0\0\0\x01\x01\x05\0\0\0\x01\x88";
    login.write_all(answer).await?;
    let mut sent = Vec::new();
    while !sent.ends_with(b"somebody") {
        sent.push(login.read_u8().await?);
    }
    Ok([silent, login])
}

#[test]
fn a_login_that_takes_long_is_waited_for_and_not_made_anew_but_a_silent_server_is_given_up() {
    run(async {
        let deadline = Instant::now() + LIMIT;
        loop {
            assert!(Instant::now() < deadline, "no login has begun on a second connection");
            let slow = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            let mut server = at(slow.local_addr().unwrap().port());
            server.credentials.user = Some("somebody".into());
            let link = link::Link::new(&server, Duration::from_millis(200), usize::MAX, None, None);
            let fail = async || assert!(reads::get(&link, kv::PROBE).await.is_err());
            fail().await;
            // After a stall, the answer comes too late for a login to begin, and such a round shows nothing.
            let (Ok(Ok(_open)), ()) = tokio::join!(timeout(Duration::from_secs(1), until_login(&slow)), fail()) else {
                continue;
            };
            fail().await;
            fail().await;
            assert!(timeout(Duration::from_millis(100), slow.accept()).await.is_err());
            break;
        }
    });
}

#[test]
fn a_redis_is_not_an_etcd() {
    run(async {
        let port = stranger(b"-ERR unknown command 'PRI'\r\n");
        assert_eq!(failure(&at(port)).await.kind, Kind::Server);
    });
}

#[test]
fn a_web_server_is_not_an_etcd() {
    run(async {
        let port = stranger(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        assert_eq!(failure(&at(port)).await.kind, Kind::Server);
    });
}

#[test]
fn plain_text_where_tls_is_wanted_is_a_failure_of_tls() {
    run(async {
        let mut server = at(stranger(b"HTTP/1.1 400 Bad Request\r\n\r\n"));
        server.options.tls = Tls::Insecure;
        assert_eq!(failure(&server).await.kind, Kind::Tls);
    });
}

#[test]
fn a_host_without_an_address_is_a_failure_to_connect() {
    run(async {
        let mut server = at(2379);
        server.addresses[0].host = "nowhere.invalid".into();
        server.options.connect_timeout = Duration::from_secs(1);
        assert_eq!(failure(&server).await.kind, Kind::Connect);
    });
}

#[test]
fn an_address_that_swallows_everything_does_not_keep_from_the_next_one() {
    run(async {
        // A full backlog: further requests to connect get no answer.
        let full = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        full.bind(&std::net::SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())
            .unwrap();
        full.listen(0).unwrap();
        let swallows = full.local_addr().unwrap().as_socket().unwrap();
        let _crowd: Vec<_> = (0..8)
            .map(|_| {
                let one = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
                one.set_nonblocking(true).unwrap();
                let _ = one.connect(&swallows.into());
                one
            })
            .collect();
        let good = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
            .unwrap()
            .local_addr()
            .unwrap();
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let good_too = listener.local_addr().unwrap();
        // The first swallows, the second refuses, the third answers.
        let reached = timeout(
            LIMIT,
            ipc_mutex_backend::net::dial::race(vec![swallows, good, good_too]),
        )
        .await;
        let reached = reached.unwrap().unwrap();
        assert_eq!(reached.peer_addr().unwrap(), good_too);
        // So that a firewall does not forget it while nobody asks anything.
        assert!(reached.with_options(|options| options.keepalive()).unwrap());
        assert!(ipc_mutex_backend::net::dial::race(vec![]).await.is_err());
    });
}

fn fault_of(status: tonic::Status) -> Fault {
    fault::sort(
        &etcd_client::Error::GRpcStatus(status),
        "127.0.0.1:1",
        &Credentials::default(),
    )
}

#[test]
fn whatever_a_server_says_is_told_without_the_password() {
    let credentials = Credentials {
        password: Some(Secret::new("hunter2")),
        ..Credentials::default()
    };
    for code in (1..=16).map(tonic::Code::from) {
        let error = etcd_client::Error::GRpcStatus(tonic::Status::new(code, "no hunter2"));
        let fault = format!("{:?}", fault::sort(&error, "h:1", &credentials));
        assert!(fault.contains("no ***") && !fault.contains("hunter2"), "{fault}");
    }
}

#[test]
fn a_page_of_a_balancer_is_not_the_servers_word() {
    for (code, status) in [
        (tonic::Code::Unavailable, 503),
        (tonic::Code::Unavailable, 502),
        (tonic::Code::PermissionDenied, 403),
        (tonic::Code::Unauthenticated, 401),
        (tonic::Code::Internal, 400),
    ] {
        let text = format!("grpc-status header missing, mapped from HTTP status code {status}");
        let fault = fault_of(tonic::Status::new(code, text));
        let refusal = match fault {
            Fault::Unusable(_) => AcquireError::from(fault),
            other => panic!("{status}: {other:?}"),
        };
        assert!(matches!(refusal, AcquireError::Unavailable(_)), "{refusal:?}");
    }
}

#[test]
fn what_a_node_says_of_itself_is_a_reason_to_ask_another() {
    // By the code of etcd 3.6; before, it was another one.
    for text in ["rpc not supported for learner", "not capable", "not leader"] {
        let fault = fault_of(tonic::Status::failed_precondition(format!("etcdserver: {text}")));
        assert!(matches!(fault, Fault::Unusable(_)), "{fault:?}");
    }
}

#[test]
fn a_token_that_is_too_old_is_no_reason_to_give_up() {
    for status in [
        tonic::Status::invalid_argument("etcdserver: revision of auth store is old"),
        tonic::Status::unknown("auth: revision in header is old; etcdserver: revision of auth store is old"),
        tonic::Status::unauthenticated("etcdserver: invalid auth token"),
    ] {
        let fault = fault_of(status);
        assert!(matches!(fault, Fault::OldToken(_)), "{fault:?}");
        assert!(matches!(AcquireError::from(fault), AcquireError::Unavailable(_)));
    }
}

#[test]
fn the_servers_own_refusals_are_final() {
    for status in [
        tonic::Status::permission_denied("etcdserver: permission denied"),
        tonic::Status::resource_exhausted("etcdserver: mvcc: database space exceeded"),
        tonic::Status::invalid_argument("etcdserver: authentication failed, invalid user ID or password"),
    ] {
        let refusal = AcquireError::from(fault_of(status));
        assert!(matches!(refusal, AcquireError::Fatal(_)), "{refusal:?}");
    }
}

#[test]
fn a_node_that_stops_or_hands_over_its_leadership_is_a_passing_failure() {
    for text in ["raft: stopped", "raft proposal dropped", "context canceled"] {
        let fault = fault_of(tonic::Status::unknown(text));
        assert!(matches!(fault, Fault::Unusable(_)), "{text}: {fault:?}");
    }
}

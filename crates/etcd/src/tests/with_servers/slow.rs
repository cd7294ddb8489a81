//! A server that is far away.

use super::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

/// How many reads the renewal needs.
const READS: usize = 25;
/// SETTINGS, PING and WINDOW_UPDATE of HTTP/2. They always pass, so that the client can go on sending.
const CONTROL_FRAMES: [u8; 3] = [4, 6, 8];

/// The same server at another port. `missing` applies to the connections that are opened while it is above 0.
async fn far(server: &Server, missing: Rc<Cell<usize>>) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut far = server.clone();
    let near = far.addresses[0].port;
    far.addresses[0].port = listener.local_addr().unwrap().port();
    spawn_local(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(("127.0.0.1", near)).await.unwrap();
            server.set_nodelay(true).unwrap();
            client.set_nodelay(true).unwrap();
            let (mut from_client, to_client) = client.into_split();
            let (from_server, mut to_server) = server.into_split();
            spawn_local(async move { copy(&mut from_client, &mut to_server).await });
            let missing = if missing.get() > 0 {
                missing.clone()
            } else {
                Rc::default()
            };
            spawn_local(carry_answers(from_server, to_client, missing));
        }
    });
    far
}

/// Withholds the answers that name a key until this connection has [`READS`] of them. `missing` says how many it lacks.
async fn carry_answers(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    missing: Rc<Cell<usize>>,
) -> std::io::Result<()> {
    let (mut withheld, mut reads) = (Vec::new(), HashSet::new());
    loop {
        let mut frame = vec![0; 9];
        from.read_exact(&mut frame).await?;
        frame.resize(9 + u32::from_be_bytes([0, frame[0], frame[1], frame[2]]) as usize, 0);
        from.read_exact(&mut frame[9..]).await?;
        if CONTROL_FRAMES.contains(&frame[3]) {
            to.write_all(&frame).await?;
            continue;
        }
        let names_key = String::from_utf8_lossy(&frame).contains(kv::PROBE);
        if missing.get() > 0 && names_key && reads.insert(frame[5..9].to_vec()) {
            missing.set(READS - reads.len());
        }
        withheld.extend(frame);
        if missing.get() == 0 || reads.is_empty() {
            to.write_all(&std::mem::take(&mut withheld)).await?;
        }
    }
}

#[test]
fn a_thousand_holds_are_renewed_in_as_many_round_trips_as_one() {
    run(async {
        let etcd = start();
        let near = process(&etcd.server(TTL), "near").await;
        let missing = Rc::new(Cell::new(0));
        let mut server = far(&etcd.server(TTL), missing.clone()).await;
        // After a quarter of this, a renewal may use the other connection.
        server.options.connect_timeout = LIMIT * 4;
        let a = process(&server, "a").await;
        let asks: Vec<_> = (0..60 * READS)
            .map(|n| a.ask(&format!("x{n}"), Mode::Exclusive, Attempt::Wait))
            .collect();
        futures_of(&a, &asks).await;
        // The first renewal opens its own connection. It ends only if it sends all its reads before it has an answer to one.
        missing.set(READS);
        let renewal = timeout(LIMIT, a.backend.renew(asks)).await;
        assert_eq!(missing.get(), 0, "reads that were not sent together with the first");
        assert_eq!(renewal.unwrap().unwrap(), []);
        close_all([a, near]).await;
    });
}

/// Takes all these locks at the same time.
async fn futures_of(process: &Process, asks: &[Rc<LockRequest>]) {
    let waiting: Vec<_> = asks.iter().map(|ask| process.take_later(ask)).collect();
    for (ask, taken) in asks.iter().zip(waiting) {
        let taken = timeout(LIMIT, taken).await.unwrap().unwrap();
        ask.granted();
        ask.lease.begin(taken.leased_at, clock::now());
    }
}

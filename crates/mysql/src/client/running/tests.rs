//! Guards the search for the socket against an update of mysql_async, tokio or rustls that changes their `Debug` text.
//! That text does not depend on the server, so a stand-in accepts the login, and every test run includes the guard.

use super::{Session, give_up};
use ipc_mutex_backend::net::tls::client_config;
use ipc_mutex_backend::options::{RemoteOptions, Tls};
use ipc_mutex_backend::url::Address;
use mysql_async::consts::CapabilityFlags as Flags;
use mysql_async::{Conn, OptsBuilder, SslOpts};
use std::path::Path;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

const OK: [u8; 7] = [0; 7];

/// Protocol::HandshakeV10.
fn greeting() -> Vec<u8> {
    let flags =
        Flags::CLIENT_PROTOCOL_41 | Flags::CLIENT_SECURE_CONNECTION | Flags::CLIENT_PLUGIN_AUTH | Flags::CLIENT_SSL;
    let flags = flags.bits().to_le_bytes();
    let (version, id, charset_and_status, nonce_length, reserved) = (b"\n8.4.0\0", [1; 4], [45, 0, 0], [21], [0; 10]);
    [
        &version[..],
        &id,
        b"12345678\0",
        &flags[..2],
        &charset_and_status,
        &flags[2..],
        &nonce_length,
        &reserved,
        b"123456789012\0",
        b"mysql_native_password\0",
    ]
    .concat()
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), sequence: u8, payload: &[u8]) {
    let header = [payload.len().try_into().unwrap(), 0, 0, sequence];
    stream.write_all(&[&header, payload].concat()).await.unwrap();
    stream.flush().await.unwrap();
}

/// Returns the packet's sequence number.
async fn skip_packet(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<u8> {
    let header = stream.read_u32_le().await?;
    stream.read_exact(&mut vec![0; header as usize & 0xff_ffff]).await?;
    Ok((header >> 24) as u8)
}

async fn accept_all(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    while let Ok(sequence) = skip_packet(&mut stream).await {
        send(&mut stream, sequence + 1, &OK).await;
    }
}

async fn serve(listener: TcpListener, has_tls: bool) {
    let (mut stream, _) = listener.accept().await.unwrap();
    send(&mut stream, 0, &greeting()).await;
    if !has_tls {
        return accept_all(stream).await;
    }
    skip_packet(&mut stream).await.unwrap();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../__test__/support/certs");
    let chain = vec![CertificateDer::from_pem_file(folder.join("server.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(folder.join("server-key.pem")).unwrap();
    let options = RemoteOptions {
        tls: Tls::Insecure,
        ..RemoteOptions::default()
    };
    let provider = client_config(&options).await.unwrap().crypto_provider().clone();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    accept_all(acceptor.accept(stream).await.unwrap()).await;
}

async fn log_in(tls: Option<SslOpts>) -> Session {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener, tls.is_some()));
    let (host, port) = (address.ip().to_string(), address.port());
    let settings = OptsBuilder::default()
        .ip_or_hostname(&host)
        .tcp_port(port)
        .ssl_opts(tls)
        .prefer_socket(false)
        .max_allowed_packet(Some(1 << 16))
        .wait_timeout(Some(30));
    Session {
        connection: Conn::new(settings).await.unwrap(),
        host: Address { host, port },
        address: Some(address),
    }
}

#[tokio::test]
async fn the_socket_of_a_plain_session_is_found() {
    assert!(give_up(&log_in(None).await));
}

#[tokio::test]
async fn the_socket_of_a_tls_session_is_found() {
    let tls = SslOpts::default().with_danger_accept_invalid_certs(true);
    assert!(give_up(&log_in(Some(tls)).await));
}

//! TLS for a client library, such as MySQL's, that accepts certificates and keys, but no rustls `ClientConfig`.

use super::{Setting, certified, files};
use crate::options::{RemoteOptions, Tls};
use ipc_mutex_core::error::{Error, Kind, Result};
use rustls::RootCertStore;
use rustls_pki_types::CertificateDer;
use tokio::task::spawn_blocking;

pub struct Material {
    /// Empty if the server is not verified.
    pub roots: Vec<CertificateDer<'static>>,
    /// The client's certificate chain and private key, in PEM format.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
}

/// Reads the certificates and the key that [`super::client_config`] would use, with the same errors. The caller sets the time limit.
pub async fn material(options: &RemoteOptions) -> Result<Material> {
    // Called for its checks: its errors name what is wrong with a file, and it lets only one thread wait for files that hang.
    files::current(options).await?;
    let options = options.clone();
    let reading = spawn_blocking(move || read(&options)).await;
    reading.map_err(|error| Error::new(Kind::Connect, "TLS: the certificate files could not be read").because(error))?
}

fn read(options: &RemoteOptions) -> Result<Material> {
    let mut roots = match (options.tls, &options.ca) {
        (Tls::Off | Tls::Prefer | Tls::Insecure, _) => Vec::new(),
        (_, Some(path)) => files::authorities(path, options.ca_alias)?,
        (_, None) => files::default_authorities()?.certs,
    };
    roots.retain(|root| RootCertStore::empty().add(root.clone()).is_ok());
    // The client library has rustls parse the certificate, and rustls cannot parse X.509 version 1. That version is the only fault that `certified`
    // lets pass, so an error of `keys_match` here means version 1.
    if let Some(crt) = &options.crt
        && let Err(error) = certified(crt, options.key.as_deref())?.keys_match()
    {
        return Err(
            files::unusable(Setting::Crt, crt, "is X.509 version 1: issue one with a subjectAltName").because(error),
        );
    }
    let identity = match &options.crt {
        Some(crt) => Some((
            files::read(Setting::Crt, crt)?,
            files::read(Setting::Key, options.key.as_ref().unwrap_or(crt))?,
        )),
        None => None,
    };
    Ok(Material { roots, identity })
}

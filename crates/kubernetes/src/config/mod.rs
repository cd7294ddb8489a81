//! Finds the API server's address, the namespace and the credentials: in the URL, in the pod's service account, or in a kubeconfig.
//! This reads files and may run an exec plugin, so it may block.

mod document;
mod kubeconfig;
mod plugin;

use super::options::{NAMESPACE, Options, is_namespace};
use ipc_mutex_backend::options::Tls;
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_backend::url::{Address, Server, invalid};
use ipc_mutex_core::error::{Error, Kind, Result};
use kubeconfig::Kubeconfig;
use std::path::{Path, PathBuf};
use std::time::Duration;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// How often a token is read again.
const REREAD: Duration = Duration::from_secs(60);
/// How long an exec plugin may run, unless `connect_timeout` is longer. The tools of cloud providers take seconds to start.
const PLUGIN_TIME: Duration = Duration::from_secs(30);

/// The time to allow for an exec plugin, see [`ipc_mutex_backend::Capabilities::login_time`]. A URL with a host uses no kubeconfig, and so no plugin.
pub fn login_time(server: &Server) -> Duration {
    match server.addresses.is_empty() {
        true => server.options.connect_timeout.max(PLUGIN_TIME),
        false => Duration::ZERO,
    }
}

/// An API server.
#[derive(Clone, PartialEq)]
pub struct Cluster {
    pub address: Address,
    /// The path in the server's URL, which precedes the path of each request. An API server behind a proxy may have one.
    pub path: String,
    pub tls: Tls,
    /// The name in the server's certificate, if it is not the host.
    pub tls_name: Option<String>,
}

impl Cluster {
    fn at(url: &str) -> Option<Self> {
        let scheme = if url.contains("://") { "" } else { "https://" };
        let url = url::Url::parse(&format!("{scheme}{url}")).ok()?;
        Some(Self {
            address: Address {
                host: url.host_str()?.trim_matches(['[', ']']).to_owned(),
                port: url.port_or_known_default().filter(|&port| port > 0)?,
            },
            path: url.path().trim_end_matches('/').to_owned(),
            tls: match url.scheme() {
                "https" => Tls::Verify,
                "http" => Tls::Off,
                _ => return None,
            },
            tls_name: None,
        })
    }
}

/// The paths of the CA certificate, the client certificate and its key. A path may also stand for [PEM text in memory](ipc_mutex_backend::secret::pem).
#[derive(Clone, Default, PartialEq)]
pub struct Certificates {
    pub ca: Option<PathBuf>,
    pub crt: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

/// The credentials. They can be rotated, so they are read again after `refresh_after`.
pub struct Login {
    pub token: Option<Secret>,
    pub certificates: Certificates,
    pub refresh_after: Duration,
}

enum Source {
    Url,
    Pod(PathBuf),
    Context(String),
}

/// The configuration that is fixed for the life of a client, even if the kubeconfig's `current-context` changes.
pub struct Config {
    pub server: Server,
    pub cluster: Cluster,
    pub namespace: String,
    source: Source,
}

impl Config {
    /// Chooses the cluster and the namespace.
    ///
    /// # Errors
    /// `InvalidUrl`, which names the file and what is wrong with it. `Connect` if the host is out of file descriptors or memory.
    pub fn find(server: Server) -> Result<Self> {
        let own: &Options = server.options.own.get();
        let folder = own.service_account.clone().unwrap_or_else(|| SERVICE_ACCOUNT.into());
        let (source, cluster, namespace) = if let Some(address) = server.addresses.first() {
            if own.context.is_some() || own.service_account.is_some() {
                return Err(invalid("a URL with a host takes neither context nor service_account"));
            }
            let cluster = Cluster {
                address: address.clone(),
                path: String::new(),
                tls: server.options.tls,
                tls_name: None,
            };
            (Source::Url, cluster, None)
        } else if let Some(url) = &own.pod_server
            && own.context.is_none()
            && folder.join("token").try_exists().unwrap_or(true)
        {
            let cluster = Cluster::at(url)
                .ok_or_else(|| invalid("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is invalid"))?;
            let namespace = own.namespace.is_none().then(|| word_in(&folder.join("namespace")));
            (Source::Pod(folder), cluster, namespace.transpose()?)
        } else {
            let files = Kubeconfig::read(own)?;
            let context = own.context.clone().map_or_else(|| files.current_context(), Ok)?;
            let (cluster, namespace) = (files.cluster(&context)?, files.namespace(&context)?);
            (Source::Context(context), cluster, namespace)
        };
        let namespace = own
            .namespace
            .clone()
            .or(namespace)
            .unwrap_or_else(|| "default".to_owned());
        if !is_namespace(&namespace) {
            return Err(invalid(format!(
                "invalid namespace in the configuration of Kubernetes: expected {NAMESPACE}"
            )));
        }
        Ok(Self {
            server,
            cluster,
            namespace,
            source,
        })
    }

    /// Returns a warning if the pod's service account is used although `KUBECONFIG` is set, as it may be in a CI job.
    /// The locks may then be in another cluster or namespace than those of the processes that use that file, and would not exclude them.
    pub fn ignored_kubeconfig(&self) -> Option<String> {
        let own: &Options = self.server.options.own.get();
        let is_set = |(name, value): &(String, Secret)| name == "KUBECONFIG" && !value.reveal().is_empty();
        (matches!(self.source, Source::Pod(_)) && own.environment.0.iter().any(is_set)).then(|| {
            format!(
                "KUBECONFIG is ignored in a pod: the locks are in namespace \"{}\" of the pod's cluster; \
                 to use the file, add context=<name> to the URL",
                self.namespace
            )
        })
    }

    /// `what` continues the sentence "Kubernetes at <address> …".
    pub fn error(&self, kind: Kind, what: &str) -> Error {
        Error::new(kind, format!("Kubernetes at {} {what}", self.cluster.address))
    }

    /// Reads the files again, and runs the exec plugin if there is one.
    pub fn login(&self) -> Result<Login> {
        let options = &self.server.options;
        let (token, certificates) = match &self.source {
            Source::Url => {
                let [ca, crt, key] = [&options.ca, &options.crt, &options.key].map(Clone::clone);
                (None, Certificates { ca, crt, key })
            }
            Source::Pod(folder) => {
                let ca = Some(folder.join("ca.crt"));
                (
                    Some(token_in(&folder.join("token"))?),
                    Certificates {
                        ca,
                        ..Certificates::default()
                    },
                )
            }
            Source::Context(context) => {
                let files = Kubeconfig::read(options.own.get())?;
                // The client stays connected to `self.cluster`. If the context now names another server, its credentials must not be sent to the old one.
                if files.cluster(context)? != self.cluster {
                    return Err(Error::new(
                        Kind::Auth,
                        format!("the context {context:?} of the kubeconfig names another server now"),
                    ));
                }
                return files.login(context, options);
            }
        };
        Ok(Login {
            token,
            certificates,
            refresh_after: REREAD,
        })
    }
}

fn word_in(path: &Path) -> Result<String> {
    let wrong = |why| invalid(format!("the file {} {why}", path.display()));
    match document::text(path, wrong)?.trim() {
        "" => Err(wrong("is empty".to_owned())),
        word => Ok(word.to_owned()),
    }
}

fn token_in(path: &Path) -> Result<Secret> {
    word_in(path).map(Secret::new).map_err(|error| match error.kind {
        Kind::Connect => error,
        _ => Error {
            kind: Kind::Auth,
            ..error
        },
    })
}

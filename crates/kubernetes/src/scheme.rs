//! Defines the `kubernetes:` and `rpm+kubernetes:` URLs: their parameters, their defaults, and what they take from environment variables.

use super::options::{Environment, NAMESPACE, Options, is_namespace};
use ipc_mutex_backend::options::{Span, Tls};
use ipc_mutex_backend::secret::Secret;
use ipc_mutex_backend::url::parts::Parts;
use ipc_mutex_backend::url::query::Query;
use ipc_mutex_backend::url::scheme::{Advice, Scheme, Standard, User};
use ipc_mutex_backend::url::standard::Translation;
use ipc_mutex_backend::url::{Server, Variables, invalid};
use ipc_mutex_core::error::Result;
use std::path::Path;
use std::time::Duration;

const TTL: Span = Span::from_ms(1000, Span::DAY_MS);
const HOME: &str = if cfg!(windows) { "USERPROFILE" } else { "HOME" };

pub static SCHEME: Scheme = Scheme {
    // The same as the default lease of client-go's leader election. With it, a holder keeps its lock through a 10 s outage of the control plane.
    default_ttl: Some(Duration::from_secs(15)),
    user: User::Placeholder,
    takes_host_list: false,
    needs_host: false,
    default_tls: Tls::Verify,
    parameters: &["namespace", "context", "service_account"],
    read_parameter,
    variables: Variables::ALL,
    complete,
    standard: Some(Standard {
        prefixes: &["kubernetes"],
        shown: &["kubernetes"],
        variables: Vec::new,
        translate,
        connection_string: None,
    }),
    advice: Advice {
        meant: &[(&["k8s", "kube"], "kubernetes:")],
        namespace: Some("write \"kubernetes:\" or kubernetes:?namespace=<name>"),
        login: |_| "use a kubeconfig, or write x:<token>@ before a host",
        ..Advice::GENERAL
    },
    ..Scheme::plain("Kubernetes", "rpm+kubernetes", 443, TTL)
};

fn translate(text: &str, _: Variables) -> Result<Translation> {
    let parts = Parts::of(text);
    let path = parts.path.trim_start_matches('/');
    Ok(Translation {
        url: format!("{}://{}/{path}{}", SCHEME.prefix, parts.authority, parts.tail()),
        warnings: Vec::new(),
    })
}

fn read_parameter(query: &mut Query, name: &str, value: String) -> Result<()> {
    let wrong = |why: &str| Err(invalid(format!("invalid parameter {name} in URL: {why}")));
    query.options.own.change(|own: &mut Options| {
        match name {
            _ if value.is_empty() => return wrong("must not be empty"),
            "namespace" if !is_namespace(&value) => return wrong(&format!("expected {NAMESPACE}")),
            "namespace" => own.namespace = Some(value),
            "context" => own.context = Some(value),
            "service_account" => own.service_account = Some(value.into()),
            _ => unreachable!("{name} is not among the parameters"),
        }
        Ok(())
    })
}

fn complete(server: &mut Server, variables: Variables) {
    if !server.addresses.is_empty() {
        return;
    }
    server.options.own.change(|own: &mut Options| {
        let port = variables.get("KUBERNETES_SERVICE_PORT").unwrap_or_default();
        own.pod_server = variables
            .get("KUBERNETES_SERVICE_HOST")
            .map(|host| match host.contains(':') {
                true => format!("https://[{host}]:{port}"),
                false => format!("https://{host}:{port}"),
            });
        own.kubeconfigs = match variables.get("KUBECONFIG") {
            // The paths are made absolute, because the files are read again later, perhaps after a change of the working directory.
            // `absolute` fails for empty entries, which drops them.
            Some(list) => std::env::split_paths(&list).flat_map(std::path::absolute).collect(),
            None => Vec::from_iter(
                variables
                    .get(HOME)
                    .map(|home| Path::new(&home).join(".kube").join("config")),
            ),
        };
        own.environment = Environment(
            variables
                .iter()
                .map(|(name, value)| (name.to_owned(), Secret::new(value)))
                .collect(),
        );
    });
}

//! Finds the cluster, the namespace and the credentials of a context in kubeconfig files.
//! As in kubectl, the first file that defines a name wins, and paths are relative to that file.

use super::{Certificates, Cluster, Login, PLUGIN_TIME, REREAD, document, plugin, token_in};
use crate::options::Options;
use base64::prelude::{BASE64_STANDARD, Engine};
use ipc_mutex_backend::options::{RemoteOptions, Tls};
use ipc_mutex_backend::secret::{Secret, pem};
use ipc_mutex_backend::url::invalid;
use ipc_mutex_core::error::{Error, Kind, Result};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;

pub struct Kubeconfig(Vec<(PathBuf, Value)>);

impl Kubeconfig {
    /// Missing files are skipped, unless all are missing.
    pub fn read(options: &Options) -> Result<Self> {
        let mut files = Vec::new();
        for path in options
            .kubeconfigs
            .iter()
            .filter(|path| path.try_exists().unwrap_or(true))
        {
            let wrong = |why| invalid(format!("the kubeconfig {} {why}", path.display()));
            match document::parse(&document::text(path, wrong)?).map_err(wrong)? {
                value @ (Value::Object(_) | Value::Null) => files.push((path.clone(), value)),
                _ => return Err(wrong("is not a mapping (is it still in base64?)".to_owned())),
            }
        }
        if !files.is_empty() {
            return Ok(Self(files));
        }
        let pod = match (&options.context, &options.pod_server) {
            (Some(_), _) => "the URL names a context",
            (_, Some(_)) => "the pod has no token (see automountServiceAccountToken)",
            (_, None) => "this is not a pod",
        };
        let missing = match listed(options.kubeconfigs.iter()) {
            paths if paths.is_empty() => "KUBECONFIG is not set".to_owned(),
            // `KUBECONFIG` seems to contain a kubeconfig itself ("YXBpVmVyc2lv" is the start of "apiVersion" in base64).
            // That has secrets, so the error must not quote it.
            paths if paths.contains(['\n', '{']) || paths.contains("YXBpVmVyc2lv") => {
                "KUBECONFIG must be a path, not a file's content".to_owned()
            }
            paths => format!("there is no kubeconfig at {paths}"),
        };
        Err(invalid(format!("no Kubernetes cluster: {pod}, and {missing}")))
    }

    pub fn current_context(&self) -> Result<String> {
        let found = self.0.iter().find_map(|(_, file)| text(&file["current-context"]));
        found.ok_or_else(|| {
            self.lacks("current-context: set one, or add ?context=<name> to the URL (&context= if it has a ?)")
        })
    }

    pub fn namespace(&self, context: &str) -> Result<Option<String>> {
        Ok(self.entry("context", context)?.text("namespace"))
    }

    pub fn cluster(&self, context: &str) -> Result<Cluster> {
        let entry = self.cluster_entry(context)?;
        entry.refuse(&["proxy-url"])?;
        let cluster = entry.text("server").and_then(|url| Cluster::at(&url));
        let mut cluster = cluster.ok_or_else(|| entry.wrong("needs a server such as https://host:6443"))?;
        if cluster.tls == Tls::Verify && is_true(&entry.fields["insecure-skip-tls-verify"]) {
            if entry.pem("certificate-authority")?.is_some() {
                return Err(entry.wrong("has both a certificate-authority and insecure-skip-tls-verify"));
            }
            cluster.tls = Tls::Insecure;
        }
        cluster.tls_name = entry
            .text("tls-server-name")
            .filter(|name| *name != cluster.address.host);
        match cluster.tls_name.as_deref().map(url::Host::parse) {
            None | Some(Ok(url::Host::Domain(_))) => Ok(cluster),
            Some(_) => Err(entry.wrong("has a tls-server-name that is not a DNS name")),
        }
    }

    pub fn login(&self, context: &str, options: &RemoteOptions) -> Result<Login> {
        let cluster = self.cluster_entry(context)?;
        let ca = cluster.pem("certificate-authority")?;
        let mut login = Login {
            token: None,
            certificates: Certificates {
                ca,
                ..Certificates::default()
            },
            refresh_after: REREAD,
        };
        let Some(user) = self.entry("context", context)?.text("user") else {
            return Ok(login);
        };
        let user = self.entry("user", &user)?;
        user.refuse(&["auth-provider", "password", "as", "as-uid", "as-groups"])?;
        login.certificates.crt = user.pem("client-certificate")?;
        login.certificates.key = user.pem("client-key")?;
        login.token = match user.text("tokenFile") {
            Some(file) => Some(token_in(&user.beside(&file))?),
            None => user.text("token").map(Secret::new),
        };
        if login.token.is_none() && login.certificates.crt.is_none() && !user.fields["exec"].is_null() {
            plugin::log_in(
                &mut login,
                command(&user, &cluster, options.own.get())?,
                options.connect_timeout.max(PLUGIN_TIME),
            )
            .map_err(|error| Error {
                cause: error.cause.or(text(&user.fields["exec"]["installHint"])),
                ..error
            })?;
        }
        Ok(login)
    }

    fn cluster_entry(&self, context: &str) -> Result<Entry<'_>> {
        let context = self.entry("context", context)?;
        self.entry(
            "cluster",
            &context
                .text("cluster")
                .ok_or_else(|| context.wrong("names no cluster"))?,
        )
    }

    fn entry(&self, kind: &str, name: &str) -> Result<Entry<'_>> {
        let title = format!("{kind} {name:?}");
        for (file, value) in &self.0 {
            if let Some(item) = named(&value[format!("{kind}s")], name) {
                return Ok(Entry {
                    title,
                    file,
                    fields: &item[kind],
                });
            }
        }
        Err(self.lacks(&title))
    }

    fn lacks(&self, what: &str) -> Error {
        invalid(format!(
            "the kubeconfig {} has no {what}",
            listed(self.0.iter().map(|(path, _)| path))
        ))
    }
}

/// A context, a cluster or a user.
struct Entry<'a> {
    title: String,
    file: &'a Path,
    fields: &'a Value,
}

impl Entry<'_> {
    fn text(&self, field: &str) -> Option<String> {
        text(&self.fields[field])
    }

    fn beside(&self, path: &str) -> PathBuf {
        self.file.with_file_name("").join(path)
    }

    /// Returns a certificate or key as a path. PEM text in `<field>-data` comes first, and is registered under a stand-in path.
    /// Otherwise `field` names a file.
    fn pem(&self, field: &str) -> Result<Option<PathBuf>> {
        let Some(data) = self.text(&format!("{field}-data")) else {
            return Ok(self.text(field).map(|path| self.beside(&path)));
        };
        let bytes = BASE64_STANDARD.decode(data.replace(char::is_whitespace, ""));
        match bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok()) {
            Some(text) if text.contains("-----BEGIN") => Ok(Some(pem::register(text).into())),
            _ => Err(self.wrong(&format!(
                "has no PEM in base64 as {field}-data (kubectl config view needs --raw)"
            ))),
        }
    }

    /// Fails if one of the unsupported `fields` is set. Ignoring it would connect by another route, or as another user, than the kubeconfig asks for.
    fn refuse(&self, fields: &[&str]) -> Result<()> {
        let unset = [Value::Null, json!(""), json!([]), json!({})];
        match fields.iter().find(|field| !unset.contains(&self.fields[field])) {
            Some(field) => Err(self.wrong(&format!("has \"{field}\", which is not supported"))),
            None => Ok(()),
        }
    }

    fn wrong(&self, why: &str) -> Error {
        invalid(format!("the {} in {} {why}", self.title, self.file.display()))
    }
}

/// Builds the command that runs the exec plugin of `user`, the program that prints the user's credentials.
fn command(user: &Entry, cluster: &Entry, options: &Options) -> Result<Command> {
    let exec = &user.fields["exec"];
    if exec["interactiveMode"] == "Always" {
        return Err(user.wrong("has an exec plugin that needs a terminal (interactiveMode: Always)"));
    }
    let mut command = match text(&exec["command"]) {
        Some(path) if path.contains(std::path::is_separator) => Command::new(user.beside(&path)),
        Some(name) => Command::new(name),
        None => return Err(user.wrong("has an exec plugin without a command")),
    };
    let mut info =
        json!({ "kind": "ExecCredential", "apiVersion": exec["apiVersion"], "spec": { "interactive": false } });
    if is_true(&exec["provideClusterInfo"]) {
        info["spec"]["cluster"] = json!({
            "server": cluster.text("server"),
            "tls-server-name": cluster.text("tls-server-name"),
            "insecure-skip-tls-verify": is_true(&cluster.fields["insecure-skip-tls-verify"]),
            "certificate-authority-data": ca_data(cluster)?,
            "config": named(&cluster.fields["extensions"], "client.authentication.k8s.io/exec").map(|item| &item["extension"]),
        });
    }
    // The plugin gets the copy of the environment in `options`. Only JavaScript threads may read the real one, because they can change it at any time.
    command
        .env_clear()
        .envs(options.environment.0.iter().map(|(name, value)| (name, value.reveal())))
        .envs(items(&exec["env"]).map(|item| (scalar(&item["name"]), scalar(&item["value"]))))
        .env("KUBERNETES_EXEC_INFO", info.to_string())
        .args(items(&exec["args"]).map(scalar));
    Ok(command)
}

/// The cluster's CA certificate in base64, for the exec plugin. An unusable file gives `None`, because the attempt to connect reports that file later.
fn ca_data(cluster: &Entry) -> Result<Option<String>> {
    let data = cluster.text("certificate-authority-data");
    let (None, Some(path)) = (&data, cluster.text("certificate-authority")) else {
        return Ok(data);
    };
    match document::text(&cluster.beside(&path), |why| {
        cluster.wrong(&format!("has a certificate-authority that {why}"))
    }) {
        Err(error) if error.kind == Kind::Connect => Err(error),
        read => Ok(read.ok().map(|text| BASE64_STANDARD.encode(text))),
    }
}

fn scalar(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn text(value: &Value) -> Option<String> {
    Some(scalar(value).trim().to_owned()).filter(|text| !text.is_empty())
}

fn is_true(value: &Value) -> bool {
    matches!(&*scalar(value).to_ascii_lowercase(), "true" | "yes" | "on")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    items(list).find(|item| scalar(&item["name"]).trim() == name)
}

fn listed<'a>(paths: impl Iterator<Item = &'a PathBuf>) -> String {
    Vec::from_iter(paths.map(|path| path.to_string_lossy())).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use ipc_mutex_core::error::Kind;
    use ipc_mutex_core::fuzz::fuzz;

    /// Does not call `login()`, which would read the files and run the programs that a mutation names.
    fn read(config: &Kubeconfig) -> Result<()> {
        let context = config.current_context()?;
        config.namespace(&context)?;
        assert_ne!(config.cluster(&context)?.address.port, 0);
        config.cluster_entry(&context)?.pem("certificate-authority")?;
        let user = config.entry("user", "u")?;
        user.pem("client-certificate")?;
        user.pem("client-key")?;
        user.refuse(&["as"])
    }

    #[test]
    fn whatever_stands_in_a_kubeconfig_it_is_read_or_refused() {
        let mut understood = 0;
        fuzz(include_str!("../../../testing/corpus/kubeconfig.txt"), 1000, |bytes| {
            if let Ok(value) = document::parse(&String::from_utf8_lossy(bytes)) {
                match read(&Kubeconfig(vec![("config".into(), value)])) {
                    Ok(()) => understood += 1,
                    Err(error) => assert_eq!(error.kind, Kind::InvalidUrl),
                }
            }
        });
        assert!(understood > 0);
    }
}

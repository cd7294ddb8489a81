//! Translates a standard URL, `mysql://[<user>[:<password>]@]<host>[:<port>]/<database>`, into this package's `rpm+mysql://` form.
//! It understands the parameters of mysql2, Prisma and MySQL's own tools.

use super::SCHEME;
use ipc_mutex_backend::options::{Span, Tls};
use ipc_mutex_backend::url::parts::Parts;
use ipc_mutex_backend::url::standard::{Translation, appended_name, encode, is_listed};
use ipc_mutex_backend::url::{invalid, protection, query, typed};
use ipc_mutex_core::error::Result;
use serde_json::{Map, Value};

/// Parameters of other MySQL clients that have no bearing on locks. They are accepted and ignored.
const IGNORED: &str = "charset collation timezone serverTimezone serverVersion encoding parseTime reconnect pool schema connectionLimit \
    connectTimeout acquireTimeout idleTimeout maxIdle queueLimit waitForConnections enableKeepAlive keepAliveInitialDelay compress \
    dateStrings decimalNumbers supportBigNumbers bigNumberStrings multipleStatements namedPlaceholders pool_timeout socket_timeout \
    statement_cache_size max_connection_lifetime max_idle_connection_lifetime prefer_socket";

/// The suffixes of a database name by which the sharding proxy Vitess lets a client choose the primary or a replica.
const TABLET_TYPES: [&str; 4] = ["@primary", "@master", "@replica", "@rdonly"];

pub fn translate(text: &str) -> Result<Translation> {
    let parts = Parts::of(text);
    if let Some(target) = TABLET_TYPES
        .iter()
        .find(|target| parts.path.trim_end_matches('/').ends_with(*target))
    {
        return Err(invalid(format!(
            "invalid database in URL: remove \"{target}\", as locks always use the primary; in a name, write \"%40\" for \"@\""
        )));
    }
    if query::unknown_parts(&SCHEME, parts.query)
        .chain([parts.path, parts.fragment])
        .any(|behind| behind.contains('@'))
    {
        return Err(typed::cut_password());
    }
    let (login, hosts) = parts
        .authority
        .split_at(parts.authority.rfind('@').map_or(0, |at| at + 1));
    let mut hosts = if hosts.is_empty() { "localhost" } else { hosts }.to_owned();
    let given = Vec::from_iter(parts.query.split('&').filter(|part| !part.is_empty()));
    let has_key = given
        .iter()
        .any(|part| matches!(folded(&query::named(part).0).as_str(), "sslkey" | "key"));
    let (mut demands, mut parameters, mut warnings) = (Demands::default(), Vec::new(), Vec::new());
    for part in given {
        let (name, raw) = query::named(part);
        query::check_separators(raw)?;
        let value = query::value(&query::shown(&name), raw)?;
        match folded(&name).as_str() {
            _ if value.is_empty() => parameters.push(part.to_owned()),
            "socket" | "socketpath" => hosts = socket(&value)?,
            "tls" | "ssl" | "sslmode" | "sslaccept" => demands.switches.push((name, value)),
            "sslcert" if has_key => parameters.push(format!("crt={raw}")),
            "sslkey" => parameters.push(format!("key={raw}")),
            // Without a key, `sslcert` is read as in Prisma, where it names the CA's certificate and not the client's.
            "ca" | "sslca" | "sslcert" => {
                demands.has_ca = true;
                parameters.push(format!("ca={raw}"));
            }
            // To Prisma, zero means no limit. So it becomes the longest timeout that this package allows.
            _ if part == "connect_timeout=0" => {
                parameters.push(format!("{name}={}", Span::CONNECT_TIMEOUT.max.as_secs()));
            }
            "allowpublickeyretrieval" if value == "true" => {}
            "allowpublickeyretrieval" => demands.forbids_key_retrieval = true,
            _ if !query::is_known(&SCHEME, &name) && is_listed(IGNORED, &name) => {
                warnings.extend(appended_name(&name, &value));
            }
            _ => {
                demands.has_ca |= name == "sslrootcert";
                parameters.push(part.to_owned());
            }
        }
    }
    parameters.extend(demands.tls()?.map(|tls| format!("tls={}", query::tls_name(tls))));
    let (path, parameters) = (database(parts.path)?, parameters.join("&"));
    let url = format!(
        "{}://{login}{hosts}{path}/?{parameters}#{}",
        SCHEME.prefix, parts.fragment
    );
    Ok(Translation { url, warnings })
}

/// Lowercases `text` and removes `-` and `_`, so that spellings such as `ssl-mode`, `ssl_mode` and `sslMode` compare equal.
fn folded(text: &str) -> String {
    text.to_ascii_lowercase().replace(['-', '_'], "")
}

/// Checks that `path` has at most one segment, the database. Returns that name with its leading slash, or an empty string if there is none.
fn database(path: &str) -> Result<&str> {
    let path = path.trim_end_matches('/');
    match path.matches('/').count() {
        0 | 1 => Ok(path),
        _ => Err(invalid(
            "invalid database in URL: the path is /<database>; pass a lock's name apart from the URL",
        )),
    }
}

/// Turns the path of a Unix socket into the percent-encoded host of a URL. Prisma and MySQL Shell allow parentheses around the path.
fn socket(value: &str) -> Result<String> {
    let path = value
        .strip_prefix('(')
        .and_then(|rest| rest.strip_suffix(')'))
        .unwrap_or(value);
    match path.starts_with('/') {
        true => Ok(encode(path)),
        false => Err(invalid(
            "invalid socket in URL: expected the absolute path of a Unix socket",
        )),
    }
}

/// What the parameters say about TLS.
#[derive(Default)]
struct Demands {
    /// The name and the value of each parameter that sets a TLS mode, such as `ssl` or `sslmode`.
    switches: Vec<(String, String)>,
    has_ca: bool,
    /// Whether `allowPublicKeyRetrieval` forbids fetching the server's RSA key, which encrypts the password on a connection without TLS.
    /// mysql_async has no setting against that fetch, so the parameter can be obeyed only with TLS.
    forbids_key_retrieval: bool,
}

impl Demands {
    /// The TLS mode that the parameters ask for, if any. If they ask for several, the strictest one wins.
    fn tls(&self) -> Result<Option<Tls>> {
        const RISING: [Tls; 5] = [Tls::Off, Tls::Prefer, Tls::Insecure, Tls::Chain, Tls::Verify];
        let all = self.switches.iter().map(|(name, value)| self.meaning(name, value));
        let all = all.collect::<Result<Vec<_>>>()?;
        let tls = RISING.into_iter().rfind(|tls| all.contains(tls));
        let may_be_plain = tls.map_or(!self.has_ca, |tls| matches!(tls, Tls::Off | Tls::Prefer));
        if self.forbids_key_retrieval && may_be_plain {
            return Err(invalid(
                "parameter \"allowPublicKeyRetrieval\" in URL cannot be obeyed: add tls=true, or remove it",
            ));
        }
        Ok(tls)
    }

    fn meaning(&self, name: &str, value: &str) -> Result<Tls> {
        let wrong = |expected| invalid(format!("invalid parameter {name} in URL: expected {expected}"));
        match (folded(name).as_str(), folded(value).as_str()) {
            ("tls", _) => query::tls_mode(&SCHEME, value),
            // In mysql2, `ssl=Amazon RDS` selects CA certificates that ship with mysql2. This package lacks them, so the URL must name a CA file.
            ("ssl", "amazon rds") if self.has_ca => Ok(Tls::Verify),
            ("ssl", "amazon rds") => Err(invalid(
                "parameter ssl=Amazon RDS in URL needs Amazon's bundle of certificates: add ca=<path of global-bundle.pem>",
            )
            .because("download it from https://truststore.pki.rds.amazonaws.com/global/global-bundle.pem")),
            ("ssl", _) => protection::ssl(value).or_else(|| ssl_object(value)).ok_or_else(|| {
                wrong("true, false or {\"rejectUnauthorized\":<boolean>}; name PEM files by ca, crt and key")
            }),
            ("sslaccept", "strict") | ("sslmode", "verifyidentity") => Ok(Tls::Verify),
            ("sslaccept", "acceptinvalidcerts") | ("sslmode", "preferred" | "required") if self.has_ca => {
                Ok(Tls::Chain)
            }
            ("sslaccept", "acceptinvalidcerts") | ("sslmode", "required") => Ok(Tls::Insecure),
            ("sslaccept", _) => Err(wrong("strict or accept_invalid_certs")),
            (_, "disabled") => Ok(Tls::Off),
            (_, "preferred") => Ok(Tls::Prefer),
            (_, "verifyca") => Ok(Tls::Chain),
            _ => protection::ssl_mode(value, self.has_ca)
                .ok_or_else(|| wrong("DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY")),
        }
    }
}

/// The TLS mode for mysql2's option `ssl`, given as a JSON object. `None` if the text is not such an object, or has a field that cannot be obeyed.
fn ssl_object(json: &str) -> Option<Tls> {
    let fields: Map<String, Value> = serde_json::from_str(json).ok()?;
    let is_obeyed = |(name, value): (&String, &Value)| match name.as_str() {
        "rejectUnauthorized" | "verifyIdentity" => value.is_boolean(),
        "minVersion" => matches!(value.as_str(), Some("TLSv1" | "TLSv1.1" | "TLSv1.2")),
        _ => false,
    };
    let flag = |name| fields.get(name).and_then(Value::as_bool);
    let tls = match (flag("rejectUnauthorized"), flag("verifyIdentity")) {
        (_, Some(true)) | (None | Some(true), None) => Tls::Verify,
        (Some(false), _) => Tls::Insecure,
        (_, Some(false)) => Tls::Chain,
    };
    fields.iter().all(is_obeyed).then_some(tls)
}

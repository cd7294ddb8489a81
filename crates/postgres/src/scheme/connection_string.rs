//! The two forms of a PostgreSQL connection string: `postgres://user:password@host:port,host:port/dbname?name=value`, and
//! `name=value name='a value'`. The driver's parser is no use here: it refuses the parameters and values of other clients.

use super::SCHEME;
use ipc_mutex_backend::url::parts::split;
use ipc_mutex_backend::url::{self, query};
use ipc_mutex_core::error::{Error, Result};
use percent_encoding::percent_decode_str;

/// The advice in errors for a user or password with a character that has a meaning in a URL.
const ENCODED: &str = "(in user and password, write \"@\", \":\", \"/\", \"?\" and \"%\" percent-encoded)";

/// For whom a PostgreSQL URL is read: a lock manager, or the adapter that replaces the package advisory-lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// As in node-postgres, `+` in a value is a space, and `#` begins a fragment.
    Manager,
    /// As in libpq, `+` and `#` stand for themselves.
    AdvisoryLock,
}

/// What a connection string says, decoded, by libpq's names and in its order. Several hosts and ports are joined by commas.
#[derive(Default)]
pub(super) struct Settings(Vec<(String, String)>);

impl Settings {
    /// As everywhere in libpq, an empty value counts as not given, and the last one wins.
    pub fn set(&mut self, name: &str, value: String) {
        if !value.is_empty() {
            self.take(name);
            self.0.push((name.to_owned(), value));
        }
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(given, _)| given == name)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0
            .iter()
            .find_map(|(given, value)| (given == name).then_some(value.as_str()))
    }

    pub fn take(&mut self, name: &str) -> Option<String> {
        let index = self.0.iter().position(|(given, _)| given == name)?;
        Some(self.0.remove(index).1)
    }

    pub fn rest(self) -> Vec<(String, String)> {
        self.0
    }
}

/// `why` must not quote a value, which may be a password.
pub(super) fn invalid(why: impl std::fmt::Display) -> Error {
    url::invalid(format!("invalid connection string: {why}"))
}

pub(super) fn read(text: &str, dialect: Dialect) -> Result<Settings> {
    if text.contains('\0') {
        return Err(invalid("it contains a NUL character"));
    }
    match text.split_once("://") {
        Some((_, rest)) if SCHEME.standard_of(text).is_some() => from_uri(rest, dialect),
        Some((prefix, _)) if prefix.ends_with("+table") && !prefix.contains('=') => Err(invalid(
            "this interface takes advisory locks; for locks in a table, use LockManager or ipc-mutex exec",
        )),
        Some((prefix, _)) if prefix.starts_with("jdbc:") => Err(invalid("this is a URL of JDBC: remove \"jdbc:\"")),
        _ => from_pairs(text).ok_or_else(|| {
            invalid("expected postgres://... or pairs such as host=localhost dbname=app password='with spaces'")
        }),
    }
}

fn from_uri(rest: &str, dialect: Dialect) -> Result<Settings> {
    let rest = match dialect {
        Dialect::Manager => for_libpq(rest)?,
        Dialect::AdvisoryLock => rest.to_owned(),
    };
    let (hierarchy, query) = split(&rest, '?');
    let (authority, database) = split(hierarchy, '/');
    // An unencoded `/` or `?` in a password cuts the authority short, and only a later `@` gives that away.
    // `u:12/hunter2@h` has the form of host, port and database, and `u:12?hunter2@h` that of host, port and parameter.
    let may_be_cut = !authority.ends_with(":5432") && (dialect == Dialect::Manager || !authority.contains('@'));
    let mut behind = query.split('&').filter(|part| !is_free_text(part)).chain([database]);
    if may_be_cut && behind.any(|part| part.contains('@')) {
        return Err(invalid(format!("a \"/\" or \"?\" stands before \"@\" {ENCODED}")));
    }
    if dialect == Dialect::Manager && (database.contains('/') || query::is_hidden_in(database)) {
        return Err(invalid(
            "the path is the database alone; parameters follow a \"?\", and a lock's name is passed apart",
        ));
    }
    let mut settings = Settings::default();
    let (userinfo, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = split(userinfo, ':');
    settings.set("user", decode(user, "the user")?);
    settings.set("password", decode(password, "the password")?);
    let (hosts, ports): (Vec<_>, Vec<_>) = hosts.split(',').map(host_and_port).collect::<Result<_>>()?;
    settings.set("host", decode(&hosts.join(","), "the host")?);
    if ports.iter().any(|port| !port.is_empty()) {
        settings.set("port", ports.join(","));
    }
    settings.set("dbname", decode(database, "the database")?);
    for part in query.split('&').filter(|part| !part.is_empty()) {
        let Some((name, raw)) = part.split_once('=').filter(|(name, _)| !name.is_empty()) else {
            return Err(invalid("a parameter has no name or no value"));
        };
        query::check_separators(raw)?;
        let name = decode(name, "a parameter's name")?;
        settings.set(name.trim(), decode(raw, &format!("parameter {}", query::shown(&name)))?);
    }
    Ok(settings)
}

/// Rewrites a manager's URL to libpq's form. In a manager's URL, `#` and `+` have the meaning of `new URL()`, and a slash may follow the database.
fn for_libpq(rest: &str) -> Result<String> {
    let (rest, fragment) = split(rest, '#');
    if fragment.contains(['@', '=']) {
        return Err(invalid(
            "a \"#\" hides the rest of it (in a password or a value, write \"%23\")",
        ));
    }
    let (hierarchy, query) = split(rest.trim_end(), '?');
    Ok(format!(
        "{}?{}",
        hierarchy.trim_end_matches('/'),
        query.replace('+', "%20")
    ))
}

/// Whether the value of this `name=value` may contain an `@`, so that one there is no sign of a password that was cut short.
fn is_free_text(part: &str) -> bool {
    part.split_once('=').is_some_and(|(name, _)| {
        matches!(
            name,
            "user" | "password" | "dbname" | "host" | "options" | "fallback_application_name"
        ) || name.starts_with("ssl")
            || query::is_known(&SCHEME, name)
    })
}

fn host_and_port(text: &str) -> Result<(&str, &str)> {
    let (host, after) = match text.strip_prefix('[').and_then(|inner| inner.split_once(']')) {
        Some(halves) => halves,
        None => text.split_at(text.find([':', '[', ']']).unwrap_or(text.len())),
    };
    match split(after, ':') {
        ("", port) if port.bytes().all(|byte| byte.is_ascii_digit()) => Ok((host, port)),
        _ => Err(invalid(format!(
            "expected a host name, an IPv4 address or an IPv6 address in brackets, then \":\" and a port number {ENCODED}"
        ))),
    }
}

/// As in node-postgres, a percent sign that encodes nothing stands for itself.
fn decode(raw: &str, what: &str) -> Result<String> {
    let decoded = percent_decode_str(raw).decode_utf8();
    decoded
        .map(Into::into)
        .map_err(|_| invalid(format!("{what} is not percent-encoded UTF-8")))
}

fn from_pairs(mut text: &str) -> Option<Settings> {
    let mut settings = Settings::default();
    while !text.is_empty() {
        let (name, rest) = text.split_once('=')?;
        let name = name.trim_end();
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return None;
        }
        let (value, rest) = first_value(rest.trim_start())?;
        settings.set(name, value);
        text = rest.trim_start();
    }
    Some(settings)
}

/// The value at the start of `text`, and what follows. A value with spaces stands in single quotes; a backslash escapes the next character.
fn first_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let mut chars = quoted.unwrap_or(text).chars();
    let mut value = String::new();
    while let Some(char) = chars.next() {
        match char {
            '\\' => value.push(chars.next()?),
            '\'' if quoted.is_some() => {
                return chars
                    .next()
                    .is_none_or(char::is_whitespace)
                    .then_some((value, chars.as_str()));
            }
            _ if quoted.is_none() && char.is_whitespace() => break,
            _ => value.push(char),
        }
    }
    quoted.is_none().then_some((value, chars.as_str()))
}

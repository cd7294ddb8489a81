//! From what a user gives to a URL of ours, in its one spelling.

use super::environment::Variables;
use super::parts::{Caret, Parts, split};
use super::scheme::Standard;
use super::standard::Translation;
use super::warning::{self, Warning};
use super::{PAIR, Schemes, Target, invalid, leftovers, parse, parse_with_example, typed, unknown};
use ipc_mutex_core::error::{Error, Result};

/// Stands in for the id while a manager's URL is checked.
const PLACEHOLDER: &str = "NAME";

/// What a text is expected to name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// One lock, by the rules of 1.x.
    Lock,
    /// The locks of a manager: a standard URL, or one of ours without an id.
    Namespace,
    /// Whichever of the two the text looks like. It is for one lock, so a namespace may have the parameter `pair`.
    Either,
    /// As `Lock`, for a command: an unknown scheme is reported as to a manager.
    CommandLock,
    /// As `Either`, for a command. A namespace must not have `pair`.
    CommandEither,
    /// A database of PostgreSQL, as the package advisory-lock takes it.
    ConnectionString,
}

/// A URL that [`parse`] accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Url {
    Lock(String),
    /// Any id of printable ASCII without `/`, `?` and `#` may stand between the two.
    Namespace {
        before: String,
        after: String,
    },
}

/// What a user's text means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolved {
    pub url: Url,
    /// Of a namespace: with a placeholder as the id.
    pub target: Target,
    pub warnings: Vec<Warning>,
}

/// The environment variables that [`resolve`] reads for this text. Most URLs need none, and a runtime may forbid reading them.
pub fn variables_for(schemes: Schemes, text: &str, role: Role) -> Vec<&'static str> {
    let text = typed::trimmed(text).unwrap_or_default();
    standard_for(schemes, text, role).map_or_else(Vec::new, |standard| (standard.variables)())
}

/// The standard form by which `text` is read, if any.
fn standard_for(schemes: Schemes, text: &str, role: Role) -> Option<&'static Standard> {
    match role {
        Role::Lock | Role::CommandLock => None,
        Role::Namespace | Role::Either | Role::CommandEither => schemes.standard_of(text),
        Role::ConnectionString => schemes
            .standards()
            .find(|standard| standard.connection_string.is_some()),
    }
}

/// Reads what a user has given.
///
/// # Errors
/// `InvalidUrl`, which says what is wrong and what would be right, and contains no secret.
pub fn resolve(schemes: Schemes, given: &str, role: Role, caret: Caret, variables: Variables) -> Result<Resolved> {
    // Refuses overlong text unread.
    typed::trimmed(given)?;
    let mut resolved = leftovers::explained(given, role, |given| read(schemes, given, role, caret, variables))?;
    resolved
        .warnings
        .extend(warning::of_swallowed_pair(&resolved.target, given));
    Ok(resolved)
}

fn read(schemes: Schemes, given: &str, role: Role, caret: Caret, variables: Variables) -> Result<Resolved> {
    let text = typed::trimmed(given)?;
    let Some(standard) = standard_for(schemes, text, role) else {
        let url = typed::normalized(schemes, text, caret);
        if matches!(role, Role::CommandLock | Role::CommandEither) && !has_known_scheme(schemes, &url) {
            return Err(unknown::with_advice(schemes, &url));
        }
        let is_lock = match role {
            Role::Lock | Role::CommandLock => true,
            Role::Either | Role::CommandEither => around_id(schemes, &url).is_none(),
            Role::Namespace | Role::ConnectionString => false,
        };
        return if is_lock {
            lock(schemes, given, url)
        } else {
            namespace(schemes, &url, role)
        };
    };
    let Translation { url, warnings } = match standard.connection_string {
        Some(translate) if role == Role::ConnectionString => translate(text, variables)?,
        _ => (standard.translate)(&typed::in_one_line(text), variables)?,
    };
    let mut resolved = namespace(schemes, &url, role)?;
    resolved.warnings.extend(warnings);
    Ok(resolved)
}

fn has_known_scheme(schemes: Schemes, url: &str) -> bool {
    ["spm:", "mpm:", "lpm:"].iter().any(|prefix| url.starts_with(prefix)) || schemes.of(Parts::of(url).prefix).is_some()
}

fn lock(schemes: Schemes, given: &str, url: String) -> Result<Resolved> {
    typed::check(schemes, &url)?;
    let parsed = parse(schemes, &url)?;
    Ok(Resolved {
        warnings: warning::of_lock(&parsed, given, &url),
        url: Url::Lock(url),
        target: parsed.target,
    })
}

fn namespace(schemes: Schemes, url: &str, role: Role) -> Result<Resolved> {
    let parts = Parts::of(url);
    let halves = around_id(schemes, url);
    if schemes.of(parts.prefix).is_some() {
        // Behind a manager's path, an "@" may be part of a value. Anywhere else it is probably the end of a password.
        let tail = parts.tail();
        let is_cut = match halves.is_some() && !parts.path.is_empty() {
            true => split(&tail, '=').0.contains('@'),
            false => parts.path.contains('@') || tail.contains('@'),
        };
        if is_cut {
            return Err(typed::cut_password());
        }
    }
    let (before, after) = halves.ok_or_else(|| not_a_namespace(schemes, url))?;
    if matches!(parts.prefix, "spm" | "mpm") && !after.is_empty() {
        return Err(invalid(format!("\"{before}\" takes no parameters")));
    }
    let sample = format!("{before}{PLACEHOLDER}{after}");
    typed::check(schemes, &sample)?;
    let parsed = parse_with_example(schemes, &sample, "")?;
    if role != Role::Either && matches!(&parsed.target, Target::Remote(remote) if remote.id.starts_with(PAIR)) {
        return Err(invalid(
            "a URL for locks by name must not contain \"pair\": each name has its own key",
        ));
    }
    Ok(Resolved {
        warnings: warning::of_namespace(&parsed),
        url: Url::Namespace { before, after },
        target: parsed.target,
    })
}

/// What stands before and after the empty place of an id. `None`: the URL has an id, or is not ours.
fn around_id(schemes: Schemes, url: &str) -> Option<(String, String)> {
    let (prefix, rest) = url.split_once(':')?;
    if matches!(prefix, "spm" | "mpm" | "lpm") {
        return split(rest, '?')
            .0
            .is_empty()
            .then(|| (format!("{prefix}:"), rest.to_owned()));
    }
    let parts = Parts::of(url);
    let segments: Vec<_> = parts.path.split('/').collect();
    let scheme = schemes.of(prefix)?;
    let path = match segments.as_slice() {
        ["", service] | ["", service, ""] if scheme.discovery_at(prefix).is_some() && !service.contains('@') => {
            format!("/{service}/")
        }
        [""] | ["", ""] => "/".to_owned(),
        ["", _, ""] if scheme.default_database.is_some() => parts.path.to_owned(),
        _ => return None,
    };
    Some((format!("{prefix}://{}{path}", parts.authority), parts.tail()))
}

/// The URLs of other clients end with the database. A user who just deleted that would lock in another one.
fn not_a_namespace(schemes: Schemes, url: &str) -> Error {
    let prefix = Parts::of(url).prefix;
    let advice = match (prefix, schemes.of(prefix)) {
        ("lpm", _) => "write \"lpm:\", or lpm:?dir=/path to choose the folder".to_owned(),
        ("spm" | "mpm", _) => format!("write \"{prefix}:\""),
        (_, Some(scheme)) if scheme.discovery_at(prefix).is_some() => format!("write {prefix}://host/<service>/"),
        (_, Some(scheme)) => scheme
            .advice
            .namespace
            .map_or_else(|| format!("write \"{prefix}://host/\""), str::to_owned),
        (_, None) => return unknown::with_advice(schemes, url),
    };
    // They may demand TLS.
    let kept = match Parts::of(url).query.is_empty() || schemes.of(prefix).is_none() {
        true => "",
        false => "; keep the parameters",
    };
    invalid(format!(
        "a URL for locks by name must not contain an id: {advice}{kept}"
    ))
}

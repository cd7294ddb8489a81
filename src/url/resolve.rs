//! From what a user gives to a URL of ours, in its one spelling.

use super::environment::Variables;
use super::parts::{Caret, Parts, split};
use super::standard::{self, Dialect, Translation};
use super::warning::{self, Warning};
use super::{PAIR, Scheme, Target, invalid, parse, sentinel, typed, unknown_scheme};
use crate::error::{Error, Result};

/// Stands in for the id while a manager's URL is checked.
const PLACEHOLDER: &str = "NAME";

/// What a text is expected to name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// One lock, by the rules of 1.x.
    Lock,
    /// The locks of a manager: a standard URL, or one of ours without an id.
    Namespace,
    /// Whichever of the two the text looks like.
    Either,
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
pub fn variables_for(text: &str, role: Role) -> Vec<&'static str> {
    let is_postgres = match role {
        Role::Lock => false,
        Role::Namespace | Role::Either => {
            typed::trimmed(text).is_ok_and(|text| standard::scheme(text) == Some(Scheme::Pgsql))
        }
        Role::ConnectionString => true,
    };
    if is_postgres {
        standard::postgres::variables()
    } else {
        Vec::new()
    }
}

/// Reads what a user has given.
///
/// # Errors
/// `InvalidUrl`, which says what is wrong and what would be right, and contains no secret.
pub fn resolve(given: &str, role: Role, caret: Caret, variables: Variables) -> Result<Resolved> {
    let text = typed::trimmed(given)?;
    let translation = match (role, standard::scheme(text)) {
        (Role::ConnectionString, _) => standard::postgres::translate(text, Dialect::AdvisoryLock, variables)?,
        (Role::Lock, _) | (_, None) => {
            let url = typed::normalized(text, caret);
            let is_lock = role == Role::Lock || (role == Role::Either && around_id(&url).is_none());
            return if is_lock { lock(given, url) } else { namespace(&url) };
        }
        (_, Some(Scheme::Pgsql)) => {
            standard::postgres::translate(&typed::in_one_line(text), Dialect::Manager, variables)?
        }
        (_, Some(_)) => standard::redis::translate(&typed::in_one_line(text))?,
    };
    let Translation { url, warnings } = translation;
    let mut resolved = namespace(&url)?;
    resolved.warnings.extend(warnings);
    Ok(resolved)
}

fn lock(given: &str, url: String) -> Result<Resolved> {
    typed::check(&url)?;
    let parsed = parse(&url)?;
    Ok(Resolved {
        warnings: warning::of_lock(&parsed, given, &url),
        url: Url::Lock(url),
        target: parsed.target,
    })
}

fn namespace(url: &str) -> Result<Resolved> {
    let parts = Parts::of(url);
    let halves = around_id(url);
    if Scheme::of(parts.prefix).is_some() {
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
    let (before, after) = halves.ok_or_else(|| not_a_namespace(url))?;
    if matches!(parts.prefix, "spm" | "mpm") && !after.is_empty() {
        return Err(invalid(format!("\"{before}\" takes no parameters")));
    }
    let sample = format!("{before}{PLACEHOLDER}{after}");
    typed::check(&sample)?;
    let parsed = parse(&sample)?;
    if matches!(&parsed.target, Target::Remote(remote) if remote.id.starts_with(PAIR)) {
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
fn around_id(url: &str) -> Option<(String, String)> {
    let (prefix, rest) = url.split_once(':')?;
    if matches!(prefix, "spm" | "mpm" | "lpm") {
        return split(rest, '?')
            .0
            .is_empty()
            .then(|| (format!("{prefix}:"), rest.to_owned()));
    }
    let parts = Parts::of(url);
    let segments: Vec<_> = parts.path.split('/').collect();
    let path = match (Scheme::of(prefix)?, segments.as_slice()) {
        (_, ["", service] | ["", service, ""]) if prefix == sentinel::PREFIX && !service.contains('@') => {
            format!("/{service}/")
        }
        (_, [""] | ["", ""]) => "/".to_owned(),
        (Scheme::Pgsql, ["", _, ""]) => parts.path.to_owned(),
        _ => return None,
    };
    Some((format!("{prefix}://{}{path}", parts.authority), parts.tail()))
}

/// The URLs of other clients end with the database. A user who just deleted that would lock in another one.
fn not_a_namespace(url: &str) -> Error {
    let advice = match Parts::of(url).prefix {
        "rpm+pgsql" => "end the database with a slash, as in rpm+pgsql://host/app/".to_owned(),
        "rpm+redis" => "write rpm+redis://host/, or rpm+redis://host/?db=1".to_owned(),
        sentinel::PREFIX => "write rpm+redis+sentinel://host/<service>/".to_owned(),
        "lpm" => "write \"lpm:\", or lpm:?dir=/path to choose the folder".to_owned(),
        prefix @ ("spm" | "mpm") => format!("write \"{prefix}:\""),
        prefix if Scheme::of(prefix).is_some() => format!("write \"{prefix}://host/\""),
        _ => return unknown_scheme(url),
    };
    invalid(format!("a URL for locks by name must not contain an id: {advice}"))
}

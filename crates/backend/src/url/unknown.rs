//! The errors for a text that begins with no known scheme.

use super::{Scheme, Schemes, invalid, mask, typed};
use ipc_mutex_core::error::Error;

const NO_LOCK: &str = "this URL names a server, not a lock";
const QUOTED: &str = "the URL begins with a quote: remove it";

/// The error for a `Mutex`. Its message is that of 1.x, and its cause has the advice.
pub(super) fn for_mutex(schemes: Schemes, text: &str) -> Error {
    let error = invalid(format!("unknown implementation strategy \"{}\"", shown(text)));
    if schemes.standard_of(text).is_some() {
        return error.because(format!(
            "{NO_LOCK}: give the option name (--name), or use a LockManager"
        ));
    }
    if is_quoted(text) {
        return error.because(QUOTED);
    }
    if let Some(advice) = other_syntax(text) {
        return error.because(advice);
    }
    let hint = match meant(schemes, text) {
        Some((_, meant)) => format!("did you mean {meant}? "),
        None if asks_for_tls(schemes, text) => format!("for TLS, {}; ", add_tls(text)),
        None => String::new(),
    };
    let (ours, standard) = (ours(schemes), standard(schemes));
    error.because(format!(
        "{hint}a URL begins with spm:, mpm:, lpm:, {ours}; for locks by name also with {standard}"
    ))
}

fn add_tls(text: &str) -> &'static str {
    match text.contains('?') {
        true => "add &tls=true",
        false => "add ?tls=true",
    }
}

/// The error for a manager or the command line. The message itself says what to write.
pub(super) fn with_advice(schemes: Schemes, text: &str) -> Error {
    let url = shown(text);
    if schemes.standard_of(text).is_some() {
        return invalid(format!("{NO_LOCK}: add --name <name>"));
    }
    if is_quoted(text) {
        return invalid(QUOTED);
    }
    if let Some(advice) = other_syntax(text) {
        return invalid(advice);
    }
    if text.is_empty() {
        return invalid("the URL is empty: write one such as redis://localhost or postgres://localhost/app")
            .because("if it comes from an environment variable, that variable is empty");
    }
    if let Some((scheme, meant)) = meant(schemes, text) {
        let standard = scheme.standard.as_ref().filter(|_| meant.starts_with("rpm+"));
        // The user's prefix may ask for TLS, as `rediss` does. So the advice keeps that prefix if it is one of the store's standard prefixes.
        let tried = tried_prefix(text);
        let meant = standard
            .and_then(|standard| (standard.prefixes.iter().find(|&&prefix| prefix == tried)).or(standard.shown.first()))
            .map_or(meant.to_owned(), |prefix| format!("{prefix}://"));
        return invalid(format!("unknown scheme in URL \"{url}\": begin it with {meant}"));
    }
    let fault = if text.contains("://") { "unknown" } else { "missing" };
    let examples = match asks_for_tls(schemes, text) {
        true => format!("one such as rediss://, or with another and {}", add_tls(text)),
        false => "one such as redis://, postgres:// or lpm:".to_owned(),
    };
    invalid(format!("{fault} scheme in URL \"{url}\": begin it with {examples}")).because(format!(
        "a URL begins with spm:, mpm:, lpm:, {}, or with {}",
        standard(schemes),
        ours(schemes)
    ))
}

/// Advice for a connection string that is no URL. It quotes nothing, as a password may stand anywhere.
fn other_syntax(text: &str) -> Option<&'static str> {
    let text = text.to_ascii_lowercase();
    if text.starts_with("jdbc:") {
        return Some("this is a URL of JDBC: remove \"jdbc:\", and write <user>:<password>@ before the host");
    }
    let (first, _) = text.split_once('=').filter(|(first, _)| !first.contains(['/', '?']))?;
    let is_key = |keys: &str| keys.split(',').any(|key| key == first.trim());
    if first.contains(',') {
        Some(
            "this is a connection string of Azure or StackExchange.Redis: write rediss://:<password>@<host>:<port>, or redis:// without ssl=True",
        )
    } else if text.contains(';') && is_key("server,host,data source,database,user id,username,uid") {
        Some(
            "this is a connection string of Azure or .NET: write postgres:// or mysql://, then <user>:<password>@<host>/<database>?sslmode=require",
        )
    } else if is_key("host,hostaddr,port,dbname,user,password,sslmode,service") {
        Some(
            "these are key=value pairs of libpq: write postgres://<user>:<password>@<host>/<dbname>, with sslmode and the other pairs as parameters",
        )
    } else {
        None
    }
}

/// The prefix that the user wrote, in lower case and without `rpm+`.
fn tried_prefix(text: &str) -> String {
    let prefix = text.split_once(':').unwrap_or_default().0.to_ascii_lowercase();
    prefix.trim_start_matches("rpm+").to_owned()
}

/// Whether an unknown scheme is one such as `https`, `etcds` or `redis+tls`.
fn asks_for_tls(schemes: Schemes, text: &str) -> bool {
    let mut known = schemes
        .iter()
        .flat_map(|scheme| scheme.advice.meant)
        .flat_map(|(tried, _)| *tried);
    let prefix = tried_prefix(text);
    text.contains("://")
        && (["tls", "ssl", "https", "grpcs"]
            .iter()
            .any(|word| prefix.contains(word))
            || known.any(|&plain| prefix.starts_with(&format!("{plain}s"))))
}

fn shown(text: &str) -> String {
    mask::shorten(&mask(text))
}

fn is_quoted(text: &str) -> bool {
    text.starts_with(typed::QUOTES.map(|(open, _)| open))
}

fn ours(schemes: Schemes) -> String {
    choice(schemes.iter().map(|scheme| scheme.prefix))
}

fn standard(schemes: Schemes) -> String {
    choice(schemes.standards().flat_map(|standard| standard.shown).copied())
}

/// `a://, b:// or c://`
fn choice(prefixes: impl Iterator<Item = &'static str>) -> String {
    let list = prefixes
        .map(|prefix| format!("{prefix}://"))
        .collect::<Vec<_>>()
        .join(", ");
    match list.rsplit_once(", ") {
        Some((others, last)) => format!("{others} or {last}"),
        None => list,
    }
}

/// If `text` has a prefix that people try for some store: that store's scheme, and what to write instead.
fn meant(schemes: Schemes, text: &str) -> Option<(&'static Scheme, &'static str)> {
    let (prefix, rest) = (tried_prefix(text), text.split_once(':')?.1);
    schemes
        .iter()
        .filter(|scheme| !scheme.needs_host || rest.starts_with("//"))
        .flat_map(|scheme| scheme.advice.meant.iter().map(move |advice| (scheme, advice)))
        .find_map(|(scheme, (tried, meant))| tried.contains(&prefix.as_str()).then_some((scheme, *meant)))
}

//! Parameters about TLS and authentication, as other clients spell them. A demand for protection is obeyed or refused, never ignored.

use super::{Scheme, vocabulary};
use crate::options::Tls;

/// The values of `sslmode`, for messages.
pub const SSL_MODES: &str = "disable, allow, prefer, require, verify-ca, verify-full, no-verify";

/// What `sslmode` means: the same as in node-postgres, except that `allow` and `prefer` accept a server without TLS unless a CA is named.
pub fn ssl_mode(mode: &str, has_ca: bool) -> Option<Tls> {
    match mode {
        "disable" => Some(Tls::Off),
        "allow" | "prefer" if !has_ca => Some(Tls::Prefer),
        "allow" | "prefer" | "require" | "verify-ca" | "verify-full" => Some(Tls::Verify),
        "no-verify" => Some(Tls::Insecure),
        _ => None,
    }
}

/// The value of Prisma's `sslaccept` that turns verification off.
pub const ACCEPT_INVALID: &str = "accept_invalid_certs";

/// What [`ACCEPT_INVALID`] makes of `tls`. A CA, or an `sslmode` that names verification, is a demand for protection and wins.
pub fn accepting_invalid(tls: Tls, mode: Option<&str>, has_ca: bool) -> Tls {
    match tls {
        Tls::Verify if !has_ca && !mode.is_some_and(|mode| mode.starts_with("verify")) => Tls::Insecure,
        tls => tls,
    }
}

/// The TLS mode for a value of the parameter `ssl`.
pub fn ssl(value: &str) -> Option<Tls> {
    match switch(value) {
        Some(true) => Some(Tls::Verify),
        Some(false) => Some(Tls::Off),
        None => (value == "no-verify").then_some(Tls::Insecure),
    }
}

fn switch(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "1" | "on" | "yes" | "require" | "required" | "cert_required" | "strict" => Some(true),
        "false" | "0" | "off" | "no" | "disable" | "disabled" | "none" | "cert_none" | "accept_invalid_certs" => {
            Some(false)
        }
        _ => None,
    }
}

/// What becomes of a parameter that is not ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The connection is what the parameter asks for.
    Met,
    /// The parameter demands no protection. It is ignored with a warning.
    Ignored,
    /// The parameter demands a protection that the connection lacks. The text advises what to write instead.
    Refused(&'static str),
}

/// Judges a parameter that is not ours, for a connection that is protected by `tls`.
pub fn judge(scheme: &Scheme, name: &str, value: &str, tls: Tls) -> Verdict {
    if !vocabulary::is_about_protection(name) {
        return Verdict::Ignored;
    }
    let is_escaped = name.starts_with("amp;");
    let name = name
        .to_ascii_lowercase()
        .replace(|char: char| !char.is_alphanumeric(), "");
    let needs = |is_met: bool| match is_met {
        true => Verdict::Met,
        false => Verdict::Refused("write tls=true in its place"),
    };
    let encryption = needs(!matches!(tls, Tls::Off | Tls::Prefer));
    let verification = needs(tls == Tls::Verify);
    let Some(advice) = advice(scheme, &name) else {
        return Verdict::Ignored;
    };
    // HTML and XML write "&" as "&amp;", which turns `tls` into `amp;tls`. The usual advice would have the user remove a demand that we can obey.
    let advice = if is_escaped { ESCAPED_SEPARATOR } else { advice };
    let is_negated = contains_any(&name, "insecure skip disable invalid nossl notls noverif trustserver");
    match (name.as_str(), value, switch(value).map(|is_on| is_on != is_negated)) {
        ("gsslib" | "krbsrvname" | "sslcompression" | "sslsni" | "sslmaxprotocolversion", ..)
        | ("gssencmode" | "gssdelegation" | "sslcertmode" | "requiressl", "disable" | "allow" | "prefer" | "0", _)
        | ("sslnegotiation", "postgres", _)
        | ("sslminprotocolversion", "TLSv1" | "TLSv1.1" | "TLSv1.2", _) => Verdict::Met,
        ("sslaccept", ACCEPT_INVALID, _) if matches!(tls, Tls::Insecure | Tls::Prefer) => Verdict::Met,
        // libpq's `require_auth=none` forbids sending a password.
        ("requireauth", ..) => Verdict::Refused(advice),
        (_, "allow" | "prefer", _) | (_, _, Some(false)) | ("scheme", "http", _) => Verdict::Ignored,
        (
            "ssl" | "sslmode" | "tls" | "usessl" | "usetls" | "requiressl" | "secure" | "encrypt" | "https",
            _,
            Some(true),
        )
        | ("ssl" | "sslmode", "no-verify", _)
        | ("sslnegotiation", "direct", _)
        | ("scheme", "https", _) => encryption,
        ("sslmode", "verify-ca", _) if tls == Tls::Chain => Verdict::Met,
        ("sslmode", "verify-ca" | "verify-full", _) => verification,
        (_, _, Some(true)) if is_negated || contains_any(&name, VERIFICATION) => verification,
        _ => Verdict::Refused(advice),
    }
}

const ESCAPED_SEPARATOR: &str = "it follows \"&amp;\"; write \"&\" between the parameters";

/// Parts of the names that turn the verification of the server on or off.
const VERIFICATION: &str = "verif unauthorized certreqs checkhostname sslaccept";

/// What to write in place of a parameter. `None`: its name does not speak of protection.
fn advice(scheme: &Scheme, name: &str) -> Option<&'static str> {
    let has = |words| contains_any(name, words);
    Some(if has("sslpassword passphrase keypass") {
        "decrypt the key with `openssl pkey`, and remove the parameter"
    } else if has("crl cipher gss krb kerb psk channelbinding requirepeer requireauth certmode servername")
        || (has("ssl tls") && has("version protocol"))
        || name == "sni"
    {
        "it is not supported; remove it if you can do without"
    } else if has(VERIFICATION) {
        "remove it; tls=true verifies the server, tls=insecure does not"
    } else if has("rootcert rootca cacert cafile capath cabundle sslca tlsca authority trust") || name == "ca" {
        "write ca=<PEM file> in its place"
    } else if has("cert crt x509 keystore jks pem pfx p12 pkcs keyfile sslidentity") {
        CLIENT_FILES
    } else if has("ssl tls https secur encrypt peer") || name == "scheme" {
        "remove it; the parameters for TLS are tls, ca, crt and key"
    } else if has("user pass pwd auth token secret credential login apikey sasl") {
        (scheme.advice.login)(name)
    } else if name.ends_with("key") {
        CLIENT_FILES
    } else {
        return None;
    })
}

const CLIENT_FILES: &str = "remove it; a client's certificate is crt=<PEM file>&key=<PEM file>";

fn contains_any(name: &str, words: &str) -> bool {
    words.split(' ').any(|word| name.contains(word))
}

//! `[<user>[:<password>]@]<host>[:<port>][,<host>[:<port>]...]`

use super::scheme::{Socket, User};
use super::{Address, Scheme, decode, refusal};
use crate::options::Credentials;
use crate::secret::Secret;
use ipc_mutex_core::error::Result;
use std::net::Ipv6Addr;

/// The id in the example URLs of a scheme's advice.
pub(super) const EXAMPLE_ID: &str = "foo";

/// Credentials and addresses. Messages quote nothing: without an `@`, what looks like host and port may be user and
/// password.
pub(super) fn read(
    scheme: &Scheme,
    text: &str,
    default_port: u16,
    example_id: &str,
) -> Result<(Credentials, Vec<Address>)> {
    if text.is_empty() && !scheme.needs_host {
        return Ok(Default::default());
    }
    let (userinfo, hosts) = match text.rsplit_once('@') {
        Some((userinfo, hosts)) => (Some(userinfo), hosts),
        None => (None, text),
    };
    let credentials = match userinfo {
        Some(userinfo) => credentials(scheme, userinfo)?,
        None => Credentials::default(),
    };
    Ok((credentials, addresses(scheme, hosts, default_port, example_id)?))
}

/// Whether the rest of a password with a slash stands in `behind`: it would be shown as the lock's name. `x:12/hunter2@host/foo` has the form of
/// host, port and path, and so has `x:p@ss/hunter2@host/foo`; of `x:/hunter2@host/foo`, `new URL()` makes `x/hunter2@host/foo`. The server's usual
/// port is taken for one, and so is any behind a password.
pub(super) fn is_cut_password(scheme: &Scheme, authority: &str, behind: &str) -> bool {
    let Some((_, after)) = behind.rsplit_once('@') else {
        return false;
    };
    let host = authority.rsplit([']', '@']).next().unwrap_or_default();
    if let Some((userinfo, _)) = authority.rsplit_once('@') {
        return userinfo.contains(':') && !host.trim_end_matches(':').contains(':') && after.contains('/');
    }
    // What stands in the place of the user for Redis and Consul.
    let first = authority.split(':').next().unwrap_or_default();
    let is_placeholder = first == "x";
    !authority.ends_with(&format!(":{}", scheme.default_port))
        && (is_placeholder || host.ends_with(':') || after.contains('/') && may_be_user(scheme, first))
}

/// Whether the start of an authority may be a user instead of a host. Users of PostgreSQL and etcd can have dots.
fn may_be_user(scheme: &Scheme, text: &str) -> bool {
    let is_address = text == "localhost" || text.starts_with('[') || text.parse::<std::net::Ipv4Addr>().is_ok();
    !is_address && (scheme.user == User::Named || !text.contains('.'))
}

/// Redis and Consul know no user here: 1.x ignored what stands before the colon, and people write `x:`.
fn credentials(scheme: &Scheme, userinfo: &str) -> Result<Credentials> {
    let (user, password) = userinfo.split_once(':').unwrap_or((userinfo, ""));
    let has_ignored_user = scheme.user == User::InParameter && !matches!(user, "" | "x" | "default");
    let user = match scheme.user {
        User::Placeholder | User::InParameter => None,
        User::Named => Some(decode(user, "user")?),
    };
    let password = decode(password, "password")?;
    Ok(Credentials {
        user: user.filter(|user| !user.is_empty()),
        password: (!password.is_empty()).then(|| Secret::new(password)),
        provider: None,
        has_ignored_user,
    })
}

fn addresses(scheme: &Scheme, hosts: &str, default_port: u16, example_id: &str) -> Result<Vec<Address>> {
    if hosts.is_empty() {
        let example = scheme.advice.example.map_or_else(
            || format!("{}://localhost/{example_id}", scheme.prefix),
            |example| example.replace(EXAMPLE_ID, example_id),
        );
        return Err(refusal::in_url(
            "missing host",
            &format!(": expected for example {example}"),
        ));
    }
    if hosts.contains(',') && !scheme.takes_host_list {
        return Err(refusal::of_part(
            "host",
            &format!("{} takes one host, not a list", scheme.prefix),
        ));
    }
    hosts
        .split(',')
        .map(|host| address(scheme, host, default_port))
        .collect()
}

fn address(scheme: &Scheme, text: &str, default_port: u16) -> Result<Address> {
    // A Unix socket, or its folder, as libpq has it in its URLs: "%2Fvar%2Frun%2Fpostgresql".
    let socket;
    let (host, port) = match text.strip_prefix('[').map(|inner| inner.split_once(']')) {
        Some(Some((host, after))) if host.parse::<Ipv6Addr>().is_ok() => {
            let port = if after.is_empty() {
                Some("")
            } else {
                after.strip_prefix(':')
            };
            (Some(host), port)
        }
        Some(_) => (None, Some("")),
        None => {
            let (host, port) = text.split_once(':').unwrap_or((text, ""));
            if scheme.socket != Socket::Unsupported
                && host.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("%2f"))
            {
                socket = decode(host, "host")?;
                (Some(socket.as_str()), Some(port))
            } else {
                (is_name(host).then_some(host), Some(port))
            }
        }
    };
    let Some(host) = host else {
        return Err(refusal::of_part(
            "host",
            "expected a name, an IPv4 address or an IPv6 address in brackets, for example localhost or [::1]",
        ));
    };
    let is_socket = host.starts_with('/') && scheme.socket == Socket::File;
    let port = match port {
        Some("") if is_socket => 0,
        Some(_) if is_socket => return Err(refusal::of_part("port", "the Unix socket of this server has none")),
        Some("") => default_port,
        port => port.and_then(number).ok_or_else(|| {
            refusal::of_part(
                "port",
                "expected a number from 1 to 65535 \
                 (in user and password, write \"@\", \":\", \"/\", \"?\" and \"#\" percent-encoded)",
            )
        })?,
    };
    Ok(Address {
        host: host.to_owned(),
        port,
    })
}

/// Underscores are no part of a host name's grammar, but container networks use them.
fn is_name(host: &str) -> bool {
    let ordinary = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    !host.is_empty() && host.len() <= 253 && host.bytes().all(ordinary)
}

pub fn number(port: &str) -> Option<u16> {
    let digits = port.bytes().all(|byte| byte.is_ascii_digit());
    port.parse().ok().filter(|&port: &u16| digits && port > 0)
}

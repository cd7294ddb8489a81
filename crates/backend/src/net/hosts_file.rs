//! Host names ignore case, but musl compares them with the entries of `/etc/hosts` byte by byte.

use std::net::IpAddr;
use std::{fs, io};
use tokio::task::spawn_blocking;

/// The spelling of `host` with which the C library finds its entry in `/etc/hosts`. Without an entry, `host` itself.
pub async fn spelling(host: String) -> io::Result<String> {
    if !cfg!(target_env = "musl") || host.parse::<IpAddr>().is_ok() {
        return Ok(host);
    }
    let read = move || {
        let file = fs::read("/etc/hosts").unwrap_or_default();
        spelling_in(&String::from_utf8_lossy(&file), &host).to_owned()
    };
    Ok(spawn_blocking(read).await?)
}

/// An entry with the very same spelling wins.
fn spelling_in<'a>(file: &'a str, host: &'a str) -> &'a str {
    let entries = file.lines().filter_map(|line| line.split('#').next());
    let names = entries.flat_map(|entry| entry.split_ascii_whitespace().skip(1));
    let matches = names.filter(|name| name.eq_ignore_ascii_case(host));
    matches.min_by_key(|name| *name != host).unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_takes_the_spelling_of_its_entry() {
        let file = "# 10.0.0.1 old\n10.0.0.2\tcache Queue # note\n10.0.0.3 db\n10.0.0.4 DB\n";
        let hosts = ["CACHE", "queue", "DB", "Db", "OLD", "NOTE", "Other"];
        let wanted = ["cache", "Queue", "DB", "db", "OLD", "NOTE", "Other"];
        assert_eq!(hosts.map(|host| spelling_in(file, host)), wanted);
    }
}

//! The URLs of MySQL and MariaDB.

mod standard;

use super::options::Options;
use ipc_mutex_backend::options::Span;
use ipc_mutex_backend::url::invalid;
use ipc_mutex_backend::url::query::Query;
use ipc_mutex_backend::url::scheme::{Advice, Scheme, Socket, Standard};
use ipc_mutex_core::error::Result;

/// Each renewal is a commit.
const TTL: Span = Span::from_ms(1_000, Span::DAY_MS);

pub static SCHEME: Scheme = Scheme {
    socket: Socket::File,
    // No database exists everywhere. Without one in the path, `table` must name it.
    default_database: Some(""),
    has_ssl_modes: true,
    parameters: &["table", "idle_timeout"],
    read_parameter: |query, _, value| read_table(query, value),
    standard: Some(Standard {
        prefixes: &["mysql", "mariadb"],
        shown: &["mysql"],
        variables: Vec::new,
        translate: |text, _| standard::translate(text),
        connection_string: None,
    }),
    advice: Advice {
        meant: &[(&["mysql", "mysql2", "mariadb"], "rpm+mysql://")],
        example: Some("rpm+mysql://localhost/app/foo"),
        namespace: Some("end the database with a slash, as in rpm+mysql://host/app/"),
        ..Advice::GENERAL
    },
    ..Scheme::plain("MySQL", "rpm+mysql", 3306, TTL)
};

fn read_table(query: &mut Query, value: String) -> Result<()> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    let is_name = |part: &str| (1..=64).contains(&part.len()) && part.bytes().all(is_plain);
    // `table=true` is meant as a switch, and would part this process from the others.
    if !value.splitn(2, '.').all(is_name) || matches!(value.as_str(), "true" | "false") {
        return Err(invalid(
            "invalid parameter table in URL: expected <table> or <database>.<table>, in letters, digits, _ and -",
        ));
    }
    query.options.own.change(|own: &mut Options| {
        own.table = value.into();
        Ok(())
    })
}

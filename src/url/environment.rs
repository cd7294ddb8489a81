//! What PostgreSQL's environment variables add to a URL.

use super::{Server, protection};
use crate::options::Tls;
use crate::secret::Secret;
use std::mem::take;

/// Environment variables as `NAME=value`, separated by NUL. They come from `process.env`, which is not the environment of the process in a worker
/// thread or under Bun.
#[derive(Clone, Copy)]
pub struct Variables<'a>(pub &'a str);

impl Variables<'_> {
    /// An empty variable counts as not set.
    pub(super) fn get(self, name: &str) -> Option<String> {
        let mut values = self
            .0
            .split('\0')
            .filter_map(|each| each.strip_prefix(name)?.strip_prefix('='));
        values.find(|value| !value.is_empty()).map(str::to_owned)
    }
}

impl Server {
    /// Fills in what the URL has left open from [`Variables`], as node-postgres does.
    pub fn complete(&mut self, variables: &str) {
        let variable = |name: &str| Variables(variables).get(name);
        let Self {
            credentials, options, ..
        } = self;
        credentials.user = credentials.user.take().or_else(|| variable("PGUSER"));
        credentials.password = credentials
            .password
            .take()
            .or_else(|| variable("PGPASSWORD").map(Secret::new));
        let is_open = !take(&mut options.is_tls_chosen);
        if let Some(mode) = variable("PGSSLMODE").filter(|mode| is_open && mode != "disable") {
            // A value that is not known asks for all there is.
            options.tls = protection::ssl_mode(&mode, variable("PGSSLROOTCERT").is_some()).unwrap_or(Tls::Verify);
            options.ca = variable("PGSSLROOTCERT").filter(|ca| ca != "system").map(Into::into);
            options.crt = variable("PGSSLCERT").map(Into::into);
            options.key = variable("PGSSLKEY").map(Into::into);
        }
    }
}

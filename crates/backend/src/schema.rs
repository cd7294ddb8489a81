//! The SQL that an operator runs for a store's table. Errors and `ipc-mutex schema` show it.

use crate::options::Credentials;

/// What a user does with a table of locks. A refusal advises no wider `GRANT`, because a monitor that may write could take or end any lock.
#[derive(Clone, Copy)]
pub enum Rights {
    Read,
    Write,
}

impl Rights {
    /// What to advise after a statement that needs `self` was denied. A client that takes locks will write, even if this statement only reads.
    pub fn advised(self, only_looks: bool) -> Self {
        if only_looks { self } else { Self::Write }
    }

    /// The privileges of a `GRANT`.
    pub fn privileges(self) -> &'static str {
        match self {
            Self::Read => "SELECT",
            Self::Write => "SELECT, INSERT, UPDATE, DELETE",
        }
    }
}

/// The statements that create a table and grant its use. They have no closing semicolon.
pub struct Schema {
    /// What to know before running the statements, line by line.
    pub notes: &'static [&'static str],
    /// The statements that create the table. They do nothing if the table exists.
    pub definitions: Vec<String>,
    /// The `GRANT` statements, each without its `TO <user>`.
    pub grants: Vec<String>,
    /// The user who receives the grants, already quoted. See [`grantee`].
    pub grantee: Option<String>,
}

impl Schema {
    /// All statements, for a message.
    pub fn in_one_line(&self) -> String {
        format!("{}; {}", self.definitions.join("; "), self.grants_in_one_line())
    }

    pub fn grants_in_one_line(&self) -> String {
        Vec::from_iter(self.whole_grants()).join("; ")
    }

    /// The text of a migration file. It must run unedited, so the grants are commented out if the user is unknown.
    pub fn script(&self) -> String {
        let sign = if self.grantee.is_some() { "" } else { "-- " };
        let notes = self.notes.iter().map(|note| format!("-- {note}\n"));
        let definitions = self.definitions.iter().map(|each| format!("{each};\n"));
        let grants = self.whole_grants().map(|each| format!("{sign}{each};\n"));
        notes.chain(definitions).chain(grants).collect()
    }

    fn whole_grants(&self) -> impl Iterator<Item = String> {
        let grantee = self.grantee.as_deref().unwrap_or("<user>");
        self.grants.iter().map(move |grant| format!("{grant} TO {grantee}"))
    }
}

/// The URL's user between two `quote`s. `None` if the option `credentials` is a function, which may name another user, or if the name has control
/// characters, which a terminal would act on.
pub fn grantee(credentials: &Credentials, quote: &str) -> Option<String> {
    let is_shown = |user: &&str| credentials.provider.is_none() && !user.contains(char::is_control);
    let user = credentials.user.as_deref().filter(is_shown)?;
    Some(format!("{quote}{}{quote}", user.replace(quote, &quote.repeat(2))))
}

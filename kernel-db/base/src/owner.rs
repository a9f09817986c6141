//! The names that stand for `dbos` on a cluster without logins.
//!
//! psql takes the Unix user's name as the role and as the database, and many tools connect as
//! `postgres` to the database `postgres`. Both work unless a role or a database has that name.

use std::sync::OnceLock;

static UNIX_NAME: OnceLock<String> = OnceLock::new();

/// Records the name of the Unix user that runs this node.
pub fn install_unix_name(name: String) {
    UNIX_NAME.get_or_init(|| name);
}

/// True for `postgres`, and for the name of the node's Unix user.
pub fn is_alias(name: &str) -> bool {
    name == "postgres" || UNIX_NAME.get().is_some_and(|unix_name| unix_name == name)
}

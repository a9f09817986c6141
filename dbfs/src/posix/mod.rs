//! A user's tree as a POSIX file system: inodes by number, with modes, owners, links and locks.
//!
//! [`Volume`] works on the same rows as [`Tree`], through the procedures of the schema `fs`. A
//! [`Session`] registers a client that keeps files open or locks them.
//!
//! Errors have the SQLSTATEs of [`Tree`], or `FSnnn` for the Linux error number `nnn`.

mod check;
mod content;
mod entries;
mod inode;
mod lock;
pub mod name;
mod restore;
mod session;
mod space;
mod waiting;

use std::sync::Arc;

use dbos_client::{Error, Params, Result, Row, ServerKind, ToSql, first_field};

use crate::Tree;
pub use check::{Problem, check};
pub use content::{Content, FILE_SIZE_MAX, Write, WriteEffects};
pub use entries::{NewInode, Rename};
pub use inode::{Changes, Inode, ROOT};
pub use lock::{Conflict, Lock};
pub use session::{Handle, Session};
pub use space::Space;

/// A user's tree, now or at an earlier moment. Clones share the client.
#[derive(Clone, Debug)]
pub struct Volume {
    tree: Tree,
    /// The `AS OF SYSTEM TIME` clause of every read, or nothing.
    as_of: String,
    is_read_only: bool,
    lookups: Arc<inode::Lookups>,
    waiting: Option<waiting::Waiting>,
}

impl Volume {
    pub fn new(tree: Tree) -> Self {
        Self::reading(tree, String::new())
    }

    fn reading(tree: Tree, as_of: String) -> Self {
        let lookups = Arc::new(inode::Lookups::new(&as_of));
        Self {
            tree,
            is_read_only: !as_of.is_empty(),
            as_of,
            lookups,
            waiting: None,
        }
    }

    /// The same tree at an earlier moment, for reading. `time` is a commit stamp, a negative
    /// interval such as `-10s`, or a timestamp.
    pub async fn as_of(&self, time: &str) -> Result<Self> {
        if self.tree.client.kind() != ServerKind::KernelDb {
            return Err(Error::request("PostgreSQL keeps no earlier versions")
                .sqlstate_is(sqlstate::FEATURE_NOT_SUPPORTED));
        }
        let stamp = match time.parse::<u64>() {
            Ok(stamp) => stamp.to_string(),
            Err(_) => {
                let moment = match time.starts_with('-') {
                    true => "now() + $1::text::interval",
                    false => "$1::text::timestamptz",
                };
                let sql = format!("SELECT (extract(epoch FROM {moment}) * 1000000)::int8");
                first_field::<i64>(&self.tree.client.read_all(&sql, &[&time]).await?)?.to_string()
            }
        };
        let past = Self::reading(self.tree.clone(), format!("AS OF SYSTEM TIME {stamp}"));
        // The server refuses a moment that is in the future or outside the history window.
        past.lookup("/", "/").await?;
        Ok(past)
    }

    /// The same tree for a role that may not write it.
    #[must_use]
    pub fn read_only(mut self) -> Self {
        self.is_read_only = true;
        self
    }

    /// True after [`Volume::read_only`], and for an earlier moment.
    pub fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// The commit stamp of an earlier moment.
    pub fn stamp(&self) -> Option<u64> {
        self.as_of.rsplit(' ').next()?.parse().ok()
    }

    pub fn is_past(&self) -> bool {
        !self.as_of.is_empty()
    }

    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Calls `fs.PROCEDURE` with the home, the user and `args`.
    async fn call(&self, procedure: &str, args: Params<'_>) -> Result<Vec<Row>> {
        if self.is_past() {
            return Err(Error::request("an earlier moment is read-only")
                .sqlstate_is(sqlstate::READ_ONLY_FILE_SYSTEM));
        } else if self.is_read_only {
            let message = "permission denied: the tree is shared only for reading";
            return Err(Error::request(message).sqlstate_is(sqlstate::INSUFFICIENT_PRIVILEGE));
        }
        let sql = call_text(procedure, args.len());
        self.send(&sql, &self.with_owner(args)).await
    }

    /// Runs a query whose first parameters are the home and the user.
    async fn query(&self, sql: &str, args: Params<'_>) -> Result<Vec<Row>> {
        let params = self.with_owner(args);
        self.retrying(|| self.tree.read_home(sql, &params)).await
    }

    fn with_owner<'a>(&'a self, args: Params<'a>) -> Vec<&'a (dyn ToSql + Sync)> {
        let mut all: Vec<&(dyn ToSql + Sync)> = vec![&self.tree.home, &self.tree.user];
        all.extend_from_slice(args);
        all
    }
}

fn call_text(procedure: &str, args: usize) -> String {
    let rest: String = (3..args + 3).map(|n| format!(", ${n}")).collect();
    format!("SELECT * FROM fs.{procedure}($1, $2{rest})")
}

/// A fresh random number for an inode or a mount. It is never [`ROOT`].
pub fn fresh_number() -> i64 {
    crate::tree::fresh_id()
}

//! A user's tree as a POSIX file system: inodes by number, with modes, owners, links and locks.
//!
//! [`Volume`] works on the same rows as [`Tree`], through the procedures of the schema `fs`. A
//! [`Session`] registers a client that keeps files open or locks them.
//!
//! Errors have the SQLSTATEs of [`Tree`], or `FSnnn` for the Linux error number `nnn`.

mod batch;
mod buffered_changes;
mod check;
mod content;
mod delegation;
mod direct;
mod entries;
mod history;
mod inode;
mod leases;
mod lock;
pub mod name;
mod past;
mod private;
mod restore;
mod session;
mod space;
mod waiting;
mod watch;

use std::sync::Arc;

use dbos_client::{Error, Params, Result, Row, ServerKind, ToSql};

use crate::Tree;
pub use batch::{NameChange, Unstored};
pub use buffered_changes::BufferedChanges;
pub use check::{Problem, check};
pub(crate) use content::check_size;
pub use content::{Content, FILE_SIZE_MAX, Write, WriteEffects};
pub use direct::{BlockClaim, Extension, Mark, end_idle_claims};
pub use entries::{NewInode, Rename};
pub use history::{History, Version};
pub use inode::{Changes, Inode, ROOT};
pub use leases::LeasedDirectory;
pub use lock::{Conflict, Lock};
pub use restore::Restored;
pub use session::{Handle, Session};
pub use space::Space;
pub use watch::{EntryChange, Watcher};

/// A user's tree, now or at an earlier moment. Clones share the client.
#[derive(Clone, Debug)]
pub struct Volume {
    tree: Tree,
    /// The `AS OF SYSTEM TIME` clause of every read, or nothing.
    as_of: String,
    hold: Option<Arc<past::Hold>>,
    is_read_only: bool,
    lookups: Arc<inode::Lookups>,
    waiting: Option<waiting::Waiting>,
    keeping: Option<Arc<leases::Keeping>>,
    steps: Option<Arc<history::Steps>>,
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
            hold: None,
            lookups,
            waiting: None,
            keeping: None,
            steps: None,
        }
    }

    /// The same tree at an earlier moment, for reading. `time` is a commit stamp, a negative
    /// interval such as `-10s`, a timestamp, or a snapshot's name. The cluster keeps the moment
    /// readable while the result or a clone of it exists.
    pub async fn as_of(&self, time: &str) -> Result<Self> {
        if self.tree.client.kind() != ServerKind::KernelDb {
            return Err(Error::request("PostgreSQL keeps no earlier versions")
                .sqlstate_is(sqlstate::FEATURE_NOT_SUPPORTED));
        }
        let hold = past::Hold::take(&self.tree.client, time).await?;
        let mut past = Self::reading(
            self.tree.clone(),
            format!("AS OF SYSTEM TIME {}", hold.stamp),
        );
        past.hold = Some(Arc::new(hold));
        // The server refuses a moment that is in the future or outside the history window.
        past.lookup("/", "/").await?;
        Ok(past)
    }

    /// The same tree, over [connections that name `job`](dbos_client::Client::for_job).
    #[must_use]
    pub fn for_job(mut self, job: dbos_client::attribution::Job) -> Self {
        self.tree.client = self.tree.client.for_job(job);
        self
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
        self.hold.as_ref()?.stamp.try_into().ok()
    }

    /// False if the cluster could not keep the earlier moment, which then lasts only as long as its history.
    pub fn is_held(&self) -> bool {
        self.hold.as_ref().is_none_or(|hold| hold.is_held)
    }

    /// Ends the hold on an earlier moment, for a process that is about to exit.
    pub async fn release(self) {
        if let Some(hold) = &self.hold {
            hold.release(&self.tree.client).await;
        }
    }

    pub fn is_past(&self) -> bool {
        !self.as_of.is_empty()
    }

    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Calls `fs.PROCEDURE` with the home, the user and `args`.
    async fn call(&self, procedure: &str, args: Params<'_>) -> Result<Vec<Row>> {
        self.change(&call_text(procedure, args.len()), args).await
    }

    /// Runs a statement that writes, and whose first parameters are the home and the user.
    async fn change(&self, sql: &str, args: Params<'_>) -> Result<Vec<Row>> {
        if self.is_past() {
            return Err(Error::request("an earlier moment is read-only")
                .sqlstate_is(sqlstate::READ_ONLY_FILE_SYSTEM));
        } else if self.is_read_only {
            let message = "permission denied: the tree is shared only for reading";
            return Err(Error::request(message).sqlstate_is(sqlstate::INSUFFICIENT_PRIVILEGE));
        }
        let mut params = self.with_owner(args);
        if let Some(steps) = &self.steps {
            let sql = history::Steps::statement(sql, params.len());
            let arguments = steps.arguments();
            params.extend(
                arguments
                    .iter()
                    .map(|argument| argument as &(dyn ToSql + Sync)),
            );
            let rows = self.send(&sql, &params).await?;
            steps.count();
            return Ok(rows);
        }
        let Some(keeping) = &self.keeping else {
            return self.send(sql, &params).await;
        };
        let sql = leases::Keeping::statement(sql, params.len());
        params.extend([&keeping.holder as &(dyn ToSql + Sync), &keeping.numbers]);
        let rows = self.send(&sql, &params).await?;
        keeping.note_time(&rows);
        Ok(rows)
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

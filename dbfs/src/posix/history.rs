//! Keeps a writer from continuing a file that has gone back. `sql/history.sql` has the checks.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use dbos_client::{Params, Result, Row, ToSql, field, first_row};

use super::{BufferedChanges, Handle, Inode, NewInode, Session, Volume, fresh_number};

/// A state of a file's content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Version {
    pub number: i64,
    pub size: i64,
}

impl Version {
    /// False if the file has gone back since `earlier`.
    pub fn follows(self, earlier: Self) -> bool {
        self == earlier || self.number > earlier.number
    }
}

impl From<&Inode> for Version {
    fn from(inode: &Inode) -> Self {
        Self {
            number: inode.version,
            size: inode.size,
        }
    }
}

/// The newest version that a client has seen of an open file. A write that is given it fails with
/// FS116 if the file has gone back, and otherwise advances it.
#[derive(Debug, Default)]
pub struct History(Mutex<Version>);

impl History {
    pub fn new(version: Version) -> Self {
        Self(Mutex::new(version))
    }

    pub fn newest(&self) -> Version {
        *self.lock()
    }

    /// Returns false, with no change, unless `version` follows the newest one.
    pub fn advance(&self, version: Version) -> bool {
        let mut newest = self.lock();
        let follows = version.follows(*newest);
        if follows {
            *newest = version;
        }
        follows
    }

    /// Records a write over the version `old`, which has left the file with `size` bytes.
    pub(super) fn note_write(&self, old: Version, size: i64) {
        let number = old.number + 1;
        self.advance(Version { number, size });
    }

    fn lock(&self) -> MutexGuard<'_, Version> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts the transactions of a copy, in the client and in a detached inode.
#[derive(Debug)]
pub(super) struct Steps {
    mount: i64,
    counter: i64,
    done: AtomicI64,
}

impl Steps {
    /// `sql` has `count` parameters, and calls a procedure with the first two.
    pub fn statement(sql: &str, count: usize) -> String {
        let arguments = format!("${}, ${}, ${}", count + 1, count + 2, count + 3);
        let user = format!("($1, fs.count_step($1, $2, {arguments})");
        sql.replacen("($1, $2", &user, 1)
    }

    pub fn arguments(&self) -> [i64; 3] {
        [self.mount, self.counter, self.done.load(Ordering::SeqCst)]
    }

    pub fn count(&self) {
        self.done.fetch_add(1, Ordering::SeqCst);
    }
}

impl Volume {
    /// The same tree, for a copy that makes its changes one after another while the handle exists.
    /// Each change fails with FS116 if a rollback has undone an earlier one.
    pub async fn in_steps(&self, session: &Session) -> Result<(Self, Handle)> {
        let counter = NewInode {
            number: fresh_number(),
            mode: Inode::FILE | 0o600,
            ..NewInode::default()
        };
        let handle = session.hold(counter.number);
        let steps = Steps {
            mount: session.mount(),
            counter: counter.number,
            done: AtomicI64::new(0),
        };
        self.create(None, counter).await?;
        let mut volume = self.clone();
        volume.steps = Some(Arc::new(steps));
        Ok((volume, handle))
    }

    /// The versions of those files that exist, by inode number.
    pub async fn versions(&self, inodes: &[i64]) -> Result<Vec<(i64, Version)>> {
        let sql = "SELECT d.version, d.size, n FROM unnest($3::int8[]) n, LATERAL (\
                   SELECT version, size FROM directory \
                   WHERE home = $1 AND user_name = $2 AND file_id = n LIMIT 1) d";
        let rows = self.query(sql, &[&inodes]).await?;
        let entry = |row| Ok((field(row, 2)?, version_of(row)?));
        rows.iter().map(entry).collect()
    }

    /// As [`Volume::call`], unless the file `args[0]` has gone back. Returns its version before the
    /// call, and a row whose third column is the procedure's result. `changes` are stored too if that
    /// result is true.
    pub(super) async fn call_after(
        &self,
        history: &History,
        procedure: &str,
        args: Params<'_>,
        changes: Option<&BufferedChanges>,
    ) -> Result<(Version, Row)> {
        let newest = history.newest();
        let attributes = changes.map(BufferedChanges::arguments);
        let mut all: Vec<&(dyn ToSql + Sync)> = Vec::new();
        let mut add = |more: &[_]| -> String {
            let first = all.len() + 3;
            all.extend_from_slice(more);
            (first..first + more.len())
                .map(|n| format!(", ${n}"))
                .collect()
        };
        let mut call = format!("fs.{procedure}($1, $2{})", add(args));
        if let Some(attributes) = &attributes {
            let rest = add(&attributes.params());
            let set = format!("fs.set_buffered_attributes($1, $2, $3{rest})");
            call = format!("CASE WHEN {call} THEN {set} ELSE false END");
        }
        let seen = add(&[&newest.number, &newest.size]);
        let sql =
            format!("SELECT old_version, old_size, {call} FROM fs.check_history($1, $2, $3{seen})");
        let rows = self.change(&sql, &all).await?;
        let row = first_row(&rows)?;
        Ok((version_of(row)?, row.clone()))
    }
}

fn version_of(row: &Row) -> Result<Version> {
    Ok(Version {
        number: field(row, 0)?,
        size: field(row, 1)?,
    })
}

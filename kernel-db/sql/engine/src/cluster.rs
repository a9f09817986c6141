//! What only the nodes know, and how the executor asks them.

use std::sync::Arc;

use bytes::Bytes;

use crate::Value;
use crate::catalog::oid::oid_of;
use crate::catalog::{BOOTSTRAP_ROLE, denied};
use crate::exec::ExecCtx;
use crate::exec::branch::Base;
use kernel_base::branch::Branch;
use kernel_base::branch::reads::Unstored;
use kernel_base::branch::registry::Record;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::heartbeats;
use kernel_base::journal::{Action, Entry, TermIndexes};
use kernel_base::transaction::{Slot, Store};

/// One row per connection: pid, the database's `Meta::oid`, `Context::role_id`, user, application name, client address,
/// client port, the starts of the connection, its transaction and its query, the time of the last
/// change of state, the state, and the query.
pub const ACTIVITY: &str = "activity";

/// One row per lock: pid, the table's storage id, whether it covers the table, whether it is
/// exclusive, whether it is granted, since when it has been awaited, and the key of an advisory lock.
pub const LOCKS: &str = "locks";

/// One row per wait for a lock: the waiting pid and the blocking pid.
pub const BLOCKERS: &str = "blockers";

/// One row per event loop and database: the database's `Meta::oid`, its open connections, all its
/// connections, its commits, its rollbacks and its deadlocks.
pub const DATABASE_COUNTS: &str = "database counts";

/// One row per file of this node's Raft log: its number, its bytes and the time of its last write.
pub const LOG_FILES: &str = "log files";

/// One row: the highest id of a present node, or of a former one that a reachable node has met.
pub const LAST_NODE: &str = "last node";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Ends the running statement with 57014.
    Cancel,
    /// Ends the connection with 57P01.
    Terminate,
}

/// The arguments of `dbos_create_branch`.
pub struct NewBranch {
    /// Has the name, the id, the owner and the times. A stamp is that of an open branch's base.
    pub record: Record,
    pub snapshot: Option<String>,
    /// The history window covers the base at first, and the base is pinned only if the branch lasts.
    pub is_brief: bool,
}

fn no_branches() -> Error {
    Error::unsupported("a branch without a node")
}

/// The executor's view of the nodes. A call may block. On the event loop it fails with
/// `Restart::TooLong` instead, and the gateway runs the statement again on another thread.
pub trait SystemTables: Send + Sync {
    /// The rows of a relation of the schema `dbos`, or those of a name above, such as [`LOCKS`].
    fn rows(&self, table: &str) -> Result<Vec<Vec<Value>>>;

    /// Signals a connection of any node. Returns false if there is no such connection.
    fn signal(&self, pid: i32, signal: Signal) -> Result<bool>;

    /// Asks a node to restart. With `only_check`, it only checks that it could start again.
    fn restart(&self, node: i32, only_check: bool) -> Result<()>;

    /// The committed rows of all partitions, read without locks. None means that the transaction's
    /// own store is the only one.
    fn snapshot(&self) -> Result<Option<Box<dyn Store + Send>>>;

    /// As `snapshot`, at a commit stamp, and with the schema version of that time. 72000 if that is
    /// outside of the history window.
    fn snapshot_at(&self, _ts: u64) -> Result<(Box<dyn Store + Send>, u64)> {
        Err(Error::unsupported("reading the past without a node"))
    }

    /// The row of a sequence with its exact position, from its leader. None if it is gone.
    fn sequence_row(&self, _key: Bytes, _slot: Slot) -> Result<Option<Bytes>> {
        Ok(None)
    }

    /// Creates a branch outside of the transaction, and returns the stamp of its base.
    fn create_branch(&self, _new: NewBranch) -> Result<u64> {
        Err(no_branches())
    }

    fn branch_base(&self, _record: &Record) -> Result<Arc<Base>> {
        Err(no_branches())
    }

    /// Stores that a program has taken a lock in the branch, outside of the transaction.
    fn mark_locks(&self, _branch: Branch) -> Result<()> {
        Err(no_branches())
    }

    /// Asks all nodes what they have read in the branch.
    fn unstored_reads(&self, _branch: Branch) -> Result<Unstored> {
        Err(no_branches())
    }

    /// Queues the provenance events of reads. It never blocks.
    fn journal_reads(&self, entry: Entry<'_>);

    /// Changes a partition's journal, outside of the transaction.
    fn change_journal(&self, partition: u32, action: Action) -> Result<()>;

    /// Sends a request to the leader of a partition, and returns its time in microseconds. None
    /// in a database without leaders.
    fn heartbeat(&self, _partition: u32, _: heartbeats::Request) -> Result<Option<i64>> {
        Ok(None)
    }

    /// A number that changes soon after the subject does. None if this node cannot tell. It never
    /// blocks.
    fn change_mark(&self, _subject: &str) -> Result<Option<i64>> {
        Ok(None)
    }

    /// This node's index of the journals.
    fn journal_indexes(&self) -> Result<Arc<TermIndexes>> {
        Err(Error::unsupported("provenance events without a node"))
    }

    /// This node's setting `provenance_bytes_max`.
    fn journal_bytes_max(&self) -> Result<u64> {
        Err(Error::unsupported("provenance events without a node"))
    }
}

/// One partition outside of any node, as in tests.
pub struct SinglePartition;

impl SystemTables for SinglePartition {
    fn rows(&self, table: &str) -> Result<Vec<Vec<Value>>> {
        match table {
            ACTIVITY | LOCKS | BLOCKERS | DATABASE_COUNTS | LOG_FILES => Ok(Vec::new()),
            _ => Err(Error::unsupported(format!("dbos.{table} without a node"))),
        }
    }

    fn signal(&self, _: i32, _: Signal) -> Result<bool> {
        Ok(false)
    }

    fn restart(&self, _: i32, _: bool) -> Result<()> {
        Err(Error::unsupported("a restart without a node"))
    }

    fn snapshot(&self) -> Result<Option<Box<dyn Store + Send>>> {
        Ok(None)
    }

    fn journal_reads(&self, _: Entry<'_>) {}

    fn change_journal(&self, _: u32, _: Action) -> Result<()> {
        Err(Error::unsupported("provenance events without a node"))
    }
}

/// A partition's leader has no view of the nodes, so it returns the statement to the gateway.
pub fn cluster<'a>(ctx: &ExecCtx<'a>) -> Result<&'a dyn SystemTables> {
    let elsewhere = || {
        Error::restart(
            Restart::TooLong,
            "the nodes' state cannot be read in a partition",
        )
    };
    ctx.system.ok_or_else(elsewhere)
}

/// The pids of the connections to the database with this `Meta::oid`, on all reachable nodes.
pub fn backends_in(ctx: &ExecCtx<'_>, database: u32) -> Result<Vec<i32>> {
    let rows = cluster(ctx)?.rows(ACTIVITY)?;
    let pid = |row: Vec<Value>| match row[..] {
        [Value::Int4(pid), ref id, ..] if oid_of(id) == database => Some(pid),
        _ => None,
    };
    Ok(rows.into_iter().filter_map(pid).collect())
}

/// The role of the connection in a row of [`ACTIVITY`].
pub fn role_in(connection: &[Value]) -> u32 {
    let role = connection.get(2).map(oid_of);
    role.filter(|id| *id != 0).unwrap_or(BOOTSTRAP_ROLE)
}

/// Returns false if there is no such connection. 42501 unless the current role has the privileges
/// of the connection's role.
pub fn send_signal(ctx: &ExecCtx<'_>, pid: i32, signal: Signal) -> Result<bool> {
    let (catalog, role) = (ctx.catalog(), ctx.role());
    if !catalog.is_superuser_role(role) {
        let rows = cluster(ctx)?.rows(ACTIVITY)?;
        let Some(row) = rows.iter().find(|row| row[0] == Value::Int4(pid)) else {
            return Ok(false);
        };
        if catalog.is_superuser_role(role_in(row)) || !catalog.has_privileges_of(role, role_in(row))
        {
            return Err(denied(format!(
                "permission denied to signal the connection {pid}"
            )));
        }
    }
    cluster(ctx)?.signal(pid, signal)
}

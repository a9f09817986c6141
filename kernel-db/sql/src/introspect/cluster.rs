//! What only the nodes know, and the functions that ask them: sizes, locks, signals and restarts.

use super::functions::oid_of;
use super::model::{Class, object_by_oid};
use super::rows::Cell;
use super::{reg, sizes};
use crate::DataType::{self, Bool, Bytea, Int4, Int8, Name, Oid, Regclass, Text, Void};
use crate::catalog::{BOOTSTRAP_ROLE, Privileges, denied};
use crate::exec::{ExecCtx, Notice, advisory, notify};
use crate::{Value, array, provenance};
use kernel_base::error::{Error, Result};
use kernel_base::journal::{Action, Entry};
use kernel_base::transaction::{Store, TOO_LONG};

/// One row per connection: pid, the database's `Meta::oid`, `Context::role_id`, user, application name, client address,
/// client port, the starts of the connection, its transaction and its query, the time of the last
/// change of state, the state, and the query.
pub const ACTIVITY: &str = "activity";
/// One row per lock: pid, the table's storage id, whether it covers the table, whether it is
/// exclusive, whether it is granted, since when it has been awaited, and the key of an advisory lock.
pub const LOCKS: &str = "locks";
/// One row per wait for a lock: the waiting pid and the blocking pid.
pub const BLOCKERS: &str = "blockers";
/// One row: the highest id of a present node, or of a former one that a reachable node has met.
pub const LAST_NODE: &str = "last node";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Ends the running statement with 57014.
    Cancel,
    /// Ends the connection with 57P01.
    Terminate,
}

/// The executor's view of the nodes. A call may block. On the event loop it fails with `TOO_LONG`
/// instead, and the gateway runs the statement again on another thread.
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

    /// As `snapshot`, at a commit stamp. 72000 if that is outside of the history window.
    fn snapshot_at(&self, _ts: u64) -> Result<Box<dyn Store + Send>> {
        Err(Error::unsupported("reading the past without a node"))
    }

    /// Queues the provenance events of reads. It never blocks.
    fn journal_reads(&self, entry: Entry<'_>);

    /// Changes a partition's journal, outside of the transaction.
    fn change_journal(&self, partition: u32, action: Action) -> Result<()>;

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
            ACTIVITY | LOCKS | BLOCKERS => Ok(Vec::new()),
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
pub(crate) fn cluster<'a>(ctx: &ExecCtx<'a>) -> Result<&'a dyn SystemTables> {
    let elsewhere = || Error::retry(TOO_LONG, "the nodes' state cannot be read in a partition");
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

macro_rules! lookups {
    ($($variant:ident $name:literal ($($arg:ident),*) -> $ret:expr),* $(,)?) => {
        /// A built-in function that asks the nodes, or uses a sequence, a notification or a lock.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Lookup { $($variant),* }

        impl Lookup {
            const ALL: &[Self] = &[$(Self::$variant),*];

            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }

            pub fn args(self) -> &'static [DataType] {
                match self { $(Self::$variant => &[$($arg),*]),* }
            }

            pub fn returns(self) -> DataType {
                match self { $(Self::$variant => $ret),* }
            }
        }
    };
}

lookups! {
    RelationSize "pg_relation_size" (Regclass) -> Int8,
    ForkSize "pg_relation_size" (Regclass, Text) -> Int8,
    TableSize "pg_table_size" (Regclass) -> Int8,
    IndexesSize "pg_indexes_size" (Regclass) -> Int8,
    TotalSize "pg_total_relation_size" (Regclass) -> Int8,
    DatabaseSize "pg_database_size" (Name) -> Int8,
    DatabaseSizeByOid "pg_database_size" (Oid) -> Int8,
    Cancel "pg_cancel_backend" (Int4) -> Bool,
    Terminate "pg_terminate_backend" (Int4) -> Bool,
    TerminateWithin "pg_terminate_backend" (Int4, Int8) -> Bool,
    RestartNode "dbos_restart_node" (Int4) -> Void,
    CheckRestart "dbos_check_restart" (Int4) -> Void,
    LastNodeId "dbos_last_node_id" () -> Int4,
    Acknowledge "dbos_provenance_ack" (Text, Int4, Int8) -> Void,
    DropConsumer "dbos_provenance_drop_consumer" (Text) -> Void,
    NextVal "nextval" (Regclass) -> Int8,
    CurrVal "currval" (Regclass) -> Int8,
    LastVal "lastval" () -> Int8,
    SetVal "setval" (Regclass, Int8) -> Int8,
    SetValCalled "setval" (Regclass, Int8, Bool) -> Int8,
    SequenceLastValue "pg_sequence_last_value" (Regclass) -> Int8,
    SequenceValue "dbos_sequence_value" (Regclass) -> Int8,
    SequenceIsCalled "dbos_sequence_is_called" (Regclass) -> Bool,
    Blockers "pg_blocking_pids" (Int4) -> Int4.array_of(),
    Notify "pg_notify" (Text, Text) -> Void,
    Notifications "dbos_notifications" (Int8, Int8) -> Bytea,
    Lock "pg_advisory_lock" (Int8) -> Void,
    LockPair "pg_advisory_lock" (Int4, Int4) -> Void,
    LockShared "pg_advisory_lock_shared" (Int8) -> Void,
    LockSharedPair "pg_advisory_lock_shared" (Int4, Int4) -> Void,
    TryLock "pg_try_advisory_lock" (Int8) -> Bool,
    TryLockPair "pg_try_advisory_lock" (Int4, Int4) -> Bool,
    TryLockShared "pg_try_advisory_lock_shared" (Int8) -> Bool,
    TryLockSharedPair "pg_try_advisory_lock_shared" (Int4, Int4) -> Bool,
    Unlock "pg_advisory_unlock" (Int8) -> Bool,
    UnlockPair "pg_advisory_unlock" (Int4, Int4) -> Bool,
    UnlockShared "pg_advisory_unlock_shared" (Int8) -> Bool,
    UnlockSharedPair "pg_advisory_unlock_shared" (Int4, Int4) -> Bool,
    XactLock "pg_advisory_xact_lock" (Int8) -> Void,
    XactLockPair "pg_advisory_xact_lock" (Int4, Int4) -> Void,
    XactLockShared "pg_advisory_xact_lock_shared" (Int8) -> Void,
    XactLockSharedPair "pg_advisory_xact_lock_shared" (Int4, Int4) -> Void,
    TryXactLock "pg_try_advisory_xact_lock" (Int8) -> Bool,
    TryXactLockPair "pg_try_advisory_xact_lock" (Int4, Int4) -> Bool,
    TryXactLockShared "pg_try_advisory_xact_lock_shared" (Int8) -> Bool,
    TryXactLockSharedPair "pg_try_advisory_xact_lock_shared" (Int4, Int4) -> Bool,
    UnlockAll "pg_advisory_unlock_all" () -> Void,
}

impl Lookup {
    /// The overloads of a name, the preferred one first.
    pub fn named(name: &str) -> impl Iterator<Item = Self> {
        (Self::ALL.iter().copied()).filter(move |lookup| lookup.name() == name)
    }

    pub fn is_advisory(self) -> bool {
        self.name().contains("_advisory_")
    }

    /// Whether a call changes the cluster outside of its transaction.
    pub fn bypasses_transaction(self) -> bool {
        matches!(
            self,
            Self::Cancel
                | Self::Terminate
                | Self::TerminateWithin
                | Self::RestartNode
                | Self::Acknowledge
                | Self::DropConsumer
        )
    }

    pub fn is_transaction_lock(self) -> bool {
        self.name().contains("_advisory_xact_")
    }

    pub fn eval(self, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
        ctx.check_lookup(self)?;
        if self == Self::Notify {
            return notify::send(args, ctx);
        } else if args.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        let number = args.first().map_or(0, oid_of);
        let catalog = std::sync::Arc::clone(ctx.catalog());
        let (own, indexes) = match self {
            Self::Cancel => return signal(ctx, number as i32, Signal::Cancel),
            Self::Terminate | Self::TerminateWithin => {
                return signal(ctx, number as i32, Signal::Terminate);
            }
            Self::RestartNode | Self::CheckRestart if !catalog.is_superuser_role(ctx.role()) => {
                return Err(denied("must be superuser to restart a node"));
            }
            Self::RestartNode | Self::CheckRestart => {
                cluster(ctx)?.restart(number as i32, self == Self::CheckRestart)?;
                return Ok(Value::text(""));
            }
            Self::LastNodeId => {
                let mut values = cluster(ctx)?.rows(LAST_NODE)?.into_iter().flatten();
                return Ok(values.next().unwrap_or(Value::Null));
            }
            // The ring holds the notifications of all databases.
            Self::Notifications if !catalog.is_superuser_role(ctx.role()) => {
                return Err(denied("must be superuser to read all notifications"));
            }
            Self::Notifications => return notify::read(args, ctx),
            Self::Acknowledge => return provenance::acknowledge(args, ctx),
            Self::DropConsumer => return provenance::drop_consumer(args, ctx),
            Self::Blockers => return blockers(ctx, &args[0]),
            Self::DatabaseSize | Self::DatabaseSizeByOid => {
                let found = match args[0].as_str() {
                    Some(name) => catalog.database(name),
                    None => object_by_oid(&catalog, number).and_then(|o| o.as_database()),
                };
                let name = || crate::text::to_text(&args[0]).unwrap_or_default();
                let found = found.ok_or_else(|| reg::missing("3D000", "database", &name()))?;
                catalog.require_of(ctx.role(), found.secured(), Privileges::CONNECT)?;
                return Ok(sizes::database(ctx, found.meta.oid)?.value());
            }
            Self::ForkSize => match args[1].as_str() {
                Some("main") => (true, false),
                Some("fsm" | "vm" | "init") => (false, false),
                _ => return Err(Error::new("22023", "invalid fork name")),
            },
            Self::RelationSize | Self::TableSize => (true, false),
            Self::IndexesSize => (false, true),
            Self::TotalSize => (true, true),
            _ if self.is_advisory() => return advisory::call(self.name(), args, ctx),
            _ => return self.on_sequence(args, ctx),
        };
        let class = Class::by_oid(&catalog, number);
        let size = class.map(|class| sizes::relation(ctx, class.relation, own, indexes));
        Ok(size.transpose()?.value())
    }
}

/// The role of the connection in a row of [`ACTIVITY`].
pub(super) fn role_in(connection: &[Value]) -> u32 {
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

fn signal(ctx: &mut ExecCtx<'_>, pid: i32, signal: Signal) -> Result<Value> {
    let found = send_signal(ctx, pid, signal)?;
    if !found {
        ctx.notify(Notice {
            severity: "WARNING".to_string(),
            sqlstate: "01000".to_string(),
            message: format!("PID {pid} is not a client connection"),
            detail: None,
            hint: None,
        })?;
    }
    Ok(Value::Bool(found))
}

fn blockers(ctx: &ExecCtx<'_>, pid: &Value) -> Result<Value> {
    let mut pids = Vec::new();
    for row in cluster(ctx)?.rows(BLOCKERS)? {
        if let [waiting, blocking] = &row[..]
            && waiting == pid
            && !pids.contains(blocking)
        {
            pids.push(blocking.clone());
        }
    }
    array::value(Int4, pids)
}

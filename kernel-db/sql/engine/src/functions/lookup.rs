//! The built-in functions that need more than their arguments and the catalogue: sizes, signals,
//! sequences, notifications and advisory locks.

use crate::DataType::{self, Bool, Bytea, Int4, Int8, Jsonb, Name, Oid, Regclass, Text, Void};
use crate::catalog::denied;
use crate::exec::{ExecCtx, advisory, notify};
use crate::plan::Expr;
use crate::{Value, extensions};
use kernel_base::error::Result;

macro_rules! lookups {
    ($($variant:ident $name:literal ($($arg:ident),*) -> $ret:expr),* $(,)?) => {
        /// A built-in function that asks the nodes, or uses a sequence, a notification or a lock.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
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
    Heartbeat "dbos_heartbeat" (Regclass, Int8, Int8) -> DataType::Timestamptz,
    LastHeartbeat "dbos_last_heartbeat" (Regclass, Int8, Int8) -> DataType::Timestamptz,
    ChangeMark "dbos_change_mark" (Text) -> Int8,
    Acknowledge "dbos_provenance_ack" (Text, Int4, Int8) -> Void,
    DropConsumer "dbos_provenance_drop_consumer" (Text) -> Void,
    CreateBranch "dbos_create_branch" (Text) -> Int8,
    CreateBranchWith "dbos_create_branch" (Text, Jsonb) -> Int8,
    MergeBranch "dbos_merge_branch" (Text) -> Int8,
    MergeBranchWith "dbos_merge_branch" (Text, Bool) -> Int8,
    DropBranch "dbos_drop_branch" (Text) -> Void,
    CheckMerge "dbos_check_merge" (Text, Bool) -> Jsonb,
    GuardBranch "dbos_guard_branch" (Text, Bool) -> Void,
    TakeChanges "dbos_take_changes" (Text, Jsonb) -> Int8,
    ReplaceBranch "dbos_replace_branch" (Text, Text) -> Int8,
    SkipReads "dbos_skip_reads" () -> Bool,
    ReadDigest "dbos_read_digest" (Oid, Bytea) -> Int8,
    NextVal "nextval" (Regclass) -> Int8,
    CurrVal "currval" (Regclass) -> Int8,
    LastVal "lastval" () -> Int8,
    TriggerDepth "pg_trigger_depth" () -> Int4,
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
                | Self::CreateBranch
                | Self::CreateBranchWith
        )
    }

    pub fn changes_branch(self) -> bool {
        matches!(
            self,
            Self::MergeBranch
                | Self::MergeBranchWith
                | Self::DropBranch
                | Self::CheckMerge
                | Self::GuardBranch
                | Self::TakeChanges
                | Self::ReplaceBranch
        )
    }

    pub fn is_transaction_lock(self) -> bool {
        self.name().contains("_advisory_xact_")
    }

    pub fn changes_sequence(self) -> bool {
        matches!(self, Self::NextVal | Self::SetVal | Self::SetValCalled)
    }

    /// True for `nextval` of a sequence that a subquery names. Such a call takes its statement off
    /// the single-partition path only if it is reached.
    pub(crate) fn computes_sequence(self, args: &[Expr]) -> bool {
        self == Self::NextVal && args.iter().any(Expr::has_subquery)
    }

    pub fn eval(self, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
        ctx.check_lookup(self)?;
        match self {
            Self::Notify => notify::send(args, ctx),
            Self::TriggerDepth => Ok(Value::Int4(ctx.state.firing.depth)),
            _ if args.iter().any(Value::is_null) => Ok(Value::Null),
            // The ring holds the notifications of all databases.
            Self::Notifications if !ctx.catalog().is_superuser_role(ctx.role()) => {
                Err(denied("must be superuser to read all notifications"))
            }
            Self::Notifications => notify::read(args, ctx),
            _ if self.is_advisory() => advisory::call(self.name(), args, ctx),
            _ => extensions::system()?.call(self, args, ctx),
        }
    }
}

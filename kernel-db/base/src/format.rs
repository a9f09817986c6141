//! The formats that a node may write only after an upgrade has finished.
//!
//! A program writes the formats of the protocol version before its own at any time, so those need
//! no entry here. `docs/internals/upgrades.md` describes the switch.

use std::sync::atomic::{AtomicU32, Ordering};

/// The active protocol version of this process's node. 0 outside a node.
static ACTIVE: AtomicU32 = AtomicU32::new(0);

/// Tells [`Format::is_active`] the node's active protocol version.
pub fn raise_active(active: u32) {
    ACTIVE.fetch_max(active, Ordering::SeqCst);
}

/// Something stored or sent that the previous release cannot handle. Each new format is a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `Lock::session`, and a partition's record that sessions hold advisory locks.
    SessionLocks,
    /// A `ctid` with 64 bits of checksum.
    LongChecksums,
    /// `ColumnDef::has_c_collation`.
    ColumnCollations,
    /// `FunctionOptions::follows_built_in`.
    BuiltInNames,
    /// `SequenceRow::is_ceiling`, `Work::EndReservations` and `Findings::values`.
    SequenceReservations,
    /// `Database::had_roles`.
    DroppedRoles,
    /// `Quotas::statement_timeout`.
    TimeoutQuotas,
    /// `Stage::amendments`: the rows that a rollback keeps.
    RollbackAmendments,
    /// `Table::irreversible`.
    IrreversibleTables,
    /// `Table::transient`.
    TransientTables,
    /// The home slots of databases, tables and sequences, and `Layout::table_move`.
    HomeSlots,
    /// `Meta::since` in the catalogue.
    RightStarts,
    /// The journal's notes of writes without capture, and of schema changes.
    Notes,
    /// `IndexMethod::Brin` in the catalogue.
    BrinIndexes,
    /// The type `pg_lsn` in the catalogue and in rows.
    LogPositions,
    /// `Meta::column_acls` in the catalogue, and the starts of those privileges.
    ColumnPrivileges,
    /// `IndexBuild::has_posix_groups`, and the entries of such an index.
    PosixGroups,
    /// A write-only index in `Table::key_indexes`.
    UnfinishedKeyIndexes,
    /// `SnapshotScan::replaced_since`.
    ReplacedKeys,
    /// Chunks before their transaction's prepare, and a partition's record of the attached ones.
    AttachedChunks,
    /// A schema change that leaves out the version rows of some partitions.
    PartialVersionRows,
    /// Claims that only the readers in their branch wait for, and `SnapshotTs::branch`.
    BranchClaims,
}

impl Format {
    /// The protocol version that introduced the format.
    pub const fn since(self) -> u32 {
        match self {
            Self::SessionLocks => 16,
            Self::LongChecksums => 16,
            Self::ColumnCollations => 16,
            Self::BuiltInNames => 16,
            Self::SequenceReservations => 16,
            Self::DroppedRoles => 16,
            Self::TimeoutQuotas => 16,
            Self::RollbackAmendments => 16,
            Self::IrreversibleTables => 16,
            Self::TransientTables => 16,
            Self::HomeSlots => 16,
            Self::RightStarts => 16,
            Self::Notes => 16,
            Self::BrinIndexes => 16,
            Self::LogPositions => 16,
            Self::ColumnPrivileges => 16,
            Self::PosixGroups => 16,
            Self::UnfinishedKeyIndexes => 16,
            Self::ReplacedKeys => 16,
            Self::AttachedChunks => 16,
            Self::PartialVersionRows => 16,
            Self::BranchClaims => 16,
        }
    }

    /// True if a node may write the format while the protocol version `active` is active.
    pub const fn is_writable(self, active: u32) -> bool {
        active >= self.since()
    }

    /// As `is_writable`, for code that cannot reach its node. Outside a node it is true.
    pub fn is_active(self) -> bool {
        let active = ACTIVE.load(Ordering::SeqCst);
        active == 0 || self.is_writable(active)
    }
}

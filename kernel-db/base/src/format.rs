//! The formats that a node may write only after an upgrade has finished.
//!
//! A program writes the formats of the protocol version before its own at any time, so those need
//! no entry here. `docs/internals/upgrades.md` describes the switch.

/// Something stored or sent that the previous release cannot handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `FunctionOptions::has_fixed_body` in the catalogue: the literals of a `RETURN` body are
    /// fixed.
    FixedFunctionBody,
    /// `Index::has_current_types` in the catalogue: every writer gives the index's expressions the
    /// same types.
    CurrentIndexTypes,
    /// The file `CHANGES`. The previous release would leave it, and the rows in it, on the disk.
    ChangeFile,
    /// The name by which a cluster claims a backup store.
    StoreOwner,
    /// The request for a heartbeat that a leader holds in memory.
    Heartbeats,
    /// A log entry that refers to a segment which was not synced before it.
    UnsyncedSegments,
    /// A log entry whose checksum is that of its pieces in a segment.
    EntryPieces,
    /// The request whether a node has an open snapshot.
    OpenSnapshots,
    /// A call for one partition that inserts keys from `unnest`. The previous release would store
    /// the rows of other partitions there too.
    UnnestedKeys,
    /// A [link](crate::link) in a chunk of a large transaction.
    LinkedValues,
    /// The marks of a branch, its locks and truncations, and the reads that a mount has reported.
    BranchMarks,
    /// A polymorphic type in the signature of a stored function.
    PolymorphicFunctions,
    /// `FunctionOptions::is_procedure` in the catalogue.
    Procedures,
    /// `Index::is_exclusion` in the catalogue.
    ExclusionConstraints,
    /// `Index::deferral` in the catalogue.
    DeferrableKeys,
    /// A column of type `regclass`.
    RegclassColumns,
    /// A request for a short read from another node's overlay.
    ShortReads,
}

impl Format {
    /// The protocol version that introduced the format.
    pub const fn since(self) -> u32 {
        match self {
            Self::FixedFunctionBody => 15,
            Self::CurrentIndexTypes => 15,
            Self::ChangeFile => 15,
            Self::StoreOwner => 15,
            Self::Heartbeats => 15,
            Self::UnsyncedSegments => 15,
            Self::EntryPieces => 15,
            Self::OpenSnapshots => 15,
            Self::UnnestedKeys => 15,
            Self::LinkedValues => 15,
            Self::BranchMarks => 15,
            Self::PolymorphicFunctions => 15,
            Self::Procedures => 15,
            Self::ExclusionConstraints => 15,
            Self::DeferrableKeys => 15,
            Self::RegclassColumns => 15,
            Self::ShortReads => 15,
        }
    }

    /// True if a node may write the format while the protocol version `active` is active.
    pub const fn is_writable(self, active: u32) -> bool {
        active >= self.since()
    }
}

//! What the executor keeps for a transaction besides its rows.

use std::sync::Arc;

use crate::catalog::Catalog;
use crate::schema::Uncommitted;

/// State that lasts from statement to statement. Whoever marks a savepoint in the store clones
/// this too, and restores both together. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub struct TxnState {
    /// The transaction's schema changes, if it has made any.
    pub schema: Option<Uncommitted>,
    pub deferred: super::Deferred,
    /// How many index entries with a stamp the transaction has written.
    pub(super) stamps: u32,
    pub(super) copying: Option<Box<super::triggers::Copying>>,
    /// It is here because the queries of a trigger's DDL run in a context of their own.
    pub(crate) firing: super::transition::Firing,
    pub outbox: super::notify::Outbox,
    pub advisory: super::advisory::Held,
    pub(super) captured: super::capture::Numbers,
    /// A role with a storage quota, and the bytes that the transaction has added to its tables.
    pub(super) growth: (u32, u64),
    /// None while no cursor is open.
    pub(super) cursors: Option<Box<super::cursor::OpenCursors>>,
}

/// A [`TxnState`] that holds nothing else, as it travels between nodes.
#[derive(Clone, Copy, prost::Message)]
pub struct TxnCounters {
    #[prost(uint32, tag = "1")]
    stamps: u32,
    #[prost(fixed64, tag = "2")]
    transaction: u64,
    #[prost(uint64, tag = "3")]
    records: u64,
    #[prost(uint64, tag = "4")]
    calls: u64,
    #[prost(uint32, tag = "5")]
    payer: u32,
    #[prost(uint64, tag = "6")]
    added_bytes: u64,
}

impl From<TxnCounters> for TxnState {
    fn from(counters: TxnCounters) -> Self {
        Self {
            stamps: counters.stamps,
            growth: (counters.payer, counters.added_bytes),
            captured: super::capture::Numbers {
                transaction: counters.transaction,
                records: counters.records,
                calls: counters.calls,
            },
            ..Self::default()
        }
    }
}

impl TxnState {
    /// The whole state, if it consists of counters only.
    pub fn counters(&self) -> Option<TxnCounters> {
        let Self {
            schema,
            deferred,
            stamps,
            copying,
            firing: _,
            outbox,
            advisory,
            captured,
            growth,
            cursors,
        } = self;
        let has_lists = !(deferred.is_empty() && outbox.is_empty() && advisory.is_empty());
        (schema.is_none() && copying.is_none() && cursors.is_none() && !has_lists).then_some(
            TxnCounters {
                stamps: *stamps,
                transaction: captured.transaction,
                records: captured.records,
                calls: captured.calls,
                payer: growth.0,
                added_bytes: growth.1,
            },
        )
    }

    /// The state of a transaction whose statements run one by one.
    pub fn begin() -> Self {
        Self {
            captured: super::capture::Numbers::with_id(),
            ..Self::default()
        }
    }

    /// The id of the transaction's provenance events.
    pub fn transaction_id(&self) -> u64 {
        self.captured.transaction
    }

    /// The transaction's private catalogue if it has one, else `committed`.
    #[inline]
    pub fn catalog<'a>(&'a self, committed: &'a Arc<Catalog>) -> &'a Arc<Catalog> {
        self.schema.as_ref().map_or(committed, Uncommitted::catalog)
    }
}

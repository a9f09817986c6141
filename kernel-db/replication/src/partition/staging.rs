//! The chunks that a leader has logged for transactions that are not prepared.
//!
//! Such chunks count only together with their transaction's locks, which do not outlive this leader.
//! They are garbage once those are gone, and so are all that a new leader finds.

use std::collections::BTreeMap;

use super::records::{ChunkSummary, stagers};
use crate::txn::messages::{Chunk, TxnId, user_table_of};
use kernel_base::error::Result;
use kernel_base::link::Link;
use kernel_storage::StateStore;

/// See the module's documentation.
pub struct Staging {
    /// With their `Append::set`.
    open: BTreeMap<TxnId, (u32, ChunkSummary)>,
    /// The transactions whose chunks are to be deleted.
    pub garbage: Vec<TxnId>,
}

impl Staging {
    /// `store` has applied the whole log (I2).
    pub fn load(store: &impl StateStore, is_prepared: impl Fn(TxnId) -> bool) -> Result<Self> {
        let mut garbage = stagers(store)?;
        garbage.retain(|txn| !is_prepared(*txn));
        Ok(Self {
            open: BTreeMap::new(),
            garbage,
        })
    }

    /// 0 if the transaction has no chunks.
    pub fn set_of(&self, txn: TxnId) -> u32 {
        self.open.get(&txn).map_or(0, |(set, _)| *set)
    }

    /// None unless the transaction's chunks are those of `set`.
    pub fn summary(&self, txn: TxnId, set: u32) -> Option<&ChunkSummary> {
        let found = self.open.get(&txn).filter(|(current, _)| *current == set);
        found.map(|(_, summary)| summary)
    }

    pub fn add(&mut self, txn: TxnId, set: u32, chunk: &Chunk) {
        let (_, summary) = self
            .open
            .entry(txn)
            .or_insert((set, ChunkSummary::default()));
        let table = chunk
            .writes
            .first()
            .and_then(|write| user_table_of(&write.key));
        if let Some(table) = table.filter(|table| !summary.tables.contains(table)) {
            summary.tables.push(table);
        }
        let mut values = chunk
            .writes
            .iter()
            .filter_map(|write| write.value.as_deref());
        summary.has_links |= values.any(|value| Link::of(value).is_some());
    }

    /// The transaction is prepared with the chunks of `set`. Any others are garbage.
    pub fn prepared(&mut self, txn: TxnId, set: u32) {
        if self
            .open
            .remove(&txn)
            .is_some_and(|(current, _)| current != set)
        {
            self.garbage.push(txn);
        }
    }

    #[inline]
    pub fn abandon(&mut self, txn: TxnId) {
        if !self.open.is_empty() && self.open.remove(&txn).is_some() {
            self.garbage.push(txn);
        }
    }
}

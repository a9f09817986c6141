//! Staged chunks that go into their table without passing the leader's overlay.
//!
//! A chunk is a sorted run of one table's writes, and every replica has stored it before the
//! decision. The entry that commits it only names its row, and apply reads the writes from there.
//! The log therefore holds each write once, and the event loop handles none of them.
//!
//! The overlay does not learn these rows. The transaction keeps its locks on them until the entries
//! are applied, and the overlay forgets their keys after each entry.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::txn::messages::{Span, TxnId};

/// One chunk that an entry commits.
#[derive(Clone)]
pub struct Run {
    pub txn: TxnId,
    pub commit_ts: u64,
    /// The key of the staged row.
    pub chunk: Bytes,
    pub table: u32,
    /// Covers its keys.
    pub span: Span,
    /// In ascending order. They share the chunk's memory.
    pub keys: Arc<[Bytes]>,
}

/// The runs that a leader has accepted and not applied yet.
#[derive(Default)]
pub struct Runs {
    open: Vec<Run>,
    /// With their entry's index.
    proposed: VecDeque<(u64, Run)>,
}

impl Runs {
    pub fn add(&mut self, runs: Vec<Run>) {
        self.open.extend(runs);
    }

    pub fn count(&self) -> usize {
        self.open.len() + self.proposed.len()
    }

    pub fn has(&self, txn: TxnId) -> bool {
        self.open.iter().any(|run| run.txn == txn)
            || self.proposed.iter().any(|(_, run)| run.txn == txn)
    }

    /// Returns the runs of the open batch, which becomes the entry `index`.
    pub fn seal(&mut self, index: u64) -> Vec<Run> {
        let open = self.open.iter().map(|run| (index, run.clone()));
        self.proposed.extend(open);
        std::mem::take(&mut self.open)
    }

    /// Returns the runs of the entries up to `index`.
    pub fn applied(&mut self, index: u64) -> impl Iterator<Item = Run> {
        let count = self.proposed.partition_point(|run| run.0 <= index);
        self.proposed.drain(..count).map(|(_, run)| run)
    }
}

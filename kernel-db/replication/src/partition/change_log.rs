//! The change log of a partition that is being copied.
//!
//! While the partition's cursor row says so, every entry also lists its changed keys in rows of the
//! change log. The log is therefore as durable as the changes, and a new leader continues it. The
//! rows bypass the overlay: only `executor/export.rs` reads them, from the state store.

use bytes::Bytes;
use prost::Message;

use super::records::copy_cursor_key;
use crate::txn::messages::{CopyCursor, Span};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_storage::{Op, StateStore};

/// A row's key is this table, an entry's index (u64), and a number within the entry (u32).
const LOG_TABLE_ID: u32 = 3;
const ROW_KEYS_MAX: usize = 256;
/// Consumed rows are deleted once in this many steps of the copy, because range deletions are slow.
const STEPS_PER_TRIM: u32 = 256;

/// One row of the change log.
#[derive(Clone, PartialEq, Message)]
pub struct ChangedKeys {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub keys: Vec<Bytes>,
}

#[derive(Default)]
pub struct ChangeLog {
    /// Empty unless changes are being logged.
    ranges: Vec<Span>,
    /// The last entry of this leader that has rows of the log.
    last_index: u64,
    steps: u32,
    /// The next entry deletes the log before this key.
    trim_to: Option<Bytes>,
    injected: Injection,
}

/// All keys of the change log.
pub fn log_range() -> Span {
    let start = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
    Span::range(start(LOG_TABLE_ID), start(LOG_TABLE_ID + 1))
}

/// The key of the row `number` of the entry `index`.
pub fn log_key(index: u64, number: u32) -> Bytes {
    let table = LOG_TABLE_ID.to_be_bytes();
    [&table[..], &index.to_be_bytes(), &number.to_be_bytes()]
        .concat()
        .into()
}

pub fn decode<M: Message + Default>(row: Bytes) -> Result<M> {
    M::decode(row).map_err(|e| Error::internal(format!("a row of a slot move is damaged: {e}")))
}

impl ChangeLog {
    /// `store` has applied the whole log (I2).
    pub fn load(store: &impl StateStore, injected: Injection) -> Result<Self> {
        let mut change_log = Self {
            injected,
            ..Self::default()
        };
        if let Some(row) = store.get(&copy_cursor_key())? {
            change_log.follow(Some(decode(row.value)?));
        }
        Ok(change_log)
    }

    /// The open batch has written the cursor row, or deleted it.
    pub fn follow(&mut self, cursor: Option<CopyCursor>) {
        let Some(cursor) = cursor else {
            (self.ranges, self.trim_to) = (Vec::new(), Some(log_range().to));
            return;
        };
        if cursor.started {
            self.ranges = cursor.ranges;
        }
        self.steps += 1;
        if self.steps.is_multiple_of(STEPS_PER_TRIM) && cursor.log_from > log_range().from {
            self.trim_to.get_or_insert(cursor.log_from);
        }
    }

    pub fn is_active(&self) -> bool {
        !self.ranges.is_empty()
    }

    pub fn covers(&self, key: &[u8]) -> bool {
        self.ranges.iter().any(|range| range.contains(key))
    }

    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// Adds the changes of the log to `ops`, which become the entry `index`. `resolved` has
    /// the keys that prepared transactions have written.
    pub fn extend(
        &mut self,
        index: u64,
        ops: &mut Vec<Op>,
        resolved: &foldhash::HashMap<Bytes, u64>,
    ) {
        if let Some(to) = self.trim_to.take() {
            let from = log_range().from;
            ops.insert(0, Op::DeleteRange { from, to });
        }
        if self.ranges.is_empty() {
            return;
        }
        // Only dropped tables and indexes lose whole ranges, and their copies are dropped too.
        let changed = ops.iter().filter_map(|op| match op {
            Op::Put { key, .. } | Op::Delete { key } => self.covers(key).then(|| key.clone()),
            Op::DeleteRange { .. } => None,
        });
        let injected = self.injected.is(InjectedBug::ResolvedWritesNotCopied);
        let changed = changed.filter(|key| !(injected && resolved.contains_key(key)));
        let changed: Vec<Bytes> = changed.collect();
        for (keys, number) in changed.chunks(ROW_KEYS_MAX).zip(0_u32..) {
            let keys = keys.to_vec();
            ops.push(Op::Put {
                key: log_key(index, number),
                value: ChangedKeys { keys }.encode_to_vec().into(),
                fresh: true,
            });
            self.last_index = index;
        }
    }
}

//! Tables that one transaction has to itself, because it has created them or locked them exclusively.
//!
//! Their rows need no locks. A new table or index has no rows in any partition, so it is read from
//! the write buffer alone. A locked table is read at its newest, whatever the transaction's
//! snapshot: a new constraint or index must cover every committed row.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use super::store::{Intent, Row, Rows};
use crate::partition::chunk_codec::EncodedChunk;
use crate::txn::messages::Span;
use kernel_base::branch::Branch;
use kernel_base::error::Result;
use kernel_base::pushdown::{Pushdown, Request, Slices};
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{RowLock, Scan};

#[derive(Clone, Debug, Default)]
pub struct Owned {
    /// Table ids that are reserved for the transaction.
    pub created: Vec<Range<u32>>,
    /// Exclusively locked tables, each with its first index id that no committed index has had.
    pub locked: BTreeMap<u32, u16>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Claim {
    Shared,
    Locked,
    New,
}

impl Owned {
    pub(super) fn is_empty(&self) -> bool {
        self.created.is_empty() && self.locked.is_empty()
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.claim(key) != Claim::Shared
    }

    pub fn has_table(&self, table: u32) -> bool {
        self.contains(&table.to_be_bytes())
    }

    /// Of a key, or of a range in one table that starts with it.
    fn claim(&self, key: &[u8]) -> Claim {
        let Some((table, rest)) = key.split_first_chunk() else {
            return Claim::Shared;
        };
        let table = u32::from_be_bytes(*table);
        if self.created.iter().any(|ids| ids.contains(&table)) {
            return Claim::New;
        }
        let index = rest.first_chunk().map_or(0, |id| u16::from_be_bytes(*id));
        match self.locked.get(&table) {
            Some(first_new) if index > 0 && index >= *first_new => Claim::New,
            Some(_) => Claim::Locked,
            None => Claim::Shared,
        }
    }
}

/// The read cache of a transaction that owns tables.
pub(super) struct OwnedRows<'a> {
    pub rows: &'a mut dyn Rows,
    pub owned: &'a Owned,
}

type Key = (u32, Bytes);

impl OwnedRows<'_> {
    /// Asks `lock` about the keys that are not owned. The others count as granted.
    fn lock_shared(
        &mut self,
        keys: &[Key],
        lock: impl FnOnce(&mut dyn Rows, &[Key]) -> Result<Vec<bool>>,
    ) -> Result<Vec<bool>> {
        let is_shared = |(_, key): &Key| !self.owned.contains(key);
        let shared: Vec<Key> = keys.iter().filter(|key| is_shared(key)).cloned().collect();
        let mut answers = lock(&mut *self.rows, &shared)?.into_iter();
        let granted = |key| !is_shared(key) || answers.next() == Some(true);
        Ok(keys.iter().map(granted).collect())
    }
}

impl Rows for OwnedRows<'_> {
    fn get(&mut self, group: u32, key: &[u8], intent: Intent) -> Result<Option<Bytes>> {
        match self.owned.claim(key) {
            Claim::Shared => self.rows.get(group, key, intent),
            Claim::Locked => self.rows.get(group, key, Intent::Write),
            Claim::New => Ok(None),
        }
    }

    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, intent: Intent) -> Result<Vec<Vec<Row>>> {
        match self.owned.claim(scan.from) {
            Claim::Shared => self.rows.scan(groups, scan, intent),
            Claim::Locked => self.rows.scan(groups, scan, Intent::Write),
            Claim::New => Ok(Vec::new()),
        }
    }

    fn base(&mut self, branch: Branch, group: u32, scan: Scan<'_>) -> Result<Vec<Row>> {
        self.rows.base(branch, group, scan)
    }

    fn accept_heads(&mut self, accepts: bool) {
        self.rows.accept_heads(accepts);
    }

    fn guesses(&self) -> usize {
        self.rows.guesses()
    }

    fn expect(&mut self, keys: &[Key]) -> Result<()> {
        let stored = keys.iter().filter(|k| self.owned.claim(&k.1) != Claim::New);
        self.rows.expect(&stored.cloned().collect::<Vec<_>>())
    }

    fn expect_ranges(&mut self, ranges: &[(u32, Scan<'_>)]) -> Result<()> {
        let stored = ranges
            .iter()
            .filter(|r| self.owned.claim(r.1.from) != Claim::New);
        self.rows
            .expect_ranges(&stored.copied().collect::<Vec<_>>())
    }

    fn send_chunks(&mut self, chunks: Vec<EncodedChunk>) -> Result<()> {
        self.rows.send_chunks(chunks)
    }

    fn may_block(&self) -> bool {
        self.rows.may_block()
    }

    fn reads_snapshot_of(&self, table: u32) -> bool {
        let is_in_snapshot = match self.owned.claim(&table.to_be_bytes()) {
            Claim::Shared => true,
            // A statement's own snapshot is later than the lock, so it has the newest rows.
            Claim::Locked => !self.rows.are_of_one_moment(),
            Claim::New => false,
        };
        is_in_snapshot && self.rows.reads_snapshot_of(table)
    }

    fn scans(&mut self) -> Option<&mut dyn Pushdown> {
        self.rows.scans()
    }

    fn push_down(
        &mut self,
        groups: &[u32],
        request: Request,
        read: Span,
    ) -> Result<Vec<Box<dyn Slices>>> {
        self.rows.push_down(groups, request, read)
    }

    fn are_of_one_moment(&self) -> bool {
        self.rows.are_of_one_moment()
    }

    fn has_read(&self, group: u32, key: &[u8]) -> bool {
        self.rows.has_read(group, key)
    }

    fn lock(&mut self, keys: &[Key], lock: RowLock) -> Result<Vec<bool>> {
        self.lock_shared(keys, |rows, keys| rows.lock(keys, lock))
    }

    fn strengthen(&mut self, keys: &[Key], lock: RowLock) -> Result<Vec<bool>> {
        self.lock_shared(keys, |rows, keys| rows.strengthen(keys, lock))
    }

    fn next_value(&mut self, group: u32, key: &[u8], series: Series) -> Result<Option<i64>> {
        self.rows.next_value(group, key, series)
    }

    fn set_position(&mut self, group: u32, key: &[u8], position: Position) -> Result<()> {
        self.rows.set_position(group, key, position)
    }

    fn counter_row(&mut self, group: u32, key: &[u8]) -> Result<Option<Bytes>> {
        self.rows.counter_row(group, key)
    }

    fn draw(&mut self, group: u32, key: &[u8]) -> Result<u64> {
        self.rows.draw(group, key)
    }
}

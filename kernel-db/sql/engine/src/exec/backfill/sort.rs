//! Derives all entries of a new index from a snapshot, in the order of their partitions and keys.

use bytes::Bytes;

use super::{Backfill, Part, SortedEntry, duplicate};
use crate::catalog::Index;
use crate::exec::entries::Entry;
use crate::exec::spill::{Sorted, Sorter, damaged};
use crate::exec::{ExecCtx, keys, rows_within};
use crate::plan::RowRules;
use crate::{DataType, codec};
use kernel_base::error::{Error, Result};
use kernel_base::pushdown::RowBatch;
use kernel_base::transaction::{Scan, Slot, Store, TxnEnv};

/// The bounds of one read of the table.
const READ_ROWS: usize = 4096;
const READ_BYTES: usize = 4 << 20;
/// A writer whose entry falls into the range of a part waits while that part commits.
const PART_BYTES: usize = 1 << 20;

impl Backfill {
    /// Passes the entries of the rows in `groups` to `send`. The sort spills at `buffer_bytes`.
    /// 23505 if two of the rows have the same unique values.
    pub fn sort(
        &self,
        groups: &[u32],
        buffer_bytes: usize,
        store: &mut dyn Store,
        env: &mut TxnEnv,
        send: &mut dyn FnMut(Part) -> Result<()>,
    ) -> Result<()> {
        self.run(store, env, |rules, index, ctx| {
            let sorter = Sorter::new(ctx)?;
            let sorter = sorter.ok_or_else(|| Error::internal("no temporary files"))?;
            let mut records = Records {
                sorter: sorter.spilling_at(buffer_bytes),
                key: Vec::new(),
                payload: Vec::new(),
            };
            let wanted = wanted_columns(rules, index);
            let mut row = Vec::new();
            let mut add_row = |ctx: &mut ExecCtx<'_>, stored: &Bytes| {
                row.clear();
                codec::row::decode_wanted(&*rules.table.arranged(stored)?, &wanted, &mut row)?;
                if index.is_inverted() {
                    let all = Entry::all(rules, index, &row, ctx)?;
                    return all.iter().try_for_each(|entry| records.add(entry, ctx));
                }
                Entry::of(rules, index, &row, ctx)?.map_or(Ok(()), |entry| records.add(&entry, ctx))
            };
            for group in groups {
                each_row(self.table, *group, ctx, &mut add_row)?;
            }
            send_parts(rules, index, records.sorter.finish()?, ctx, send)
        })
    }
}

/// The types of the columns that the entries need. The others are decoded as NULL.
fn wanted_columns(rules: &RowRules, index: &Index) -> Vec<Option<DataType>> {
    let is_wanted = |column: usize| {
        rules.computed(index).is_some()
            || rules.table.primary_key.contains(&column)
            || index.columns.iter().any(|key| key.column == column)
    };
    let types = rules.types.iter().enumerate();
    types
        .map(|(column, of)| is_wanted(column).then_some(*of))
        .collect()
}

/// The key of a record is the entry's partition, and its key without the table and the index. The
/// payload tells whether the entry is exclusive, and has its value.
struct Records {
    sorter: Sorter,
    key: Vec<u8>,
    payload: Vec<u8>,
}

impl Records {
    fn add(&mut self, entry: &Entry, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let slot = entry.slot.ok_or_else(damaged)?;
        let partition = (u32::from(slot) % ctx.env.partitions) as Slot;
        self.key.clear();
        self.key.extend_from_slice(&partition.to_be_bytes());
        self.key.extend_from_slice(&entry.key[keys::PREFIX..]);
        self.payload.clear();
        self.payload.push(entry.exclusive.into());
        self.payload.extend_from_slice(&entry.value(ctx)?);
        self.sorter.push(&self.key, &self.payload, ctx)
    }
}

/// Slot n belongs to partition n.
pub(super) fn slot_in(group: u32) -> Option<Slot> {
    Some((group - 1) as Slot)
}

/// Visits the stored rows of one partition.
fn each_row(
    table: u32,
    group: u32,
    ctx: &mut ExecCtx<'_>,
    visit: &mut dyn FnMut(&mut ExecCtx<'_>, &Bytes) -> Result<()>,
) -> Result<()> {
    let (from, to) = keys::range_of(table, Some(0));
    let mut next = Some(from);
    let mut batch = RowBatch::default();
    let mut rows = Vec::new();
    let mut limit = 1;
    while let Some(from) = next {
        // A follower on this node may catch up with the snapshot meanwhile.
        let replicas = ctx.store.pushdown().map(|own| own.replicas(slot_in(group)));
        if let Some((_, Some(replica))) = replicas.and_then(|mut replicas| replicas.pop()) {
            next = replica.read(&from, &to, READ_ROWS, &mut batch)?;
            let mut stored = batch.rows().map(|(_, row)| Bytes::copy_from_slice(row));
            stored.try_for_each(|row| visit(ctx, &row))?;
            continue;
        }
        let scan = Scan::forward(&from, &to, limit, slot_in(group));
        ctx.store.scan(scan, &mut rows)?;
        let last = rows.last().filter(|_| rows.len() == limit);
        next = last.map(|(key, _)| [&key[..], &[0]].concat());
        limit = rows_within(READ_BYTES, &rows).clamp(1, READ_ROWS.min(16 * limit));
        rows.drain(..).try_for_each(|(_, row)| visit(ctx, &row))?;
    }
    Ok(())
}

fn send_parts(
    rules: &RowRules,
    index: &Index,
    mut sorted: Sorted,
    ctx: &mut ExecCtx<'_>,
    send: &mut dyn FnMut(Part) -> Result<()>,
) -> Result<()> {
    let mut key = keys::start(rules.table.id, index.id);
    let mut part = Part::default();
    while let Some(record) = sorted.next(ctx)? {
        let (partition, rest) = record.key.split_first_chunk().ok_or_else(damaged)?;
        let group = u32::from(Slot::from_be_bytes(*partition)) + 1;
        key.truncate(keys::PREFIX);
        key.extend_from_slice(rest);
        let (is_exclusive, value) = record.payload.split_first().ok_or_else(damaged)?;
        let entry = SortedEntry {
            key: &key,
            value,
            primary_offset: keys::primary_offset(&key, value)?,
            is_exclusive: *is_exclusive != 0,
        };
        if let Some(last) = part.last() {
            if entry.is_exclusive && last.claim() == entry.claim() {
                return duplicate(rules, index, &entry, ctx);
            }
            if part.group != group || part.bytes() >= PART_BYTES {
                send(std::mem::take(&mut part))?;
            }
        }
        part.group = group;
        part.push(&entry);
    }
    if part.entry_count() > 0 {
        send(part)?;
    }
    Ok(())
}

//! Derives all entries of a new index from a snapshot, in key order.

use bytes::{Bytes, BytesMut};
use kernel_base::error::Result;
use kernel_base::pushdown::RowBatch;
use kernel_base::transaction::{Scan, Slot, Store, TxnEnv};

use super::backfill::{Rows, dropped_index};
use super::entries::Entry;
use super::spill::{Sorted, Sorter, damaged};
use super::{ExecCtx, keys, rows_within};
use crate::bind;
use crate::transaction::Backfill;

/// A smaller index is filled faster row by row.
const ENTRIES_MIN: usize = 8192;
/// The bounds of one part.
const PART_ENTRIES: usize = 1 << 17;
const PART_BYTES: usize = 8 << 20;
const COPIES_BYTES: usize = 256 << 10;
/// The bounds of one read of the table.
const READ_ROWS: usize = 4096;
const READ_BYTES: usize = 4 << 20;

/// Consecutive entries: slot, key and value.
pub type IndexPart = Vec<(Slot, Bytes, Bytes)>;

/// Passes the entries to `send`. Returns false if the index must be filled row by row instead: it
/// is small, writers have begun to fill it, or it has a duplicate key.
pub fn run(
    job: &Backfill,
    store: &mut dyn Store,
    env: &mut TxnEnv,
    send: &mut dyn FnMut(IndexPart) -> Result<()>,
) -> Result<bool> {
    let table = job.catalog.table_by_id(job.table);
    let index = table.and_then(|t| t.indexes.iter().find(|i| i.id == job.index));
    let (table, index) = table.zip(index).ok_or_else(dropped_index)?;
    let catalog = job.catalog.as_owner_of(table);
    let rules = bind::table_rules(&catalog, table)?;
    let ctx = &mut ExecCtx::new(store, env, &catalog, None);
    let ((from, to), mut first) = (keys::range_of(table.id, Some(index.id)), Vec::new());
    ctx.store
        .scan(Scan::forward(&from, &to, 1, None), &mut first)?;
    let Some(mut sorter) = Sorter::new(ctx)?.filter(|_| first.is_empty()) else {
        return Ok(false);
    };
    let (rows, mut row) = (Rows::of(&rules, index), Vec::new());
    let (mut payload, mut count) = (Vec::new(), 0);
    each_row(table.id, ctx, &mut |ctx, stored| {
        rows.decode(stored, &mut row)?;
        let Some(entry) = Entry::of(&rules, index, &row, ctx)? else {
            return Ok(());
        };
        // The slot, the length of the key's part that must be unique, and the value.
        let unique = if entry.exclusive {
            entry.prefix().len() as u32
        } else {
            0
        };
        payload.clear();
        payload.extend_from_slice(&entry.slot.ok_or_else(damaged)?.to_le_bytes());
        payload.extend_from_slice(&unique.to_le_bytes());
        payload.extend_from_slice(&entry.value(ctx)?);
        count += 1;
        sorter.push(&entry.key, &payload, ctx)
    })?;
    Ok(count >= ENTRIES_MIN && send_parts(sorter.finish()?, ctx, send)?)
}

/// Visits the stored rows, one partition after another.
fn each_row(
    table: u32,
    ctx: &mut ExecCtx<'_>,
    visit: &mut dyn FnMut(&mut ExecCtx<'_>, &Bytes) -> Result<()>,
) -> Result<()> {
    let replicas = ctx.store.pushdown().map(|own| own.replicas(None));
    let (mut batch, mut rows, mut limit) = (RowBatch::default(), Vec::new(), 1);
    for (group, replica) in replicas.ok_or_else(damaged)? {
        let (from, to) = keys::range_of(table, Some(0));
        let mut next = Some(from);
        while let Some(from) = next {
            if let Some(replica) = &replica {
                next = replica.read(&from, &to, READ_ROWS, &mut batch)?;
                let mut stored = batch.rows().map(|(_, row)| Bytes::copy_from_slice(row));
                stored.try_for_each(|row| visit(ctx, &row))?;
                continue;
            }
            // Slot n belongs to partition n.
            let slot = Some((group - 1) as Slot);
            ctx.store
                .scan(Scan::forward(&from, &to, limit, slot), &mut rows)?;
            let last = rows.last().filter(|_| rows.len() == limit);
            next = last.map(|(key, _)| [&key[..], &[0]].concat());
            limit = rows_within(READ_BYTES, &rows).clamp(1, READ_ROWS.min(16 * limit));
            rows.drain(..).try_for_each(|(_, row)| visit(ctx, &row))?;
        }
    }
    Ok(())
}

/// Returns false at a duplicate key.
fn send_parts(
    mut sorted: Sorted,
    ctx: &mut ExecCtx<'_>,
    send: &mut dyn FnMut(IndexPart) -> Result<()>,
) -> Result<bool> {
    let (mut part, mut bytes, mut previous) = (Vec::new(), 0, Vec::new());
    let mut copies = BytesMut::new();
    while let Some(record) = sorted.next(ctx)? {
        let (slot, rest) = record.payload.split_first_chunk().ok_or_else(damaged)?;
        let (unique, value) = rest.split_first_chunk().ok_or_else(damaged)?;
        let unique = &record.key[..u32::from_le_bytes(*unique) as usize];
        if !unique.is_empty() && unique == previous {
            return Ok(false);
        }
        unique.clone_into(&mut previous);
        if part.len() >= PART_ENTRIES || bytes >= PART_BYTES {
            send(std::mem::take(&mut part))?;
            bytes = 0;
        }
        bytes += record.key.len() + value.len();
        // Copied in order, so that the event loop reads consecutive memory.
        if copies.capacity() < record.key.len() + value.len() {
            copies = BytesMut::with_capacity(COPIES_BYTES);
        }
        let [key, value] = [record.key, value].map(|bytes| {
            copies.extend_from_slice(bytes);
            copies.split().freeze()
        });
        part.push((Slot::from_le_bytes(*slot), key, value));
    }
    send(part).map(|()| true)
}

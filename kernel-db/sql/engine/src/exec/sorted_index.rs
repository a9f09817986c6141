//! Derives all entries of a new index from a snapshot, in key order.

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_base::pushdown::RowBatch;
use kernel_base::transaction::{Scan, Slot, Store, TxnEnv};

use super::backfill::{Rows, dropped_index};
use super::entries::Entry;
use super::spill::{Sorted, Sorter, damaged};
use super::{ExecCtx, keys, rows_within};
use crate::bind;
use crate::transaction::Backfill;

/// The bounds of one read of the table.
const READ_ROWS: usize = 4096;
const READ_BYTES: usize = 4 << 20;

/// Receives an entry's slot, key and value.
type SendEntry<'s> = dyn FnMut(Slot, &[u8], &[u8]) -> Result<()> + 's;

/// Passes the entries of the rows in `groups` to `send`. Returns false if the index must be filled
/// row by row instead: writers have begun to fill it, or it has a duplicate key.
pub fn run(
    job: &Backfill,
    groups: &[u32],
    (store, env): (&mut dyn Store, &mut TxnEnv),
    send: &mut SendEntry<'_>,
) -> Result<bool> {
    let table = job.catalog.table_by_id(job.table);
    let index = table.and_then(|t| t.indexes.iter().find(|i| i.id == job.index));
    let (table, index) = table.zip(index).ok_or_else(dropped_index)?;
    let catalog = job.catalog.as_owner_of(table);
    let rules = bind::table_rules(&catalog, table)?;
    let ctx = &mut ExecCtx::new(store, env, &catalog, None);
    let ((from, to), mut first) = (keys::range_of(table.id, Some(index.id)), Vec::new());
    for group in groups {
        ctx.store
            .scan(Scan::forward(&from, &to, 1, slot_in(*group)), &mut first)?;
    }
    let Some(mut sorter) = Sorter::new(ctx)?.filter(|_| first.is_empty()) else {
        return Ok(false);
    };
    let (rows, mut row) = (Rows::of(&rules, index), Vec::new());
    // All keys start alike, and the sorter is fastest if their first bytes differ.
    let (mut payload, shared) = (Vec::new(), keys::start(table.id, index.id));
    let mut add = |entry: Entry, ctx: &mut ExecCtx<'_>| {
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
        sorter.push(&entry.key[shared.len()..], &payload, ctx)
    };
    each_row(table.id, groups, ctx, &mut |ctx, stored| {
        rows.decode(stored, &mut row)?;
        if index.is_inverted() {
            return Entry::all(&rules, index, &row, ctx)?
                .into_iter()
                .try_for_each(|entry| add(entry, ctx));
        }
        Entry::of(&rules, index, &row, ctx)?.map_or(Ok(()), |entry| add(entry, ctx))
    })?;
    send_entries(&shared, sorter.finish()?, ctx, send)
}

/// Slot n belongs to partition n.
fn slot_in(group: u32) -> Option<Slot> {
    Some((group - 1) as Slot)
}

/// Visits the stored rows, one partition after another.
fn each_row(
    table: u32,
    groups: &[u32],
    ctx: &mut ExecCtx<'_>,
    visit: &mut dyn FnMut(&mut ExecCtx<'_>, &Bytes) -> Result<()>,
) -> Result<()> {
    let replicas = ctx.store.pushdown().map(|own| own.replicas(None));
    let (mut batch, mut rows, mut limit) = (RowBatch::default(), Vec::new(), 1);
    let replicas = replicas.ok_or_else(damaged)?.into_iter();
    for (group, replica) in replicas.filter(|(group, _)| groups.contains(group)) {
        let (from, to) = keys::range_of(table, Some(0));
        let mut next = Some(from);
        while let Some(from) = next {
            if let Some(replica) = &replica {
                next = replica.read(&from, &to, READ_ROWS, &mut batch)?;
                let mut stored = batch.rows().map(|(_, row)| Bytes::copy_from_slice(row));
                stored.try_for_each(|row| visit(ctx, &row))?;
                continue;
            }
            ctx.store
                .scan(Scan::forward(&from, &to, limit, slot_in(group)), &mut rows)?;
            let last = rows.last().filter(|_| rows.len() == limit);
            next = last.map(|(key, _)| [&key[..], &[0]].concat());
            limit = rows_within(READ_BYTES, &rows).clamp(1, READ_ROWS.min(16 * limit));
            rows.drain(..).try_for_each(|(_, row)| visit(ctx, &row))?;
        }
    }
    Ok(())
}

/// The keys in `sorted` lack their `shared` start. Returns false at a duplicate key.
fn send_entries(
    shared: &[u8],
    mut sorted: Sorted,
    ctx: &mut ExecCtx<'_>,
    send: &mut SendEntry<'_>,
) -> Result<bool> {
    let (mut key, mut previous) = (shared.to_vec(), Vec::new());
    while let Some(record) = sorted.next(ctx)? {
        key.truncate(shared.len());
        key.extend_from_slice(record.key);
        let (slot, rest) = record.payload.split_first_chunk().ok_or_else(damaged)?;
        let (unique, value) = rest.split_first_chunk().ok_or_else(damaged)?;
        let unique = &key[..u32::from_le_bytes(*unique) as usize];
        if !unique.is_empty() && unique == previous {
            return Ok(false);
        }
        unique.clone_into(&mut previous);
        send(Slot::from_le_bytes(*slot), &key, value)?;
    }
    Ok(true)
}

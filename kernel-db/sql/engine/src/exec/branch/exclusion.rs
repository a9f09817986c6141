//! Records that a program excludes others in a branch, so that a merge can do the same on the trunk.
//!
//! The first lock stores a mark, which only a thread at a gateway can do. A statement that takes a
//! lock elsewhere runs again there, unless its process knows of the mark.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::branch_of;
use crate::catalog::Table;
use crate::cluster::cluster;
use crate::exec::ExecCtx;
use kernel_base::branch::reads::{ReadLog, TableReads};
use kernel_base::branch::{LockKind, Mode, TakenLock, ended, table_of};
use kernel_base::error::Result;
use kernel_base::locks::LockMode;
use kernel_base::transaction::{Slot, SlotKey};

/// The branch's log, after the branch has got its mark. None on the trunk.
fn marked_log(ctx: &mut ExecCtx<'_>) -> Result<Option<Arc<ReadLog>>> {
    let Some(branch) = branch_of(ctx.env) else {
        return Ok(None);
    };
    let log = ReadLog::find(branch).ok_or_else(ended)?;
    if !log.is_marked.load(Ordering::Relaxed) {
        cluster(ctx)?.mark_locks(branch)?;
    }
    Ok(Some(log))
}

/// False on the trunk. The services' locks protect only their own invariants, which the merge
/// restores, and no other connection sees a temporary table.
fn is_shared_by_programs(table: &Table, ctx: &ExecCtx<'_>) -> bool {
    let rules = ctx.committed.branch.as_ref();
    rules.is_some_and(|rules| rules.modes.of(table.id) == Mode::Plain)
        && !table.schema.starts_with("pg_temp_")
}

/// For the rows of one table that FOR UPDATE or FOR SHARE is about to lock.
#[inline]
pub fn note_row_locks(rows: &[SlotKey], mode: LockMode, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let Some((first, _)) = rows.first().filter(|_| ctx.committed.branch.is_some()) else {
        return Ok(());
    };
    let table = ctx.catalog().table_by_id(table_of(first));
    let Some(table) = table
        .filter(|table| is_shared_by_programs(table, ctx))
        .cloned()
    else {
        return Ok(());
    };
    // A key may hold a personal value, which no erasure could find in the log.
    let Some(log) = marked_log(ctx)?.filter(|_| table.personal.is_none()) else {
        return Ok(());
    };
    for (key, slot) in rows {
        log.add_lock(&TakenLock {
            kind: LockKind::Rows,
            mode,
            slot: slot.unwrap_or_default(),
            key: key.clone(),
        });
    }
    Ok(())
}

/// For TRUNCATE, and a LOCK TABLE that keeps writers out. The whole table then counts as read.
pub fn note_table_lock(table: &Table, ctx: &mut ExecCtx<'_>) -> Result<()> {
    if is_shared_by_programs(table, ctx)
        && let Some(log) = marked_log(ctx)?
    {
        log.add_all(&TableReads::whole(table.id));
        log.add_lock(&TakenLock {
            kind: LockKind::Rows,
            mode: LockMode::Update,
            slot: 0,
            key: Bytes::copy_from_slice(&table.id.to_be_bytes()),
        });
    }
    Ok(())
}

/// For an advisory lock that is about to be requested. `key` ends with the branch's id.
pub fn note_advisory_lock(
    key: &[u8],
    slot: Slot,
    mode: LockMode,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if let Some(log) = marked_log(ctx)? {
        log.add_lock(&TakenLock {
            kind: LockKind::Advisory,
            mode,
            slot,
            key: Bytes::copy_from_slice(&key[..key.len() - size_of::<u64>()]),
        });
    }
    Ok(())
}

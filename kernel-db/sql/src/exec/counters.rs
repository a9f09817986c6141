//! What `nextval` and row ids count: every partition has a counter of its own for each.

use bytes::Bytes;

use super::{ExecCtx, keys};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;

/// The next number (from 1) of a counter of this partition.
pub fn next_counter(id: u32, ctx: &mut ExecCtx<'_>) -> Result<u64> {
    if ctx.store.counts_apart()
        && let Ok(slot) = Slot::try_from(ctx.env.partition)
    {
        ctx.step()?;
        return ctx.store.draw(&keys::counter_key(id), slot);
    }
    advance(id, ctx, |last| last + 1)
}

/// How far a counter has counted, from its row.
pub fn count_of(row: Option<&Bytes>) -> Result<u64> {
    let Some(row) = row else { return Ok(0) };
    let bytes = row[..].try_into();
    bytes
        .map(u64::from_be_bytes)
        .map_err(|_| Error::internal("a counter is damaged"))
}

/// Moves a counter of this partition on.
fn advance(id: u32, ctx: &mut ExecCtx<'_>, next: impl FnOnce(u64) -> u64) -> Result<u64> {
    let key = keys::counter_key(id);
    // Every partition has a counter of its own under this key.
    let slot = Slot::try_from(ctx.env.partition).ok();
    let last = count_of(ctx.store.get_to_write(&key, slot)?.as_ref())?;
    ctx.step()?;
    let next = next(last);
    let value = Bytes::copy_from_slice(&next.to_be_bytes());
    ctx.store.put_at(key, value, slot)?;
    Ok(next)
}

/// Undoes writes, but not `nextval`: no value is given twice within a transaction.
pub fn rollback_to(savepoint: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    ctx.store.rollback_to(savepoint);
    if ctx.store.counts_apart() {
        return Ok(());
    }
    for (id, count) in ctx.counts.clone() {
        advance(id, ctx, |last| last.max(count))?;
    }
    Ok(())
}

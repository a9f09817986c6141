//! Row ids: every partition has a counter of its own for each table without a primary key. A table
//! with a home uses only the counter there.

use bytes::Bytes;

use super::{ExecCtx, keys, sequences};
use crate::catalog::Table;
use kernel_base::error::Result;
use kernel_base::sequence::count_of;
use kernel_base::transaction::Slot;

/// The next number (from 1) of the table's counter in its home, or else in this partition.
pub fn next_counter(table: &Table, ctx: &mut ExecCtx<'_>) -> Result<u64> {
    ctx.step()?;
    let key = keys::counter_key(table.id);
    let slot = table.home.or(Slot::try_from(ctx.env.partition).ok());
    if let Some(slot) = slot.filter(|_| ctx.store.kind().shares_counters()) {
        return ctx.store.draw(&key, slot);
    }
    let next = count_of(ctx.store.get_to_write(&key, slot)?.as_ref())? + 1;
    let value = Bytes::copy_from_slice(&next.to_be_bytes());
    ctx.store.put(&key, value, slot)?;
    Ok(next)
}

/// Undoes writes, but not `nextval` and `setval`.
pub fn rollback_to(savepoint: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    ctx.store.rollback_to(savepoint);
    super::capture::discard_writes(ctx);
    match ctx.store.kind().shares_counters() {
        true => Ok(()),
        false => sequences::restore(ctx),
    }
}

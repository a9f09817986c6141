//! Decides which rows may be written while a node is short of disk space.
//!
//! Leases and removals need small writes: they set a column, or a system procedure records a
//! handle. Those may use the reserve. Deletions are never checked.

use super::ExecCtx;
use crate::catalog::{Object, Table};
use kernel_base::disk_space::{Shortage, shortage};
use kernel_base::error::Result;

/// The most that a small write adds.
const SMALL_BYTES: u64 = 256;
/// In a critical shortage, larger rows cannot be updated, because each update logs the whole row.
const UPDATED_BYTES_MAX: u64 = 1024;

#[inline]
pub(super) fn admit_insert(table: &Table, bytes: usize, ctx: &ExecCtx<'_>) -> Result<()> {
    // A backup registers in the audit table.
    let shortage = shortage().filter(|_| !table.is_audit());
    shortage.map_or(Ok(()), |short| check_insert(short, bytes as u64, ctx))
}

/// `sizes` returns the bytes of the old and the new row.
#[inline]
pub(super) fn admit_update(sizes: impl FnOnce() -> (u64, u64), ctx: &ExecCtx<'_>) -> Result<()> {
    shortage().map_or(Ok(()), |short| check_update(short, sizes(), ctx))
}

#[cold]
fn check_insert(shortage: Shortage, bytes: u64, ctx: &ExecCtx<'_>) -> Result<()> {
    let catalog = ctx.catalog();
    let is_system_call = ctx.depth > 0
        && matches!(catalog.object(ctx.procedure),
            Some(Object::Function(def)) if catalog.is_superuser_role(def.meta.owner));
    if ctx.is_essential || (is_system_call && bytes <= SMALL_BYTES && !shortage.is_critical) {
        return Ok(());
    }
    Err(shortage.error())
}

#[cold]
fn check_update(shortage: Shortage, (old, new): (u64, u64), ctx: &ExecCtx<'_>) -> Result<()> {
    let is_too_large = shortage.is_critical && new > UPDATED_BYTES_MAX;
    if ctx.is_essential || (new <= old + SMALL_BYTES && !is_too_large) {
        return Ok(());
    }
    Err(shortage.error())
}

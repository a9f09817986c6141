//! Refuses growth beyond a storage quota, or while a node is short of disk space.
//!
//! The nodes measure only committed rows. One transaction may therefore add at most a whole quota.
//!
//! Leases and removals need small writes: they set a column, or a system procedure records a
//! handle. Those may use the disk's reserve. Deletions are never checked.

use crate::catalog::{Object, Role};
use crate::exec::ExecCtx;
use crate::plan::RowRules;
use kernel_base::disk_space::{Shortage, shortage};
use kernel_base::error::Result;

/// The most that a small write adds.
const SMALL_BYTES: u64 = 256;
/// In a critical shortage, larger rows cannot be updated, because each update logs the whole row.
const UPDATED_BYTES_MAX: u64 = 1024;

#[inline]
pub(super) fn admit_insert(rules: &RowRules, bytes: u64, ctx: &mut ExecCtx<'_>) -> Result<()> {
    // A backup registers in the audit table.
    if let Some(shortage) = shortage().filter(|_| !rules.table.is_audit()) {
        check_insert(shortage, bytes, ctx)?;
    }
    match &rules.payer {
        Some(payer) => charge(payer, bytes, ctx),
        None => Ok(()),
    }
}

/// `old` and `new` are the bytes of the two rows.
#[inline]
pub(super) fn admit_update(
    rules: &RowRules,
    old: u64,
    new: u64,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if let Some(shortage) = shortage() {
        check_update(shortage, old, new, ctx)?;
    }
    match &rules.payer {
        Some(payer) if new > old => charge(payer, new - old, ctx),
        _ => Ok(()),
    }
}

fn charge(payer: &Role, bytes: u64, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let (role, added) = &mut ctx.state.growth;
    // A transaction that moves on to another role's tables starts a new count.
    *added = bytes + if *role == payer.meta.oid { *added } else { 0 };
    *role = payer.meta.oid;
    let limit = payer.quotas.storage.unwrap_or(u64::MAX);
    if payer.quotas.is_storage_full() || *added > limit {
        return Err(payer.over_storage_quota());
    }
    Ok(())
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
fn check_update(shortage: Shortage, old: u64, new: u64, ctx: &ExecCtx<'_>) -> Result<()> {
    let is_too_large = shortage.is_critical && new > UPDATED_BYTES_MAX;
    if ctx.is_essential || (new <= old + SMALL_BYTES && !is_too_large) {
        return Ok(());
    }
    Err(shortage.error())
}

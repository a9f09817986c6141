//! Refuses growth of a table whose owner has exceeded its storage quota, and applies `disk_space`.
//!
//! The nodes measure only committed rows. One transaction may therefore add at most the whole quota.

use super::{ExecCtx, row_bytes};
use crate::Value;
use crate::catalog::Role;
use crate::plan::RowRules;
use kernel_base::error::Result;

/// Counts a new row of so many bytes.
#[inline]
pub(super) fn add_row(rules: &RowRules, bytes: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    super::disk_space::admit_insert(&rules.table, bytes, ctx)?;
    rules
        .payer
        .as_ref()
        .map_or(Ok(()), |payer| charge(payer, bytes as u64, ctx))
}

/// Counts the growth of a row.
#[inline]
pub(super) fn replace_row(
    rules: &RowRules,
    (old, new): (&[Value], &[Value]),
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    super::disk_space::admit_update(|| (row_bytes(old), row_bytes(new)), ctx)?;
    match &rules.payer {
        Some(payer) if row_bytes(new) > row_bytes(old) => {
            charge(payer, row_bytes(new) - row_bytes(old), ctx)
        }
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

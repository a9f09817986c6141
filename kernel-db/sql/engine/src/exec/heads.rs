//! Reads that do not load the large columns which a statement has no use for.
//!
//! A statement that needs only the first fields of a table's rows lets the store return
//! [heads](kernel_base::head). It cuts each head after those fields, which gives a row that ends in
//! NULLs. If a head is too short for them, the statement repeats the read without heads.

use bytes::Bytes;

use super::ExecCtx;
use crate::codec::row::length_of_fields;
use crate::plan::{Source, Step};
use kernel_base::error::Result;
use kernel_base::head;
use kernel_base::transaction::StoreMode;

/// How many leading fields of a stored row are needed. None for all.
pub(super) type Fields = Option<usize>;

/// What a step needs of its table's rows.
pub(super) fn fields_of(step: &Step) -> Fields {
    let Source::Table { table, wanted, .. } = &step.source else {
        return None;
    };
    table.leading_fields(|column| {
        wanted.get(column).is_some_and(Option::is_some)
            || step.guard().is_some_and(|guard| guard.reads(column))
    })
}

/// Runs `read`, during which the store may return heads if `fields` allows that.
#[inline]
pub(super) fn accepting<T>(
    fields: Fields,
    ctx: &mut ExecCtx<'_>,
    read: impl FnOnce(&mut ExecCtx<'_>) -> T,
) -> T {
    if fields.is_none() {
        return read(ctx);
    }
    ctx.store.set(StoreMode::AcceptHeads(true));
    let result = read(ctx);
    ctx.store.set(StoreMode::AcceptHeads(false));
    result
}

/// Turns a head into a row of `fields` fields. Returns false if it is too short.
#[inline]
pub(super) fn cut(stored: &mut Bytes, fields: usize) -> bool {
    let Some((_, first_bytes)) = head::decode(stored) else {
        return true;
    };
    let Some(length) = length_of_fields(first_bytes, fields) else {
        return false;
    };
    *stored = stored.slice_ref(&first_bytes[..length]);
    true
}

/// The row that `read` finds, with at least `fields`.
#[inline(always)]
pub(super) fn row(
    fields: Fields,
    ctx: &mut ExecCtx<'_>,
    read: impl Fn(&mut ExecCtx<'_>) -> Result<Option<Bytes>>,
) -> Result<Option<Bytes>> {
    if let Some(count) = fields {
        let mut found = accepting(fields, ctx, &read)?;
        if found.as_mut().is_none_or(|stored| cut(stored, count)) {
            return Ok(found);
        }
    }
    read(ctx)
}

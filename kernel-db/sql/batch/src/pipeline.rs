//! A pipeline: the stages that each batch of a source passes, on any thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kernel_base::error::Result;
use kernel_sql_columns::{Batch, BooleanBuffer, KeyFilter, PackedBatch, Places, Vector};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::spill::put_key;
use kernel_sql_engine::plan::Expr;

use super::bounds::Known;
use super::evaluate::{all_values, is_too_large, passing, values};
use super::hash_join::{Emit, HashJoin};
use super::selection::Selection;

/// Each with the place whose values it tests.
pub type KeyFilters = Vec<(usize, Arc<KeyFilter>)>;

pub enum Stage<'p> {
    Filter {
        keys: KeyFilters,
        conditions: &'p [Expr],
        needed: Places,
    },
    /// Adds the values of expressions at their places.
    Project {
        exprs: Vec<&'p (usize, Expr)>,
        needed: Places,
    },
    Join {
        keys: &'p [Expr],
        join: Box<HashJoin<'p>>,
    },
    /// For EXPLAIN ANALYZE.
    Count(&'p AtomicU64),
}

/// The bounds of what the stages make of a row group. None if they pass none of its rows.
pub fn known_after<'g>(stages: &[Stage<'_>], group: &'g PackedBatch) -> Option<Known<'g>> {
    let mut known = Known::of(group);
    for stage in stages {
        match stage {
            Stage::Filter {
                keys, conditions, ..
            } => {
                let mut keys = keys.iter();
                let may_pass = keys.all(|(place, filter)| filter.may_pass(known.place(*place)))
                    && conditions.iter().all(|condition| known.may_hold(condition));
                may_pass.then_some(())?;
            }
            Stage::Project { exprs, .. } => {
                for (place, expr) in exprs {
                    known.compute(*place, expr);
                }
            }
            // A join adds places, and leaves those of the probing rows as they are.
            Stage::Join { .. } | Stage::Count(_) => {}
        }
    }
    Some(known)
}

/// As [`push`], for a row group.
pub fn push_packed(
    stages: &[Stage<'_>],
    group: &PackedBatch,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Emit<'_>,
) -> Result<()> {
    if let [
        Stage::Filter {
            keys,
            conditions,
            needed,
        },
        later @ ..,
    ] = stages
    {
        match Selection::new(group, keys, conditions, ctx) {
            // `push` tries again with halves.
            Err(error) if error.sqlstate() == sqlstate::PROGRAM_LIMIT_EXCEEDED => {}
            selection => return push(later, selection?.rows(needed)?, ctx, sink),
        }
    }
    push(stages, group.unpack(&group.places())?, ctx, sink)
}

/// Passes what the stages make of `batch` to `sink`.
pub fn push(
    stages: &[Stage<'_>],
    batch: Batch,
    ctx: &mut ExecCtx<'_>,
    sink: &mut Emit<'_>,
) -> Result<()> {
    if batch.rows == 0 {
        return Ok(());
    }
    let Some((stage, later)) = stages.split_first() else {
        return sink(batch, ctx);
    };
    let made = match stage {
        Stage::Filter {
            keys,
            conditions,
            needed,
        } => match mask(keys, conditions, &batch, ctx) {
            Err(error) if is_too_large(&error, &batch) => {
                let mut halves = batch.halves().into_iter();
                return halves.try_for_each(|half| push(stages, half, ctx, sink));
            }
            mask => batch.only(needed).filter(&mask?)?,
        },
        Stage::Project { exprs, needed } => {
            let mut made = batch.only(needed);
            for (place, expr) in exprs {
                made.columns.push((*place, values(expr, &batch, ctx)?));
            }
            made
        }
        Stage::Join { keys, join } => {
            let keys = all_values(keys, &batch, ctx)?;
            let emit: &mut Emit<'_> = &mut |joined, ctx| push(later, joined, ctx, sink);
            return join.probe((&batch, &keys), ctx, emit);
        }
        Stage::Count(rows) => {
            rows.fetch_add(batch.rows as u64, Ordering::Relaxed);
            batch
        }
    };
    push(later, made, ctx, sink)
}

pub fn encoded_key(keys: &[Vector], row: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    keys.iter()
        .for_each(|key| put_key(&mut bytes, &key.get(row)));
    bytes
}

fn mask(
    keys: &KeyFilters,
    conditions: &[Expr],
    batch: &Batch,
    ctx: &mut ExecCtx<'_>,
) -> Result<BooleanBuffer> {
    let mut open = BooleanBuffer::new_set(batch.rows);
    for (place, filter) in keys {
        open = &open & &filter.passes(batch.column(*place)?, batch.rows);
    }
    passing(conditions, batch, open, ctx)
}

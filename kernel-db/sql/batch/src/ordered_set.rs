//! `mode` and the percentiles over batches.
//!
//! Each thread keeps the values that it meets, with their groups. They serve all calls that have the same
//! argument. The percentiles of numbers are found by selection, and all else by one sort of all groups.

use kernel_base::error::Result;
use kernel_sql_columns::{Builder, Kind, Vector};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::functions::OrderedSet;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::Value;

use super::groups::Call;
use super::ranks::Ranks;
use super::sort::sorted;

/// What an aggregate with WITHIN GROUP has beyond its argument.
pub struct Within {
    set: OrderedSet,
    /// NULL for `mode`.
    fraction: Value,
    is_descending: bool,
    /// The index of the first such call with the same argument and filter. Only that one keeps values.
    pub keeper: usize,
}

impl Within {
    /// For `call`, which follows the calls `earlier`. None if the fraction is no constant.
    pub fn new(
        (set, fraction, is_descending): (OrderedSet, Option<Expr>, bool),
        call: &Call,
        earlier: &[Call],
    ) -> Option<Self> {
        let Expr::Const(fraction) = fraction.unwrap_or(Expr::Const(Value::Null)) else {
            return None;
        };
        let is_same = |other: &Call| {
            other.within.is_some() && other.arg == call.arg && other.filter == call.filter
        };
        Some(Self {
            set,
            fraction,
            is_descending,
            keeper: earlier.iter().position(is_same).unwrap_or(earlier.len()),
        })
    }

    /// The result for `count` values other than NULL, which `ascending` gives by their positions.
    fn result(&self, count: usize, ascending: &dyn Fn(usize) -> Value) -> Result<Value> {
        if self.is_descending {
            return self
                .set
                .result(&self.fraction, count, &|at| ascending(count - 1 - at));
        }
        self.set.result(&self.fraction, count, ascending)
    }
}

/// The values that the calls with one keeper share.
pub enum KeptValues {
    Ranked(Kind, Vec<Ranks>),
    Sorted(SortedValues),
}

impl KeptValues {
    /// Each part has some values and their groups, of which there are `count`.
    pub fn new<'c>(
        parts: Vec<(Vec<u32>, Vector)>,
        count: usize,
        mut calls: impl Iterator<Item = &'c Within>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        let reads_all = calls.any(|call| matches!(call.set, OrderedSet::Mode));
        if !reads_all && let Some((kind, ranks)) = Ranks::of_groups(&parts, count) {
            return Ok(Self::Ranked(kind, ranks));
        }
        SortedValues::new(parts, count, ctx).map(Self::Sorted)
    }

    /// The result of a call for each group.
    pub fn results(&self, call: &Within, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
        let (kind, groups) = match self {
            Self::Sorted(values) => return values.results(call, ctx),
            Self::Ranked(kind, groups) => (*kind, groups),
        };
        let mut results = Builder::default();
        for ranks in groups {
            ctx.steps(1 + ranks.count() as u64)?;
            results.push(call.result(ranks.count(), &|at| ranks.get(kind, at))?);
        }
        Ok(results.finish())
    }
}

/// The values of all groups in ascending order, with each group's NULLs last.
pub struct SortedValues {
    values: Vector,
    rows: Vec<u32>,
    /// The number of rows of each group.
    sizes: Vec<usize>,
}

impl SortedValues {
    fn new(parts: Vec<(Vec<u32>, Vector)>, count: usize, ctx: &mut ExecCtx<'_>) -> Result<Self> {
        let groups = parts.iter().flat_map(|(groups, _)| groups);
        let groups = Vec::from_iter(groups.map(|group| i64::from(*group)));
        let mut sizes = vec![0; count];
        groups.iter().for_each(|group| sizes[*group as usize] += 1);
        let parts = parts.into_iter().map(|(groups, own)| (own, groups.len()));
        let (values, rows) = (Vector::concat(&Vec::from_iter(parts))?, groups.len());
        let keys = [Vector::of_ints(Kind::Int8, groups), values.clone()];
        let keys = keys.map(|key| (key, false, false));
        let rows = sorted(&keys[usize::from(count == 1)..], rows, None, ctx)?;
        Ok(Self {
            values,
            rows,
            sizes,
        })
    }

    fn results(&self, call: &Within, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
        let (mut results, mut rest) = (Builder::default(), &self.rows[..]);
        for size in &self.sizes {
            ctx.step()?;
            let rows;
            (rows, rest) = rest.split_at(*size);
            let count = rows.partition_point(|row| !self.values.is_null(*row as usize));
            results.push(match rows {
                [] => Value::Null,
                _ => call.result(count, &|at| self.values.get(rows[at] as usize))?,
            });
        }
        Ok(results.finish())
    }
}

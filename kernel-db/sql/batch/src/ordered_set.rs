//! `mode` and the percentiles over batches.
//!
//! Each thread keeps the values that it meets, with their groups. One sort at the end serves all groups,
//! and all calls that have the same argument.

use kernel_base::error::Result;
use kernel_sql_columns::{Builder, Kind, Vector};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::functions::OrderedSet;
use kernel_sql_engine::plan::Expr;
use kernel_sql_types::Value;

use super::groups::Call;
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
}

/// The values of all groups in ascending order, with each group's NULLs last.
pub struct SortedValues {
    values: Vector,
    rows: Vec<u32>,
    /// The number of rows of each group.
    sizes: Vec<usize>,
}

impl SortedValues {
    /// Each part has some values and their groups, of which there are `count`.
    pub fn new(
        parts: Vec<(Vec<u32>, Vector)>,
        count: usize,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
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

    /// The result of a call for each group.
    pub fn results(&self, call: &Within, ctx: &mut ExecCtx<'_>) -> Result<Vector> {
        let (mut results, mut rest) = (Builder::default(), &self.rows[..]);
        for size in &self.sizes {
            ctx.step()?;
            let rows;
            (rows, rest) = rest.split_at(*size);
            let count = rows.partition_point(|row| !self.values.is_null(*row as usize));
            let value = |at: usize| {
                let at = if call.is_descending {
                    count - 1 - at
                } else {
                    at
                };
                self.values.get(rows[at] as usize)
            };
            results.push(match rows {
                [] => Value::Null,
                _ => call.set.result(&call.fraction, count, &value)?,
            });
        }
        Ok(results.finish())
    }
}

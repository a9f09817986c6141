//! Sort and top-N over the vectors of one batch.

use std::cmp::Ordering;

use kernel_base::error::Result;
use kernel_sql_columns::Vector;
use kernel_sql_engine::exec::ExecCtx;

/// The rows that are sorted between two checks for a cancel. Later rounds merge so many runs.
const RUN_ROWS: usize = 1 << 16;
const RUNS_MERGED: usize = 4;

/// A vector, whether it descends, and whether its NULLs come first.
pub type SortKey = (Vector, bool, bool);

fn comparator(keys: &[SortKey]) -> impl Fn(u32, u32) -> Ordering {
    let all = keys
        .iter()
        .map(|(own, desc, first)| own.comparator(*desc, *first));
    let all = Vec::from_iter(all);
    move |a, b| {
        let mut orders = all.iter().map(|compare| compare(a as usize, b as usize));
        orders
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    }
}

/// Each row behind a number that orders it as its first key does, or less finely. Most comparisons
/// then need no access to the vectors.
fn abbreviated(key: Option<&SortKey>, rows: usize) -> Vec<(u64, u32)> {
    let Some((vector, desc, nulls_first)) = key else {
        return (0..rows as u32).map(|row| (0, row)).collect();
    };
    let (ints, strings) = (vector.ints(), vector.byte_strings());
    let of_row = |row: usize| {
        let ascending = match (ints, strings) {
            _ if vector.is_null(row) => return if *nulls_first { 0 } else { u64::MAX },
            (Some((_, ints)), _) => (ints.value(row) ^ i64::MIN).cast_unsigned(),
            (_, Some((_, strings))) => {
                let (bytes, mut prefix) = (strings.value(row), [0; 8]);
                let length = bytes.len().min(prefix.len());
                prefix[..length].copy_from_slice(&bytes[..length]);
                u64::from_be_bytes(prefix)
            }
            _ => 0,
        };
        if *desc { !ascending } else { ascending }
    };
    (0..rows).map(|row| (of_row(row), row as u32)).collect()
}

/// The rows in the order of the keys, or only the `wanted` first ones.
pub fn sorted(
    keys: &[SortKey],
    rows: usize,
    wanted: Option<usize>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<u32>> {
    let (mut order, by_keys) = (abbreviated(keys.first(), rows), comparator(keys));
    let compare = |a: &(u64, u32), b: &(u64, u32)| a.0.cmp(&b.0).then_with(|| by_keys(a.1, b.1));
    if let Some(wanted) = wanted.filter(|wanted| *wanted < rows) {
        order.select_nth_unstable_by(wanted, compare);
        order.truncate(wanted);
    }
    let mut width = RUN_ROWS;
    while width < order.len() {
        for run in order.chunks_mut(width) {
            // The stable sort finds the runs of the round before, and only merges them.
            run.sort_by(compare);
            ctx.steps(run.len() as u64)?;
        }
        width *= RUNS_MERGED;
    }
    order.sort_by(compare);
    Ok(order.into_iter().map(|(_, row)| row).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use kernel_base::transaction::Budget;
    use kernel_sql_types::Value;

    use super::*;
    use crate::threads::Surroundings;

    fn run(
        keys: &[SortKey],
        rows: usize,
        wanted: Option<usize>,
        is_cancelled: bool,
    ) -> Result<Vec<u32>> {
        let budget = Budget::until(Arc::new(AtomicBool::new(is_cancelled)));
        let surroundings = Surroundings {
            context: None,
            wall_us: 0,
            budget,
        };
        surroundings.enter(|ctx| sorted(keys, rows, wanted, ctx))
    }

    #[test]
    fn abbreviated_keys_keep_the_order_of_the_values() {
        let ints = [i64::MAX, 0, i64::MIN, -1, 7].map(Value::Int8);
        let texts = ["abcdefghb", "", "abcdefgh", "é", "abcdefgha"].map(Value::text);
        let floats = [f64::NAN, 0.5, -0.0, f64::NEG_INFINITY, 3.0].map(Value::Float8);
        for values in [ints, texts, floats] {
            let vector: Vector = [Value::Null]
                .into_iter()
                .chain(values)
                .chain([Value::Null])
                .collect();
            for (desc, nulls_first) in [(false, false), (false, true), (true, false), (true, true)]
            {
                let keys = [(vector.clone(), desc, nulls_first)];
                let (mut expected, compare) = (Vec::from_iter(0..7), comparator(&keys));
                expected.sort_by(|a, b| compare(*a, *b));
                assert_eq!(run(&keys, 7, None, false).unwrap(), expected);
            }
        }
    }

    #[test]
    fn a_long_sort_merges_its_runs_and_obeys_a_cancel() {
        let rows = 5 * RUN_ROWS;
        let keys = [((0..rows as i64).map(Value::Int8).collect(), true, true)];
        let expected = Vec::from_iter((0..rows as u32).rev());
        assert_eq!(run(&keys, rows, None, false).unwrap(), expected);
        assert_eq!(run(&keys, rows, Some(9), false).unwrap(), expected[..9]);
        let error = run(&keys, rows, None, true).unwrap_err();
        assert_eq!(error.sqlstate(), sqlstate::QUERY_CANCELED);
    }
}

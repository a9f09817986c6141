//! Sort and top-N over the vectors of one batch.
//!
//! The sort turns a key into *words*: numbers that have the order of its values. It sorts all rows by
//! their first word, and then each run of equal words by the next one. A long byte string has several
//! words. Short runs, and values that have no words, are sorted by comparing the vectors.

use std::cell::OnceCell;
use std::cmp::Ordering;

use kernel_base::error::Result;
use kernel_sql_columns::Vector;
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_types::{Value, interval};

/// The rows that are sorted between two checks for a cancel. Later rounds merge so many runs.
const RUN_ROWS: usize = 1 << 16;
const RUNS_MERGED: usize = 4;
/// Up to so many rows are compared directly.
const COMPARED_ROWS_MAX: usize = 4;
/// Bounds the recursion: rows that are equal in so many words are compared directly.
const WORDS_MAX: usize = 32;
/// The bytes of a string in one word. Its last byte says how many of them the string has, and is one
/// more if the string goes on.
const WORD_BYTES: usize = 7;
/// The memory that a sort needs for each row while it runs.
pub const SORT_ROW_BYTES: usize = 2 * size_of::<Entry>();

/// A vector, whether it descends, and whether its NULLs come first.
pub type SortKey = (Vector, bool, bool);

/// From the highest bits down: the position of a NULL, a word, and the row in 32 bits.
type Entry = u128;

fn row_of(entry: Entry) -> usize {
    entry as u32 as usize
}

fn word_of_int(int: i64) -> u64 {
    (int ^ i64::MIN).cast_unsigned()
}

fn word_of_bytes(bytes: &[u8]) -> u64 {
    let (mut word, length) = ([0; 8], bytes.len().min(WORD_BYTES));
    word[..length].copy_from_slice(&bytes[..length]);
    word[WORD_BYTES] = bytes.len().min(WORD_BYTES + 1) as u8;
    u64::from_be_bytes(word)
}

fn word_of_value(value: &Value) -> Option<u64> {
    Some(match *value {
        Value::Null => 0,
        Value::Bool(truth) => truth.into(),
        Value::Float8(number) if number.is_nan() => u64::MAX,
        // The addition turns -0 into 0.
        Value::Float8(number) if number >= 0.0 => (number + 0.0).to_bits() | 1 << 63,
        Value::Float8(number) => !number.to_bits(),
        Value::Interval {
            months,
            days,
            micros,
        } => word_of_int(interval::length(months, days, micros).try_into().ok()?),
        _ => return None,
    })
}

struct Key<'k> {
    key: &'k SortKey,
    compare: Box<dyn Fn(usize, usize) -> Ordering + 'k>,
    /// Of a vector that has neither integers nor byte strings. None if a value has no word.
    words: OnceCell<Option<Vec<u64>>>,
}

impl Key<'_> {
    /// Gives the entries their word number `index`. False if the key has no words.
    fn fill(&self, entries: &mut [Entry], index: usize, rows: usize) -> bool {
        let vector = &self.key.0;
        if let Some((_, ints)) = vector.ints() {
            self.fill_with(entries, |row| word_of_int(ints.value(row)));
        } else if let Some((_, strings)) = vector.byte_strings() {
            let rest = |row| &strings.value(row)[index * WORD_BYTES..];
            self.fill_with(entries, |row| word_of_bytes(rest(row)));
        } else {
            let all = || {
                (0..rows)
                    .map(|row| word_of_value(&vector.get(row)))
                    .collect()
            };
            let Some(words) = self.words.get_or_init(all) else {
                return false;
            };
            self.fill_with(entries, |row| words[row]);
        }
        true
    }

    fn fill_with(&self, entries: &mut [Entry], word: impl Fn(usize) -> u64) {
        let (vector, desc, nulls_first) = self.key;
        let (has_nulls, flipped) = (vector.may_have_nulls(), if *desc { u64::MAX } else { 0 });
        for entry in entries {
            let row = row_of(*entry);
            let high = if has_nulls && vector.is_null(row) {
                u128::from(!nulls_first) << 65
            } else {
                1 << 64 | u128::from(word(row) ^ flipped)
            };
            *entry = high << 32 | row as u128;
        }
    }

    /// True if the row's value has a word after number `index`.
    fn goes_on(&self, row: usize, index: usize) -> bool {
        let vector = &self.key.0;
        vector.byte_strings().is_some_and(|(_, strings)| {
            !vector.is_null(row) && strings.value(row).len() > (index + 1) * WORD_BYTES
        })
    }
}

fn compare_rows(keys: &[Key<'_>], a: Entry, b: Entry) -> Ordering {
    let (a, b) = (row_of(a), row_of(b));
    let mut orders = keys.iter().map(|key| (key.compare)(a, b));
    orders.find(|order| order.is_ne()).unwrap_or(a.cmp(&b))
}

/// A sort that obeys a cancel.
fn sort_in_runs(
    entries: &mut [Entry],
    compare: impl Fn(&Entry, &Entry) -> Ordering,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let mut width = RUN_ROWS;
    while width < entries.len() {
        for run in entries.chunks_mut(width) {
            // The stable sort finds the runs of the round before, and only merges them.
            run.sort_by(&compare);
            ctx.steps(run.len() as u64)?;
        }
        width *= RUNS_MERGED;
    }
    entries.sort_by(compare);
    ctx.steps(entries.len() as u64)
}

/// Sorts entries that are equal in `depth` words, of which `index` belong to the first of `keys`. The
/// entries are in the order of their rows, of which the vectors have `rows`.
fn refine(
    entries: &mut [Entry],
    (keys, rows): (&[Key<'_>], usize),
    (depth, index): (usize, usize),
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let Some(key) = keys.first().filter(|_| entries.len() > 1) else {
        return Ok(());
    };
    if entries.len() <= COMPARED_ROWS_MAX || depth == WORDS_MAX || !key.fill(entries, index, rows) {
        return sort_in_runs(entries, |a, b| compare_rows(keys, *a, *b), ctx);
    }
    // Without the rows, equal words count as equal, and the stable sort is then faster.
    sort_in_runs(entries, |a, b| (a >> 32).cmp(&(b >> 32)), ctx)?;
    for run in entries.chunk_by_mut(|a, b| a >> 32 == b >> 32) {
        if run.len() > 1 && key.goes_on(row_of(run[0]), index) {
            refine(run, (keys, rows), (depth + 1, index + 1), ctx)?;
        } else {
            refine(run, (&keys[1..], rows), (depth + 1, 0), ctx)?;
        }
    }
    Ok(())
}

/// The rows in the order of the keys, or only the `wanted` first ones. Equal rows keep their order.
pub fn sorted(
    keys: &[SortKey],
    rows: usize,
    wanted: Option<usize>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<u32>> {
    let varying = keys
        .iter()
        .filter(|key| !matches!(key.0, Vector::Constant(_)));
    let keys = Vec::from_iter(varying.map(|key| Key {
        key,
        compare: key.0.comparator(key.1, key.2),
        words: OnceCell::new(),
    }));
    let mut entries = Vec::from_iter(0..rows as Entry);
    if let Some(wanted) = wanted.filter(|wanted| *wanted < rows) {
        if let Some(first) = keys.first() {
            first.fill(&mut entries, 0, rows);
        }
        entries.select_nth_unstable_by(wanted, |a, b| {
            ((a >> 32).cmp(&(b >> 32))).then_with(|| compare_rows(&keys, *a, *b))
        });
        entries.truncate(wanted);
        sort_in_runs(&mut entries, |a, b| row_of(*a).cmp(&row_of(*b)), ctx)?;
    }
    refine(&mut entries, (&keys, rows), (0, 0), ctx)?;
    Ok(entries.into_iter().map(|entry| entry as u32).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use kernel_base::transaction::Budget;
    use kernel_sql_types::Value;

    use super::*;
    use crate::threads::Surroundings;

    /// Compares two rows by all keys.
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
    fn words_keep_the_order_of_the_values() {
        let long = "x".repeat(WORDS_MAX * WORD_BYTES + 9);
        let span = |(months, days, micros)| Value::Interval {
            months,
            days,
            micros,
        };
        let spans = [(1, 0, 0), (0, 30, 0), (0, -1, 5), (0, 0, 0), (0, 29, 1)];
        let huge = [
            (i32::MAX, 0, 0),
            (0, 1, 0),
            (i32::MIN, 0, 0),
            (0, 0, 7),
            (0, 0, 0),
        ];
        let columns = [
            [i64::MAX, 0, i64::MIN, -1, 7].map(Value::Int8),
            ["abcdefgb", "", "abcdefg", "é", "abcdefga"].map(Value::text),
            ["b", "", "a", "ab", "\0"].map(|end| Value::text(format!("{long}{end}").as_str())),
            [f64::NAN, 0.0, -0.0, f64::NEG_INFINITY, -3.0].map(Value::Float8),
            spans.map(span),
            huge.map(span),
        ];
        let rows = 360;
        let vector = |values: &[Value; 5], stride: usize| -> Vector {
            let value = |row: usize| values.get(row / stride % 6).cloned();
            (0..rows)
                .map(|row| value(row).unwrap_or(Value::Null))
                .collect()
        };
        let pairs = columns
            .iter()
            .flat_map(|a| columns.iter().map(move |b| (a, b)));
        for (a, b) in pairs {
            for (desc, first) in [(false, false), (false, true), (true, false), (true, true)] {
                let keys = [(vector(a, 1), desc, first), (vector(b, 7), first, desc)];
                let (mut expected, compare) = (Vec::from_iter(0..rows as u32), comparator(&keys));
                expected.sort_by(|a, b| compare(*a, *b));
                assert_eq!(run(&keys, rows, None, false).unwrap(), expected);
                assert_eq!(run(&keys, rows, Some(99), false).unwrap(), expected[..99]);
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

//! Values at single positions of a sort, found by selection. A percentile needs only two of them.

use std::cell::RefCell;

use kernel_sql_columns::{Kind, Vector};
use kernel_sql_types::Value;

/// So few numbers are sorted at once.
const SORTED_MAX: usize = 64;
/// After so many selections, each further one halves its range. Many fractions then cost no more than
/// a sort.
const DIRECT_SELECTIONS_MAX: usize = 16;

/// The numbers of one group, in an order that each request improves.
#[derive(Default)]
pub struct Ranks {
    /// They have the order of the values.
    words: RefCell<Vec<i64>>,
    /// The positions whose words are where a sort would put them, ascending.
    placed: RefCell<Vec<usize>>,
}

/// Its own inverse. Makes the bits of floating-point numbers compare as integers.
fn ordered_bits(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

impl Ranks {
    /// The ranks of `count` groups, without NULLs. None unless all values are numbers of one kind.
    pub fn of_groups(parts: &[(Vec<u32>, Vector)], count: usize) -> Option<(Kind, Vec<Self>)> {
        let parts = parts.iter();
        let parts = parts.filter(|(_, values)| !matches!(values, Vector::Constant(Value::Null)));
        let Some((_, Vector::Array(kind, _))) = parts.clone().next() else {
            return None;
        };
        let mut all = Vec::from_iter((0..count).map(|_| Self::default()));
        if let [only] = &mut all[..] {
            let rows = parts.clone().map(|(groups, _)| groups.len());
            only.words.get_mut().reserve(rows.sum());
        }
        for (groups, values) in parts {
            matches!(values, Vector::Array(other, _) if other == kind).then_some(())?;
            let mut add = |group: &u32, word: i64| all[*group as usize].words.get_mut().push(word);
            if let Some((_, ints)) = values.ints() {
                for (group, int) in groups.iter().zip(ints) {
                    int.into_iter().for_each(|int| add(group, int));
                }
                continue;
            }
            for (row, group) in groups.iter().enumerate() {
                match values.get(row) {
                    Value::Null => {}
                    // NaN comes last, whatever its sign.
                    Value::Float8(number) if number.is_nan() => add(group, i64::MAX),
                    Value::Float8(number) => add(group, ordered_bits(number.to_bits() as i64)),
                    _ => return None,
                }
            }
        }
        Some((*kind, all))
    }

    pub fn count(&self) -> usize {
        self.words.borrow().len()
    }

    /// The value that an ascending sort would put at `position`.
    pub fn get(&self, kind: Kind, position: usize) -> Value {
        let mut words = self.words.borrow_mut();
        let mut placed = self.placed.borrow_mut();
        while let Err(at) = placed.binary_search(&position) {
            let start = at.checked_sub(1).map_or(0, |before| placed[before] + 1);
            let end = placed.get(at).copied().unwrap_or(words.len());
            let range = &mut words[start..end];
            if range.len() <= SORTED_MAX {
                range.sort_unstable();
                break;
            }
            let next = if placed.len() < DIRECT_SELECTIONS_MAX {
                position - start
            } else {
                range.len() / 2
            };
            range.select_nth_unstable(next);
            placed.insert(at, start + next);
        }
        match kind {
            Kind::Float8 => Value::Float8(f64::from_bits(ordered_bits(words[position]) as u64)),
            _ => kind.value_of(words[position]),
        }
    }
}

#[cfg(test)]
mod tests {
    use kernel_sql_types::compare::compare;

    use super::*;

    #[test]
    fn selection_finds_the_positions_of_a_sort() {
        let value = |n: i64| match n * 7919 % 1009 {
            0 => Value::Null,
            1 => Value::Float8(-f64::NAN),
            2 => Value::Float8(f64::NEG_INFINITY),
            other => Value::Float8((other - 500) as f64 / 4.0),
        };
        let mut values = Vec::from_iter((0..5000).map(value));
        let part = (vec![0; values.len()], values.iter().cloned().collect());
        let (kind, ranks) = Ranks::of_groups(&[part], 1).unwrap();
        values.retain(|value| !value.is_null());
        values.sort_by(compare);
        assert_eq!(ranks[0].count(), values.len());
        for position in (0..values.len()).map(|n| n * 37 % values.len()) {
            let found = ranks[0].get(kind, position);
            assert!(compare(&found, &values[position]).is_eq(), "{position}");
        }
    }
}

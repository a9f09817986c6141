//! The keys of one side of a join, as a filter for the scan of the other side.

use arrow_buffer::BooleanBuffer;

use crate::key_table::hashes;
use crate::{Bounds, Extent, Kind, Vector};

/// The bits of a filter of hashes for each key, and the bounds of all its bits.
const BITS_PER_KEY: u64 = 16;
const BITS_MIN: u64 = 1 << 12;
const BITS_MAX: u64 = 1 << 26;
/// Integers that lie within so many bits for each of them get a bit of their own.
const EXACT_BITS_PER_KEY: u64 = 1 << 12;

/// It passes every row whose value is among the keys, and few others.
pub struct KeyFilter {
    /// The least key, if a key's bit is its distance from that. Otherwise its bit comes from its hash.
    least: Option<i64>,
    bits: Vec<u64>,
}

/// Numerics and intervals are left out, because equal ones may have different forms.
fn integers(vector: &Vector) -> Option<&[i64]> {
    match vector.ints()? {
        (Kind::Decimal(_) | Kind::Elapsed, _) => None,
        (_, ints) => Some(ints.values()),
    }
}

impl KeyFilter {
    pub fn new(keys: &Vector, rows: usize) -> Self {
        let ints = integers(keys).unwrap_or_default();
        let bounds = ints.iter().min().zip(ints.iter().max());
        let most = (rows as u64 * EXACT_BITS_PER_KEY).min(BITS_MAX);
        if let Some((&least, &greatest)) = bounds.filter(|(a, b)| b.abs_diff(**a) < most) {
            let bits = ints.iter().map(|int| int.abs_diff(least));
            return Self::with_bits(Some(least), greatest.abs_diff(least) + 1, bits);
        }
        let size = (rows as u64 * BITS_PER_KEY).next_power_of_two();
        let size = size.clamp(BITS_MIN, BITS_MAX);
        let bits = hashes(keys, rows).into_iter().map(|hash| hash & (size - 1));
        Self::with_bits(None, size, bits)
    }

    fn with_bits(least: Option<i64>, size: u64, set: impl Iterator<Item = u64>) -> Self {
        let mut bits = vec![0; size.div_ceil(64) as usize];
        set.for_each(|bit| bits[(bit / 64) as usize] |= 1 << (bit % 64));
        Self { least, bits }
    }

    #[inline]
    fn has(&self, bit: u64) -> bool {
        let word = self.bits.get((bit / 64) as usize);
        word.is_some_and(|word| word >> (bit % 64) & 1 == 1)
    }

    /// False if no value within the bounds passes.
    pub fn may_pass(&self, bounds: &Bounds) -> bool {
        let (Some(least), Extent::Between(low, high)) = (self.least, &bounds.extent) else {
            // NULL equals no key.
            return bounds.extent != Extent::Empty;
        };
        let ends = Vector::from_iter([low.clone(), high.clone()]);
        let Some(&[low, high]) = integers(&ends) else {
            return true;
        };
        let word_of = |int: i64| (int.max(least).abs_diff(least) / 64) as usize;
        let words = self.bits.iter().take(word_of(high).saturating_add(1));
        high >= least && words.skip(word_of(low)).any(|word| *word != 0)
    }

    pub fn passes(&self, values: &Vector, rows: usize) -> BooleanBuffer {
        if let Vector::Constant(value) = values
            && rows > 1
        {
            let one = Vector::from_iter([value.clone()]);
            if self.passes(&one, 1).value(0) {
                return BooleanBuffer::new_set(rows);
            }
            return BooleanBuffer::new_unset(rows);
        }
        match (self.least, integers(values)) {
            (Some(least), Some(ints)) => BooleanBuffer::collect_bool(rows, |at| {
                self.has(ints[at].wrapping_sub(least) as u64)
            }),
            (Some(_), None) => BooleanBuffer::new_set(rows),
            (None, _) => {
                let (hashes, mask) = (hashes(values, rows), self.bits.len() as u64 * 64 - 1);
                BooleanBuffer::collect_bool(rows, |at| self.has(hashes[at] & mask))
            }
        }
    }
}

//! The form in which the column cache holds a vector.
//!
//! Integers, numerics and times are offsets from their minimum, in the fewest bytes that hold all of them.
//! Strings with few different values are codes into a dictionary. A column with a single value is a
//! constant. A scan unpacks one row group at a time.

use std::sync::Arc;

use arrow_array::{Array, BinaryViewArray, Int64Array, UInt8Array, UInt32Array};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use foldhash::HashMap;

use crate::{Bounds, Extent, Kind, Vector, misused};
use kernel_base::error::Result;
use kernel_sql_types::Value;

pub(crate) struct PackedColumn {
    packed: Packed,
    pub bounds: Bounds,
}

enum Packed {
    Plain(Vector),
    Offsets {
        kind: Kind,
        minimum: i64,
        offsets: Offsets,
        nulls: Option<NullBuffer>,
    },
    Dictionary {
        kind: Kind,
        values: BinaryViewArray,
        codes: UInt8Array,
    },
}

enum Offsets {
    One(Box<[u8]>),
    Two(Box<[u16]>),
    Four(Box<[u32]>),
}

impl Packed {
    fn new(vector: &Vector, bounds: &Bounds) -> Self {
        // Equal floating-point numbers may differ in the sign of their zero.
        if let Extent::Between(least, greatest) = &bounds.extent
            && least == greatest
            && !bounds.may_be_null
            && !matches!(vector, Vector::Array(Kind::Float8, _))
        {
            return Self::Plain(Vector::Constant(least.clone()));
        }
        let packed = match (vector.ints(), vector.byte_strings()) {
            _ if bounds.extent == Extent::Empty => Some(Self::Plain(Vector::Constant(Value::Null))),
            (Some((kind, ints)), _) => Self::offsets(kind, ints),
            (_, Some((kind, strings))) => Self::dictionary(kind, strings),
            _ => None,
        };
        packed.unwrap_or_else(|| Self::Plain(vector.compact()))
    }

    fn offsets(kind: Kind, ints: &Int64Array) -> Option<Self> {
        let words = ints.values().iter().copied();
        let (minimum, maximum) = (words.clone().min()?, words.clone().max()?);
        let offsets = words.map(|word| word.wrapping_sub(minimum));
        let offsets = match maximum.abs_diff(minimum) {
            0..=0xff => Offsets::One(offsets.map(|own| own as u8).collect()),
            0x100..=0xffff => Offsets::Two(offsets.map(|own| own as u16).collect()),
            0x1_0000..=0xffff_ffff => Offsets::Four(offsets.map(|own| own as u32).collect()),
            _ => return None,
        };
        Some(Self::Offsets {
            kind,
            minimum,
            offsets,
            nulls: ints.nulls().cloned(),
        })
    }

    /// None for more than 256 different values.
    fn dictionary(kind: Kind, strings: &BinaryViewArray) -> Option<Self> {
        let (mut known, mut values) = (HashMap::default(), Vec::new());
        let mut codes = Vec::with_capacity(strings.len());
        for string in strings {
            let code = *known.entry(string).or_insert_with(|| {
                values.push(string);
                values.len() - 1
            });
            codes.push(u8::try_from(code).ok()?);
        }
        Some(Self::Dictionary {
            kind,
            values: BinaryViewArray::from(values).gc(),
            codes: codes.into(),
        })
    }

    fn unpack(&self, start: usize, rows: usize) -> Result<Vector> {
        fn widened<T: Copy + Into<i64>>(offsets: &[T], minimum: i64) -> Vec<i64> {
            offsets.iter().map(|own| minimum + (*own).into()).collect()
        }
        Ok(match self {
            Self::Plain(vector) => vector.slice(start, rows),
            Self::Offsets {
                kind,
                minimum,
                offsets,
                nulls,
            } => {
                let words = match offsets {
                    Offsets::One(all) => widened(&all[start..][..rows], *minimum),
                    Offsets::Two(all) => widened(&all[start..][..rows], *minimum),
                    Offsets::Four(all) => widened(&all[start..][..rows], *minimum),
                };
                let nulls = nulls.as_ref().map(|all| all.slice(start, rows));
                Vector::of_ints(*kind, Int64Array::new(words.into(), nulls))
            }
            Self::Dictionary {
                kind,
                values,
                codes,
            } => {
                let strings = arrow_select::take::take(values, &codes.slice(start, rows), None);
                Vector::Array(*kind, strings.map_err(misused)?)
            }
        })
    }

    fn take(&self, rows: &UInt32Array) -> Result<Vector> {
        fn widened<T: Copy + Into<i64>>(offsets: &[T], minimum: i64, rows: &[u32]) -> Vec<i64> {
            let word = |row: &u32| minimum + offsets[*row as usize].into();
            rows.iter().map(word).collect()
        }
        let positions = rows.values();
        Ok(match self {
            Self::Plain(vector) => vector.take_array(rows)?,
            Self::Offsets {
                kind,
                minimum,
                offsets,
                nulls,
            } => {
                let words = match offsets {
                    Offsets::One(all) => widened(all, *minimum, positions),
                    Offsets::Two(all) => widened(all, *minimum, positions),
                    Offsets::Four(all) => widened(all, *minimum, positions),
                };
                let nulls = nulls.as_ref().map(|all| {
                    let is_valid = |at: usize| all.is_valid(positions[at] as usize);
                    NullBuffer::new(BooleanBuffer::collect_bool(positions.len(), is_valid))
                });
                Vector::of_ints(*kind, Int64Array::new(words.into(), nulls))
            }
            Self::Dictionary {
                kind,
                values,
                codes,
            } => {
                let code = |row: &u32| u32::from(codes.value(*row as usize));
                let codes = UInt32Array::from_iter_values(positions.iter().map(code));
                let strings = arrow_select::take::take(values, &codes, None);
                Vector::Array(*kind, strings.map_err(misused)?)
            }
        })
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Plain(vector) => vector.bytes(),
            Self::Offsets { offsets, .. } => match offsets {
                Offsets::One(all) => size_of_val(&**all),
                Offsets::Two(all) => size_of_val(&**all),
                Offsets::Four(all) => size_of_val(&**all),
            },
            Self::Dictionary {
                kind,
                values,
                codes,
            } => codes.len() + Vector::Array(*kind, Arc::new(values.clone())).bytes(),
        }
    }
}

impl PackedColumn {
    pub fn new(vector: &Vector) -> Self {
        let bounds = Bounds::of(vector);
        let packed = Packed::new(vector, &bounds);
        Self { packed, bounds }
    }

    /// For rows that are read only once, so that neither packing nor bounds would pay.
    pub fn unpacked(vector: &Vector) -> Self {
        Self {
            packed: Packed::Plain(vector.compact()),
            bounds: Bounds::UNKNOWN,
        }
    }

    pub fn unpack(&self, start: usize, rows: usize) -> Result<Vector> {
        self.packed.unpack(start, rows)
    }

    pub fn take(&self, rows: &UInt32Array) -> Result<Vector> {
        self.packed.take(rows)
    }

    /// The different strings, and each row's position among them.
    pub fn dictionary(&self) -> Option<(Kind, &BinaryViewArray, &[u8])> {
        match &self.packed {
            Packed::Dictionary {
                kind,
                values,
                codes,
            } => Some((*kind, values, codes.values())),
            _ => None,
        }
    }

    /// About its memory.
    pub fn bytes(&self) -> usize {
        self.packed.bytes() + self.bounds.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that 1,000 values come back, and returns the whole bytes that each takes.
    fn bytes_per_row(value: impl Fn(i64) -> Value) -> usize {
        let values: Vec<Value> = (0..1000).map(value).collect();
        let packed = PackedColumn::new(&values.iter().cloned().collect());
        for (start, rows) in [(0, 1000), (3, 501), (1000, 0)] {
            let vector = packed.unpack(start, rows).unwrap();
            let unpacked: Vec<Value> = (0..rows).map(|row| vector.get(row)).collect();
            assert_eq!(unpacked, values[start..][..rows]);
        }
        let rows = [0, 1, 2, 500, 999];
        let taken = packed.take(&rows.to_vec().into()).unwrap();
        for (at, row) in rows.into_iter().enumerate() {
            assert_eq!(taken.get(at), values[row as usize]);
        }
        packed.bytes() / 1000
    }

    #[test]
    fn a_single_value_takes_no_bytes_for_a_row() {
        assert_eq!(bytes_per_row(|_| Value::Int4(7)), 0);
        assert_eq!(bytes_per_row(|_| Value::text("longer than a view")), 0);
        let or_null = |n: i64| {
            if n == 500 {
                Value::Null
            } else {
                Value::Int4(0)
            }
        };
        assert_eq!(bytes_per_row(or_null), 1);
        let zero = |n: i64| Value::Float8([0.0, -0.0][n as usize % 2]);
        assert_eq!(bytes_per_row(zero), 8);
    }

    #[test]
    fn integers_take_the_bytes_of_their_range() {
        for (range, bytes) in [
            (255, 1),
            (256, 2),
            (65_535, 2),
            (65_536, 4),
            ((1 << 32) - 1, 4),
            (1 << 32, 8),
        ] {
            for minimum in [i64::MIN, -7, i64::MAX - range] {
                assert_eq!(
                    bytes_per_row(|n| Value::Int8(minimum + n % 2 * range)),
                    bytes
                );
            }
        }
        assert_eq!(
            bytes_per_row(|n| Value::Int8([i64::MIN, i64::MAX][n as usize % 2])),
            8
        );
        let date = |n: i64| (n % 3 > 0).then_some(Value::Date(20_000 + n as i32));
        assert_eq!(bytes_per_row(|n| date(n).unwrap_or(Value::Null)), 2);
    }

    #[test]
    fn few_different_strings_take_a_byte() {
        let text = |n: i64| match n {
            0 => Value::Null,
            1 => Value::text(""),
            _ => Value::text(format!("longer than a view: {n}")),
        };
        assert_eq!(bytes_per_row(|n| text(n % 5)), 1);
        assert!(bytes_per_row(|n| text(n % 256)) < 16);
        assert!(bytes_per_row(|n| text(n % 257)) > 16);
    }
}

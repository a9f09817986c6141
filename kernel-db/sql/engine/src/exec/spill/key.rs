//! Keys whose bytes compare as the values do. No key of a column is a prefix of another.
//!
//! They differ from stored keys in two ways: NULL may come first or last in either direction, and
//! integers of all widths share one short form.

use crate::Value;
use crate::codec::key::encode_value;

/// Appends a column that only needs to tell equal values from different ones.
#[inline]
pub fn put_key(out: &mut Vec<u8>, value: &Value) {
    put_sort_key(out, value, false, false);
}

#[inline]
pub fn put_sort_key(out: &mut Vec<u8>, value: &Value, desc: bool, nulls_first: bool) {
    match value.as_int() {
        Some(int) => put_int(out, if desc { !int } else { int }),
        None if value.is_null() => out.push(if nulls_first { 0x00 } else { 0xff }),
        None => encode_value(out, value, desc),
    }
}

/// A byte for the sign and the length, then the significant bytes.
#[inline]
fn put_int(out: &mut Vec<u8>, int: i64) {
    let magnitude = if int < 0 { !int } else { int };
    let length = 8 - magnitude.leading_zeros() / 8;
    let head = if int < 0 {
        0x7f - length
    } else {
        0x80 + length
    };
    let mut bytes = [head as u8; 9];
    bytes[1..].copy_from_slice(&int.wrapping_shl(64 - 8 * length).to_be_bytes());
    let end = out.len() + 1 + length as usize;
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::exec::query::compare_key;

    fn int() -> impl Strategy<Value = Value> {
        prop_oneof![
            (any::<i64>(), 0..64).prop_map(|(int, shift)| Value::Int8(int >> shift)),
            (-300..300).prop_map(Value::Int4),
            Just(Value::Null),
        ]
    }

    fn text() -> impl Strategy<Value = Value> {
        prop::option::of("[\\x00ab]{0,3}").prop_map(Value::from)
    }

    proptest! {
        #[test]
        fn keys_compare_as_their_values(
            a in (int(), text()),
            b in (int(), text()),
            desc: bool,
            nulls_first: bool,
        ) {
            for (a, b) in [([&a.0, &a.1], [&b.0, &b.1]), ([&a.1, &a.0], [&b.1, &b.0])] {
                let key = |row: [&Value; 2]| {
                    let mut key = Vec::new();
                    row.iter().for_each(|value| put_sort_key(&mut key, value, desc, nulls_first));
                    key
                };
                let order = |i: usize| compare_key(a[i], b[i], desc, nulls_first);
                prop_assert_eq!(key(a).cmp(&key(b)), order(0).then(order(1)));
            }
        }
    }
}

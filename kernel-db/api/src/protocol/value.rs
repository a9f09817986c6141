//! Lists of values between nodes, in the format of [`kernel_sql_types::codec::value`].

use bytes::Bytes;

use kernel_base::error::{Error, Result};
use kernel_sql_types::Value;
use kernel_sql_types::codec::value::{put_all, take_all};

pub fn encode_values(values: &[Value]) -> Bytes {
    let mut out = Vec::with_capacity(1 + values.len() * 9);
    put_all(&mut out, values);
    out.into()
}

pub fn decode_values(bytes: Bytes) -> Result<Vec<Value>> {
    let mut rest = &bytes[..];
    let values = take_all(&bytes, &mut rest).filter(|_| rest.is_empty());
    values.ok_or_else(|| Error::internal("malformed values from another node"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples() -> Vec<Value> {
        vec![
            Value::Null,
            Value::Bool(true),
            Value::Int2(-2),
            Value::Int4(i32::MIN),
            Value::Int8(i64::MAX),
            Value::Float8(-0.5),
            Value::Text("täst".into()),
            Value::Bytea(Bytes::from_static(b"\0\xff")),
            Value::Timestamptz(-1),
            Value::Uuid([9; 16]),
            Value::Numeric(kernel_sql_types::numeric::parse("-12345678901234567890.1200").unwrap()),
            Value::Interval {
                months: 1,
                days: -2,
                micros: 3,
            },
            Value::Record(vec![Value::Int4(1), Value::Null].into()),
        ]
    }

    #[test]
    fn values_survive_the_wire() {
        let values = samples();
        assert_eq!(decode_values(encode_values(&values)).unwrap(), values);
    }

    #[test]
    fn every_cut_is_refused() {
        let bytes = encode_values(&samples());
        for end in 0..bytes.len() {
            assert!(decode_values(bytes.slice(..end)).is_err(), "{end}");
        }
        assert!(decode_values(Bytes::from_static(&[0xff; 40])).is_err());
    }
}

//! The stored form of a row, and its limits.

use bytes::Bytes;

use crate::catalog::{ColumnDef, Table};
use crate::exec::arena::Pooled;
use crate::{Value, codec};
use kernel_base::error::{Error, Result};
use kernel_base::shared;
use kernel_base::transaction::SplitRow;

/// Largest encoded row.
const ROW_BYTES_MAX: usize = 8 << 20;
/// A shorter value is cheap to copy, and its row is worth a place in the row cache.
const SPLIT_BYTES_MIN: usize = 4 << 10;

/// The stored form of a row.
pub fn row_value(table: &Table, row: &[Value]) -> Result<Bytes> {
    for (column, value) in table.columns.iter().zip(row) {
        check_type(column, value)?;
    }
    let length_max = codec::row::length_max(row);
    stored_row(table, length_max, |out| table.encode_row(out, row))
}

/// The stored form of a row that ends with a large byte string, which it shares. None for any other.
pub fn split_row(table: &Table, row: &[Value]) -> Result<Option<SplitRow>> {
    let Some((Value::Bytea(value), others)) = row.split_last() else {
        return Ok(None);
    };
    if value.len() < SPLIT_BYTES_MIN || !table.stored_fields.is_empty() {
        return Ok(None);
    }
    for (column, value) in table.columns.iter().zip(row) {
        check_type(column, value)?;
    }
    let mut front = Pooled::new();
    codec::row::encode_into(&mut front, others)?;
    codec::row::put_length(&mut front, value.len())?;
    check_length(table, front.len() + value.len())?;
    Ok(Some(SplitRow {
        front: shared::copy(&front),
        value: value.clone(),
    }))
}

/// The row that `encode` writes, in one allocation. `length_max` is an estimate of its length.
#[inline]
pub fn stored_row(
    table: &Table,
    length_max: usize,
    encode: impl FnOnce(&mut Vec<u8>) -> Result<()>,
) -> Result<Bytes> {
    if length_max <= shared::INLINE_BYTES_MAX {
        let mut row = Pooled::new();
        return encode(&mut row).map(|()| shared::copy(&row));
    }
    let mut row = Vec::with_capacity(length_max);
    encode(&mut row)?;
    check_length(table, row.len())?;
    Ok(row.into())
}

/// A value of another type than its column's is a fault of the binder. Nobody could read the row.
#[inline(always)]
pub fn check_type(column: &ColumnDef, value: &Value) -> Result<()> {
    if value.is_of(column.data_type) {
        return Ok(());
    }
    Err(of_other_type(column, value))
}

#[cold]
fn of_other_type(column: &ColumnDef, value: &Value) -> Error {
    Error::internal(format!(
        "a value of type {} for column \"{}\" of type {}",
        value.data_type(),
        column.name,
        column.data_type
    ))
}

pub fn check_length(table: &Table, length: usize) -> Result<()> {
    if length <= ROW_BYTES_MAX {
        return Ok(());
    }
    Err(Error::limit_exceeded(format!(
        "row of \"{}\" is {length} bytes long; at most {ROW_BYTES_MAX} are allowed",
        table.name,
    ))
    .hint("split large values over several rows"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataType::{Float8, Int4, Varchar};

    #[test]
    fn a_value_of_another_type_is_never_stored() {
        let columns = [("a", Int4), ("b", Varchar), ("c", Float8)];
        let table = &Table {
            columns: columns.map(|(name, of)| ColumnDef::new(name, of)).into(),
            primary_key: vec![0],
            ..Table::default()
        };
        let record = |row: [Value; 3]| row_value(table, &row);
        let text = || Value::text("x");
        assert!(record([Value::Int4(1), text(), Value::Float8(1.5)]).is_ok());
        assert!(record([Value::Int4(1), Value::Null, Value::Null]).is_ok());
        for row in [
            [Value::Float8(1.0), text(), Value::Null],
            [Value::Int8(1), text(), Value::Null],
            [Value::Int4(1), Value::Int4(1), Value::Null],
            [Value::Int4(1), text(), Value::Int4(1)],
        ] {
            assert_eq!(record(row).unwrap_err().sqlstate(), "XX000");
        }
    }
}

//! Builds and reads Arrow columns. Text is `Utf8View`, and a time is microseconds since 1970 in UTC.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int32Array, Int64Array, RecordBatch, StringViewArray,
    TimestampMicrosecondArray,
};
use datafusion::arrow::datatypes::{
    DataType, Field, Int64Type, Schema, SchemaRef, TimeUnit, TimestampMicrosecondType,
};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};

pub const SECOND: i64 = 1_000_000;
pub const DAY: i64 = 86_400 * SECOND;
const ZONE: &str = "UTC";

/// The schema for a constant such as `"at timestamptz, actor text"`.
pub fn schema(columns: &str) -> SchemaRef {
    let field = |column: &str| {
        let (name, kind) = column.trim().split_once(' ').expect("a name and a type");
        let kind = match kind {
            "text" => DataType::Utf8View,
            "bytea" => DataType::Binary,
            "bool" => DataType::Boolean,
            "int4" => DataType::Int32,
            "int8" => DataType::Int64,
            "float8" => DataType::Float64,
            "timestamptz" => DataType::Timestamp(TimeUnit::Microsecond, Some(ZONE.into())),
            _ => unreachable!("no column has the type {kind}"),
        };
        Field::new(name, kind, true)
    };
    Arc::new(Schema::new(
        columns.split(',').map(field).collect::<Vec<_>>(),
    ))
}

pub fn texts<T: AsRef<str>>(values: impl IntoIterator<Item = Option<T>>) -> ArrayRef {
    Arc::new(StringViewArray::from_iter(values))
}

pub fn int4s(values: impl IntoIterator<Item = Option<i32>>) -> ArrayRef {
    Arc::new(Int32Array::from_iter(values))
}

pub fn int8s(values: impl IntoIterator<Item = Option<i64>>) -> ArrayRef {
    Arc::new(Int64Array::from_iter(values))
}

pub fn bools(values: impl IntoIterator<Item = Option<bool>>) -> ArrayRef {
    Arc::new(BooleanArray::from_iter(values))
}

pub fn times(values: impl IntoIterator<Item = Option<i64>>) -> ArrayRef {
    Arc::new(TimestampMicrosecondArray::from_iter(values).with_timezone(ZONE))
}

pub fn time(at: i64) -> ScalarValue {
    ScalarValue::TimestampMicrosecond(Some(at), Some(ZONE.into()))
}

pub fn format_time(at: i64) -> String {
    let time = chrono::DateTime::from_timestamp_micros(at).unwrap_or_default();
    time.to_rfc3339_opts(chrono::SecondsFormat::Micros, true)
}

/// A text column of a batch whose schema is known.
#[derive(Clone, Copy)]
pub struct Text<'a>(&'a StringViewArray);

impl<'a> Text<'a> {
    pub fn of(batch: &'a RecordBatch, name: &str) -> Self {
        Self(batch[name].as_string_view())
    }

    pub fn get(self, row: usize) -> Option<&'a str> {
        self.0.is_valid(row).then(|| self.0.value(row))
    }

    /// Empty for NULL.
    pub fn value(self, row: usize) -> &'a str {
        self.get(row).unwrap_or_default()
    }
}

/// The values of a column of integers or times. A NULL has any value.
pub fn numbers<'a>(batch: &'a RecordBatch, name: &str) -> &'a [i64] {
    match batch[name].as_primitive_opt::<Int64Type>() {
        Some(column) => column.values(),
        None => batch[name]
            .as_primitive::<TimestampMicrosecondType>()
            .values(),
    }
}

/// The rows whose index passes a test.
pub fn keep(batch: &RecordBatch, test: impl Fn(usize) -> bool) -> anyhow::Result<RecordBatch> {
    let mask: Vec<bool> = (0..batch.num_rows()).map(test).collect();
    Ok(datafusion::arrow::compute::filter_record_batch(
        batch,
        &mask.into(),
    )?)
}

/// About what the rows take in memory.
pub fn raw_bytes(batch: &RecordBatch) -> usize {
    let texts = batch
        .columns()
        .iter()
        .filter_map(|c| c.as_string_view_opt());
    let text: usize = texts.map(StringViewArray::total_buffer_bytes_used).sum();
    text + 16 * batch.num_rows() * batch.num_columns()
}

/// A SQL function of one text argument.
pub fn text_function(
    name: &str,
    returns: DataType,
    body: impl Fn(&StringViewArray) -> ArrayRef + Send + Sync + 'static,
) -> ScalarUDF {
    let call = move |args: &[ColumnarValue]| {
        let result = body(ColumnarValue::values_to_arrays(args)?[0].as_string_view());
        Ok(match args[0] {
            ColumnarValue::Array(_) => result.into(),
            ColumnarValue::Scalar(_) => ScalarValue::try_from_array(&result, 0)?.into(),
        })
    };
    let takes = vec![DataType::Utf8View];
    create_udf(name, takes, returns, Volatility::Stable, Arc::new(call))
}

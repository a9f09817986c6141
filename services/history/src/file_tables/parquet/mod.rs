//! Parquet files. Columns are matched by name, and converted to the description's types.

mod chunks;
mod footer;

use std::sync::Arc;

use anyhow::{Context, Result};
use datafusion::arrow::array::{Array, ArrayRef, StringBuilder, new_null_array};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::arrow::json::writer::{EncoderOptions, make_encoder};
use datafusion::parquet::arrow::ProjectionMask;
use datafusion::parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use datafusion::parquet::file::metadata::{ColumnChunkMetaData, RowGroupMetaData};

use super::description::{Column, Description, PRECISION_MAX, Type};
use super::scan::{BATCH_BYTES, BATCH_ROWS, Sink};
use super::source::File;
use super::{bad_file, excerpt, option};
use chunks::Chunks;

/// The names and types of a file's columns. A column of only NULLs may have no type.
pub fn columns(file: &Arc<File>) -> Result<Vec<(String, Option<Type>)>> {
    let metadata = footer::load(&Chunks::new(file))?;
    let fields = metadata.schema().fields().iter();
    Ok(fields
        .map(|field| (field.name().clone(), type_of(field.data_type())))
        .collect())
}

fn type_of(stored: &DataType) -> Option<Type> {
    Some(match stored {
        DataType::Null => return None,
        DataType::Boolean => Type::Boolean,
        DataType::UInt64 => Type::Numeric(20, 0),
        _ if stored.is_integer() => Type::Bigint,
        DataType::Float16 | DataType::Float32 => Type::Real,
        DataType::Float64 => Type::Double,
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale)
        | DataType::Decimal256(precision, scale)
            if *precision <= PRECISION_MAX && *scale >= 0 =>
        {
            Type::Numeric(*precision, *scale as u8)
        }
        DataType::Date32 => Type::Date,
        DataType::Time32(_) | DataType::Time64(_) => Type::Time,
        DataType::Timestamp(_, None) => Type::Timestamp,
        DataType::Timestamp(_, Some(_)) => Type::Timestamptz,
        DataType::Binary | DataType::FixedSizeBinary(_) => Type::Bytea,
        _ => Type::Text,
    })
}

/// Whether a conversion keeps fractions, times of day and zones.
pub fn widens(from: Type, to: Type) -> bool {
    match (from, to) {
        (Type::Numeric(_, scale), Type::Numeric(_, wider)) => scale <= wider,
        (Type::Bigint, Type::Numeric(..)) | (Type::Date, Type::Timestamp) => true,
        (_, Type::Double) => from.is_number(),
        _ => from == to,
    }
}

pub fn read(file: &Arc<File>, description: &Description, sink: Sink<'_>) -> Result<()> {
    let chunks = Chunks::new(file);
    let metadata = footer::load(&chunks)?;
    let mut roots = Vec::new();
    for column in &description.columns {
        match metadata.schema().column_with_name(&column.name) {
            Some((index, field)) => {
                check_type(column, field)?;
                roots.push(index);
            }
            None if description.options.fill_missing => {}
            None => {
                return Err(bad_file(
                    format!("the file has no column {}", excerpt(&column.name)),
                    "--fill-missing reads it as NULL",
                ));
            }
        }
    }
    let projection = ProjectionMask::roots(metadata.parquet_schema(), roots);
    let widest = metadata
        .metadata()
        .row_groups()
        .iter()
        .map(row_bytes)
        .fold(1, usize::max);
    let batches = ParquetRecordBatchReaderBuilder::new_with_metadata(chunks.clone(), metadata)
        .with_projection(projection)
        .with_batch_size((BATCH_BYTES / widest).clamp(1, BATCH_ROWS))
        .build();
    for batch in batches.map_err(|error| chunks.cause(error))? {
        let batch = batch.map_err(|error| chunks.cause(error))?;
        let array = |column: &Column| match batch.column_by_name(&column.name) {
            Some(stored) => convert(stored, column.kind)
                .with_context(|| format!("column {}", excerpt(&column.name))),
            None => Ok(new_null_array(&column.kind.arrow(), batch.num_rows())),
        };
        sink(
            description
                .columns
                .iter()
                .map(array)
                .collect::<Result<_>>()?,
            batch.num_rows(),
        )?;
    }
    Ok(())
}

/// The mean size of a decoded row, as far as the metadata tells it.
fn row_bytes(group: &RowGroupMetaData) -> usize {
    let size = |column: &ColumnChunkMetaData| {
        column
            .unencoded_byte_array_data_bytes()
            .unwrap_or(column.uncompressed_size())
    };
    let bytes = group
        .columns()
        .iter()
        .map(size)
        .fold(0, i64::saturating_add);
    (bytes / group.num_rows().max(1)).max(0) as usize + 8 * group.num_columns()
}

fn check_type(Column { name, kind, .. }: &Column, field: &Field) -> Result<()> {
    match type_of(field.data_type()) {
        Some(stored) if *kind != Type::Text && !widens(stored, *kind) => Err(bad_file(
            format!("column {} has the type {stored}, not {kind}", excerpt(name)),
            format!(
                "pass {}, and use CAST in queries",
                option("column", &format!("{name}:text"))
            ),
        )),
        _ => Ok(()),
    }
}

/// Lists, structs and maps become JSON text.
fn convert(stored: &ArrayRef, kind: Type) -> Result<ArrayRef> {
    if !stored.data_type().is_nested() {
        let strict = CastOptions {
            safe: false,
            ..CastOptions::default()
        };
        return Ok(cast_with_options(stored, &kind.arrow(), &strict)?);
    }
    let field = Arc::new(Field::new("", stored.data_type().clone(), true));
    let options = EncoderOptions::default().with_explicit_nulls(true);
    let mut encoder = make_encoder(&field, stored.as_ref(), &options)?;
    let (mut texts, mut json) = (StringBuilder::new(), Vec::new());
    for row in 0..stored.len() {
        if encoder.is_null(row) {
            texts.append_null();
        } else {
            json.clear();
            encoder.encode(row, &mut json);
            texts.append_value(std::str::from_utf8(&json)?);
        }
    }
    Ok(Arc::new(texts.finish()))
}

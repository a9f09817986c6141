//! Writes SQL values as JSON text, with PostgreSQL's spacing.

use super::super::check_size;
use kernel_base::error::{Error, Result};
use kernel_sql_types::array::{self, Dimension};
use kernel_sql_types::json::write_string;
use kernel_sql_types::record::Record;
use kernel_sql_types::{Value, text, time};

/// `to_json`. With `pretty`, a line feed follows each comma of the outermost array or record.
pub fn write_value(out: &mut String, value: &Value, pretty: bool) -> Result<()> {
    let separator = if pretty { ",\n " } else { "," };
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(truth) => out.push_str(if *truth { "true" } else { "false" }),
        Value::Json(json) | Value::Jsonb(json) => out.push_str(json),
        Value::Text(text) => write_string(out, text),
        Value::Array { items, .. } => {
            write_array(out, items, &array::dimensions(value), separator)?
        }
        Value::Record(record) => write_record(out, record, separator)?,
        Value::Int2(_) | Value::Int4(_) | Value::Int8(_) | Value::Numeric(_) => {
            text::write_text(value, out);
        }
        Value::Float4(number) if number.is_finite() => text::write_text(value, out),
        Value::Float8(number) if number.is_finite() => text::write_text(value, out),
        _ => write_string(out, &scalar_text(value)),
    }
    check_size(out.len())
}

fn scalar_text(value: &Value) -> String {
    let mut out = String::new();
    match value {
        Value::Bool(truth) => out = truth.to_string(),
        Value::Timestamp(micros) => time::write_iso_8601(&mut out, *micros, false),
        Value::Timestamptz(micros) => time::write_iso_8601(&mut out, *micros, true),
        _ => text::write_text(value, &mut out),
    }
    out
}

/// Writes a value that is not NULL as the key of an object.
pub(super) fn write_key(out: &mut String, key: &Value) -> Result<()> {
    if matches!(
        key,
        Value::Array { .. } | Value::Record(_) | Value::Json(_) | Value::Jsonb(_)
    ) {
        return Err(Error::invalid_parameter(
            "key value must be scalar, not array, composite, or json",
        ));
    }
    write_string(out, &scalar_text(key));
    Ok(())
}

fn write_array(
    out: &mut String,
    items: &[Value],
    shape: &[Dimension],
    separator: &str,
) -> Result<()> {
    let inner = shape.get(1..).unwrap_or_default();
    let stride: usize = inner
        .iter()
        .map(|dimension| dimension.length as usize)
        .product();
    out.push('[');
    for (index, chunk) in items.chunks(stride.max(1)).enumerate() {
        out.push_str(if index > 0 { separator } else { "" });
        match inner {
            [] => write_value(out, &chunk[0], false)?,
            _ => write_array(out, chunk, inner, ",")?,
        }
    }
    out.push(']');
    Ok(())
}

fn write_record(out: &mut String, record: &Record, separator: &str) -> Result<()> {
    out.push('{');
    for (index, field) in record.iter().enumerate() {
        out.push_str(if index > 0 { separator } else { "" });
        write_string(out, &record.name(index));
        out.push(':');
        write_value(out, field, false)?;
    }
    out.push('}');
    Ok(())
}

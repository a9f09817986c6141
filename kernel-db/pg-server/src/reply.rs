//! Encodes what the client is told.

use bytes::{BufMut, BytesMut};
use pgwire::messages::Message;
use pgwire::messages::data::{
    MESSAGE_TYPE_BYTE_DATA_ROW, MESSAGE_TYPE_BYTE_ROW_DESCRITION, NoData, ParameterDescription,
};
use pgwire::messages::response::{
    ErrorResponse, MESSAGE_TYPE_BYTE_COMMAND_COMPLETE, NoticeResponse, ReadyForQuery,
    TransactionStatus,
};
use pgwire::messages::startup::ParameterStatus;

use super::backend::{Column, Notice};
use super::format::{self, Formats};
use kernel_base::error::{Error, Result};
use kernel_sql_types::errors::RESULT_TYPE_CHANGED;
use kernel_sql_types::{DataType, Value, binary};

/// Appends a message. It fails only for a message longer than its length field can say.
pub fn put(out: &mut BytesMut, message: &impl Message) -> Result<()> {
    message
        .encode(out)
        .map_err(|error| Error::internal(format!("cannot encode a reply: {error}")))
}

/// ErrorResponse; `fatal` says that the connection ends with it.
pub fn error(out: &mut BytesMut, error: &Error, fatal: bool) -> Result<()> {
    let severity = if fatal { "FATAL" } else { "ERROR" };
    let mut fields = fields(
        severity,
        error.sqlstate(),
        error.message(),
        error.get_detail(),
        error.get_hint(),
    );
    if let Some(position) = error.position() {
        fields.push((b'P', position.to_string()));
    }
    fields.extend(error.get_context().map(|text| (b'W', clean(text))));
    if let Some(subject) = error.subject() {
        // RAISE may name a constraint alone.
        if !subject.table.is_empty() {
            fields.push((b's', "public".to_owned()));
            fields.push((b't', clean(&subject.table)));
        }
        let (column, constraint) = (subject.column.as_deref(), subject.constraint.as_deref());
        fields.extend(column.map(|name| (b'c', clean(name))));
        fields.extend(constraint.map(|name| (b'n', clean(name))));
    }
    fields.extend(routine(error).map(|name| (b'R', name.to_owned())));
    put(out, &ErrorResponse::new(fields))
}

/// The function in which PostgreSQL raises the error, if drivers look at that. For these two, they
/// prepare their statement again.
fn routine(error: &Error) -> Option<&'static str> {
    match error.sqlstate() {
        sqlstate::INVALID_SQL_STATEMENT_NAME => Some("FetchPreparedStatement"),
        _ if error.message() == RESULT_TYPE_CHANGED => Some("RevalidateCachedQuery"),
        _ => None,
    }
}

pub fn notice(out: &mut BytesMut, notice: &Notice) -> Result<()> {
    let detail = notice.detail.as_deref();
    let hint = notice.hint.as_deref();
    let fields = fields(
        &notice.severity,
        &notice.sqlstate,
        &notice.message,
        detail,
        hint,
    );
    put(out, &NoticeResponse::new(fields))
}

/// A zero byte would end the field early.
fn clean(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

fn fields(
    severity: &str,
    sqlstate: &str,
    message: &str,
    detail: Option<&str>,
    hint: Option<&str>,
) -> Vec<(u8, String)> {
    let mut fields = vec![
        (b'S', clean(severity)),
        (b'V', clean(severity)),
        (b'C', clean(sqlstate)),
        (b'M', clean(message)),
    ];
    fields.extend(detail.map(|text| (b'D', clean(text))));
    fields.extend(hint.map(|text| (b'H', clean(text))));
    fields
}

pub fn ready(out: &mut BytesMut, status: TransactionStatus) -> Result<()> {
    put(out, &ReadyForQuery::new(status))
}

/// CommandComplete, written in place like a DataRow.
pub fn complete(out: &mut BytesMut, tag: &str) -> Result<()> {
    out.put_u8(MESSAGE_TYPE_BYTE_COMMAND_COMPLETE);
    let length_at = out.len();
    out.put_i32(0);
    out.put_slice(tag.as_bytes());
    out.put_u8(0);
    patch(out, length_at, out.len() - length_at)
}

/// Appends the length and the binary form of a `bigint`.
#[inline]
pub fn put_int8(out: &mut BytesMut, int: i64) {
    let mut bytes = [0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0];
    bytes[4..].copy_from_slice(&int.to_be_bytes());
    out.extend_from_slice(&bytes);
}

pub fn parameter_status(out: &mut BytesMut, name: &str, value: &str) -> Result<()> {
    put(
        out,
        &ParameterStatus::new(name.to_owned(), value.to_owned()),
    )
}

pub fn parameter_description(out: &mut BytesMut, params: &[DataType]) -> Result<()> {
    put(
        out,
        &ParameterDescription::new(params.iter().map(|p| settled(*p).oid()).collect()),
    )
}

/// RowDescription, written in place: libpq asks for one with every call.
pub fn row_description(out: &mut BytesMut, columns: &[Column], formats: &Formats) -> Result<()> {
    let count = column_count(columns)?;
    out.put_u8(MESSAGE_TYPE_BYTE_ROW_DESCRITION);
    let length_at = out.len();
    out.put_i32(0);
    out.put_i16(count);
    for (n, column) in columns.iter().enumerate() {
        let data_type = settled(column.data_type);
        out.put_slice(column.name.as_bytes());
        out.put_u8(0);
        out.put_slice(&column.origin.map_or(0, |origin| origin.table).to_be_bytes());
        out.put_i16(column.origin.map_or(0, |origin| origin.column));
        out.put_u32(data_type.oid());
        out.put_i16(data_type.typlen());
        out.put_i32(column.origin.map_or(-1, |origin| origin.type_modifier));
        out.put_i16(formats.binary(n).into());
    }
    patch(out, length_at, out.len() - length_at)
}

fn column_count(columns: &[Column]) -> Result<i16> {
    i16::try_from(columns.len())
        .map_err(|_| Error::new(sqlstate::TOO_MANY_COLUMNS, "more than 32767 result columns"))
}

/// What Describe says about results: their columns, or that there are none.
pub fn rows(out: &mut BytesMut, columns: Option<&[Column]>, formats: &Formats) -> Result<()> {
    match columns {
        None => put(out, &NoData::new()),
        Some(columns) => row_description(out, columns, formats),
    }
}

/// What the client sees for a type that was never settled: text, as in PostgreSQL.
fn settled(data_type: DataType) -> DataType {
    if data_type == DataType::Unknown {
        DataType::Text
    } else {
        data_type
    }
}

/// A DataRow, written in place: the codec's own message would copy every value twice.
pub fn data_row(
    out: &mut BytesMut,
    columns: &[Column],
    formats: &Formats,
    row: &[Value],
) -> Result<()> {
    if row.len() != columns.len() {
        return Err(Error::internal(format!(
            "row of {} values for {} columns",
            row.len(),
            columns.len()
        )));
    }
    let mut sent_in_binary = row.iter().enumerate().filter(|(n, _)| formats.binary(*n));
    sent_in_binary.try_for_each(|(_, value)| binary::check_sendable(value))?;
    let count = column_count(columns)?;
    out.put_u8(MESSAGE_TYPE_BYTE_DATA_ROW);
    let length_at = out.len();
    out.put_i32(0);
    out.put_i16(count);
    for (n, value) in row.iter().enumerate() {
        if matches!(value, Value::Null) {
            out.put_i32(-1);
            continue;
        }
        let value_at = out.len();
        out.put_i32(0);
        format::encode(out, value, formats.binary(n));
        patch(out, value_at, out.len() - value_at - 4)?;
    }
    patch(out, length_at, out.len() - length_at)
}

pub fn patch(out: &mut BytesMut, at: usize, length: usize) -> Result<()> {
    let length = i32::try_from(length)
        .map_err(|_| Error::limit_exceeded("a result row is longer than 2 GiB"))?;
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

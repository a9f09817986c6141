//! Reads long texts and parameters on another thread, under the meter of the connection's role.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use pg_wire::frame::{self, Frontend};
use tokio::sync::Semaphore;

use super::errors::from_wire;
use super::format;
use super::reader::Reader;
use kernel_base::error::{Error, Result, caught};
use kernel_base::meter;
use kernel_sql_syntax::{Statement, lexer};
use kernel_sql_types::time::style;
use kernel_sql_types::{DataType, Value};

/// An event loop parses no longer statement.
pub const PARSED_BYTES_MAX: usize = 16 << 10;
/// An event loop receives a longer message in pieces, and looks at its other work in between.
pub const COPIED_BYTES_MAX: usize = 2 << 20;
/// The most that one read takes.
pub(super) const PIECE_BYTES: usize = 512 << 10;
/// An event loop scans no longer text or parameter.
const SCANNED_BYTES_MAX: usize = 256 << 10;
/// The memory for each statement of a query, in the lists of their positions.
const STATEMENT_BYTES: usize = 96;

/// A scan takes no turns at the processors, so only few run at once.
static SCANS: Semaphore = Semaphore::const_new(2);

async fn on_thread<T: Send + 'static>(
    reader: &Reader,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let meter = reader.backend.meter(&reader.info);
    let run = move || meter::run(meter.as_ref(), || caught(work));
    let done = tokio::task::spawn_blocking(run).await;
    done.map_err(|_| stopping())?
}

fn stopping() -> Error {
    Error::retry(sqlstate::ADMIN_SHUTDOWN, "the node is stopping")
}

/// See [`Backend::turn`](super::Backend::turn).
pub(super) async fn await_turn(reader: &Reader, bytes: usize) {
    if let Some(turn) = reader.backend.turn(&reader.info, bytes) {
        turn.await;
    }
}

/// As [`frame::next`], for a long input.
pub(super) async fn next_message(
    reader: &Reader,
    input: &mut BytesMut,
    bytes_max: usize,
) -> Result<Option<(Frontend, usize)>> {
    let total = frame::head(input, bytes_max)
        .map_err(from_wire)?
        .map_or(0, |head| head.total);
    await_turn(reader, total).await;
    let has_long_text =
        matches!(input[0], b'Q' | b'P') && (COPIED_BYTES_MAX..=input.len()).contains(&total);
    if !has_long_text {
        return frame::next(input, bytes_max).map_err(from_wire);
    }
    let (mut message, _permit) = (input.split_to(total), SCANS.acquire().await);
    let decoded = tokio::task::spawn_blocking(move || frame::next(&mut message, bytes_max)).await;
    decoded.map_err(|_| stopping())?.map_err(from_wire)
}

/// Most queries begin with a keyword, and have no semicolon before their end. They need no lexer.
fn only_statement(text: &str) -> Option<&str> {
    let text = text.trim_end();
    let sql = text.strip_suffix(';').unwrap_or(text).trim_end();
    let is_single = sql.starts_with(|c: char| c.is_ascii_alphabetic()) && !sql.contains(';');
    is_single.then_some(sql)
}

/// As [`lexer::statements`].
pub(super) async fn statements(
    reader: &Reader,
    text: &Arc<String>,
) -> Result<Vec<(usize, Arc<str>)>> {
    let split = |text: &str| {
        Vec::from_iter(
            lexer::statements(text)
                .into_iter()
                .map(|(at, sql)| (at, sql.into())),
        )
    };
    if text.len() <= SCANNED_BYTES_MAX {
        return Ok(only_statement(text).map_or_else(|| split(text), |sql| vec![(0, sql.into())]));
    }
    let (text, _permit) = (Arc::clone(text), SCANS.acquire().await);
    on_thread(reader, move || {
        meter::reserve(text.len() + text.matches(';').count() * STATEMENT_BYTES)?;
        Ok(split(&text))
    })
    .await
}

/// 42601 if the statement is malformed. Other errors wait until it is planned.
pub(super) async fn check_syntax(reader: &Reader, sql: &Arc<str>) -> Result<()> {
    let checked = if sql.len() > PARSED_BYTES_MAX {
        let sql = Arc::clone(sql);
        on_thread(reader, move || kernel_sql_syntax::check_syntax(&sql)).await
    } else {
        match kernel_sql_syntax::parse(sql) {
            Ok(Statement::Sql) => reader.backend.check_syntax(sql),
            parsed => parsed.map(drop),
        }
    };
    let ends_query = [
        sqlstate::SYNTAX_ERROR,
        sqlstate::OUT_OF_MEMORY,
        sqlstate::QUERY_CANCELED,
    ];
    let error = checked
        .err()
        .filter(|error| ends_query.contains(&error.sqlstate()));
    error.map_or(Ok(()), Err)
}

/// As [`format::decode`], with the connection's time zone and styles.
pub(super) async fn parameter(
    reader: &Reader,
    bytes: Bytes,
    data_type: DataType,
    is_binary: bool,
) -> Result<Value> {
    let (context, length) = (reader.info.context(), bytes.len());
    let decode = move || {
        let _style = style::enter_shared(Some(&context));
        format::decode(&bytes, data_type, is_binary)
    };
    // Binary byte strings are slices of the message.
    if length <= SCANNED_BYTES_MAX || is_binary && data_type.scalar() == DataType::Bytea {
        return decode();
    }
    let copies = if matches!(data_type, DataType::Array(_)) {
        16
    } else {
        2
    };
    on_thread(reader, move || {
        meter::reserve(copies * length).and_then(|()| decode())
    })
    .await
}

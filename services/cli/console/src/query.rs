//! Sends SQL by the simple query protocol and collects the results.

use dbos_operation::service::NOT_INSTALLED;
use dbos_operation::{Result, db};
use futures::TryStreamExt;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, SimpleQueryMessage};

use crate::output::{ColumnType, Rows};

/// The result of one statement: its rows if it has columns, and the number of rows it affected.
#[derive(Default)]
pub struct Answer {
    pub rows: Rows,
    pub count: Option<u64>,
}

/// Runs statements and passes each result to `each` as it arrives, also those before an error.
/// With `typed`, `sql` must be a single statement, and its result has column types.
pub async fn query(
    client: &Client,
    sql: &str,
    typed: bool,
    each: impl FnMut(Answer),
) -> Result<(), Error> {
    // The driver hides the types of a simple query, and only one statement can be prepared.
    if !typed {
        return run(client, sql, &[], each).await;
    }
    match client.prepare(sql).await {
        Ok(statement) => {
            let types: Vec<_> = statement.columns().iter().map(column_type).collect();
            run(client, sql, &types, each).await
        }
        Err(cause) => match run(client, sql, &[], each).await {
            // The failed prepare has aborted the open transaction.
            Err(error) if error.code() == Some(&SqlState::IN_FAILED_SQL_TRANSACTION) => Err(cause),
            result => result,
        },
    }
}

/// Runs one statement and returns its rows.
pub async fn rows(client: &Client, sql: &str) -> Result<Rows> {
    Ok(last_rows(client, sql).await?)
}

/// As [`rows`], for a query of a service's own tables.
pub async fn service_rows(client: &Client, sql: &str) -> Result<Rows> {
    last_rows(client, sql).await.map_err(|error| {
        let failure = db::failure(&error);
        match error.code() {
            Some(
                &SqlState::UNDEFINED_TABLE
                | &SqlState::UNDEFINED_COLUMN
                | &SqlState::UNDEFINED_FUNCTION
                | &SqlState::INVALID_SCHEMA_NAME,
            ) => failure.hint(NOT_INSTALLED),
            _ => failure,
        }
    })
}

async fn last_rows(client: &Client, sql: &str) -> Result<Rows, Error> {
    let mut last = Rows::default();
    query(client, sql, true, |answer| last = answer.rows).await?;
    Ok(last)
}

async fn run(
    client: &Client,
    sql: &str,
    types: &[ColumnType],
    mut each: impl FnMut(Answer),
) -> Result<(), Error> {
    let mut messages = std::pin::pin!(client.simple_query_raw(sql).await?);
    let mut open = Answer::default();
    while let Some(message) = messages.try_next().await? {
        match message {
            SimpleQueryMessage::RowDescription(columns) => {
                open.rows.columns = columns.iter().map(|c| c.name().to_string()).collect();
                open.rows.types = types.to_vec();
            }
            SimpleQueryMessage::Row(row) => {
                let cells = (0..row.len()).map(|i| row.get(i).map(str::to_string));
                open.rows.rows.push(cells.collect());
            }
            SimpleQueryMessage::CommandComplete(count) => {
                open.count = Some(count);
                each(std::mem::take(&mut open));
            }
            _ => {}
        }
    }
    Ok(())
}

fn column_type(column: &tokio_postgres::Column) -> ColumnType {
    match *column.type_() {
        Type::INT2 | Type::INT4 | Type::INT8 | Type::OID => ColumnType::Number,
        Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC => ColumnType::Number,
        Type::BOOL => ColumnType::Bool,
        _ => ColumnType::Text,
    }
}

//! Runs the statements that users type into the SQL console.
//!
//! Each request has a connection of its own. A read-only request is one statement, because a second
//! one could turn `default_transaction_read_only` off.

use futures::{FutureExt, TryStreamExt};
use serde::Deserialize;
use tokio_postgres::{Client, SimpleQueryMessage, Statement};

use crate::database::{Database, Purpose, Scope};
use crate::error::{Error, Result};
use crate::table::{self, Column, Limits, Table};

pub const PAGE: Limits = Limits {
    rows: 200,
    bytes: 4 << 20,
};

#[derive(Clone, Deserialize)]
pub struct Request {
    sql: String,
    #[serde(default)]
    params: Vec<Option<String>>,
    /// Rows to skip. Only a read-only request has more than one page, because it runs again.
    #[serde(default)]
    offset: u32,
    #[serde(default)]
    pub write: bool,
    #[serde(flatten)]
    scope: Scope,
}

pub async fn run(database: &Database, request: Request, limits: Limits) -> Result<Table> {
    if first_word(&request.sql).eq_ignore_ascii_case("copy") {
        let error = Error::refused("the console does not support COPY");
        return Err(error.hint("download a query's result as CSV, or use \\copy in psql"));
    }
    if request.write {
        let work = |client| write(client, &request, limits);
        return database.write(&request.scope, work).await;
    }
    let result = database.read(&request.scope, Purpose::Read, |client| {
        read(client, request.clone(), limits).boxed()
    });
    result.await.map_err(|error| match error.code() {
        // 25001 is how a read-only connection refuses CREATE DATABASE.
        Some(sqlstate::READ_ONLY_SQL_TRANSACTION | sqlstate::ACTIVE_SQL_TRANSACTION)
            if request.scope.at.is_none() =>
        {
            error.hint("the console is read-only until you switch on \"Allow writes\"")
        }
        _ => error,
    })
}

/// The first word after any comments.
fn first_word(mut sql: &str) -> &str {
    loop {
        sql = sql.trim_start();
        let end = match sql.get(..2) {
            Some("--") => "\n",
            Some("/*") => "*/",
            _ => {
                return sql
                    .split(|c: char| !c.is_alphanumeric())
                    .next()
                    .unwrap_or("");
            }
        };
        sql = sql.split_once(end).map_or("", |(_, rest)| rest);
    }
}

async fn read(client: &Client, request: Request, limits: Limits) -> Result<Table> {
    let statement = client.prepare(&request.sql).await?;
    let Ok(page) = client
        .prepare(&page_query(&request, &statement, limits))
        .await
    else {
        return as_typed(client, &request, Some(&statement), limits).await;
    };
    let mut table = table::query(client, &page, &request.params, limits).await?;
    table.columns = table::columns(&statement);
    Ok(table)
}

/// Selects one page of a query as text, so that the node can stop reading early. The result is
/// invalid for a statement that cannot be a subquery, such as EXPLAIN or SHOW.
fn page_query(request: &Request, statement: &Statement, limits: Limits) -> String {
    let names: Vec<String> = (0..statement.columns().len())
        .map(|n| format!("c{n}"))
        .collect();
    let casts: Vec<String> = names.iter().map(|name| format!("{name}::text")).collect();
    let query = request
        .sql
        .trim_end_matches(|c: char| c == ';' || c.is_whitespace());
    format!(
        "SELECT {} FROM (\n{query}\n) AS page ({}) LIMIT {} OFFSET {}",
        casts.join(", "),
        names.join(", "),
        limits.rows + 1,
        request.offset,
    )
}

async fn write(client: Client, request: &Request, limits: Limits) -> Result<Table> {
    if request.offset > 0 {
        return Err(Error::refused("a request that may write has only one page"));
    }
    // A script of several statements cannot be prepared.
    let statement = match client.prepare(&request.sql).await {
        Err(error) if !request.params.is_empty() => return Err(error.into()),
        prepared => prepared.ok(),
    };
    let table = as_typed(&client, request, statement.as_ref(), limits).await?;
    // SAVEPOINT succeeds only inside a transaction.
    if client.batch_execute("SAVEPOINT is_open").await.is_ok() {
        let error = Error::refused("the script left a transaction open, which was rolled back");
        return Err(error.hint("end the script with COMMIT"));
    }
    Ok(table)
}

/// Runs the text unchanged, and returns the result of its last statement that has columns.
async fn as_typed(
    client: &Client,
    request: &Request,
    statement: Option<&Statement>,
    limits: Limits,
) -> Result<Table> {
    let offset = request.offset as usize;
    if let Some(statement) = statement.filter(|statement| !statement.params().is_empty()) {
        let limits = Limits {
            rows: limits.rows + offset,
            ..limits
        };
        let mut table = table::query(client, statement, &request.params, limits).await?;
        table.rows.drain(..offset.min(table.rows.len()));
        return Ok(table);
    }
    let mut messages = std::pin::pin!(client.simple_query_raw(&request.sql).await?);
    let (mut table, mut skipped, mut affected, mut has_columns) = (Table::default(), 0, 0, false);
    while let Some(message) = messages.try_next().await? {
        match message {
            SimpleQueryMessage::RowDescription(columns) => {
                has_columns = true;
                let untyped = columns.iter().map(|column| Column {
                    name: column.name().into(),
                    type_name: "text".into(),
                });
                table = Table::new(statement.map_or_else(|| untyped.collect(), table::columns));
            }
            SimpleQueryMessage::Row(_) if skipped < offset => skipped += 1,
            SimpleQueryMessage::Row(row) => {
                table.push(
                    (0..row.len()).map(|index| row.get(index).into()).collect(),
                    limits,
                );
            }
            SimpleQueryMessage::CommandComplete(_) if has_columns => has_columns = false,
            SimpleQueryMessage::CommandComplete(count) => affected += count,
            _ => {}
        }
    }
    table.affected = affected;
    Ok(table)
}

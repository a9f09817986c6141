//! Runs the statements that users type into the SQL console.
//!
//! Each request has a connection of its own. A read-only request is one statement, because a second
//! one could turn `default_transaction_read_only` off. Values arrive in the server's text format, as in psql.

mod script;

use futures::FutureExt;
use kernel_sql_syntax::control::first_words;
use kernel_sql_syntax::lexer;
use postgres_protocol::escape::escape_literal;
use serde::{Deserialize, Serialize};
use tokio_postgres::{Client, Statement};

use crate::database::{Database, Purpose, Scope};
use crate::error::{Error, Result};
use crate::export;
use crate::table::{self, Limits, Table};
use script::Results;
pub use script::Step;

const PAGE: Limits = Limits {
    rows: 200,
    bytes: 4 << 20,
};
/// For a chart, and for a request that may write, which cannot run again for its next page.
const WHOLE: Limits = Limits {
    rows: 10_000,
    ..PAGE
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
    whole: bool,
    #[serde(default)]
    pub write: bool,
    #[serde(flatten)]
    scope: Scope,
}

#[derive(Default, Serialize)]
pub struct Response {
    /// The result of the last statement that has columns.
    #[serde(flatten)]
    table: Table,
    /// Empty unless the request has several statements.
    script: Vec<Step>,
    /// The complete table of a request that may write.
    csv: Option<String>,
}

pub async fn run(database: &Database, request: Request) -> Result<Response> {
    if request.write {
        refuse_copy(&request.sql)?;
        let work = |client| write(client, &request);
        return database.write(&request.scope, work).await;
    }
    let limits = if request.whole { WHOLE } else { PAGE };
    Ok(Response {
        table: query(database, request, limits).await?,
        ..Response::default()
    })
}

/// Runs a request on a read-only connection.
pub async fn query(database: &Database, request: Request, limits: Limits) -> Result<Table> {
    refuse_copy(&request.sql)?;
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

fn refuse_copy(sql: &str) -> Result<()> {
    let is_copy =
        |(_, sql): &(usize, &str)| first_words(sql).first().is_some_and(|word| word == "copy");
    if lexer::statements(sql).iter().any(is_copy) {
        let error = Error::refused("the console does not support COPY");
        return Err(error.hint("download a query's result as CSV, or use \\copy in psql"));
    }
    Ok(())
}

async fn read(client: &Client, mut request: Request, limits: Limits) -> Result<Table> {
    let typed = client.prepare(&request.sql).await?;
    let page_sql = page_query(&request, &typed, limits);
    let mut table = match client.prepare(&page_sql).await {
        Ok(page) => {
            request.sql = page_sql;
            request.offset = 0;
            execute(client, &request, &page, limits).await?
        }
        Err(_) => execute(client, &request, &typed, limits).await?,
    };
    table.columns = table::columns(&typed);
    Ok(table)
}

/// Selects one page of a query, so that the node can stop reading early. The result is invalid for a
/// statement that cannot be a subquery, such as EXPLAIN or SHOW.
fn page_query(request: &Request, statement: &Statement, limits: Limits) -> String {
    let names = Vec::from_iter((0..statement.columns().len()).map(|n| format!("c{n}")));
    let query = request
        .sql
        .trim_end_matches(|c: char| c == ';' || c.is_whitespace());
    format!(
        "SELECT * FROM (\n{query}\n) AS page ({}) LIMIT {} OFFSET {}",
        names.join(", "),
        limits.rows + 1,
        request.offset,
    )
}

async fn write(client: Client, request: &Request) -> Result<Response> {
    if request.offset > 0 {
        return Err(Error::refused("a request that may write has only one page"));
    }
    let mut response = Response::default();
    if request.params.is_empty() {
        (response.table, response.script) = script::run(&client, &request.sql, WHOLE).await?;
    } else {
        let statement = client.prepare(&request.sql).await?;
        response.table = execute(&client, request, &statement, WHOLE).await?;
        response.table.columns = table::columns(&statement);
    }
    response.csv = export::csv(&response.table).ok();
    Ok(response)
}

/// Runs the request's one statement, of which `statement` is the prepared form.
async fn execute(
    client: &Client,
    request: &Request,
    statement: &Statement,
    mut limits: Limits,
) -> Result<Table> {
    let skipped = request.offset as usize;
    table::check_parameters(statement, &request.params)?;
    if request.params.is_empty() {
        return Results::of(client, &request.sql, skipped, limits)
            .await
            .only();
    }
    // The driver gets text only from a simple query, which takes its parameters through EXECUTE.
    let prepare = format!("PREPARE console AS {}", request.sql);
    if client.batch_execute(&prepare).await.is_ok() {
        let literal =
            |value: &Option<String>| value.as_deref().map_or("NULL".into(), escape_literal);
        let values = Vec::from_iter(request.params.iter().map(literal));
        let sql = format!("EXECUTE console ({})", values.join(", "));
        return Results::of(client, &sql, skipped, limits).await.only();
    }
    // PREPARE takes neither EXPLAIN nor CALL.
    limits.rows += skipped;
    let mut table = table::query(client, statement, &request.params, limits).await?;
    table.rows.drain(..skipped.min(table.rows.len()));
    Ok(table)
}

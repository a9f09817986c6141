//! Runs the queries of `sql/`. A panel's name is its file's path, such as `jobs/list`.

use axum::http::StatusCode;
use futures::FutureExt;
use serde::{Deserialize, Serialize};
use tokio_postgres::Client;

use crate::database::{Database, Purpose, Scope};
use crate::error::{Error, Result};
use crate::file_diff;
use crate::table::{self, Limits, Table};

const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/sql.rs"));
/// This query depends on the library's version, so the crate `workflows` supplies it.
const WORKFLOW: &str = "workflows/show";
/// These panels run their query at several places, and compare the results.
const FILE_DIFF: &str = "branches/file_diff";
const FILE_SIDES: &str = "branches/file_sides";
/// A backstop: the queries limit their own results.
const LIMITS: Limits = Limits {
    rows: 20_000,
    bytes: 16 << 20,
};

#[derive(Clone, Deserialize)]
pub struct Request {
    /// The last one, which is a list's filter, is NULL if it is missing.
    #[serde(default)]
    params: Vec<Option<String>>,
    #[serde(flatten)]
    scope: Scope,
}

#[derive(Serialize)]
pub struct Response {
    sql: String,
    #[serde(flatten)]
    table: Table,
}

/// The names of all panels.
pub fn names() -> impl Iterator<Item = &'static str> {
    let files = FILES.iter().map(|(path, _)| path.trim_end_matches(".sql"));
    files
        .filter(|name| !name.starts_with("examples/"))
        .chain([WORKFLOW, FILE_DIFF, FILE_SIDES])
}

/// The console's example queries. The first line of each is its question.
pub fn examples() -> Vec<&'static str> {
    let examples = FILES
        .iter()
        .filter(|(path, _)| path.starts_with("examples/"));
    examples.map(|(_, sql)| *sql).collect()
}

pub async fn run(database: &Database, name: &str, request: Request) -> Result<Response> {
    let file = FILES
        .iter()
        .find(|(path, _)| path.strip_suffix(".sql") == Some(name));
    let sql = file.map(|(_, sql)| *sql);
    if !names().any(|known| known == name) {
        return Err(Error::new(StatusCode::NOT_FOUND, "no such panel"));
    }
    let compared = match name {
        FILE_DIFF => Some(file_diff::unified(database, &request.params, LIMITS).await?),
        FILE_SIDES => Some(file_diff::sides(database, &request.params, LIMITS).await?),
        _ => None,
    };
    if let Some(table) = compared {
        return Ok(Response {
            sql: branches::text::CONTENT.into(),
            table,
        });
    }
    let result = database.read(&request.scope, Purpose::Panel, |client| {
        query(client, sql, request.clone()).boxed()
    });
    result.await.map_err(|error| match sql {
        Some(sql) => error.with_sql(sql),
        None => error,
    })
}

async fn query(
    client: &Client,
    sql: Option<&'static str>,
    mut request: Request,
) -> Result<Response> {
    let sql = match sql {
        Some(sql) => sql.to_owned(),
        None => {
            let schema = request.scope.schema.as_deref().unwrap_or_default();
            workflows::show_query(client, schema).await?
        }
    };
    let statement = client.prepare(&sql).await?;
    if request.params.len() + 1 == statement.params().len() {
        request.params.push(None);
    }
    let table = table::query(client, &statement, &request.params, LIMITS).await?;
    Ok(Response { sql, table })
}

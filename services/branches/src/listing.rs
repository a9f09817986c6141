//! Reads lists of changes and conflicts, and matches their tables and paths with a user's words.

use dbos_operation::{Failure, Progress, Result};
use serde_json::Value;
use tokio_postgres::Client;

use crate::failure;

/// A text column, which is empty if it is NULL or missing.
pub fn field<'r>(row: &'r Value, name: &str) -> &'r str {
    row[name].as_str().unwrap_or_default()
}

/// True if what the user has typed is the qualified name, or that of a table in the schema `public`.
pub fn names_table(typed: &str, qualified: &str) -> bool {
    qualified == typed || qualified.strip_prefix("public.") == Some(typed)
}

/// True if the user has typed the name of an object of `dbos_branch_schema_changes`, such as `table t`.
pub fn names_object(typed: &str, object: &str) -> bool {
    typed.rsplit('.').next() == object.rsplit(' ').next()
}

/// False unless `top` is an absolute path.
pub fn is_at_or_below(path: &str, top: &str) -> bool {
    let rest = path.strip_prefix(top.trim_end_matches('/'));
    top.starts_with('/') && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The rows of a query as JSON objects.
pub async fn rows(
    client: &Client,
    query: &str,
    params: dbos_client::Params<'_>,
) -> Result<Vec<Value>> {
    let sql = format!("SELECT row_to_json(r)::text FROM ({query}) r");
    let _progress = Progress::start_quietly("reading");
    let found = client.query(&sql, params).await.map_err(failure)?;
    found
        .iter()
        .map(|row| dbos_text::json::parse(row.get(0)).map_err(Failure::new))
        .collect()
}

//! Discards a part of a branch. The successor has the same base, so it meets no conflict.

use dbos_operation::{Failure, Progress, Result, Servers};
use futures::future::BoxFuture;
use serde_json::Value;
use tokio_postgres::Client;

use super::choices::Choices;
use super::{Outcome, Successor};
use crate::listing::{field, is_at_or_below, names_object, names_table, rows};

const TABLES: &str = "SELECT table_name FROM dbos_branch_tables($1) WHERE NOT is_service";
const FILES: &str = "SELECT path, old_path FROM dbos_branch.files($1)";
const OBJECTS: &str = "SELECT object FROM dbos_branch_schema_changes($1)";

/// Discards the branch's changes of `parts`. Each is a user's table, or an absolute path with all below it.
/// The other arguments and the errors are those of [`run`](super::run).
pub fn revert<'a>(
    trunk: &'a Client,
    servers: &'a dyn Servers,
    branch: &'a str,
    parts: &'a [String],
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        let choices = choose(trunk, branch, parts).await?;
        let successor = Successor::create(trunk, servers, branch, true).await?;
        let progress = Progress::start_quietly("reverting");
        let filled = successor.fill(&[], &choices).await;
        progress.finish();
        match successor.finish(filled).await? {
            Outcome::Rebased { .. } => Ok(()),
            Outcome::Unresolved(conflicts) => {
                let first = conflicts
                    .first()
                    .map(ToString::to_string)
                    .unwrap_or_default();
                let message = format!(
                    "the rest of branch {branch} needs that part, so nothing was changed: {first}"
                );
                Err(Failure::new(message)
                    .hint("revert the parts that belong together with one command"))
            }
        }
    })
}

async fn choose(trunk: &Client, branch: &str, parts: &[String]) -> Result<Choices> {
    let tables = rows(trunk, TABLES, &[&branch]).await?;
    let files = rows(trunk, FILES, &[&branch]).await?;
    let objects = rows(trunk, OBJECTS, &[&branch]).await?;
    let mut choices = Choices::default();
    for part in parts {
        let is_below = |file: &Value| {
            ["path", "old_path"].iter().any(|name| {
                file[name]
                    .as_str()
                    .is_some_and(|path| is_at_or_below(path, part))
            })
        };
        if files.iter().any(is_below) {
            choices.discarded_paths.insert(part.clone());
            continue;
        } else if objects
            .iter()
            .any(|row| names_object(part, field(row, "object")))
        {
            let message = format!(
                "branch {branch} has changed the definition of {part}, which cannot be reverted (0A000)"
            );
            return Err(Failure::new(message)
                .hint(format!("change it back with `dbos sql --branch {branch}`")));
        }
        let names = tables.iter().map(|row| field(row, "table_name"));
        match Vec::from_iter(names.filter(|name| names_table(part, name)))[..] {
            [table] => choices.discarded_tables.push(table.to_owned()),
            [] => {
                let message =
                    format!("{part} is no table or absolute path that branch {branch} has changed");
                return Err(Failure::not_found(message)
                    .hint(format!("`dbos branch diff {branch} --stat` lists them")));
            }
            _ => {
                return Err(Failure::new(format!(
                    "branch {branch} has changed a table {part} in several databases (0A000)"
                )));
            }
        }
    }
    Ok(choices)
}

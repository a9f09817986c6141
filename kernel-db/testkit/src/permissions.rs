//! Runs a service's permission table: statements, each with its outcome for each role.
//!
//! A table is a text of paragraphs. Lines that start with `#` are comments. A paragraph is either
//!
//! * `ROLE: SQL`, which that role runs and which must succeed; or
//! * a line of `ROLE=OUTCOME` pairs, followed by SQL that each of those roles runs in turn. `{role}`
//!   in the SQL is the role's name. An outcome is the first value, `-` for none, or a SQLSTATE.
//!
//! The role `admin` is the engine's superuser. The table creates the other roles.

use std::collections::HashMap;

use tokio_postgres::Client;

use crate::Engine;
use crate::sql::{connect, first};

/// `url` with another user name.
pub fn url_as(url: &str, role: &str) -> String {
    let (_, server) = url.split_once('@').expect("the URL names a user");
    format!("postgres://{role}@{server}")
}

/// Panics with all outcomes that differ from the table's.
pub async fn check(engine: &Engine, table: &str) {
    let lines: Vec<&str> = table
        .lines()
        .filter(|line| !line.starts_with('#'))
        .collect();
    let (mut clients, mut wrong) = (HashMap::new(), Vec::new());
    for paragraph in lines
        .split(|line| line.is_empty())
        .filter(|own| !own.is_empty())
    {
        let text = paragraph.join("\n");
        let (cases, sql): (Vec<_>, _) = match text.split_once(": ") {
            Some((role, sql)) if !role.contains('=') => (vec![(role, None)], sql),
            _ => {
                let (head, sql) = text.split_once('\n').expect("SQL follows the outcomes");
                let pairs = head.split_whitespace().map(|pair| {
                    let (role, outcome) = pair.split_once('=').expect("ROLE=OUTCOME");
                    (role, Some(outcome))
                });
                (pairs.collect(), sql)
            }
        };
        for (role, wanted) in cases {
            if !clients.contains_key(role) {
                clients.insert(role.to_owned(), log_in(engine, role).await);
            }
            let sql = sql.replace("{role}", role);
            let result = clients[role].simple_query(&sql).await;
            let outcome = match &result {
                Ok(messages) if first(messages).is_empty() => "-".to_owned(),
                Ok(messages) => first(messages),
                Err(error) => error.code().map_or("lost", |code| code.code()).to_owned(),
            };
            if wanted.map_or(result.is_err(), |wanted| wanted != outcome) {
                let cause = result
                    .err()
                    .and_then(|error| Some(error.as_db_error()?.to_string()));
                wrong.push(format!(
                    "{role} got {outcome}, not {wanted:?}: {sql}\n  {cause:?}"
                ));
            }
        }
    }
    assert!(
        wrong.is_empty(),
        "on {}:\n{}",
        engine.name,
        wrong.join("\n")
    );
}

async fn log_in(engine: &Engine, role: &str) -> Client {
    let url = engine.target.to_string();
    match role {
        "admin" => connect(&url).await,
        _ => connect(&url_as(&url, role)).await,
    }
}

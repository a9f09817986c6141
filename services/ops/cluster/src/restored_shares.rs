//! The shares that a rollback has brought back.
//!
//! To the kernel a share is a row like any other. The command therefore compares the services'
//! shares with those of the moment before the rollback.

use std::collections::BTreeSet;

use dbos_operation::{Result, db};
use serde::Serialize;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use crate::home::ClusterSpec;

/// Each lists the shares of one service.
const QUERIES: [&str; 3] = [
    include_str!("sql/shares/files.sql"),
    include_str!("sql/shares/jobs.sql"),
    include_str!("sql/shares/messages.sql"),
];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Share {
    pub kind: String,
    pub name: String,
    pub role: String,
    pub privilege: String,
}

/// The shares that exist now, and did not at the commit timestamp `before`.
pub async fn find(spec: &ClusterSpec, before: u64) -> Result<Vec<Share>> {
    let client = db::connect(&spec.urls()).await?;
    let now = all(&client).await?;
    if now.is_empty() {
        return Ok(Vec::new());
    }
    let go_back = format!("SET dbos.as_of = '{before}'");
    client.batch_execute(&go_back).await?;
    let earlier = all(&client).await?;
    // An object that was removed returns with its owner, which is no news.
    let objects: BTreeSet<_> = earlier.iter().map(|s| (&s.kind, &s.name)).collect();
    let is_news = |s: &&Share| s.privilege != "own" || objects.contains(&(&s.kind, &s.name));
    Ok(now.difference(&earlier).filter(is_news).cloned().collect())
}

async fn all(client: &Client) -> Result<BTreeSet<Share>> {
    let mut shares = BTreeSet::new();
    for query in QUERIES {
        let rows = match client.query(query, &[]).await {
            Ok(rows) => rows,
            // The service has no access rules.
            Err(error) if is_missing(&error) => continue,
            Err(error) => return Err(db::failure(&error)),
        };
        shares.extend(rows.iter().map(|row| Share {
            kind: row.get("kind"),
            name: row.get::<_, Option<String>>("name").unwrap_or_default(),
            role: row.get("role"),
            privilege: row.get("privilege"),
        }));
    }
    Ok(shares)
}

fn is_missing(error: &tokio_postgres::Error) -> bool {
    let missing = [SqlState::UNDEFINED_TABLE, SqlState::INVALID_SCHEMA_NAME];
    error.code().is_some_and(|code| missing.contains(code))
}

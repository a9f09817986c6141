//! Branches of the whole system: files, messages and jobs on top of the kernel's branches of rows.
//!
//! The kernel knows no service. The schema `dbos_branch` tells it how each service's tables merge, and
//! supplies the procedures that record messages in a branch (`sql/rules.sql`). This crate installs that
//! schema, and has what the command line, the dashboard and the workers share, such as the [`rebase`].

mod conflicts;
pub mod folding;
pub mod listing;
pub mod merging;
mod private;
pub mod rebase;
pub mod sides;
pub mod text;

use std::time::Duration;

use dbos_client::{ServerKind, Service, first_field};
use dbos_operation::{Failure, Result};
use serde_json::json;
use tokio_postgres::Client;

pub use conflicts::Conflict;
pub use private::{CONFLICTS_MAX, PrivateBranch, Refusal, Session};

macro_rules! sql {
    ($name:literal) => {
        (
            concat!("services/branches/sql/", $name),
            include_str!(concat!("../sql/", $name)),
        )
    };
}

/// The service's migrations and procedures. Only a superuser installs them, and only on the kernel.
pub const SERVICE: Service = Service {
    name: "branches",
    tables: &[
        "dbos_branch.effect",
        "dbos_branch.uncollected",
        "dbos_branch.locked_file",
        "dbos_branch.merge",
    ],
    migrations: &[
        sql!("0001_tables.sql"),
        sql!("0002_locks_and_merges.sql"),
        sql!("0003_merge_owners.sql"),
    ],
    procedures: &[
        sql!("messages.sql"),
        sql!("jobs.sql"),
        sql!("locks.sql"),
        sql!("files.sql"),
        sql!("diff.sql"),
        sql!("merges.sql"),
        sql!("rules.sql"),
        sql!("comments.sql"),
    ],
    replaceable: &[],
};

const REPORT_REVIEWS: &str = "SELECT dbos_branch.report_reviews()";

/// The longest expiry. A branch without one lasts until it is merged or dropped.
pub const LIFETIME_MAX: Duration = Duration::from_secs(90 * 86_400);

/// For a session that merges. A merge takes as long as its changes need.
pub const MERGE_SETTINGS: &str =
    "SET statement_timeout = 0; SET default_transaction_isolation = 'read committed'";

/// Installs [`SERVICE`] if the server has branches. Returns true if it has changed something.
pub async fn install(client: &dbos_client::Client) -> dbos_client::Result<bool> {
    let sql = "SELECT current_setting('is_superuser') = 'on'";
    let may_install =
        client.kind() == ServerKind::KernelDb && first_field(&client.read_all(sql, &[]).await?)?;
    Ok(may_install && SERVICE.migrate(client).await?)
}

/// Fails unless the server has branches. Returns true if the database has [`SERVICE`].
pub async fn require_kernel(client: &Client) -> Result<bool> {
    if dbos_operation::db::server_kind(client).await? == ServerKind::PostgreSql {
        return Err(
            Failure::new("branches need the kernel (0A000)").hint("this server is PostgreSQL")
        );
    }
    let sql = "SELECT to_regclass('dbos_branch.effect') IS NOT NULL";
    Ok(client.query_one(sql, &[]).await?.get(0))
}

/// Returns the stamp of the new branch's base.
pub async fn create(
    client: &Client,
    name: &str,
    snapshot: Option<&str>,
    lifetime: Option<Duration>,
) -> Result<i64> {
    let options = json!({"snapshot": snapshot, "expires_s": lifetime.map(|time| time.as_secs())});
    create_with(client, name, &options).await
}

async fn create_with(client: &Client, name: &str, options: &serde_json::Value) -> Result<i64> {
    let sql = "SELECT dbos_create_branch($1, $2::text::jsonb)";
    Ok(client
        .query_one(sql, &[&name, &options.to_string()])
        .await
        .map_err(failure)?
        .get(0))
}

/// Returns the number of merged rows, those of files included.
pub async fn merge(
    client: &Client,
    name: &str,
    is_serializable: bool,
) -> Result<i64, tokio_postgres::Error> {
    let row = client
        .query_one(
            "SELECT dbos_merge_branch($1, $2)",
            &[&name, &is_serializable],
        )
        .await?;
    Ok(row.get(0))
}

/// A text that changes with each change of the branch.
pub async fn version(client: &Client, name: &str) -> Result<String, tokio_postgres::Error> {
    let sql = "SELECT * FROM dbos_branch_version($1)";
    Ok(client.query_one(sql, &[&name]).await?.get(0))
}

/// Every conflict and broken constraint that a merge would meet now. It changes nothing.
pub async fn check(
    client: &Client,
    name: &str,
    is_serializable: bool,
) -> Result<Vec<Conflict>, tokio_postgres::Error> {
    let sql = "SELECT dbos_check_merge($1, $2)::text";
    let row = client.query_one(sql, &[&name, &is_serializable]).await?;
    Ok(Conflict::listed(row.get(0)))
}

pub async fn discard(client: &Client, name: &str) -> Result<(), tokio_postgres::Error> {
    client
        .execute("SELECT dbos_drop_branch($1)", &[&name])
        .await?;
    if name.starts_with("job-") {
        // If this fails, the followers of a review learn of its end from the next sweep.
        let _ = client.execute(REPORT_REVIEWS, &[]).await;
    }
    Ok(())
}

/// Fails unless the branch `$1` exists, and the role may use it.
pub const REQUIRE: &str = "SELECT count(*) FROM dbos_branch_schema_changes($1)";

pub async fn require(client: &Client, name: &str) -> Result<(), tokio_postgres::Error> {
    client.execute(REQUIRE, &[&name]).await.map(drop)
}

/// The stamp of a branch's base, and the name under which a connection selects the branch.
pub async fn locate(client: &Client, name: &str) -> Result<(i64, String), tokio_postgres::Error> {
    require(client, name).await?;
    let sql = "SELECT stamp, current_database() || '@' || name FROM dbos.branches WHERE name = $1";
    let row = client.query_one(sql, &[&name]).await?;
    Ok((row.get(0), row.get(1)))
}

/// As the conversion by `?`, with the exit codes of a missing branch and of an invalid argument.
pub fn failure(error: tokio_postgres::Error) -> Failure {
    let text = dbos_operation::db::describe(&error);
    match error.code().map(|code| code.code()) {
        Some(sqlstate::UNDEFINED_OBJECT) => Failure::not_found(text),
        Some(sqlstate::INVALID_PARAMETER_VALUE) => Failure::usage(text),
        _ => error.into(),
    }
}

/// Drops the branches of dead attempts, reports dropped reviews, and frees the files that merges have
/// deleted. Any worker runs it.
pub async fn sweep(client: &dbos_client::Client) -> dbos_client::Result<()> {
    let is_installed = "SELECT to_regclass('dbos_branch.effect') IS NOT NULL";
    if client.kind() != ServerKind::KernelDb
        || !first_field::<bool>(&client.read_all(is_installed, &[]).await?)?
    {
        return Ok(());
    }
    for sql in [
        "SELECT dbos_branch.free_files()",
        "SELECT dbos_branch.drop_abandoned()",
        REPORT_REVIEWS,
    ] {
        // Each may run twice. With a request id, a call that finds nothing would be a log entry.
        while first_field(&client.read_all(sql, &[]).await?)? {}
    }
    Ok(())
}

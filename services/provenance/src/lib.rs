//! The schema `provenance`: questions about the events that the kernel captures.
//!
//! The rules are the SQL files of this crate. They need the kernel's events, so they do not load in
//! PostgreSQL.

pub mod statements;

use dbos_client::{Client, Error, Result, ServerKind, Service};

macro_rules! sql_file {
    ($name:literal) => {
        (
            concat!("services/provenance/sql/", $name),
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/sql/", $name)),
        )
    };
}

pub mod alerts;
pub mod forget;
pub mod governance;
pub mod undo;

/// The views and functions that answer questions.
pub const SERVICE: Service = Service {
    name: "provenance",
    tables: &[
        "provenance.data_right",
        "provenance.accesses",
        "provenance.writers",
        "provenance.score",
    ],
    migrations: &[sql_file!("0001_accesses.sql")],
    procedures: &[
        sql_file!("accesses.sql"),
        sql_file!("completeness.sql"),
        sql_file!("subjects.sql"),
        sql_file!("lineage.sql"),
        sql_file!("activity.sql"),
        sql_file!("past.sql"),
        sql_file!("comments.sql"),
    ],
    replaceable: &[],
};

/// Fails with 0A000 unless the server captures events.
pub fn require_kernel(client: &Client) -> Result<()> {
    if client.kind() == ServerKind::KernelDb {
        return Ok(());
    }
    let error = Error::request("provenance needs a DBOS cluster, but this server is PostgreSQL");
    Err(error
        .sqlstate_is(sqlstate::FEATURE_NOT_SUPPORTED)
        .hint("start one with `dbos up`"))
}

/// Brings the schema up to date. Returns false if it was.
pub async fn install(client: &Client) -> Result<bool> {
    require_kernel(client)?;
    let questions = SERVICE.migrate(client).await?;
    Ok(alerts::SERVICE.migrate(client).await? || questions)
}

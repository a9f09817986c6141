//! Restores one database, table or directory into a running cluster. See
//! docs/operating/partial-restore.md.
//!
//! A backup holds stored keys, whose object ids may mean something else in the running cluster. The
//! caller therefore restores the whole backup into a temporary node (`scratch`), and this crate copies
//! the part from there over SQL. It knows nothing of stores, or of how a backup is selected.

mod columns;
mod connection;
mod database;
mod dump;
mod erasures;
mod files;
mod protection;
mod rows;
mod scratch;
mod table;

use dbos_operation::{Failure, Result, Servers};
use kernel_api::records::Erasure;
use serde::Serialize;

use connection::Connection;
use erasures::Erasures;
pub use scratch::Scratch;

/// What to restore.
#[derive(Clone, Copy)]
pub enum Part<'a> {
    Database,
    /// `TABLE` or `SCHEMA.TABLE`, quoted as in SQL.
    Table(&'a str),
    /// A directory or a file. `user` defaults as for `dbos fs`.
    Path {
        path: &'a str,
        user: Option<&'a str>,
    },
}

pub struct Request<'a> {
    /// The database that is or holds the part. The default is that of the target.
    pub database: Option<&'a str>,
    pub part: Part<'a>,
    /// The part's name in the running cluster, if it differs.
    pub new_name: Option<&'a str>,
    /// Allows replacing the rows of an existing table, or whatever is at a path.
    pub replace: bool,
    /// A new table or database gets the backup's owner and privileges. Otherwise it opens to no role
    /// but its owner, because the cluster does not know what was revoked before a DROP.
    pub restores_access: bool,
}

/// What has appeared in the running cluster.
#[derive(Serialize)]
pub struct Copied {
    pub restored_as: String,
    pub replaced: bool,
    #[serde(flatten)]
    pub count: Count,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Count {
    Rows(u64),
    Entries(u64),
}

/// The result of restoring the whole backup into the temporary node.
pub struct Filled<T> {
    pub result: T,
    /// The backup is of the running cluster, or of one that it was restored from.
    pub is_of_target: bool,
}

/// A request that the running cluster can take.
enum Plan {
    Database(database::Plan),
    Table(Box<table::Plan>),
    Files(Box<files::Plan>),
}

/// The part's database as the backup has it.
struct Backup<'a> {
    database: Connection,
    erasures: Erasures<'a>,
    is_of_target: bool,
    _node: Scratch,
}

/// Copies a part of a backup into `target`, whole or not at all. It needs a superuser.
///
/// `fill` restores the whole backup into an empty cluster, and repeats the given erasures beside
/// those of its store. It may be called again, and its last result is returned.
pub async fn restore<T>(
    target: &dyn Servers,
    request: &Request<'_>,
    fill: impl AsyncFn(&dyn Servers, &[Erasure]) -> Result<Filled<T>>,
) -> Result<(T, Copied)> {
    let cluster = Connection::of_superuser(target).await?;
    let current: String = cluster
        .value("SELECT current_database()::text", &[])
        .await?;
    let name = request.database.unwrap_or(&current);
    let live = async || cluster.database(name, "the running cluster").await;
    let plan = match request.part {
        Part::Database => Plan::Database(database::Plan::new(&cluster, name, request).await?),
        Part::Table(table) => Plan::Table(Box::new(
            table::Plan::new(live().await?, table, request).await?,
        )),
        Part::Path { path, user } => Plan::Files(Box::new(
            files::Plan::new(&live().await?, path, user, request).await?,
        )),
    };
    let destination = match &plan {
        Plan::Table(plan) => Some(plan.destination().await?),
        _ => None,
    };
    let mut erasures = Erasures::read(&cluster, name, destination).await?;
    let (filled, backup) = loop {
        let node = Scratch::start().await?;
        let filled = fill(&node.urls, &erasures.known).await?;
        let database = Connection::open(&node.urls)
            .await?
            .database(name, "the backup")
            .await?;
        if !erasures.catch_up(&database).await? {
            break (
                filled.result,
                Backup {
                    database,
                    erasures,
                    is_of_target: filled.is_of_target,
                    _node: node,
                },
            );
        }
    };
    if matches!(plan, Plan::Database(_)) && cluster.has_database(name).await? {
        protection::of_database(&live().await?, &backup.database, request.restores_access).await?;
    }
    let copied = match plan {
        Plan::Database(plan) => plan.copy(&backup, &cluster).await,
        Plan::Table(plan) => plan.copy(&backup).await,
        Plan::Files(plan) => plan.copy(&backup.database).await,
    };
    Ok((filled, copied?))
}

/// The server would cut a longer name without an error.
const NAME_BYTES_MAX: usize = 63;

fn check_name(name: &str) -> Result<()> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the name {name:?} must have 1 to {NAME_BYTES_MAX} bytes"
    )))
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

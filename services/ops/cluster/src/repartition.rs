//! Gives a running cluster more partitions.
//!
//! The cluster does the work. This module records the goal over SQL, and then watches the status.

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Progress, Result, TRY_AGAIN, UNKNOWN, db};
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

use crate::Target;
use crate::home::{ClusterSpec, replace_file};

const BEGIN: &str = "REPARTITION TO $1 PACE $2";
const STATUS: &str = "REPARTITION STATUS";
const CANCEL: &str = "REPARTITION CANCEL";

/// The file in a cluster's data directory with the number of partitions that a command last saw.
pub(crate) const PARTITIONS_FILE: &str = "partitions";

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long one attempt may take, and how long a statement is repeated.
const PATIENCE: Duration = Duration::from_secs(60);
/// An obstacle that lasts this long is printed.
const OBSTACLE_REPORTED_AFTER: Duration = Duration::from_secs(5);

struct Status {
    partitions: i64,
    /// Present while a repartitioning is under way.
    goal: Option<i64>,
    copied: Option<i64>,
    obstacle: Option<String>,
}

/// A connection that outlasts the failure of a node.
struct Session<'a> {
    target: &'a Target,
    client: Client,
}

pub enum Change {
    /// Repartition, or continue to. `pace` is the percentage of the time that the cluster copies.
    To { partitions: u32, pace: Option<u32> },
    /// Stop the repartitioning that is under way, and delete its copies.
    Cancel,
}

pub struct Repartitioned {
    /// The number of partitions now.
    pub partitions: i64,
    /// True if that number has changed during the call.
    pub changed: bool,
    /// True if a repartitioning was under way before the call.
    pub was_under_way: bool,
}

/// Returns when the change is complete. It needs a superuser.
pub async fn repartition(target: &Target, change: Change) -> Result<Repartitioned> {
    let client = db::connect_to(target).await?;
    let mut session = Session { target, client };
    let before = session.run(STATUS, &[]).await?;
    let partitions = match change {
        Change::To { partitions, pace } => {
            let goal = i64::from(partitions);
            let status = session.run(BEGIN, &[&goal, &pace.map(i64::from)]).await?;
            watch(&mut session, status, goal).await?
        }
        Change::Cancel => session.run(CANCEL, &[]).await?.partitions,
    };
    if let Some(spec) = target.cluster()? {
        spec.note_partitions(partitions as usize);
    }
    Ok(Repartitioned {
        partitions,
        changed: partitions != before.partitions,
        was_under_way: before.goal.is_some(),
    })
}

/// Returns the number of partitions once it has reached `goal`.
async fn watch(session: &mut Session<'_>, mut status: Status, goal: i64) -> Result<i64> {
    let progress = Progress::start(format!("repartitioning to {goal}"));
    let mut unreported_since = status.obstacle.as_ref().map(|_| Instant::now());
    while status.partitions < goal {
        if status.goal != Some(goal) {
            return Err(Failure::new("the repartitioning was cancelled"));
        }
        let copied = status.copied.unwrap_or(0);
        let obstacle = status.obstacle.as_deref().unwrap_or("copying");
        let line = format!("{copied} rows and index entries copied; {obstacle}");
        progress.update(format!("repartitioning to {goal}: {line}"));
        if let Some(since) = unreported_since
            && Instant::now() >= since + OBSTACLE_REPORTED_AFTER
        {
            progress.notify(format!("waiting: {obstacle}"));
            unreported_since = None;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let next = session.run(STATUS, &[]).await?;
        if next.obstacle != status.obstacle {
            unreported_since = next.obstacle.as_ref().map(|_| Instant::now());
        }
        status = next;
    }
    progress.finish();
    Ok(status.partitions)
}

impl Session<'_> {
    /// Every statement may be repeated, even if its outcome is unknown.
    async fn run(&mut self, sql: &str, params: &[&(dyn ToSql + Sync)]) -> Result<Status> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let attempt = tokio::time::timeout(PATIENCE, self.client.query_one(sql, params));
            let (failure, is_node_lost) = match attempt.await {
                Ok(Ok(row)) => {
                    return Ok(Status {
                        partitions: row.get("partitions"),
                        goal: row.get("goal"),
                        copied: row.get("copied"),
                        obstacle: row.get("obstacle"),
                    });
                }
                Ok(Err(error)) => (transient(&error)?, error.code().is_none()),
                Err(_) => (Failure::new("the node does not respond"), true),
            };
            if Instant::now() >= deadline {
                let hint = "run the same command again when the cluster is available";
                return Err(Failure::with_code(UNKNOWN, failure.message).hint(hint));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            if is_node_lost && let Ok(client) = db::connect_to(self.target).await {
                self.client = client;
            }
        }
    }
}

/// The error as a failure if another attempt may succeed.
fn transient(error: &tokio_postgres::Error) -> Result<Failure> {
    let failure = db::failure(error);
    match error.code().map(|code| code.code()) {
        Some(sqlstate::SYNTAX_ERROR | sqlstate::FEATURE_NOT_SUPPORTED) => {
            Err(Failure::new("the server does not support repartitioning"))
        }
        None
        | Some(
            sqlstate::QUERY_CANCELED | sqlstate::ADMIN_SHUTDOWN | sqlstate::PROTOCOL_VIOLATION,
        ) => Ok(failure),
        Some(sqlstate::OBJECT_IN_USE) => Err(failure),
        _ if matches!(failure.code, TRY_AGAIN | UNKNOWN) => Ok(failure),
        _ => Err(failure),
    }
}

impl ClusterSpec {
    /// The number of partitions, as far as this machine knows. `partitions` is the first number.
    pub fn current_partitions(&self) -> u32 {
        let noted = std::fs::read_to_string(self.data.join(PARTITIONS_FILE));
        let noted = noted.ok().and_then(|text| text.trim().parse().ok());
        noted.unwrap_or(0).max(self.partitions)
    }

    /// Remembers a number that the cluster has reported.
    pub fn note_partitions(&self, partitions: usize) {
        if partitions > self.current_partitions() as usize
            && let Err(failure) =
                replace_file(&self.data.join(PARTITIONS_FILE), &format!("{partitions}\n"))
        {
            failure.report();
        }
    }
}

//! The buttons: each does what the `dbos` command of the same name does.
//!
//! An action also names the state that its page has shown. The statement that acts compares that state
//! first, and returns no row if it has changed.

mod branch;
mod node;
mod workflow;

use dbos_client::Params;
use serde::{Deserialize, Serialize};
use tokio_postgres::{Client, Row};

use crate::cluster::Cluster;
use crate::database::{Database, Scope};
use crate::error::{Error, Result};

const CANCEL_JOB: &str = include_str!("../sql/cancel_job.sql");
const RETRY: &str = include_str!("../sql/retry.sql");
const SCALE: &str = include_str!("../sql/scale.sql");
const DRAIN: &str = include_str!("../sql/drain.sql");
const REDRIVE_ALL: &str = include_str!("../sql/redrive.sql");
const REDRIVE_ONE: &str = "SELECT 1 WHERE mq.redrive($1, $2::text::int8) > 0";
const CANCEL: &str = include_str!("../sql/cancel.sql");
const TERMINATE: &str = include_str!("../sql/terminate.sql");
const DRAIN_REASON: &str = "drained in the dashboard";

#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Action {
    CancelJob {
        pool: i32,
        job: i64,
        state: String,
    },
    RetryJob {
        pool: i32,
        job: i64,
        finished: String,
    },
    Branch(branch::Action),
    Workflow(workflow::Action),
    Node(node::Action),
    ScaleService(Scaling),
    DrainWorker {
        pool: i32,
        worker: i32,
    },
    /// `reason` is that of its drain.
    ResumeWorker {
        pool: i32,
        worker: i32,
        reason: String,
    },
    /// `dead` is the number of its dead letters.
    Redrive {
        queue: String,
        dead: i64,
    },
    RedriveMessage {
        queue: String,
        id: String,
    },
    /// `started` is its `query_start`.
    CancelStatement {
        pid: i32,
        started: String,
    },
    /// `connected` is its `backend_start`, and `transaction` its `xact_start`.
    EndConnection {
        pid: i32,
        connected: String,
        transaction: Option<String>,
    },
}

#[derive(Deserialize)]
pub struct Scaling {
    pool: i32,
    service: String,
    version: i32,
    from: i32,
    to: i64,
}

#[derive(Serialize)]
pub struct Done {
    message: String,
    /// The id of a new workflow.
    id: Option<String>,
}

impl From<String> for Done {
    fn from(message: String) -> Self {
        Self { message, id: None }
    }
}

/// Blocks its thread while a command of the cluster runs.
pub async fn run(action: Action, database: &Database, cluster: &dyn Cluster) -> Result<Done> {
    let message = match action {
        Action::Workflow(action) => return action.run(database).await,
        Action::Branch(action) => action.run(database, cluster).await?,
        Action::Node(action) => action.run(cluster)?,
        Action::ScaleService(scaling) => scaling.run(database).await?,
        Action::CancelJob { pool, job, state } => {
            let row = call(database, "the job", CANCEL_JOB, &[&pool, &job, &state]).await?;
            match row.try_get(0)? {
                true => format!("job {job} cancelled"),
                false => format!("job {job} had already ended"),
            }
        }
        Action::RetryJob {
            pool,
            job,
            finished,
        } => {
            let row = call(database, "the job", RETRY, &[&pool, &job, &finished]).await?;
            let tasks: i64 = row.try_get(0)?;
            format!("job {job} retried; tasks to run: {tasks}")
        }
        Action::DrainWorker { pool, worker } => {
            let params: Params<'_> = &[&pool, &worker, &None::<&str>, &DRAIN_REASON];
            call(database, "the worker", DRAIN, params).await?;
            format!("worker {worker} is draining")
        }
        Action::ResumeWorker {
            pool,
            worker,
            reason,
        } => {
            let params: Params<'_> = &[&pool, &worker, &reason, &None::<&str>];
            call(database, "the worker", DRAIN, params).await?;
            format!("worker {worker} is ready")
        }
        Action::Redrive { queue, dead } => {
            let row = call(database, "the queue", REDRIVE_ALL, &[&queue, &dead]).await?;
            format!("dead letters sent again: {}", row.try_get::<_, i64>(0)?)
        }
        Action::RedriveMessage { queue, id } => {
            call(database, "the dead letter", REDRIVE_ONE, &[&queue, &id]).await?;
            format!("dead letter {id} sent again")
        }
        Action::CancelStatement { pid, started } => {
            call(database, "the connection", CANCEL, &[&pid, &started]).await?;
            "statement cancelled".into()
        }
        Action::EndConnection {
            pid,
            connected,
            transaction,
        } => {
            let params: Params<'_> = &[&pid, &connected, &transaction];
            call(database, "the connection", TERMINATE, params).await?;
            "connection ended".into()
        }
    };
    Ok(message.into())
}

/// Runs one statement that may write. No row means that `object` has changed.
async fn call(database: &Database, object: &str, sql: &str, params: Params<'_>) -> Result<Row> {
    let work = |client: Client| async move { Ok(client.query_opt(sql, params).await?) };
    let row = database.write(&Scope::default(), work).await?;
    row.ok_or_else(|| Error::outdated(object))
}

impl Scaling {
    async fn run(&self, database: &Database) -> Result<String> {
        // The scheduler names the range.
        let to = i32::try_from(self.to).unwrap_or(i32::MAX);
        let params: Params<'_> = &[&self.pool, &self.service, &self.version, &self.from, &to];
        call(database, "the service", SCALE, params).await?;
        Ok(format!("service {} scaled to {to}", self.service))
    }
}

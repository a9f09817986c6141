//! The buttons: each does what the `dbos` command of the same name does.

use std::process::Stdio;

use serde::{Deserialize, Serialize};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row};
use workflows::{Caller, Fork, Outcome, Placement, Workflows, other_owner};

use crate::cluster::{Cluster, NodeAction};
use crate::database::{Database, Scope};
use crate::error::{Error, Result};

const CANCEL: &str = include_str!("sql/cancel.sql");
const TERMINATE: &str = include_str!("sql/terminate.sql");
const DRAIN_REASON: &str = "drained in the dashboard";

#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Action {
    CancelJob {
        pool: i32,
        job: i64,
    },
    RetryJob {
        pool: i32,
        job: i64,
    },
    MergeBranch {
        branch: String,
    },
    DropBranch {
        branch: String,
    },
    CancelWorkflow(Workflow),
    ResumeWorkflow(Workflow),
    ForkWorkflow {
        #[serde(flatten)]
        workflow: Workflow,
        step: u32,
    },
    Node {
        command: NodeAction,
        node: u16,
    },
    ScaleService {
        pool: i32,
        service: String,
        replicas: i32,
    },
    DrainWorker {
        pool: i32,
        worker: i32,
    },
    ResumeWorker {
        pool: i32,
        worker: i32,
    },
    Redrive {
        queue: String,
    },
    /// `started` is its `query_start`. The connection may have begun another statement meanwhile.
    CancelStatement {
        pid: i32,
        started: String,
    },
    /// `connected` is its `backend_start`. A restarted node uses its pids again.
    EndConnection {
        pid: i32,
        connected: String,
    },
}

#[derive(Deserialize)]
pub struct Workflow {
    database: String,
    schema: String,
    id: String,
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
    let default = Scope::default();
    match action {
        Action::CancelJob { pool, job } => {
            let cancel = |client: Client| async move {
                let row = client
                    .query_one("SELECT sched.cancel($1, $2)", &[&pool, &job])
                    .await?;
                Ok(match row.try_get(0)? {
                    true => format!("job {job} cancelled"),
                    false => format!("job {job} had already ended"),
                })
            };
            database.write(&default, cancel).await.map(Done::from)
        }
        Action::RetryJob { pool, job } => {
            let retry = |client: Client| async move {
                let row = client
                    .query_one("SELECT sched.retry($1, $2)", &[&pool, &job])
                    .await?;
                Ok(format!(
                    "job {job} retried; tasks to run: {}",
                    row.try_get::<_, i64>(0)?
                ))
            };
            database.write(&default, retry).await.map(Done::from)
        }
        Action::MergeBranch { branch } => {
            database
                .write(&default, |client| merge(client, &branch))
                .await
        }
        Action::DropBranch { branch } => {
            let discard = |client: Client| async move {
                branches::discard(&client, &branch).await?;
                Ok(format!("branch {branch} dropped").into())
            };
            database.write(&default, discard).await
        }
        Action::CancelWorkflow(workflow) => workflow.change(database, Change::Cancel).await,
        Action::ResumeWorkflow(workflow) => workflow.change(database, Change::Resume).await,
        Action::ForkWorkflow { workflow, step } => {
            let step = i32::try_from(step).map_err(|_| Error::refused("the step is too large"))?;
            workflow.change(database, Change::Fork(step)).await
        }
        Action::Node { command, node } => control_node(cluster, command, node),
        Action::ScaleService {
            pool,
            service,
            replicas,
        } => scale(database, pool, &service, replicas).await,
        Action::DrainWorker { pool, worker } => {
            drain(database, pool, worker, Some(DRAIN_REASON)).await
        }
        Action::ResumeWorker { pool, worker } => drain(database, pool, worker, None).await,
        Action::Redrive { queue } => redrive(database, &queue).await,
        Action::CancelStatement { pid, started } => {
            signal(database, CANCEL, pid, &started, "statement cancelled").await
        }
        Action::EndConnection { pid, connected } => {
            signal(database, TERMINATE, pid, &connected, "connection ended").await
        }
    }
}

/// Runs one statement that may write.
async fn call(
    database: &Database,
    sql: &str,
    params: &[&(dyn ToSql + Sync)],
) -> Result<Option<Row>> {
    let work = |client: Client| async move { Ok(client.query_opt(sql, params).await?) };
    database.write(&Scope::default(), work).await
}

async fn scale(database: &Database, pool: i32, service: &str, replicas: i32) -> Result<Done> {
    let sql = "SELECT sched.scale_service($1, $2, $3)";
    call(database, sql, &[&pool, &service, &replicas]).await?;
    Ok(format!("service {service} scaled to {replicas}").into())
}

/// No reason ends the drain.
async fn drain(database: &Database, pool: i32, worker: i32, reason: Option<&str>) -> Result<Done> {
    let sql = "SELECT sched.drain($1, $2, $3)";
    call(database, sql, &[&pool, &worker, &reason]).await?;
    let state = reason.map_or("ready", |_| "draining");
    Ok(format!("worker {worker} is {state}").into())
}

async fn redrive(database: &Database, queue: &str) -> Result<Done> {
    let row = call(database, "SELECT mq.redrive($1)", &[&queue]).await?;
    let count: i64 = row.map_or(Ok(0), |row| row.try_get(0))?;
    Ok(format!("dead letters sent again: {count}").into())
}

async fn signal(database: &Database, sql: &str, pid: i32, since: &str, done: &str) -> Result<Done> {
    let row = call(database, sql, &[&pid, &since]).await?;
    if row.map_or(Ok(false), |row| row.try_get(0))? {
        return Ok(done.to_owned().into());
    }
    Err(Error::refused(
        "it has already ended, or belongs to another role",
    ))
}

async fn merge(client: Client, branch: &str) -> Result<Done> {
    let Err(error) = branches::merge(&client, branch, false).await else {
        return Ok(format!("branch {branch} merged").into());
    };
    let conflicts = Vec::from_iter(
        branches::Conflict::all_of(&error)
            .iter()
            .take(5)
            .map(ToString::to_string),
    );
    if conflicts.is_empty() {
        return Err(error.into());
    }
    let message = format!(
        "nothing was merged, because of conflicts: {}",
        conflicts.join("; ")
    );
    Err(Error::refused(message).hint("`dbos branch merge` lists more of them"))
}

enum Change {
    Cancel,
    Resume,
    Fork(i32),
}

impl Workflow {
    async fn change(&self, database: &Database, change: Change) -> Result<Done> {
        let mut scope = Scope {
            database: Some(self.database.clone()),
            ..Scope::default()
        };
        let owner = |client: Client| async move {
            Ok(other_owner(&client, &self.schema, Caller::Person).await?)
        };
        scope.role = database.write(&scope, owner).await?;
        database
            .write(&scope, |client| self.apply(client, change))
            .await
    }

    async fn apply(&self, client: Client, change: Change) -> Result<Done> {
        if !workflows::schemas(&client).await?.contains(&self.schema) {
            return Err(Error::refused(format!(
                "the schema {} has no workflows",
                self.schema
            )));
        }
        let mut workflows = Workflows::open(client, &self.schema).await?;
        let (ids, placement) = ([self.id.clone()], Placement::default());
        match change {
            Change::Cancel => Ok(report(&workflows.cancel(&ids, false).await?, "cancelled")),
            Change::Resume => Ok(report(
                &workflows.resume(&ids, &placement).await?,
                "resumed",
            )),
            Change::Fork(step) => {
                let fork = Fork {
                    original_id: self.id.clone(),
                    new_id: uuid::Uuid::new_v4().to_string(),
                    step,
                    application_version: None,
                    timeout_ms: None,
                    placement,
                };
                let copied = workflows.fork(&fork).await?;
                let message = format!("workflow forked; steps copied: {copied}");
                Ok(Done {
                    message,
                    id: Some(fork.new_id),
                })
            }
        }
    }
}

fn report(outcomes: &[Outcome], verb: &str) -> Done {
    match outcomes.iter().find(|outcome| !outcome.changed) {
        Some(outcome) => format!("the workflow was not {verb}: it is {}", outcome.status).into(),
        None => format!("workflow {verb}").into(),
    }
}

fn control_node(cluster: &dyn Cluster, action: NodeAction, node: u16) -> Result<Done> {
    let command = cluster.node_command(action, node);
    let mut command =
        command.ok_or_else(|| Error::refused("only a local cluster's nodes can be controlled"))?;
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| Error::refused(format!("cannot run dbos: {error}")))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout).into()),
        false => Err(Error::refused(text(&output.stderr))),
    }
}

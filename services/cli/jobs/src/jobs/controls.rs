//! The commands of `dbos job` that change a submitted job or a worker.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use cli_console::output::report;
use dbos_operation::{Failure, Result};
use dbos_text::{times, units};
use scheduler::jobs::spec::{Array, TaskSignal};
use scheduler::jobs::{Jobs, failure};
use serde_json::{Value, json};

use super::job::task_index;

const MATCHING: &str = "SELECT job_id FROM sched.job WHERE pool = $1 AND state <> 'succeeded' \
    AND state IN ('pending', 'running') AND kind <> 'service' AND ($2::text IS NULL OR name = $2) \
    AND ($3::text IS NULL OR user_name = $3) ORDER BY job_id DESC";
const WORKERS: &str = "SELECT worker_id, tasks FROM sched.worker \
    WHERE pool = $1 AND state IN ('ready', 'draining') AND $2::text IN (name, worker_id::text)";

#[derive(Args)]
#[command(group(ArgGroup::new("jobs").required(true).multiple(true).args(["ids", "job_name", "user"])))]
pub struct Selection {
    /// The jobs' ids
    #[arg(conflicts_with_all = ["job_name", "user"])]
    ids: Vec<i64>,
    /// All jobs of this name that have not ended
    #[arg(long, value_name = "NAME")]
    job_name: Option<String>,
    /// All jobs of this user that have not ended
    #[arg(long)]
    user: Option<String>,
}

#[derive(Args)]
pub struct Tasks {
    #[command(flatten)]
    jobs: Selection,
    /// Only these tasks, such as 3 or 10-20,25; or in a graph, the one with this name
    #[arg(long, value_name = "RANGES|NAME")]
    task: Option<String>,
}

#[derive(Args)]
pub struct Changes {
    /// The job's id
    id: i64,
    /// Its name in listings
    #[arg(long, value_name = "NAME")]
    job_name: Option<String>,
    /// Higher priorities start first
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    priority: Option<i32>,
    /// The limit of each attempt, also of those that run; 0 removes it
    #[arg(long, value_name = "DURATION", value_parser = times::duration_or_zero)]
    time_limit: Option<Duration>,
    /// The earliest start
    #[arg(long, value_name = "TIME", value_parser = times::future)]
    at: Option<String>,
    /// The most tasks that run at once; 0 removes the limit
    #[arg(long, value_name = "N")]
    throttle: Option<u32>,
    /// How often a failed task runs again
    #[arg(long, value_name = "N")]
    retries: Option<u32>,
    /// Processors per task
    #[arg(long, value_name = "N")]
    cpus: Option<u32>,
    /// Memory per task
    #[arg(long, value_name = "SIZE", value_parser = units::size)]
    memory: Option<u64>,
}

#[derive(Subcommand)]
pub enum ControlCommand {
    /// Cancel jobs or tasks; running tasks get SIGTERM, and SIGKILL after their grace period
    Cancel(Tasks),
    /// Start no further task of jobs
    Hold(Selection),
    /// Undo `hold`
    Release(Selection),
    /// Change a job that has not ended
    Update(Changes),
    /// Run tasks again that are running or have ended
    Requeue(Tasks),
    /// Send a signal to the commands of running tasks
    Signal {
        /// Such as USR1 or 10
        #[arg(value_parser = TaskSignal::number_of)]
        signal: i32,
        #[command(flatten)]
        tasks: Tasks,
        /// Send it to their descendants too
        #[arg(long)]
        all: bool,
    },
    /// Give a worker no further task, and move its replicas
    Drain {
        /// The worker's name or id
        worker: String,
        /// What `sinfo -R` shows
        #[arg(long, default_value = "drained")]
        reason: String,
        /// Let it take tasks again
        #[arg(long)]
        undo: bool,
    },
}

pub async fn run(jobs: &Jobs, command: ControlCommand, as_json: bool) -> Result<()> {
    let whole = |jobs| Tasks { jobs, task: None };
    let (
        Tasks {
            jobs: selection,
            task,
        },
        verb,
        mut arguments,
    ) = match command {
        ControlCommand::Cancel(tasks) => (tasks, ["cancel tasks", "cancelled"], json!({})),
        ControlCommand::Hold(jobs) => (whole(jobs), ["hold", "held"], json!({})),
        ControlCommand::Release(jobs) => (whole(jobs), ["release", "released"], json!({})),
        ControlCommand::Requeue(tasks) => (tasks, ["requeue", "requeued"], json!({})),
        ControlCommand::Signal { signal, tasks, all } => (
            tasks,
            ["signal", "signalled"],
            json!({"number": signal, "to": all.then_some("all")}),
        ),
        ControlCommand::Update(changes) => {
            let one = Selection {
                ids: vec![changes.id],
                job_name: None,
                user: None,
            };
            (whole(one), ["modify", "updated"], changes.to_json())
        }
        ControlCommand::Drain {
            worker,
            reason,
            undo,
        } => return drain(jobs, &worker, (!undo).then_some(&reason), as_json).await,
    };
    let [action, done] = verb;
    let mut change = async |id: i64| {
        let mut text = format!("job {id} is {done}");
        if let Some(task) = &task {
            arguments["tasks"] = match task.parse::<Array>() {
                Ok(array) => json!(array.ranges),
                Err(_) => task_index(jobs, id, Some(task.clone()))
                    .await
                    .map(|index| json!([[index, index]]))?,
            };
            text = format!("the chosen tasks of job {id} are {done}");
        }
        let has_changed = match (done, &task) {
            ("cancelled", None) => jobs.cancel(id).await,
            _ => jobs.control(id, action, &arguments).await.map(|()| true),
        }
        .map_err(failure)?;
        let text = if has_changed {
            text
        } else {
            format!("job {id} had already ended")
        };
        report(as_json, json!({"job_id": id, done: has_changed}), text);
        Ok::<(), Failure>(())
    };
    // An unknown id does not keep the other jobs from being changed.
    let mut last: Option<Failure> = None;
    for id in selection.ids(jobs).await? {
        if let Err(failure) = change(id).await {
            last.replace(failure).iter().for_each(Failure::report);
        }
    }
    // Without a worker, nobody else finishes a large cancel.
    jobs.notice_lost_workers().await.map_err(failure)?;
    last.map_or(Ok(()), Err)
}

impl Selection {
    /// The newest come first, so that a cancel starts no job that it is about to cancel.
    async fn ids(self, jobs: &Jobs) -> Result<Vec<i64>> {
        if !self.ids.is_empty() {
            return Ok(self.ids);
        }
        let rows = jobs.query(MATCHING, &[&self.job_name, &self.user]).await?;
        if rows.is_empty() {
            cli_console::exit::tell("no such job is pending or running");
        }
        Ok(rows
            .iter()
            .filter_map(|row| row["job_id"].as_i64())
            .collect())
    }
}

impl Changes {
    fn to_json(&self) -> Value {
        let all = [
            ("name", self.job_name.clone().map(Value::from)),
            ("priority", self.priority.map(Value::from)),
            (
                "time_limit_s",
                self.time_limit
                    .map(|own| (!own.is_zero()).then_some(own.as_secs_f64()).into()),
            ),
            ("at", self.at.clone().map(Value::from)),
            (
                "throttle",
                self.throttle.map(|own| (own > 0).then_some(own).into()),
            ),
            ("retries", self.retries.map(Value::from)),
            ("cpus", self.cpus.map(Value::from)),
            ("memory", self.memory.map(Value::from)),
        ];
        all.into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect()
    }
}

async fn drain(jobs: &Jobs, worker: &str, reason: Option<&str>, as_json: bool) -> Result<()> {
    let rows = jobs.query(WORKERS, &[&worker]).await?;
    if rows.is_empty() {
        return Err(Failure::not_found(format!("there is no worker {worker}"))
            .hint("`dbos job workers` lists them"));
    }
    for mut row in rows {
        let (id, state) = (
            row["worker_id"].as_i64().unwrap_or_default() as i32,
            reason.map_or("ready", |_| "draining"),
        );
        jobs.drain(id, reason).await.map_err(failure)?;
        let text = format!("worker {id} is {state}, and runs {} tasks", row["tasks"]);
        row["state"] = state.into();
        report(as_json, row, text);
    }
    Ok(())
}

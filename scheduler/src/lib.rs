//! The cluster scheduler: SQL in `sql/`, and this thin client.
//!
//! * [`jobs`]: jobs, graphs, services and schedules, in the schema `sched`.
//! * [`Scheduler`]: the paper's task scheduler, in the tables `worker` and `task`, with one method
//!   per procedure. Each call is one transaction on the partition of its key. A worker never has
//!   more unfinished tasks than slots. Callers spread their tasks over keys themselves.
//! * [`worker`]: takes the tasks of one key and runs them.
//! * [`runner`]: the processes that supervise tasks for a worker.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, Instant, SystemTime};

use dbos_client::{Client, Error, FromSql, Params, Result, Row, field, first_field};

pub mod jobs;
mod processes;
mod quiet;
pub mod runner;
mod schema;
pub mod steps;
pub mod usage;
pub mod worker;

pub use schema::{
    ACCESS, FILES, SERVICE, has_access_rules, install, install_access, install_missing,
};

/// A worker or task that is not there: a worker that was reaped, say.
pub const NOT_THERE: &str = sqlstate::NO_DATA_FOUND;

/// A longer wait for a task is several calls: a statement may wait for as long as its timeout, 30 s by default.
const WAIT_STEP: Duration = Duration::from_secs(5);

/// How a worker is chosen for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    /// The first worker with a free slot.
    Fifo,
    /// The worker with the most free slots.
    LeastLoaded,
    /// The first worker with a free slot that holds this shard of data.
    Locality { shard: i32 },
}

/// A task as a worker takes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    pub task_id: i64,
    pub command: String,
    /// How often it was started, this time included.
    pub attempts: i32,
}

/// Where a pushed task went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pushed {
    pub worker_id: i32,
    pub url: String,
    pub command: String,
}

/// What a worker says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub key: i32,
    pub worker_id: i32,
    /// Tasks it runs at once.
    pub slots: i32,
    pub shard: i32,
    /// Where tasks are pushed to; a worker without it gets only those that it pulls, and those placed on it by a policy.
    pub url: Option<String>,
}

/// The procedures, by a client's connections.
#[derive(Clone, Debug)]
pub struct Scheduler {
    client: Client,
}

impl Scheduler {
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Chooses a worker and places a new task on it. `None`: no worker of this key has a free slot; nothing was changed.
    /// 23505: a task of this id exists.
    pub async fn schedule(&self, policy: Policy, key: i32, task_id: i64) -> Result<Option<i32>> {
        let (sql, params): (&str, Params<'_>) = match &policy {
            Policy::Fifo => ("SELECT sched_fifo($1, $2)", &[&key, &task_id]),
            Policy::LeastLoaded => ("SELECT sched_least_loaded($1, $2)", &[&key, &task_id]),
            Policy::Locality { shard } => (
                "SELECT sched_locality($1, $2, $3)",
                &[&key, &task_id, shard],
            ),
        };
        let worker: i32 = self.value(key, sql, params).await?;
        Ok((worker >= 0).then_some(worker))
    }

    /// As [`Scheduler::schedule`], with the command that the worker will run.
    pub async fn place(
        &self,
        policy: Policy,
        key: i32,
        task_id: i64,
        command: &str,
    ) -> Result<Option<i32>> {
        let (name, shard) = match policy {
            Policy::Fifo => ("fifo", 0),
            Policy::LeastLoaded => ("least-loaded", 0),
            Policy::Locality { shard } => ("locality", shard),
        };
        let sql = "SELECT sched_place($1, $2, $3, $4, $5)";
        let params: Params<'_> = &[&key, &task_id, &command, &name, &shard];
        let worker: i32 = self.value(key, sql, params).await?;
        Ok((worker >= 0).then_some(worker))
    }

    /// Queues a task that no policy places. False: a task of this id exists already.
    pub async fn submit(&self, key: i32, task_id: i64, command: &str) -> Result<bool> {
        let sql = "SELECT sched_submit($1, $2, $3)";
        self.value(key, sql, &[&key, &task_id, &command]).await
    }

    /// Places a submitted task on a worker with a url and a free slot. The caller then calls that url, so that the worker pulls it at
    /// once. `None`: there is no such worker, or the task does not wait.
    pub async fn push(&self, key: i32, task_id: i64) -> Result<Option<Pushed>> {
        let sql = "SELECT worker_id, url, command FROM sched_push($1, $2)";
        let rows = self.client.call(key, sql, &[&key, &task_id]).await?;
        let pushed = |row: &Row| {
            Ok(Pushed {
                worker_id: field(row, 0)?,
                url: field(row, 1)?,
                command: field(row, 2)?,
            })
        };
        rows.first().map(pushed).transpose()
    }

    /// A worker takes up to `limit` tasks: those placed on it, then waiting ones. They come back as running. If there are
    /// none, waits up to `wait` for one; that must be below the server's statement timeout. [`NOT_THERE`]: it must register.
    ///
    /// Dropping the future while it waits may leave tasks running in the worker's name that nobody runs, until it resumes, registers
    /// again or leaves.
    pub async fn pull(
        &self,
        key: i32,
        worker_id: i32,
        limit: i32,
        wait: Duration,
    ) -> Result<Vec<Task>> {
        let sql = "SELECT task_id, command, attempts FROM sched_pull($1, $2, $3, $4)";
        let seconds = wait.as_secs_f64();
        let params: Params<'_> = &[&key, &worker_id, &limit, &seconds];
        let rows = self.client.call_waiting(key, sql, params, wait).await?;
        let task = |row: &Row| {
            Ok(Task {
                task_id: field(row, 0)?,
                command: field(row, 1)?,
                attempts: field(row, 2)?,
            })
        };
        rows.iter().map(task).collect()
    }

    /// A worker reports a task's exit code; twice is harmless. False: the task is not this worker's any more.
    pub async fn finish(
        &self,
        key: i32,
        worker_id: i32,
        task_id: i64,
        exit_code: i32,
    ) -> Result<bool> {
        let sql = "SELECT sched_finish($1, $2, $3, $4)";
        let params: Params<'_> = &[&key, &worker_id, &task_id, &exit_code];
        self.value(key, sql, params).await
    }

    /// Waits up to `wait` for a task's end: its exit code, `None` if it has not ended. [`NOT_THERE`]: there is no such task.
    pub async fn wait(&self, key: i32, task_id: i64, wait: Duration) -> Result<Option<i32>> {
        let began = Instant::now();
        loop {
            let left = wait.saturating_sub(began.elapsed());
            let step = left.min(WAIT_STEP);
            let params: Params<'_> = &[&key, &task_id, &step.as_secs_f64()];
            let sql = "SELECT sched_wait($1, $2, $3)";
            let rows = self.client.call_waiting(key, sql, params, step).await?;
            let exit_code: Option<i32> = first_field(&rows)?;
            if exit_code.is_some() || step == left {
                return Ok(exit_code);
            }
        }
    }

    /// Ends a task with the exit code 143. Its worker stops it after the next heartbeat. Returns
    /// false if the task had ended. [`NOT_THERE`]: there is no such task.
    pub async fn cancel(&self, key: i32, task_id: i64) -> Result<bool> {
        let sql = "SELECT sched_cancel($1, $2)";
        self.value(key, sql, &[&key, &task_id]).await
    }

    /// Returns those of a worker's `tasks` that were cancelled or deleted, and frees their slots.
    pub async fn check_in(&self, key: i32, worker_id: i32, tasks: &[i64]) -> Result<Vec<i64>> {
        let sql = "SELECT sched_check_in($1, $2, $3)";
        self.value(key, sql, &[&key, &worker_id, &tasks]).await
    }

    /// When a worker last showed that it lives; `None`: it is not registered.
    pub async fn last_seen(&self, key: i32, worker_id: i32) -> Result<Option<SystemTime>> {
        let sql = "SELECT sched_last_seen($1, $2)";
        self.value(key, sql, &[&key, &worker_id]).await
    }

    /// Registers a worker with all its slots free. Returns how many tasks an earlier life of it gave back.
    pub async fn register(&self, worker: &Registration) -> Result<i32> {
        self.register_by(worker, "SELECT sched_register($1, $2, $3, $4, $5)")
            .await
    }

    /// Registers a worker that is not there. False: there is one of this id; nothing was changed.
    pub async fn join(&self, worker: &Registration) -> Result<bool> {
        self.register_by(worker, "SELECT sched_join($1, $2, $3, $4, $5)")
            .await
    }

    async fn register_by<T>(&self, worker: &Registration, sql: &str) -> Result<T>
    where
        T: for<'a> FromSql<'a>,
    {
        let Registration {
            key,
            worker_id,
            slots,
            shard,
            url,
        } = worker;
        let params: Params<'_> = &[key, worker_id, slots, shard, url];
        self.value(*key, sql, params).await
    }

    /// Removes a worker that was seen at `last_seen` and not since; its tasks wait again. False: there is none such.
    pub async fn expire(&self, key: i32, worker_id: i32, last_seen: SystemTime) -> Result<bool> {
        let sql = "SELECT sched_expire($1, $2, $3)";
        self.value(key, sql, &[&key, &worker_id, &last_seen]).await
    }

    /// Removes a worker that shows no life for `silence`. False: no such worker was registered.
    pub async fn expire_if_silent(
        &self,
        key: i32,
        worker_id: i32,
        silence: Duration,
    ) -> Result<bool> {
        let sql = "SELECT sched_wake($1, $2)";
        let Some(last_seen) = self.value(key, sql, &[&key, &worker_id]).await? else {
            return Ok(false);
        };
        tokio::time::sleep(silence).await;
        self.expire(key, worker_id, last_seen).await?;
        Ok(true)
    }

    /// A worker says that it lives, and reaps those of its key that do not, as [`Scheduler::reap`]; nobody if `dead_after_s` is
    /// `None`, or if it was not seen itself for half of that. Returns how many tasks of others wait again. `None`: it was reaped,
    /// and must register again.
    pub async fn heartbeat(
        &self,
        key: i32,
        worker_id: i32,
        dead_after_s: Option<f64>,
    ) -> Result<Option<i32>> {
        let sql = "SELECT sched_heartbeat($1, $2, $3)";
        self.value(key, sql, &[&key, &worker_id, &dead_after_s])
            .await
    }

    /// A worker takes no more tasks, and may end those that it runs. Returns how many tasks wait for another.
    pub async fn drain(&self, key: i32, worker_id: i32) -> Result<i32> {
        let sql = "SELECT sched_drain($1, $2)";
        self.value(key, sql, &[&key, &worker_id]).await
    }

    /// A worker that was to take no more takes tasks again. It runs `tasks`; what else it has got waits again. Returns how many
    /// tasks that is. `None`: there is no such worker.
    pub async fn resume(
        &self,
        key: i32,
        worker_id: i32,
        slots: i32,
        tasks: &[i64],
    ) -> Result<Option<i32>> {
        let sql = "SELECT sched_resume($1, $2, $3, $4)";
        let params: Params<'_> = &[&key, &worker_id, &slots, &tasks];
        self.value(key, sql, params).await
    }

    /// A worker leaves. Returns how many of its tasks wait again.
    pub async fn leave(&self, key: i32, worker_id: i32) -> Result<i32> {
        let sql = "SELECT sched_leave($1, $2)";
        self.value(key, sql, &[&key, &worker_id]).await
    }

    /// Removes workers of a key not seen for `timeout_s` seconds. Returns how many tasks wait again.
    pub async fn reap(&self, key: i32, timeout_s: f64) -> Result<i32> {
        let sql = "SELECT sched_reap($1, $2)";
        self.value(key, sql, &[&key, &timeout_s]).await
    }

    /// Calls a procedure that returns one value.
    async fn value<T>(&self, key: i32, sql: &str, params: Params<'_>) -> Result<T>
    where
        T: for<'a> FromSql<'a>,
    {
        first_field(&self.client.call(key, sql, params).await?)
    }
}

impl FromStr for Policy {
    type Err = Error;

    /// `fifo`, `least-loaded`, or `locality:SHARD`.
    fn from_str(text: &str) -> Result<Self> {
        let shard = text.strip_prefix("locality:").map(str::parse);
        match (text, shard) {
            ("fifo", _) => Ok(Self::Fifo),
            ("least-loaded" | "least_loaded", _) => Ok(Self::LeastLoaded),
            (_, Some(Ok(shard))) => Ok(Self::Locality { shard }),
            _ => Err(
                Error::request(format!("no such scheduling policy: {text:?}"))
                    .hint("policies: fifo, least-loaded, locality:SHARD"),
            ),
        }
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fifo => f.write_str("fifo"),
            Self::LeastLoaded => f.write_str("least-loaded"),
            Self::Locality { shard } => write!(f, "locality:{shard}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_is_parsed_back_from_its_name() {
        for policy in [
            Policy::Fifo,
            Policy::LeastLoaded,
            Policy::Locality { shard: 7 },
        ] {
            assert_eq!(policy.to_string().parse::<Policy>().unwrap(), policy);
        }
        for wrong in ["", "lifo", "locality:x", "localityx"] {
            assert!(wrong.parse::<Policy>().is_err(), "{wrong}");
        }
    }
}

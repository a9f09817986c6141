//! The part of a worker that runs the tasks of a pool.
//!
//! The agent joins the pool, and then calls `sched.sync` whenever a task ends, an order arrives or
//! half a second has passed, unless it is `quiet`. It holds no state that matters after its death: its runners kill its
//! tasks, and the pool requeues them when the lease has run out.

mod allocation;
mod atomic;
mod attempt;
mod discovery;
mod duties;
mod expiry;
mod gang;
mod health;
mod hooks;
mod lease;
mod login;
mod order;
mod order_watch;
mod output;
mod owner;
mod processes;
mod quiet;
mod running;
mod sandbox;
mod session;
mod usage;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dbos_client::{Class, Error, Result};
use serde::Serialize;
use tokio::sync::watch;

use super::{Jobs, is_not_installed};
use crate::NOT_THERE;
use crate::runner::{Account, Runners};
use crate::worker::may_pass;
pub use login::TaskLogin;
pub use sandbox::local::{Finished, LocalSandbox};
use session::Session;

const JOIN_PAUSE: Duration = Duration::from_secs(1);

/// What a worker offers: the argument of `sched.join`.
#[derive(Clone, Debug, Serialize)]
pub struct Offer {
    pub name: Option<String>,
    /// The address at which other tasks reach this worker's tasks.
    pub host: String,
    pub cpus: i32,
    /// In bytes.
    pub memory: u64,
    pub resources: BTreeMap<String, u64>,
    pub labels: Vec<String>,
    /// The partitions whose data is near the worker.
    pub shards: Vec<i32>,
}

/// Returns variables for the replica with this instance name. Each applies only if the replica's
/// environment lacks it. If the replica has a login, no variable may hold the worker's own.
pub type ReplicaDefaults =
    Arc<dyn Fn(&str, Option<&TaskLogin>) -> Vec<(&'static str, String)> + Send + Sync>;

/// Returns the URL of the scheduler's database for this user, without a password.
pub type TaskUrl = Arc<dyn Fn(&str) -> String + Send + Sync>;

#[derive(Clone)]
pub struct Options {
    pub offer: Offer,
    /// If set, the worker's shards are the partitions that this node leads.
    pub node: Option<i32>,
    pub runners: Runners,
    pub replica_defaults: ReplicaDefaults,
    pub task_url: TaskUrl,
    /// Receives messages for the worker's log.
    pub log: fn(&str),
}

/// What the worker's owner asks of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Run,
    /// Stop the replicas of services, let other tasks finish, and leave.
    Drain,
    /// Kill all tasks and leave.
    Abort,
}

/// Runs until `mode` asks it to stop, and returns the number of attempts that it has reported.
/// It waits out an unreachable database and a scheduler that is not installed.
pub async fn run(jobs: &Jobs, options: &Options, mode: watch::Receiver<Mode>) -> Result<u64> {
    run_sharing(jobs, options, None, mode).await
}

/// As [`run`]. The workers that name the same `machine` share its cpus and memory, which each of
/// them offers in full.
pub async fn run_sharing(
    jobs: &Jobs,
    options: &Options,
    machine: Option<&str>,
    mode: watch::Receiver<Mode>,
) -> Result<u64> {
    tokio::select! {
        finished = serve(jobs, options, machine, mode) => finished,
        never = expiry::run(jobs) => match never {},
    }
}

/// Returns the worker's id.
async fn join(jobs: &Jobs, options: &Options, machine: Option<&str>) -> Result<i32> {
    let sql = "SELECT sched.join($1, $2::text::jsonb)";
    let mut spec = serde_json::json!(options.offer);
    spec["limits"] = options.runners.limits().into();
    spec["machine"] = machine.into();
    spec["unix_user"] = Account::own()
        .map_or_else(String::new, |account| account.name)
        .into();
    jobs.call(sql, &[&spec.to_string()]).await
}

async fn serve(
    jobs: &Jobs,
    options: &Options,
    machine: Option<&str>,
    mut mode: watch::Receiver<Mode>,
) -> Result<u64> {
    let (mut finished, mut last_problem) = (0, String::new());
    while *mode.borrow() == Mode::Run {
        let joined = tokio::select! {
            joined = join(jobs, options, machine) => joined,
            _ = mode.changed() => break,
        };
        match joined {
            Ok(worker_id) => {
                let Offer { cpus, memory, .. } = options.offer;
                (options.log)(&format!(
                    "job worker {worker_id} of pool {}: {cpus} cpus, {} MiB, limits by {}",
                    jobs.pool(),
                    memory >> 20,
                    options.runners.limits()
                ));
                finished += Session::new(jobs, options, worker_id).run(&mut mode).await;
                last_problem.clear();
            }
            Err(error) if may_pass(&error) || is_not_installed(&error) => {
                log_once(options, &mut last_problem, &error);
                let _ = tokio::time::timeout(JOIN_PAUSE, mode.changed()).await;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(finished)
}

/// True if the database has responded with an error that waiting does not cure.
fn is_refusal(error: &Error) -> bool {
    error.class() == Class::Request
        || error.sqlstate() == Some(sqlstate::CONFIGURATION_LIMIT_EXCEEDED)
}

fn log_once(options: &Options, last_problem: &mut String, error: &Error) {
    let problem = match error.sqlstate() {
        Some(NOT_THERE) => "the pool has declared this worker lost: its tasks run again".into(),
        _ if is_not_installed(error) => {
            format!("no jobs run until `dbos up` or `dbos install`: {error}")
        }
        _ if is_refusal(error) => format!("the job scheduler refuses this worker's sync: {error}"),
        _ => format!("cannot reach the job scheduler, and keeps trying: {error}"),
    };
    if *last_problem != problem {
        (options.log)(&problem);
        *last_problem = problem;
    }
}

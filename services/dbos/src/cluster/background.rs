//! The worker that `dbos up` runs in the background. A cluster has at most one.
//!
//! Only a command that holds the cluster's lock starts or stops it. The worker leads a session of
//! its own, and its tasks inherit that session, so they can be found after the worker has died.

use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use scheduler::{Registration, Scheduler};
use serde_json::{Value, json};

use super::daemon::Daemon;
use super::home::ClusterSpec;
use super::process;
use crate::exit::{Failure, Result, tell};
use crate::service::failure;

/// Far from the ids that users give their own workers, which start at 1.
pub const ID: i32 = 1000;
/// The partition key that `dbos task submit` uses by default.
const KEY: i32 = 0;
pub const SLOTS: i32 = 4;

/// How long the worker may take to register.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long running tasks may take to finish when the worker is stopped.
const GRACE: Duration = Duration::from_secs(10);
/// How long the worker may then take to kill them and return them to the queue.
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(20);

/// A worker that accepts tasks.
pub struct Running {
    pub pid: u32,
    /// False if it was running before.
    pub started: bool,
}

fn registration() -> Registration {
    Registration {
        key: KEY,
        worker_id: ID,
        slots: SLOTS,
        shard: 0,
        url: None,
    }
}

pub fn daemon(spec: &ClusterSpec) -> Daemon {
    let words = ["cluster", "worker", "--name", &spec.name, "--data"];
    let mut args = words.map(Into::into).to_vec();
    args.push(spec.data.clone().into());
    Daemon {
        label: "the worker".into(),
        args,
        pid_path: spec.worker_pid_path(),
        log_path: spec.worker_log_path(),
    }
}

pub fn as_json(spec: &ClusterSpec, pid: Option<u32>) -> Value {
    let log = spec.worker_log_path();
    json!({"id": ID, "key": KEY, "slots": SLOTS, "pid": pid, "log": log.to_string_lossy()})
}

/// The body of the worker's process. `data` tells it from the workers of other homes.
pub async fn run(spec: &ClusterSpec, data: &Path) -> Result<()> {
    if spec.data != data {
        return Err(Failure::usage(format!(
            "the data of cluster {} is not in {}",
            spec.name,
            data.display()
        )));
    }
    crate::worker::run_unattended(&spec.target(), registration()).await
}

/// Starts the worker unless it is running, and waits until it accepts tasks.
pub async fn ensure_running(spec: &ClusterSpec, scheduler: &Scheduler) -> Result<Running> {
    let daemon = daemon(spec);
    if daemon.is_stopping() {
        stop(spec)?;
    }
    // A worker that was suspended with SIGSTOP would never take a task.
    daemon.signal(Signal::CONT)?;
    let mut started = false;
    let deadline = Instant::now() + START_TIMEOUT;
    while Instant::now() < deadline {
        match daemon.pid() {
            Some(pid) if accepts_tasks(scheduler).await? => return Ok(Running { pid, started }),
            Some(_) => tokio::time::sleep(POLL).await,
            None if started => return Err(daemon.failure("ended while starting")),
            None => {
                // The tasks of a killed worker must not run beside their second attempts.
                daemon.kill_with_descendants()?;
                expire_registration(scheduler).await?;
                daemon.start()?;
                started = true;
            }
        }
    }
    Err(daemon.failure(&format!("does not accept tasks after {START_TIMEOUT:?}")))
}

/// A worker that is shutting down is registered with no slots.
async fn accepts_tasks(scheduler: &Scheduler) -> Result<bool> {
    let sql = "SELECT slots FROM worker WHERE p_key = $1 AND worker_id = $2 AND slots > 0";
    let rows = scheduler.client().read(KEY, sql, &[&KEY, &ID]).await;
    Ok(!rows.map_err(failure)?.is_empty())
}

/// Removes the row that a killed worker left, so that it is not mistaken for the new worker's.
async fn expire_registration(scheduler: &Scheduler) -> Result<()> {
    let last_seen = async || scheduler.last_seen(KEY, ID).await.map_err(failure);
    let Some(seen) = last_seen().await? else {
        return Ok(());
    };
    let heartbeat = scheduler::worker::Options::new(registration()).heartbeat;
    tokio::time::sleep(heartbeat * 2).await;
    scheduler.expire(KEY, ID, seen).await.map_err(failure)?;
    match last_seen().await? {
        None => Ok(()),
        Some(_) => Err(Failure::new(format!(
            "the background worker needs id {ID} of key {KEY}, but another worker is using it"
        ))
        .hint("restart that worker with another --id, then repeat this command")),
    }
}

/// Stops the worker and its tasks. Returns false if it was not running.
///
/// Tasks that do not finish within [`GRACE`] are killed, and run again under the next worker.
pub fn stop(spec: &ClusterSpec) -> Result<bool> {
    let daemon = daemon(spec);
    let pid = daemon.pid();
    // Without a quorum the worker cannot record a result, so waiting for it gains nothing.
    if let Some(pid) = pid
        && spec.have_majority(&process::active_nodes(spec))
    {
        let progress = crate::output::spinner("waiting for the worker's tasks to finish");
        daemon.terminate(pid)?;
        let ended = daemon.wait_for_exit(pid, GRACE);
        progress.finish_and_clear();
        if !ended {
            tell(format!(
                "the worker did not finish within {GRACE:?}: its tasks are killed and will run again"
            ));
            daemon.terminate(pid)?;
            daemon.wait_for_exit(pid, ABORT_TIMEOUT);
        }
    }
    daemon.kill_with_descendants()?;
    Ok(pid.is_some())
}

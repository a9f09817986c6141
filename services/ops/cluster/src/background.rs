//! The workers that `dbos up` runs in the background, one per node.
//!
//! All of them run jobs, within one budget of the machine's processors and memory. The first also
//! takes the tasks of `dbos task`. Only a command that holds the cluster's lock starts or stops them.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use dbos_client::first_field;
use dbos_operation::{Failure, Progress, Result, notify};
use rustix::process::Signal;
use scheduler::{Registration, Scheduler};

use crate::daemon::Daemon;
use crate::home::ClusterSpec;
use crate::process;

/// Far from the ids that users give their own workers, which start at 1.
const ID: i32 = 1000;
/// The partition key that `dbos task submit` uses by default.
pub const KEY: i32 = 0;
pub const POOL: i32 = 0;
/// How many tasks of `dbos task` a worker runs at the same time, unless it is told otherwise.
pub const SLOTS: i32 = 4;

/// How long a worker may take to register.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long running tasks may take to finish when the workers are stopped.
const GRACE: Duration = Duration::from_secs(10);
/// How long the workers may then take to kill them and return them to the queue.
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(5);

/// A worker that accepts work.
pub struct Running {
    pub node: u16,
    pub pid: u32,
    /// False if it was running before.
    pub started: bool,
}

/// The first worker, which belongs to the node with the lowest id.
pub fn first(spec: &ClusterSpec) -> Daemon {
    daemon(spec, None)
}

/// The worker of a node, which need not be a member any more.
pub fn of_node(spec: &ClusterSpec, node: u16) -> Daemon {
    daemon(spec, Some(node).filter(|node| *node != spec.first_node()))
}

/// The id under which the first worker takes tasks. Each machine has its own.
pub fn id(spec: &ClusterSpec) -> i32 {
    match spec.machine {
        Some(_) => ID + i32::from(spec.first_node()) - 1,
        None => ID,
    }
}

fn daemon(spec: &ClusterSpec, node: Option<u16>) -> Daemon {
    let mut args = vec!["cluster".into(), "worker".into()];
    args.extend(node.map(|node| format!("--node={node}").into()));
    args.extend(["--name", &spec.name, "--data"].map(Into::into));
    args.push(spec.data.clone().into());
    let stem = node.map_or("worker".into(), |node| format!("worker-{node}"));
    Daemon {
        label: node.map_or("the worker".into(), |node| {
            format!("the worker of node {node}")
        }),
        args,
        cgroup: "worker",
        pid_path: spec.worker_pid_path().with_file_name(format!("{stem}.pid")),
        log_path: spec.worker_log_path().with_file_name(format!("{stem}.log")),
    }
}

/// The nodes that may have a worker besides the first: the members, and those with a pid file.
fn further_nodes(spec: &ClusterSpec) -> BTreeSet<u16> {
    let files = std::fs::read_dir(&spec.data)
        .into_iter()
        .flatten()
        .flatten();
    let recorded = files.filter_map(|file| {
        let name = file.file_name().into_string().ok()?;
        name.strip_prefix("worker-")?
            .strip_suffix(".pid")?
            .parse()
            .ok()
    });
    recorded.chain(spec.ids()).collect()
}

pub(crate) fn all(spec: &ClusterSpec) -> Vec<Daemon> {
    let nodes = [None]
        .into_iter()
        .chain(further_nodes(spec).into_iter().map(Some));
    nodes.map(|node| daemon(spec, node)).collect()
}

/// Starts the workers that are not running, and waits until all accept work. The first comes first.
pub(crate) async fn ensure_running(
    spec: &ClusterSpec,
    scheduler: &Scheduler,
) -> Result<Vec<Running>> {
    let mut nodes = spec.ids();
    nodes.sort_unstable();
    let unwanted = further_nodes(spec)
        .into_iter()
        .filter(|node| !nodes[1..].contains(node));
    let mut obsolete: Vec<Daemon> = unwanted.map(|node| daemon(spec, Some(node))).collect();
    obsolete.extend(all(spec).into_iter().filter(Daemon::is_stopping));
    stop_daemons(spec, &obsolete)?;
    let workers = nodes.iter().map(|node| ensure_one(spec, scheduler, *node));
    futures::future::try_join_all(workers).await
}

pub(crate) async fn ensure_one(
    spec: &ClusterSpec,
    scheduler: &Scheduler,
    node: u16,
) -> Result<Running> {
    let (daemon, takes_tasks) = (of_node(spec, node), node == spec.first_node());
    // A worker that was suspended with SIGSTOP would never take a task.
    daemon.signal(Signal::CONT)?;
    let predecessor = job_worker_id(scheduler, node).await?;
    let mut started = false;
    let deadline = Instant::now() + START_TIMEOUT;
    while Instant::now() < deadline {
        let is_ready = (!takes_tasks || accepts_tasks(scheduler, id(spec)).await?)
            && (!started || job_worker_id(scheduler, node).await? > predecessor);
        match daemon.pid() {
            Some(pid) if is_ready => return Ok(Running { node, pid, started }),
            Some(_) => tokio::time::sleep(POLL).await,
            None if started => return Err(daemon.failure("ended while starting")),
            None => {
                // The tasks of a killed worker must not run beside their second attempts.
                daemon.kill_with_descendants()?;
                // It still counts as dead if the next step fails.
                std::fs::write(&daemon.pid_path, "")?;
                if takes_tasks {
                    expire_registration(scheduler, id(spec)).await?;
                }
                daemon.start()?;
                started = true;
            }
        }
    }
    Err(daemon.failure(&format!("does not accept tasks after {START_TIMEOUT:?}")))
}

/// The id under which a worker of the node last joined the pool.
async fn job_worker_id(scheduler: &Scheduler, node: u16) -> Result<Option<i32>> {
    let sql = "SELECT max(worker_id) FROM sched.worker WHERE pool = $1 AND name = $2";
    let name = format!("node-{node}");
    let rows = scheduler.client().read(POOL, sql, &[&POOL, &name]).await?;
    Ok(first_field(&rows)?)
}

/// A worker that is shutting down is registered with no slots.
async fn accepts_tasks(scheduler: &Scheduler, id: i32) -> Result<bool> {
    let sql = "SELECT slots FROM worker WHERE p_key = $1 AND worker_id = $2 AND slots > 0";
    let rows = scheduler.client().read(KEY, sql, &[&KEY, &id]).await?;
    Ok(!rows.is_empty())
}

/// Removes the row that a killed worker left, so that it is not mistaken for the new worker's.
async fn expire_registration(scheduler: &Scheduler, id: i32) -> Result<()> {
    let registration = Registration {
        key: KEY,
        worker_id: id,
        slots: SLOTS,
        shard: 0,
        url: None,
    };
    let heartbeat = scheduler::worker::Options::new(registration).heartbeat;
    scheduler.expire_if_silent(KEY, id, heartbeat * 2).await?;
    match scheduler.last_seen(KEY, id).await? {
        None => Ok(()),
        Some(_) => Err(Failure::new(format!(
            "the background worker needs id {id} of key {KEY}, but another worker is using it"
        ))
        .hint("restart that worker with another --id, then repeat this command")),
    }
}

/// Stops all workers and their tasks. Returns how many were running.
///
/// Tasks that do not finish within [`GRACE`] are killed, and run again under the next worker.
pub(crate) fn stop(spec: &ClusterSpec) -> Result<usize> {
    crate::supervisor::stop(spec)?;
    stop_daemons(spec, &all(spec))
}

fn stop_daemons(spec: &ClusterSpec, daemons: &[Daemon]) -> Result<usize> {
    let mut running: Vec<_> = daemons.iter().filter_map(|d| Some((d, d.pid()?))).collect();
    let count = running.len();
    // Without a quorum a worker cannot record a result, so waiting for it gains nothing.
    if count > 0 && spec.have_majority(&process::active_nodes(spec)) {
        let progress = Progress::start("waiting for the workers' tasks to finish");
        terminate(&mut running, GRACE)?;
        progress.finish();
        if !running.is_empty() {
            notify(format!(
                "a worker did not finish within {GRACE:?}: its tasks are killed and will run again"
            ));
            terminate(&mut running, ABORT_TIMEOUT)?;
        }
    }
    daemons.iter().try_for_each(Daemon::kill_with_descendants)?;
    Ok(count)
}

/// Sends SIGTERM, and keeps in `running` those that have not ended after `timeout`.
fn terminate(running: &mut Vec<(&Daemon, u32)>, timeout: Duration) -> Result<()> {
    for (daemon, pid) in running.iter() {
        daemon.terminate(*pid)?;
    }
    let deadline = Instant::now() + timeout;
    let left = || deadline.saturating_duration_since(Instant::now());
    running.retain(|(daemon, pid)| !daemon.wait_for_exit(*pid, left()));
    Ok(())
}

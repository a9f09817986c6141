//! The process that restarts the workers of `dbos up` when they die, and rotates their logs.
//!
//! It starts no node, because `dbos cluster kill` must leave one dead. `up --foreground` needs no
//! supervisor, and restarts both.

use std::path::Path;
use std::time::Duration;

use dbos_operation::{Result, service};
use scheduler::Scheduler;
use tokio::time::{sleep, timeout};

use crate::daemon::Daemon;
use crate::home::ClusterSpec;
use crate::{background, process};

/// Between two checks. It also paces a worker that keeps failing.
const POLL: Duration = Duration::from_secs(2);
/// Other commands wait for the cluster's lock meanwhile.
const RESTART_TIMEOUT: Duration = Duration::from_secs(15);

fn daemon(spec: &ClusterSpec) -> Daemon {
    let mut args =
        Vec::from(["cluster", "supervise", "--name", &spec.name, "--data"].map(Into::into));
    args.push(spec.data.clone().into());
    Daemon {
        label: "the supervisor".into(),
        args,
        cgroup: "main",
        pid_path: spec.worker_pid_path().with_file_name("supervisor.pid"),
        log_path: spec.worker_log_path(),
    }
}

/// The caller holds the cluster's lock, as for [`stop`].
pub(crate) fn ensure_running(spec: &ClusterSpec) -> Result<()> {
    let daemon = daemon(spec);
    daemon.pid().map_or_else(|| daemon.start(), Ok).map(drop)
}

pub(crate) fn stop(spec: &ClusterSpec) -> Result<()> {
    let daemon = daemon(spec);
    daemon.kill().map(|_| daemon.remove_pid_files())
}

/// The body of the process. It returns when the cluster has no workers any more.
pub async fn run(name: &str, data: &Path) -> Result<()> {
    loop {
        sleep(POLL).await;
        let has_workers = |spec: &ClusterSpec| {
            background::all(spec)
                .iter()
                .any(|own| own.pid_path.exists())
        };
        let Some(spec) =
            ClusterSpec::load(name)?.filter(|spec| spec.data == data && has_workers(spec))
        else {
            return Ok(());
        };
        crate::logs::rotate(&spec);
        if background::all(&spec).iter().any(Daemon::has_died)
            && !process::active_nodes(&spec).is_empty()
            && let Ok(Err(failure)) = timeout(RESTART_TIMEOUT, restart(&spec)).await
        {
            failure.report();
        }
    }
}

async fn restart(spec: &ClusterSpec) -> Result<()> {
    let scheduler = Scheduler::new(service::client(&spec.target()).await?);
    // A cluster without a majority fails this read, and its lock stays free for the repair.
    scheduler
        .last_seen(background::KEY, background::id(spec))
        .await?;
    let (spec, _lock) = ClusterSpec::locked(&spec.name).await?;
    for node in spec.ids() {
        let worker = background::of_node(&spec, node);
        if worker.has_died() {
            dbos_operation::notify(format!("{} has ended, and starts again", worker.label));
            background::ensure_one(&spec, &scheduler, node).await?;
        }
    }
    Ok(())
}

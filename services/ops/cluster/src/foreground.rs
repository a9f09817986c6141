//! `up --foreground`: stays with the cluster, for a service manager or a container.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use dbos_operation::{INTERRUPTED, Interrupts, Result, notify};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::daemon::Daemon;
use crate::home::ClusterSpec;
use crate::lock::Lock;
use crate::system::{self, Stopped};
use crate::{background, cgroups, machines, process, restart, security};

/// Between two checks of the processes. It also paces a process that keeps failing.
const POLL: Duration = Duration::from_secs(2);
const MAINTENANCE: Duration = Duration::from_secs(60);

/// This process supervises the cluster that it starts.
pub(crate) static IS_RUNNING: AtomicBool = AtomicBool::new(false);

/// Runs `start`, and then restarts the nodes and workers that die. Returns after a signal, which
/// stops the cluster, or with `None` after another command has stopped it. SIGUSR1 restarts
/// the nodes.
pub async fn run(name: &str, start: impl Future<Output = Result<()>>) -> Result<Option<Stopped>> {
    let mut interrupts = Interrupts::listen()?;
    let reloads = signal(SignalKind::user_defined1())?;
    cgroups::divide();
    IS_RUNNING.store(true, Ordering::Relaxed);
    match start.await {
        Ok(()) => tokio::select! {
            ended = supervise(name, reloads) => return ended.map(|()| None),
            Err(failure) = keep_nodes(name) => return Err(failure),
            () = interrupts.recv() => {}
        },
        Err(failure) if failure.code == INTERRUPTED && ClusterSpec::load(name)?.is_some() => {}
        Err(failure) => return Err(failure),
    }
    system::down(name).await.map(Some)
}

async fn supervise(name: &str, mut reloads: Signal) -> Result<()> {
    let mut maintained = Instant::now();
    loop {
        if tokio::time::timeout(POLL, reloads.recv()).await.is_ok()
            && let Err(failure) = restart_nodes(name).await
        {
            failure.report();
        }
        // A command that holds the lock may be stopping the workers.
        let Some(_lock) = Lock::try_take(name)? else {
            continue;
        };
        let Some(spec) = ClusterSpec::load(name)?.filter(|spec| !process::are_stopped(spec)) else {
            notify(format!("another command has stopped cluster {name}"));
            return Ok(());
        };
        if let Err(failure) = revive_workers(&spec).await {
            failure.report();
        }
        crate::logs::rotate(&spec);
        if maintained.elapsed() > MAINTENANCE {
            maintained = Instant::now();
            if let Err(failure) = security::renew_if_due(&spec) {
                failure.report();
            }
            machines::refresh(&spec).await;
        }
    }
}

/// Restarts this machine's nodes with the installed program. The workers and their tasks go on.
async fn restart_nodes(name: &str) -> Result<()> {
    let spec = ClusterSpec::existing(name)?;
    for node in spec.ids() {
        restart::restart(&spec.target(), Some(node), &|_| {
            notify(format!("node {node} has restarted"))
        })
        .await?;
    }
    Ok(())
}

/// Restarts the nodes that die, also while [`supervise`] or a command waits for them.
async fn keep_nodes(name: &str) -> Result<()> {
    loop {
        tokio::time::sleep(POLL).await;
        let Some(_lock) = Lock::try_nodes(name)? else {
            continue;
        };
        let Some(spec) = ClusterSpec::load(name)? else {
            continue;
        };
        for node in spec.ids() {
            let daemon = process::daemon(&spec, node);
            if daemon.has_died() {
                daemon.failure("has ended, and starts again").report();
                if let Err(failure) = spec.check_startable(node).and_then(|()| daemon.start()) {
                    failure.report();
                }
            }
        }
    }
}

async fn revive_workers(spec: &ClusterSpec) -> Result<()> {
    if let Some(worker) = background::all(spec).into_iter().find(Daemon::has_died) {
        worker.failure("has ended, and starts again").report();
        system::start_services(spec).await?;
    }
    Ok(())
}

//! `up --foreground`: stays with the cluster, for a service manager or a container.

use std::time::{Duration, Instant};

use dbos_operation::{INTERRUPTED, Interrupts, Result, notify};

use crate::daemon::Daemon;
use crate::home::ClusterSpec;
use crate::lock::Lock;
use crate::system::{self, Stopped};
use crate::{background, machines, process, security};

/// Between two checks of the processes. It also paces a process that keeps failing.
const POLL: Duration = Duration::from_secs(2);
const MAINTENANCE: Duration = Duration::from_secs(60);

/// Runs `start`, and then restarts the nodes and workers that die. Returns after a signal, which
/// stops the cluster, or with `None` after another command has stopped it.
pub async fn run(name: &str, start: impl Future<Output = Result<()>>) -> Result<Option<Stopped>> {
    let mut interrupts = Interrupts::listen()?;
    match start.await {
        Ok(()) => tokio::select! {
            ended = supervise(name) => return ended.map(|()| None),
            () = interrupts.recv() => {}
        },
        Err(failure) if failure.code == INTERRUPTED && ClusterSpec::load(name)?.is_some() => {}
        Err(failure) => return Err(failure),
    }
    system::down(name).await.map(Some)
}

async fn supervise(name: &str) -> Result<()> {
    let mut maintained = Instant::now();
    loop {
        tokio::time::sleep(POLL).await;
        // A command that holds the lock may be restarting a node.
        let Some(_lock) = Lock::try_take(name)? else {
            continue;
        };
        let Some(spec) = ClusterSpec::load(name)?.filter(|spec| !is_stopped(spec)) else {
            notify(format!("another command has stopped cluster {name}"));
            return Ok(());
        };
        if let Err(failure) = revive(&spec).await {
            failure.report();
        }
        if maintained.elapsed() > MAINTENANCE {
            maintained = Instant::now();
            if let Err(failure) = security::renew_if_due(&spec) {
                failure.report();
            }
            machines::refresh(&spec).await;
        }
    }
}

/// A command that stops a process removes its pid file.
fn has_died(daemon: &Daemon) -> bool {
    daemon.pid_path.exists() && daemon.pid().is_none()
}

fn is_stopped(spec: &ClusterSpec) -> bool {
    let has_pid_file = |node: &u16| spec.pid_path(*node).exists();
    !spec.ids().iter().any(has_pid_file)
}

async fn revive(spec: &ClusterSpec) -> Result<()> {
    for node in spec.ids() {
        let daemon = process::daemon(spec, node);
        if has_died(&daemon) {
            daemon.failure("has ended, and starts again").report();
            if let Err(failure) = spec.check_startable(node).and_then(|()| daemon.start()) {
                failure.report();
            }
        }
    }
    if let Some(worker) = background::all(spec).into_iter().find(has_died) {
        worker.failure("has ended, and starts again").report();
        system::start_services(spec).await?;
    }
    Ok(())
}

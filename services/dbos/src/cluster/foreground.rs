//! `up --foreground`: stays with the cluster, for a service manager or a container.

use std::time::{Duration, Instant};

use super::args::{DownArgs, Name};
use super::daemon::Daemon;
use super::home::ClusterSpec;
use super::lock::Lock;
use super::{background, machines, process, security, system};
use crate::exit::{INTERRUPTED, Result, tell};
use crate::interrupts::Interrupts;

/// Between two checks of the processes. It also paces a process that keeps failing.
const POLL: Duration = Duration::from_secs(2);
const MAINTENANCE: Duration = Duration::from_secs(60);

/// Runs `start`, and then restarts the nodes and workers that die. Returns after a signal, which
/// stops the cluster, or after another command has stopped it.
pub async fn run(name: &str, start: impl Future<Output = Result<()>>) -> Result<()> {
    let mut interrupts = Interrupts::listen()?;
    match start.await {
        Ok(()) => tokio::select! {
            ended = supervise(name) => return ended,
            () = interrupts.recv() => {}
        },
        Err(failure) if failure.code == INTERRUPTED && ClusterSpec::load(name)?.is_some() => {}
        Err(failure) => return Err(failure),
    }
    let name = Name { name: name.into() };
    system::down(DownArgs { name, json: false }).await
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
            tell(format!("another command has stopped cluster {name}"));
            return Ok(());
        };
        if let Err(failure) = revive(&spec).await {
            failure.print();
        }
        if maintained.elapsed() > MAINTENANCE {
            maintained = Instant::now();
            if let Err(failure) = security::renew_if_due(&spec) {
                failure.print();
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
            daemon.failure("has ended, and starts again").print();
            if let Err(failure) = spec.check_startable(node).and_then(|()| daemon.start()) {
                failure.print();
            }
        }
    }
    if let Some(worker) = background::all(spec).into_iter().find(has_died) {
        worker.failure("has ended, and starts again").print();
        system::start_services(spec).await?;
    }
    Ok(())
}

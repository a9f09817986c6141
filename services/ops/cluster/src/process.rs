//! The node processes of a local cluster.

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Progress, Result};
use rustix::process::Signal;

use crate::daemon::Daemon;
use crate::home::ClusterSpec;

/// How long a node may take to stop by itself before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

pub fn daemon(spec: &ClusterSpec, node: u16) -> Daemon {
    let config = spec.config_path(node);
    Daemon {
        label: format!("node {node}"),
        args: vec!["node".into(), "--config".into(), config.into()],
        cgroup: "node",
        pid_path: spec.pid_path(node),
        log_path: spec.log_path(node),
    }
}

/// The pid of a node's process if it runs, paused or not.
pub fn running(spec: &ClusterSpec, node: u16) -> Option<u32> {
    daemon(spec, node).pid()
}

/// True if the node's process is there and was stopped by `pause`.
pub fn paused(spec: &ClusterSpec, node: u16) -> bool {
    daemon(spec, node).is_paused()
}

/// The nodes that are running and not paused.
pub fn active_nodes(spec: &ClusterSpec) -> Vec<u16> {
    let mut nodes = spec.ids();
    nodes.retain(|node| running(spec, *node).is_some() && !paused(spec, *node));
    nodes
}

/// True if a command has stopped all nodes. A node that has died leaves its pid file.
pub(crate) fn are_stopped(spec: &ClusterSpec) -> bool {
    let has_pid_file = |node: &u16| spec.pid_path(*node).exists();
    !spec.ids().iter().any(has_pid_file)
}

/// SIGSTOP, or SIGCONT; false if the node does not run.
pub fn pause(spec: &ClusterSpec, node: u16, stop: bool) -> Result<bool> {
    let daemon = daemon(spec, node);
    if !daemon.signal(if stop { Signal::STOP } else { Signal::CONT })? {
        return Ok(false);
    }
    let start = Instant::now();
    while daemon.is_paused() != stop {
        if start.elapsed() > STOP_TIMEOUT {
            let what = if stop { "pause" } else { "resume" };
            return Err(Failure::new(format!(
                "node {node} did not {what} within {STOP_TIMEOUT:?}"
            )));
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(true)
}

pub fn start(spec: &ClusterSpec, node: u16) -> Result<u32> {
    daemon(spec, node).start()
}

/// SIGKILL: what a crash of the process is.
pub fn kill(spec: &ClusterSpec, node: u16) -> Result<bool> {
    daemon(spec, node).kill()
}

/// SIGTERM to all nodes that run, then waits for them; what does not stop in time is killed.
pub fn stop(spec: &ClusterSpec, nodes: impl Iterator<Item = u16>) -> Result<u16> {
    let progress = Progress::start("stopping nodes");
    let mut stopped = 0;
    let daemons = nodes.map(|node| daemon(spec, node));
    let daemons: Vec<_> = daemons.map(|daemon| (daemon.pid(), daemon)).collect();
    for (pid, daemon) in &daemons {
        if let Some(pid) = *pid {
            daemon.terminate(pid)?;
            stopped += 1;
        }
    }
    for (pid, daemon) in daemons {
        if pid.is_some_and(|pid| !daemon.wait_for_exit(pid, STOP_TIMEOUT)) {
            let label = &daemon.label;
            let notice = format!("{label} did not stop within {STOP_TIMEOUT:?}: killing it");
            progress.notify(notice);
            daemon.kill()?;
        }
        daemon.remove_pid_files();
    }
    Ok(stopped)
}

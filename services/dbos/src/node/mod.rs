//! `dbos node`: one node in the foreground.
//!
//! For a restart on request, the process replaces itself with the program that is installed now. It
//! keeps its pid and its arguments, so a supervisor notices nothing and none is needed.

mod allocator;
mod early_clock;
mod preflight;

use std::cell::RefCell;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use dbos_cluster::{NEW_NODE, node_failure};
use dbos_operation::{Failure, Result, program};
use kernel_db::node::{CountingAllocator, NodeConfig, Stopped, run_restartable, terminated};
use tokio::signal::unix::{Signal, SignalKind, signal};

pub use preflight::check;

pub fn run(path: &Path) -> Result<()> {
    let config = NodeConfig::load(path).map_err(node_failure)?;
    CountingAllocator::on_pressure(allocator::set_frugal);
    let new = path.with_file_name(NEW_NODE);
    let signals: Rc<RefCell<Vec<Signal>>> = Rc::default();
    let listening = Rc::clone(&signals);
    // It begins when the data directory is there, and before the node promises anything to anybody.
    let running = async move {
        let _ = std::fs::remove_file(new);
        let kinds = [SignalKind::terminate(), SignalKind::interrupt()];
        listening.replace(kinds.into_iter().flat_map(signal).collect());
        terminated().await;
    };
    let identity = preflight::identity(&config).map_err(node_failure)?;
    let file = path.to_owned();
    let preflight = Arc::new(move || preflight::run(&file, &identity));
    let stopped = run_restartable(config, running, preflight).map_err(|error| {
        // The log file gets it too: whoever started this node may not be there to read it.
        tracing::error!("{error}");
        node_failure(error)
    })?;
    if stopped == Stopped::Shutdown || has_arrived(&mut signals.take())? {
        return Ok(());
    }
    start_again()
}

/// True if one of the signals arrived while the node was stopping for a restart.
fn has_arrived(signals: &mut [Signal]) -> Result<bool> {
    // The node's runtime is gone, and only a runtime delivers a pending signal.
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    Ok(runtime.enable_all().build()?.block_on(async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        let poll = |signal: &mut Signal| futures::FutureExt::now_or_never(signal.recv()).is_some();
        signals.iter_mut().any(poll)
    }))
}

/// Returns only if it fails.
fn start_again() -> Result<()> {
    let installed = program::path()?;
    let exec = |file: &Path| {
        let args = std::env::args_os().skip(1);
        Command::new(file).arg0(installed).args(args).exec()
    };
    tracing::info!("starting {}", installed.display());
    let error = exec(installed);
    // The file has changed since the preflight. The old version is better than a missing node.
    tracing::error!("cannot start it, so the previous program starts again: {error}");
    let error = exec(Path::new(program::RUNNING));
    Err(Failure::new(format!("cannot start again: {error}")))
}

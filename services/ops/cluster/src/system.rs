//! The nodes, the services, the workers and the dashboard as one unit: `dbos up` and `dbos down`.
//!
//! Each step of `up` looks at what exists and does only what is missing. Running it again is
//! therefore the recovery from any interruption.

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Interrupts, Progress, Result, TRY_AGAIN, service};
use futures::future::LocalBoxFuture;
use scheduler::Scheduler;

use crate::home::{ClusterSpec, check_name};
use crate::install::{self, Installation};
use crate::lock::Lock;
use crate::up::{Started, UpOptions, data_directory, up_locked, wait_serving};
use crate::{background, dashboard, foreground, process, security, supervisor};

const ABSENCE_MAX: Duration = Duration::from_secs(20);

/// What [`up`] has found or started.
pub struct System {
    pub nodes: Started,
    pub services: Installation,
    pub workers: Vec<background::Running>,
    /// The dashboard's address, with its token.
    pub dashboard: Option<String>,
}

/// What [`down`] has stopped.
pub struct Stopped {
    pub spec: ClusterSpec,
    pub nodes: u16,
    pub workers: usize,
}

/// Creates or starts the cluster, installs the services, and starts one worker per node.
pub fn up(options: &UpOptions, with_dashboard: bool) -> LocalBoxFuture<'_, Result<System>> {
    Box::pin(start(options, with_dashboard))
}

async fn start(options: &UpOptions, with_dashboard: bool) -> Result<System> {
    check_name(&options.name)?;
    let _lock = Lock::take_starting_nodes(&options.name).await?;
    let mut interrupts = Interrupts::listen()?;
    ClusterSpec::remove_unfinished(&options.name, data_directory(options)?)?;
    let nodes = up_locked(options).await?;
    let flag = nodes.spec.name_flag();
    let (services, workers) = tokio::select! {
        started = start_services(&nodes.spec) => started.map_err(Failure::behind_changes)?,
        () = interrupts.recv() => {
            return Err(Failure::interrupted().hint(format!(
                "the nodes are running: `dbos up{flag}` continues, `dbos down{flag}` stops them"
            )));
        }
    };
    // The cluster is usable without the dashboard, so its failure is only reported.
    let dashboard = match with_dashboard {
        true => dashboard::ensure_running(&nodes.spec)
            .await
            .inspect_err(Failure::report)
            .ok(),
        false => None,
    };
    Ok(System {
        nodes,
        services,
        workers,
        dashboard,
    })
}

/// Installs the services, and starts the background processes that are not running.
pub fn start_services(
    spec: &ClusterSpec,
) -> LocalBoxFuture<'_, Result<(Installation, Vec<background::Running>)>> {
    Box::pin(async move {
        wait_serving(spec).await?;
        tokio::select! {
            started = install_and_start(spec) => started,
            failure = loss_of_majority(spec) => Err(failure),
        }
    })
}

async fn install_and_start(spec: &ClusterSpec) -> Result<(Installation, Vec<background::Running>)> {
    let progress = Progress::start("installing the services");
    let client = service::client_with(&spec.target(), install::client_options()).await?;
    let is_new = spec.secure && !scheduler::has_access_rules(&client).await?;
    let request = install::Request {
        with_rules: spec.secure,
        ..install::Request::default()
    };
    let services = install::run(&client, request).await?;
    if spec.secure {
        security::set_up(&client).await?;
    }
    if is_new {
        client
            .script("SELECT sched.set_role_sandbox('public', '{}')")
            .await?;
    }
    progress.update("starting the workers");
    let workers = background::ensure_running(spec, &Scheduler::new(client)).await?;
    if !foreground::IS_RUNNING.load(std::sync::atomic::Ordering::Relaxed) {
        supervisor::ensure_running(spec)?;
    }
    progress.finish();
    Ok((services, workers))
}

/// Returns when too few nodes have run for [`ABSENCE_MAX`]. The installer waits for minutes, which
/// only a slow node deserves.
async fn loss_of_majority(spec: &ClusterSpec) -> Failure {
    let mut last_seen = Instant::now();
    while last_seen.elapsed() < ABSENCE_MAX {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if spec.have_majority(&process::active_nodes(spec)) {
            last_seen = Instant::now();
        }
    }
    Failure::with_code(
        TRY_AGAIN,
        "too few nodes are running to install the services",
    )
    .hint(format!(
        "`dbos cluster status{0}` shows which have ended, and `dbos up{0}` continues",
        spec.name_flag()
    ))
}

/// Stops the workers while they can still report to the nodes, then stops the nodes.
pub async fn down(name: &str) -> Result<Stopped> {
    let (spec, _lock) = ClusterSpec::locked(name).await?;
    dashboard::stop(&spec)?;
    let workers = background::stop(&spec)?;
    super::mounts::warn(&spec).await;
    let _nodes_lock = Lock::nodes(name)?;
    let nodes = process::stop(&spec, spec.ids().into_iter())?;
    Ok(Stopped {
        spec,
        nodes,
        workers,
    })
}

/// Kills what runs and removes everything. Does nothing if the data is not this cluster's.
/// The caller holds the cluster's lock.
pub fn destroy(spec: &ClusterSpec) -> Result<()> {
    spec.owns_data()?;
    let _progress = Progress::start(format!("removing cluster {}", spec.name));
    let _nodes_lock = Lock::nodes(&spec.name)?;
    dashboard::remove(spec)?;
    supervisor::stop(spec)?;
    for worker in background::all(spec) {
        worker.kill_with_descendants()?;
    }
    for node in spec.ids() {
        process::kill(spec, node)?;
    }
    spec.remove()
}

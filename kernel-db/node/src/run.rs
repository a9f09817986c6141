//! One node from start to end.

use std::future::Future;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::LocalSet;
use tokio_util::sync::CancellationToken;

use super::arrivals::Arrivals;
use super::busy_poll::keep_looking;
use super::core::Core;
use super::datadir::DataDir;
use super::disks::Disks;
use super::gateway::Gateway;
use super::metrics::Metrics;
use super::open::{open, open_log, shared};
use super::server::{Calls, PeerServer};
use super::upkeep::{self, Upkeep};
use super::{NodeConfig, do_without_huge_pages, logging, reclaim};
use kernel_base::error::{Error, Result};
use kernel_pg_server as pg;
use kernel_replication::partition::Unsent;
use kernel_storage::format::Identity;
use kernel_storage::{LogStore, StateStore};

/// For clients to receive what is under way when the node stops.
const DRAIN: Duration = Duration::from_secs(2);

/// Runs one node until `shutdown` resolves, on a single-threaded runtime of its own: call it from a thread that is not
/// inside a runtime. Returns an error if the node cannot start (port in use, data directory of another cluster or a
/// newer format, directory open in another process) and after a clean stop `Ok`. A failed fsync, a full disk or an
/// error in apply ends the process with exit code 70.
pub fn run<F>(config: NodeConfig, shutdown: F) -> Result<()>
where
    F: Future<Output = ()> + 'static,
{
    let own = config.clone();
    run_on(config, shutdown, move |dir, identity| {
        open_log(&own, dir, identity)
    })
}

/// As `run`, with a log store that `log` opens, given its directory and whose it is: tests break the disk under it.
pub fn run_on<F, L>(config: NodeConfig, shutdown: F, log: L) -> Result<()>
where
    F: Future<Output = ()> + 'static,
    L: FnOnce(&Path, Identity) -> Result<Arc<dyn LogStore>>,
{
    config.validate()?;
    logging::start(&config)?;
    shorten_slices("core");
    do_without_huge_pages();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Error::new("58000", format!("cannot start the runtime: {e}")))?;
    let tasks = LocalSet::new();
    let result = tasks.block_on(&runtime, node(config, shutdown, log));
    if let Err(error) = &result {
        tracing::error!("cannot start: {error}");
    }
    // Tasks hold replicas and stores: they go before the runtime does.
    drop(tasks);
    result
}

async fn node<F, L>(config: NodeConfig, shutdown: F, log: L) -> Result<()>
where
    F: Future<Output = ()>,
    L: FnOnce(&Path, Identity) -> Result<Arc<dyn LogStore>>,
{
    let own = config.own()?.clone();
    // Ports first: a second start of the same node says so before it touches anything.
    let clients = pg::Listener::from(bind(own.sql, "sql").await?);
    let clients = clients.with_unix_socket(&config.socket_directory)?;
    let peers = bind(own.peer, "peer").await?;
    let metrics = bind_metrics(config.metrics_port).await?;
    let dir = DataDir::open(&config)?;
    let config = Rc::new(config);
    let shared = shared(&config);
    let (core, links, reports) = open(&config, &dir, &shared, log)?;
    links.start();
    let limits = limits(&config, &links.unsent);
    if let Some(listener) = metrics {
        let metrics = Metrics {
            core: Rc::clone(&core),
            peers: Rc::clone(&links),
            requests: Arc::clone(&limits.requests),
            shared,
        };
        tokio::task::spawn_local(metrics.serve(listener));
    }
    if config.busy_poll_us > 0 {
        let time = Duration::from_micros(config.busy_poll_us);
        tokio::task::spawn_local(keep_looking(Rc::clone(&core), time));
    }
    let core_loop = tokio::task::spawn_local(Rc::clone(&core).run(reports));
    let gateway = Gateway::start(Rc::clone(&config), Rc::clone(&core), Rc::clone(&links));
    let server = Rc::new(PeerServer {
        own: config.node_id,
        cluster: config.cluster_number(),
        disks: Disks::open(dir.path())?,
        core: Rc::clone(&core),
        arrivals: Arrivals::new(
            Rc::clone(&core),
            Rc::clone(&links),
            config.snapshot_bytes_per_s,
        ),
        calls: Rc::clone(&gateway) as Rc<dyn Calls>,
    });
    tokio::task::spawn_local(server.run(peers));
    let upkeep = Upkeep::new(Rc::clone(&config), Rc::clone(&core), Rc::clone(&links));
    tokio::task::spawn_local(Rc::clone(&upkeep).tick());
    tokio::task::spawn_local(Rc::clone(&upkeep).run());
    tokio::task::spawn_local(reclaim::run(config, Rc::clone(&core), Rc::clone(&gateway)));
    let stop = CancellationToken::new();
    let serving = tokio::task::spawn_local(pg::serve(clients, gateway, limits, stop.clone()));
    tracing::info!(node = own.id, sql = %own.sql, peer = %own.peer, "node started");
    shutdown.await;
    tracing::info!("stopping");
    stop.cancel();
    if serving.await.is_err() {
        tracing::warn!("the SQL listener stopped unexpectedly");
    }
    let complete = core.is_complete();
    upkeep::hand_over(&core, &links).await;
    core_loop.abort();
    links.stop();
    core.stop();
    flush(&core).await?;
    if complete {
        dir.stopped_cleanly();
    }
    tracing::info!("stopped");
    Ok(())
}

/// The calling thread is on the way of every commit, and mostly asleep: it should run as soon as it is woken.
pub(super) fn shorten_slices(thread: &str) {
    if let Err(error) = timeslice::shorten_own() {
        tracing::warn!(
            thread,
            "cannot shorten the scheduler time slice, so a busy machine may delay commits by milliseconds: {error}"
        );
    }
}

/// Bounds of the client side.
fn limits(config: &NodeConfig, unsent: &Arc<Unsent>) -> pg::Limits {
    // One message of the largest size must fit.
    let request_bytes = config.request_bytes_max.max(config.message_bytes_max);
    let kept_bytes = config.kept_bytes_max.max(config.message_bytes_max);
    pg::Limits {
        connections: config.connections_max as usize,
        message_bytes: config.message_bytes_max as usize,
        requests: pg::Budget::new(request_bytes as usize),
        kept: pg::Budget::new(kept_bytes as usize),
        unsent: Arc::clone(unsent),
        drain: DRAIN,
        ..pg::Limits::default()
    }
}

async fn bind(address: std::net::SocketAddr, what: &str) -> Result<TcpListener> {
    TcpListener::bind(address).await.map_err(|e| {
        let code = match e.kind() {
            std::io::ErrorKind::AddrInUse => "55006",
            _ => "58000",
        };
        Error::new(code, format!("cannot listen on {address} ({what}): {e}"))
            .hint("if another process uses the port, stop it or choose another port")
    })
}

/// None if the configuration has no such port.
async fn bind_metrics(port: u16) -> Result<Option<TcpListener>> {
    match port {
        0 => Ok(None),
        port => Ok(Some(bind(([127, 0, 0, 1], port).into(), "metrics").await?)),
    }
}

/// Makes the next start quick: nothing of the log has to be applied again.
async fn flush(core: &Rc<Core>) -> Result<()> {
    for group in core.groups().values() {
        let store = Arc::clone(&group.store);
        let flushed = tokio::task::spawn_blocking(move || store.flush()).await;
        flushed.unwrap_or_else(|e| Err(Error::internal(format!("the flush task failed: {e}"))))?;
    }
    Ok(())
}

/// Resolves when the process is asked to end: SIGTERM or SIGINT. For `run`.
pub async fn terminated() {
    use tokio::signal::unix::{SignalKind, signal};
    let (Ok(mut term), Ok(mut int)) = (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
    ) else {
        tracing::error!("cannot listen for signals; only SIGKILL ends this node");
        return std::future::pending().await;
    };
    tokio::select! {
        _ = term.recv() => {}
        _ = int.recv() => {}
    }
}

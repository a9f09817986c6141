//! One node from start to end.

use std::future::Future;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::CancellationToken;

use crate::event_loop::loops::Loops;
use crate::open::plan_loops;
use crate::running::{LoopThreads, RunningLoop, block_on};
use crate::samples::{self, sampler};
use crate::{NodeConfig, Preflight, Stopped, do_without_huge_pages};
use kernel_base::error::{Error, Result};
use kernel_host::disk::datadir::DataDir;
use kernel_host::disk::last_leaders;
use kernel_host::monitor::Recorder;
use kernel_host::monitor::logging;
use kernel_host::monitor::metrics::Metrics;
use kernel_host::monitor::vitals;
use kernel_host::peers::disks::Disks;
use kernel_host::resources::memory;
use kernel_host::resources::space::{self, SpaceGauge};
use kernel_host::storage::{OpenLog, open, open_log};
use kernel_host::tasks::spawn_local;
use kernel_host::timekeeper::Timekeeper;
use kernel_pg_server as pg;
use kernel_storage::LogStore;
use kernel_storage::format::Identity;

/// For clients to receive what is under way when the node stops.
const DRAIN: Duration = Duration::from_secs(2);

/// Runs one node until `shutdown` resolves, with its first event loop on the calling thread, which must not be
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

/// As [`run()`], but the node also stops when a superuser calls `dbos_restart_node` and `preflight`
/// succeeds. The caller must then start it again.
pub fn run_restartable<F>(config: NodeConfig, shutdown: F, preflight: Preflight) -> Result<Stopped>
where
    F: Future<Output = ()> + 'static,
{
    let own = config.clone();
    let log = move |dir: &Path, identity| open_log(&own, dir, identity);
    run_with(config, Box::pin(shutdown), Box::new(log), Some(preflight))
}

/// As `run`, with a log store that `log` opens, given its directory and whose it is: tests break the disk under it.
pub fn run_on<F, L>(config: NodeConfig, shutdown: F, log: L) -> Result<()>
where
    F: Future<Output = ()> + 'static,
    L: FnOnce(&Path, Identity) -> Result<Arc<dyn LogStore>>,
{
    run_with(config, Box::pin(shutdown), Box::new(log), None).map(drop)
}

/// Not generic, so that the node is compiled once, and in this crate.
fn run_with(
    mut config: NodeConfig,
    shutdown: LocalBoxFuture<'static, ()>,
    log: OpenLog<'_>,
    preflight: Option<Preflight>,
) -> Result<Stopped> {
    config.validate()?;
    memory::apply_budget(&mut config);
    kernel_sql::install();
    logging::start(&config)?;
    memory::warn_if_too_small(&config);
    do_without_huge_pages();
    let result = block_on(node(config, shutdown, log, preflight));
    if let Err(error) = &result {
        tracing::error!("cannot start: {error}");
    }
    logging::drain();
    result
}

async fn node(
    mut config: NodeConfig,
    shutdown: LocalBoxFuture<'static, ()>,
    log: OpenLog<'_>,
    preflight: Option<Preflight>,
) -> Result<Stopped> {
    let own = config.own()?.clone();
    // Ports first: a second start of the same node says so before it touches anything.
    let mut clients = pg::Listener::from(bind(own.sql, "sql")?);
    if !config.is_secure() {
        clients = clients.with_unix_socket(&config.socket_directory)?;
    }
    let peers = bind(own.peer, "peer")?;
    let metrics = bind_metrics(config.metrics_port)?;
    let dir = DataDir::open(&config)?;
    space::prepare_start(&mut config);
    let time = Timekeeper::start(&config);
    let disks = Disks::open(dir.path())?;
    let storage = Arc::new(open(&config, &dir, log)?);
    let (loops, planned) = plan_loops(&storage)?;
    if let Some(preflight) = preflight {
        loops.node.restart.preflight.get_or_init(|| preflight);
    }
    let limits = limits(&config, &loops);
    let stop = CancellationToken::new();
    let owner_only = !config.is_secure() && !config.admits_local_users();
    let clients = if owner_only {
        clients.for_owner_only(own.sql)
    } else {
        secure(clients, &config, &loops)
    };
    let owners = loops.partition_owners();
    let servers = pg::Server::for_loops(clients, loops.count(), owners, &limits, &stop);
    let mut parts = planned.into_iter().zip(servers);
    let (first, server) = parts
        .next()
        .ok_or_else(|| Error::internal("no event loop"))?;
    let mut threads = LoopThreads::default();
    parts.try_for_each(|(planned, server)| threads.spawn(planned, server))?;
    let first = first.open()?;
    threads.start().await?;
    storage.remove_orphans();
    let gauge = SpaceGauge::new(&config, storage.rocks.clone());
    let history = &loops.node.history;
    let problems = &loops.node.problems;
    let _vitals = vitals::watch(
        own.id,
        Arc::clone(history),
        Arc::clone(problems),
        gauge,
        time,
    )?;
    let first = RunningLoop::start(first, server);
    let seconds = sampler(&loops, samples::end_second);
    let recorder = Recorder::start(&config, Arc::clone(history), &first.peers, seconds);
    spawn_local(Rc::clone(&first.server).run(peers, disks, owner_only));
    if let Some(listener) = metrics {
        let metrics = Metrics {
            samples: sampler(&loops, samples::metrics),
            history: Arc::clone(history),
            problems: Arc::clone(problems),
            unsent: Arc::clone(&loops.node.unsent),
            certificates: loops.node.certificates.clone(),
            requests: limits.requests,
            shared: storage.rocks.clone(),
        };
        metrics.spawn(listener);
    }
    let cores = loops.count();
    tracing::info!(node = own.id, sql = %own.sql, peer = %own.peer, cores, "node started");
    let stopped = until_stopped(shutdown, loops.node.restart.due.clone()).await?;
    tracing::info!("stopping");
    loops.node.is_stopping.store(true, Ordering::Relaxed);
    stop.cancel();
    recorder.stop().await;
    if stop_loops(&loops, dir.path()).await? {
        dir.stopped_cleanly();
    }
    drop(threads);
    tracing::info!("stopped");
    Ok(stopped)
}

/// Waits in a task of its own, because the runtime polls the main future at every wake-up.
async fn until_stopped(
    shutdown: impl Future<Output = ()> + 'static,
    restart: CancellationToken,
) -> Result<Stopped> {
    let waiting = tokio::task::spawn_local(async move {
        tokio::select! {
            () = shutdown => Stopped::Shutdown,
            () = restart.cancelled() => Stopped::Restart,
        }
    });
    waiting
        .await
        .map_err(|e| Error::internal(format!("cannot wait for a shutdown: {e}")))
}

/// On a secure node, requires logins of the clients and starts to watch the certificates.
fn secure(clients: pg::Listener, config: &NodeConfig, loops: &Loops) -> pg::Listener {
    let Some(certificates) = loops.node.certificates.clone() else {
        tracing::warn!(
            "every Unix user of this machine may connect as a superuser; to prevent that, set \
             allow_local_users = false on all nodes"
        );
        return clients;
    };
    spawn_local(Arc::clone(&certificates).watch());
    clients.with_security(pg::Security {
        acceptor: Box::new(move || certificates.acceptor()),
        secret: config.cluster_number(),
    })
}

/// All loops finish each step before any begins the next, because they serve each other's clients.
/// Returns true if no replica is in crash recovery.
async fn stop_loops(loops: &Loops, data_dir: &Path) -> Result<bool> {
    let all = || 0..loops.count();
    let complete = loops
        .ask_each(all(), |running: Rc<RunningLoop>| running.drain())
        .await;
    loops
        .ask_each(all(), |running: Rc<RunningLoop>| running.hand_over())
        .await;
    let stop = |running: Rc<RunningLoop>| {
        running.stop();
        std::future::ready(running.leaders())
    };
    let leaders = loops.ask_each(all(), stop).await;
    let flushed = loops
        .ask_each(all(), |running: Rc<RunningLoop>| running.flush())
        .await;
    flushed.into_iter().collect::<Result<()>>()?;
    loops.node.changes.save(data_dir);
    last_leaders::save(data_dir, &leaders.into_iter().flatten().collect());
    Ok(!complete.contains(&false))
}

/// Bounds of the client side.
fn limits(config: &NodeConfig, loops: &Loops) -> pg::Limits {
    // One message of the largest size must fit.
    let request_bytes = config.request_bytes_max.max(config.message_bytes_max);
    let kept_bytes = config.kept_bytes_max.max(config.message_bytes_max);
    let limits = pg::Limits {
        connections: config.connections_max as usize,
        message_bytes: config.message_bytes_max as usize,
        requests: pg::Budget::within(request_bytes as usize, memory::check_room),
        kept: pg::Budget::within(kept_bytes as usize, memory::check_room),
        unsent: Arc::clone(&loops.node.unsent),
        // All nodes together leave half of a partition's queue to the other transactions.
        pipelined: pg::Pipelined::new(config.queue_max as usize / 2 / config.nodes.len().max(1)),
        drain: DRAIN,
        ..pg::Limits::default()
    };
    add_memory_uses(config, loops, &limits);
    limits
}

fn add_memory_uses(config: &NodeConfig, loops: &Loops, limits: &pg::Limits) {
    for (name, bound_bytes, budget) in [
        (
            "client_requests",
            config.request_bytes_max,
            &limits.requests,
        ),
        ("session_state", config.kept_bytes_max, &limits.kept),
    ] {
        let budget = Arc::clone(budget);
        let bound_bytes = bound_bytes.min(config.memory_bytes_max);
        loops
            .node
            .memory_uses
            .add(name, bound_bytes, move || budget.used());
    }
}

/// `TcpListener::bind` lets only 128 connections wait. Linux drops the packets of further ones, and
/// their clients try again after a second or more.
fn listen(address: std::net::SocketAddr) -> std::io::Result<TcpListener> {
    /// Linux lowers it to `net.core.somaxconn`.
    const BACKLOG: u32 = 65_535;
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

fn bind(address: std::net::SocketAddr, what: &str) -> Result<TcpListener> {
    listen(address).map_err(|e| {
        let code = match e.kind() {
            std::io::ErrorKind::AddrInUse => sqlstate::OBJECT_IN_USE,
            _ => sqlstate::SYSTEM_ERROR,
        };
        Error::new(code, format!("cannot listen on {address} ({what}): {e}"))
            .hint("if another process uses the port, stop it or choose another port")
    })
}

/// None if the configuration has no such port.
fn bind_metrics(port: u16) -> Result<Option<TcpListener>> {
    match port {
        0 => Ok(None),
        port => Ok(Some(bind(([127, 0, 0, 1], port).into(), "metrics")?)),
    }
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

//! One event loop: its tasks, and the threads of all loops but the first.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::{JoinHandle, LocalSet};
use tokio_util::sync::CancellationToken;

use crate::cluster::reclaim;
use crate::cluster::{Cluster, start_transactions};
use crate::event_loop::EventLoop;
use crate::event_loop::busy_poll::keep_looking;
use crate::event_loop::loops::Job;
use crate::event_loop::maintenance::{self, Maintenance};
use crate::open::{OpenLoop, PlannedLoop};
use crate::parts::Parts;
use crate::peers::arrivals::Arrivals;
use crate::peers::server::{Calls, PeerServer};
use kernel_base::error::{Error, Result};
use kernel_base::topology::SYSTEM;
use kernel_host::disk::last_leaders::LastLeaders;
use kernel_host::disk::threads::panicked;
use kernel_host::peers::Peers;
use kernel_host::process::fatal;
use kernel_host::process::shorten_slices;
use kernel_host::tasks::{spawn_blocking, spawn_local};
use kernel_pg_server::{self as pg, Backend};
use kernel_replication::partition::LastLeader;
use kernel_storage::StateStore;

/// The parts of a running loop. The task that serves its jobs keeps them alive.
pub struct RunningLoop {
    pub event_loop: Rc<EventLoop>,
    pub peers: Rc<Peers>,
    parts: Rc<Parts>,
    pub server: Rc<PeerServer>,
    turns: JoinHandle<()>,
    clients: Cell<Option<JoinHandle<()>>>,
}

impl RunningLoop {
    /// Spawns the loop's tasks on the current `LocalSet`.
    pub fn start(open: OpenLoop, clients: pg::Server) -> Rc<Self> {
        let (config, event_loop, peers) = (open.config, open.event_loop, open.peers);
        // First, because its jobs are the most frequent ones.
        event_loop.attach(&event_loop);
        peers.start();
        if config.busy_poll_us > 0 {
            let time = Duration::from_micros(config.busy_poll_us);
            spawn_local(keep_looking(Rc::clone(&event_loop), time));
        }
        let turns = spawn_local(Rc::clone(&event_loop).run(open.reports));
        let cluster = Cluster::start(
            Rc::clone(&config),
            Rc::clone(&event_loop),
            Rc::clone(&peers),
        );
        let parts = Parts::start(Rc::clone(&cluster), &start_transactions(&cluster));
        let server = Rc::new(PeerServer {
            own: config.node_id,
            cluster: config.cluster_number(),
            event_loop: Rc::clone(&event_loop),
            arrivals: Arrivals::new(
                Rc::clone(&event_loop),
                Rc::clone(&peers),
                config.snapshot_bytes_per_s,
            ),
            calls: Rc::clone(&parts) as Rc<dyn Calls>,
        });
        event_loop.attach(&server);
        event_loop.attach(&server.arrivals);
        let maintenance = Maintenance::new(
            Rc::clone(&config),
            Rc::clone(&event_loop),
            Rc::clone(&peers),
        );
        spawn_local(Rc::clone(&maintenance).tick());
        spawn_local(maintenance.run());
        spawn_local(reclaim::run(cluster));
        let clients = spawn_local(clients.serve(Rc::clone(&parts) as Rc<dyn Backend>));
        let running = Rc::new(Self {
            event_loop,
            peers,
            parts,
            server,
            turns,
            clients: Cell::new(Some(clients)),
        });
        running.event_loop.attach(&running);
        spawn_local(Rc::clone(&running).serve_jobs(open.jobs));
        running
    }

    /// A job that panics ends the process, because the other loops depend on this task.
    async fn serve_jobs(self: Rc<Self>, mut jobs: UnboundedReceiver<Job>) {
        while let Some(job) = jobs.recv().await {
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| job(&self.event_loop))) {
                fatal(&panicked("core", &*panic));
            }
        }
    }

    /// Waits for the loop's client connections to end. Returns true if no replica is in crash
    /// recovery.
    pub fn drain(&self) -> impl Future<Output = bool> + use<> {
        let (clients, event_loop) = (self.clients.take(), Rc::clone(&self.event_loop));
        async move {
            if let Some(clients) = clients
                && clients.await.is_err()
            {
                tracing::warn!("the SQL listener stopped unexpectedly");
            }
            event_loop.is_complete()
        }
    }

    /// Has the positions of sequences logged, and transfers the loop's leaderships to other nodes.
    /// A follower asks for the positions too, because its stop may end the majority.
    pub fn hand_over(&self) -> impl Future<Output = ()> + use<> {
        let (event_loop, peers) = (Rc::clone(&self.event_loop), Rc::clone(&self.peers));
        let cluster = Rc::clone(&self.parts.cluster);
        async move {
            let mut groups = Vec::from_iter(event_loop.groups().keys().copied());
            groups.retain(|group| *group != SYSTEM);
            cluster.end_reservations(&groups).await;
            maintenance::hand_over(&event_loop, &peers).await;
        }
    }

    /// Stops the replicas. The last loop to stop waits for the log's final sync.
    pub fn stop(&self) {
        self.turns.abort();
        self.peers.stop();
        self.event_loop.stop();
    }

    /// The leaders that the loop's replicas know.
    pub fn leaders(&self) -> LastLeaders {
        let leader_of = |group: &u32| {
            let role = self.event_loop.role(*group)?;
            let last = LastLeader {
                term: role.term,
                node: role.leader?,
            };
            Some((*group, last))
        };
        self.event_loop
            .groups()
            .keys()
            .filter_map(leader_of)
            .collect()
    }

    /// Flushes the state stores, so that the next start has no log to apply.
    pub fn flush(&self) -> impl Future<Output = Result<()>> + use<> {
        let groups = self.event_loop.groups();
        async move {
            for group in groups.values() {
                let store = Arc::clone(&group.store);
                // A damaged store keeps its log, and is rebuilt after the next start.
                let flush = move || match store.flush() {
                    Err(error) if error.sqlstate() == sqlstate::DATA_CORRUPTED => Ok(()),
                    flushed => flushed,
                };
                let flushed = spawn_blocking(flush).await;
                flushed.map_err(|e| Error::internal(format!("the flush task failed: {e}")))??;
            }
            Ok(())
        }
    }
}

/// Runs `work` on a single-threaded runtime of the calling thread.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    shorten_slices("core");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(8 * kernel_host::resources::accounts::THREADS_MAX)
        .build()
        .map_err(|e| {
            Error::new(
                sqlstate::SYSTEM_ERROR,
                format!("cannot start the runtime: {e}"),
            )
        })?;
    let tasks = LocalSet::new();
    let result = tasks.block_on(&runtime, work);
    // Tasks hold replicas and stores, so they must be dropped before the runtime.
    drop(tasks);
    result
}

/// The threads of all loops but the first. Dropping this ends and joins them.
#[derive(Default)]
pub struct LoopThreads {
    threads: Vec<(std::thread::JoinHandle<Result<()>>, oneshot::Receiver<()>)>,
    start: CancellationToken,
    exit: CancellationToken,
}

impl LoopThreads {
    /// The thread opens its replicas, and then waits for `start`.
    pub fn spawn(&mut self, planned: PlannedLoop, clients: pg::Server) -> Result<()> {
        let name = format!("loop-{}", planned.index);
        let (start, exit) = (self.start.clone(), self.exit.clone());
        let (opened, is_open) = oneshot::channel();
        let body = move || {
            block_on(async {
                let open = planned.open()?;
                // The receiver is gone if another loop has failed to open.
                let _ = opened.send(());
                if exit.run_until_cancelled(start.cancelled()).await.is_some() {
                    RunningLoop::start(open, clients);
                    exit.cancelled().await;
                }
                Ok(())
            })
        };
        let thread = std::thread::Builder::new().name(name.clone()).spawn(body);
        let thread = thread.map_err(|e| {
            Error::new(
                sqlstate::SYSTEM_ERROR,
                format!("cannot start thread {name}: {e}"),
            )
        })?;
        self.threads.push((thread, is_open));
        Ok(())
    }

    /// Starts the loops once all have opened their replicas. If one fails, none starts.
    pub async fn start(&mut self) -> Result<()> {
        for index in 0..self.threads.len() {
            if (&mut self.threads[index].1).await.is_err() {
                let (thread, _) = self.threads.remove(index);
                return thread
                    .join()
                    .unwrap_or_else(|panic| Err(panicked("core", &*panic)));
            }
        }
        self.start.cancel();
        Ok(())
    }
}

impl Drop for LoopThreads {
    fn drop(&mut self) {
        self.exit.cancel();
        for (thread, _) in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("an event loop panicked");
            }
        }
    }
}

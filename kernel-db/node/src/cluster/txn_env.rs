//! The node as the environment of its transactions.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt;

use super::changed_rows::has_same_results;
use super::{Cluster, Leader};
use crate::protocol::{SnapshotScan, Transact, answer, call};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::Injection;
use kernel_base::scratch::Scratch;
use kernel_host::clock::wall_us;
use kernel_host::monitor::metrics::Counters;
use kernel_host::peers::OnLoss;
use kernel_host::tasks::{spawn_blocking, spawn_local};
use kernel_replication::partition;
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::in_place::LocalLeader;
use kernel_replication::txn::messages::{
    Answer, ChangedRow, OverlayRequest, OverlayResponse, Span, Work,
};
use kernel_replication::txn::shipping::ShippedStatement;
use kernel_replication::txn_manager::{
    Config, Env, Far, Fresh, Host, Limits, OpenSnapshot, Page, PageRequest, SnapshotScans, Source,
    Task, TxnManager, gone,
};

struct NodeEnv {
    cluster: Rc<Cluster>,
    scratch: Scratch,
}

/// Starts an event loop's transaction manager, and the task that passes recovery work to it.
pub fn start_transactions(cluster: &Rc<Cluster>) -> Rc<TxnManager> {
    let (config, event_loop) = (&cluster.config, &cluster.event_loop);
    let env = NodeEnv {
        cluster: Rc::clone(cluster),
        scratch: kernel_host::disk::scratch::on_disk(config),
    };
    let config = Config {
        node: config.node_id,
        event_loop: event_loop.index() as u8,
        partitions: event_loop.placement().partitions(),
        groups: event_loop.placement().groups(),
        run_limit_steps: config.run_limit_steps,
        write_set_bytes_max: config.write_set_bytes_max as usize,
        transaction_bytes_max: config.transaction_bytes_max,
        limits: Limits {
            rows: config.read_rows_max,
            bytes: config.result_bytes_max,
            locks: config.locks_max as usize,
        },
        injected: Injection::default(),
    };
    let txns = TxnManager::start(Rc::new(env), config);
    let (recoveries, mut wanted) = tokio::sync::mpsc::unbounded_channel();
    event_loop.set_recoveries(recoveries);
    let recovering = Rc::clone(&txns);
    spawn_local(async move {
        while let Some(recovery) = wanted.recv().await {
            recovering.recover(recovery);
        }
    });
    txns
}

impl Env for NodeEnv {
    fn call(&self, group: u32, work: Work) -> Task<Result<Answer>> {
        self.cluster.transact(group, work)
    }

    fn send_at_once(&self, group: u32, work: Work) -> Option<Work> {
        if !self.leads(group) {
            return Some(work);
        }
        drop(self.cluster.event_loop.submit_work(group, work, None));
        None
    }

    fn ship(&self, group: u32, statement: Arc<dyn ShippedStatement>) -> Task<Result<Answer>> {
        let task = partition::Task::Shipped(statement);
        let reply = super::local(self.cluster.event_loop.submit_task(group, task, None));
        async move { Answer::from_bytes(reply.await?) }.boxed_local()
    }

    fn forward(&self, group: u32, work: Bytes) -> Task<Result<Bytes>> {
        let Leader::Node(node) = self.cluster.leader_of(group) else {
            return self.cluster.no_leader(group);
        };
        let body = call::Body::Statement(Transact { group, work });
        self.cluster.remote(group, node, body, OnLoss::Retry)
    }

    fn with_leader(&self, group: u32, visit: &mut dyn FnMut(&mut dyn LocalLeader)) {
        self.cluster.event_loop.with_leader(group, visit);
    }

    fn keep_for_reads(&self, group: u32) {
        self.cluster.replicas.keep_for_reads(group);
    }

    fn open_snapshot(&self) -> OpenSnapshot {
        let open_snapshots = &self.cluster.event_loop.loops().node.open_snapshots;
        Some(open_snapshots.open(0))
    }

    fn assume_open_snapshot(&self) {
        let until = std::time::Instant::now() + self.cluster.config.history_kept();
        self.cluster
            .event_loop
            .loops()
            .node
            .open_snapshots
            .assume_open(until);
    }

    fn leader_time(&self) -> partition::Now {
        self.cluster.event_loop.now()
    }

    fn may_lock_in_place(&self, group: u32) -> bool {
        self.cluster.event_loop.may_lock_in_place(group)
    }

    fn host_of(&self, group: u32) -> Option<Host> {
        self.cluster.host_of(group)
    }

    fn read_overlays(&self, host: Host, request: OverlayRequest) -> Task<Result<OverlayResponse>> {
        self.cluster.read_overlays(host, request)
    }

    fn count_runs(&self, runs: u64) {
        Counters::add(&self.cluster.event_loop.counters().statement_runs, runs);
    }

    fn pause(&self, group: u32, error: &Error) -> Task<()> {
        let (cluster, error) = (Rc::clone(&self.cluster), error.clone());
        async move { cluster.pause(group, &error).await }.boxed_local()
    }

    fn leads(&self, group: u32) -> bool {
        self.cluster
            .event_loop
            .role(group)
            .is_some_and(|role| role.open)
    }

    fn is_only_voter(&self, group: u32) -> bool {
        let topology = self.cluster.event_loop.placement().topology();
        let node = self.cluster.config.node_id;
        topology.voters(group) == [node] && topology.is_settled(group, node)
    }

    fn latest_ts(
        &self,
        group: u32,
        large: LargeCommits,
        branch: Option<u32>,
        deadline: Instant,
    ) -> Task<Result<u64>> {
        let cluster = Rc::clone(&self.cluster);
        async move {
            cluster
                .newest_with(group, large, branch, deadline.into())
                .await
        }
        .boxed_local()
    }

    fn promise(
        &self,
        group: u32,
        ts: u64,
        large: LargeCommits,
        deadline: Instant,
    ) -> Task<Result<Source>> {
        let cluster = Rc::clone(&self.cluster);
        async move {
            cluster
                .promise_with(group, ts, large, deadline.into())
                .await
        }
        .boxed_local()
    }

    fn read_page(&self, far: Far, request: PageRequest) -> Task<Result<Page>> {
        let cluster = Rc::clone(&self.cluster);
        async move { cluster.read_page(far, request).await }.boxed_local()
    }

    fn local_replica(&self, group: u32) -> Option<Arc<dyn kernel_storage::StateSnapshot>> {
        Some(self.cluster.event_loop.store(group)?)
    }

    fn snapshot_scans(
        &self,
        snapshot: Fresh,
        cancel: Arc<AtomicBool>,
    ) -> Option<Box<dyn SnapshotScans>> {
        self.cluster.snapshot_scans(snapshot, cancel)
    }

    fn has_same_results(
        &self,
        fragments: Vec<Bytes>,
        range: Span,
        changes: Vec<ChangedRow>,
    ) -> Task<bool> {
        let compared = spawn_blocking(move || has_same_results(&fragments, &range, &changes));
        async move { compared.await.unwrap_or(false) }.boxed_local()
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn wall_us(&self) -> u64 {
        u64::try_from(wall_us()).unwrap_or(0)
    }

    fn seen(&self) -> u64 {
        self.cluster.event_loop.clock().seen()
    }

    fn observe(&self, ts: u64) {
        self.cluster.event_loop.clock().learn(ts);
    }

    fn sleep_until(&self, deadline: Instant) -> Task<()> {
        tokio::time::sleep_until(deadline.into()).boxed_local()
    }

    fn rest(&self, duration: Duration) -> Task<()> {
        kernel_host::metronome::pause(duration).boxed_local()
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn scratch(&self) -> Scratch {
        self.scratch.clone()
    }

    fn spawn(&self, task: Task<()>) {
        spawn_local(task);
    }

    fn run_on_thread(&self, work: Box<dyn FnOnce() + Send>) {
        spawn_blocking(work);
    }
}

impl Cluster {
    async fn read_page(&self, far: Far, request: PageRequest) -> Result<Page> {
        let body = call::Body::SnapshotScan(SnapshotScan {
            group: request.group,
            ts: request.ts,
            from: request.from,
            point: request.to.is_none(),
            to: request.to.unwrap_or_default(),
            reverse: request.reverse,
            limit: request.limit,
            applied: far.applied,
            accepts_heads: request.accepts_heads,
            replaced_since: None,
        });
        let response = match far.node == self.config.node_id {
            true => self.replicas.answer(body).await?,
            false => {
                let response = self.peers.call(far.node, body, OnLoss::Retry);
                response.await.unwrap_or_else(|_| Err(gone()))?
            }
        };
        match response {
            answer::Body::Page(page) if page.keys.len() == page.values.len() => {
                self.version_heard
                    .set(self.version_heard.get().max(page.schema_version));
                Ok(Page {
                    rows: page.keys.into_iter().zip(page.values).collect(),
                    more: page.more,
                })
            }
            _ => Err(Error::internal(format!(
                "malformed page from node {}",
                far.node
            ))),
        }
    }
}

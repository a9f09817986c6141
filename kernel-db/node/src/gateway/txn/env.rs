//! The node as the environment of its transactions.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::FutureExt;

use super::super::Gateway;
use crate::NodeConfig;
use crate::clock::wall_us;
use crate::event_loop::Core;
use crate::peers::OnLoss;
use crate::protocol::{SnapshotScan, answer, call};
use kernel_base::error::{Error, Result};
use kernel_base::injected_bugs::Planted;
use kernel_base::scratch::Scratch;
use kernel_replication::gateway::{
    Config, Env, Far, Limits, Page, PageRequest, SnapshotScans, Source, Task, TxnManager, gone,
};
use kernel_replication::txn::messages::{Answer, Work};

/// Between two looks at a cancel flag.
const CANCEL_LOOK: Duration = Duration::from_millis(20);

struct NodeEnv {
    node: u64,
    gateway: Weak<Gateway>,
    core: Rc<Core>,
    scratch: Scratch,
}

/// Starts the transaction manager of a gateway that is being built.
pub(in super::super) fn start(
    gateway: &Weak<Gateway>,
    core: &Rc<Core>,
    config: &NodeConfig,
) -> Rc<TxnManager> {
    let env = NodeEnv {
        node: config.node_id,
        gateway: Weak::clone(gateway),
        core: Rc::clone(core),
        scratch: crate::disk::scratch::on_disk(config),
    };
    let config = Config {
        node: config.node_id,
        event_loop: core.index() as u8,
        partitions: core.placement().partitions(),
        groups: core.placement().groups(),
        run_limit_steps: config.run_limit_steps,
        write_set_bytes_max: config.write_set_bytes_max as usize,
        transaction_bytes_max: config.transaction_bytes_max,
        limits: Limits {
            rows: config.read_rows_max,
            bytes: config.result_bytes_max,
            locks: config.locks_max as usize,
        },
        planted: Planted::default(),
    };
    TxnManager::start(Rc::new(env), config)
}

impl NodeEnv {
    /// Fails if the node is stopping.
    fn with<T: 'static, F>(&self, work: impl FnOnce(Rc<Gateway>) -> F) -> Task<Result<T>>
    where
        F: Future<Output = Result<T>> + 'static,
    {
        match self.gateway.upgrade() {
            Some(gateway) => work(gateway).boxed_local(),
            None => std::future::ready(Err(gone())).boxed_local(),
        }
    }
}

impl Env for NodeEnv {
    fn call(&self, group: u32, work: Work) -> Task<Result<Answer>> {
        self.with(|gateway| gateway.transact(group, work))
    }

    fn send_at_once(&self, group: u32, work: Work) -> Option<Work> {
        if !self.leads(group) {
            return Some(work);
        }
        drop(self.core.submit_work(group, work, None));
        None
    }

    fn pause(&self, group: u32, error: &Error) -> Task<()> {
        let error = error.clone();
        let paused = self.with(|gateway| async move {
            gateway.pause(group, &error).await;
            Ok(())
        });
        paused.map(drop).boxed_local()
    }

    fn leads(&self, group: u32) -> bool {
        self.core.role(group).is_some_and(|role| role.open)
    }

    fn is_only_voter(&self, group: u32) -> bool {
        let topology = self.core.placement().topology();
        topology.voters(group) == [self.node] && topology.is_settled(group, self.node)
    }

    fn latest_ts(&self, group: u32, deadline: Instant) -> Task<Result<u64>> {
        self.with(|gateway| async move { gateway.newest(group, deadline.into()).await })
    }

    fn promise(&self, group: u32, ts: u64, deadline: Instant) -> Task<Result<Source>> {
        self.with(|gateway| async move { gateway.promise(group, ts, deadline.into()).await })
    }

    fn read_page(&self, far: Far, request: PageRequest) -> Task<Result<Page>> {
        self.with(|gateway| async move { gateway.read_page(far, request).await })
    }

    fn snapshot_scans(
        &self,
        ts: u64,
        sources: BTreeMap<u32, Source>,
        cancel: Arc<AtomicBool>,
    ) -> Option<Box<dyn SnapshotScans>> {
        self.gateway.upgrade()?.snapshot_scans(ts, sources, cancel)
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn wall_us(&self) -> u64 {
        u64::try_from(wall_us()).unwrap_or(0)
    }

    fn seen(&self) -> u64 {
        self.core.clock().seen()
    }

    fn observe(&self, ts: u64) {
        self.core.clock().learn(ts);
    }

    fn sleep_until(&self, deadline: Instant) -> Task<()> {
        tokio::time::sleep_until(deadline.into()).boxed_local()
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn scratch(&self) -> Scratch {
        self.scratch.clone()
    }

    fn spawn(&self, task: Task<()>) {
        tokio::task::spawn_local(task);
    }

    fn run_on_thread(&self, work: Box<dyn FnOnce() + Send>) {
        tokio::task::spawn_blocking(work);
    }
}

impl Gateway {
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
        });
        let response = match far.node == self.config.node_id {
            true => self.answer(body).await?,
            false => {
                let response = self.peers.call(far.node, body, OnLoss::Retry);
                response.await.unwrap_or_else(|_| Err(gone()))?
            }
        };
        match response {
            answer::Body::Page(page) if page.keys.len() == page.values.len() => {
                (self.version_heard).set(self.version_heard.get().max(page.schema_version));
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

/// Ends when the statement was cancelled.
pub(in super::super) async fn given_up(cancel: &AtomicBool) {
    while !cancel.load(Ordering::Relaxed) {
        tokio::time::sleep(CANCEL_LOOK).await;
    }
}

/// Ends when the statement is to be given up: by a cancel, or because its time is over.
pub(in super::super) async fn cancelled_by(cancel: &AtomicBool, deadline: tokio::time::Instant) {
    let _ = tokio::time::timeout_at(deadline, given_up(cancel)).await;
}

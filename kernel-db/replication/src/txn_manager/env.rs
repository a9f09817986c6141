//! What transactions need from their surroundings: messages, time, tasks, threads and randomness.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{Either, FutureExt, LocalBoxFuture, select};

use super::{Bounds, Far, Fresh, Page, PageRequest, SnapshotScans, Source, TxnManager};
use crate::partition::Now;
use crate::txn::LargeCommits;
use crate::txn::in_place::LocalLeader;
use crate::txn::messages::{Answer, ChangedRow, OverlayRequest, OverlayResponse, Span, Work};
use crate::txn::shipping::ShippedStatement;
use kernel_base::error::{Error, Result};
use kernel_base::scratch::{self, Scratch};

/// Between two checks of a cancel flag.
const CANCEL_CHECK: Duration = Duration::from_millis(20);

pub type Task<T> = LocalBoxFuture<'static, T>;

/// The event loop of a group's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host {
    pub node: u64,
    pub event_loop: usize,
}

/// A node implements this with its event loop and sockets, the simulator with its event queue.
/// All methods are called on one thread.
pub trait Env {
    /// Sends `work` to the leader of `group`, once and before this returns. An error for which
    /// [`super::is_routing`] holds means that the work was not done, or that it may be repeated.
    fn call(&self, group: u32, work: Work) -> Task<Result<Answer>>;
    /// Sends `work` without waiting for a response, if its leader is on this node; otherwise returns
    /// it. Destructors call this, so that another event loop of the node sees a lock released before
    /// the client hears of the release.
    fn send_at_once(&self, _group: u32, work: Work) -> Option<Work> {
        Some(work)
    }
    /// As `call`, for a statement that is to run at the leader of `group` on this node.
    fn ship(&self, group: u32, statement: Arc<dyn ShippedStatement>) -> Task<Result<Answer>>;
    /// As `call`, for a statement that the leader's node passes to [`super::Received`].
    fn forward(&self, group: u32, statement: Bytes) -> Task<Result<Bytes>>;
    /// Calls `visit` if the open leader of `group` is on the gateway's own event loop.
    fn with_leader(&self, group: u32, visit: &mut dyn FnMut(&mut dyn LocalLeader));

    /// A read of the local replica of `group` begins without a request.
    fn keep_for_reads(&self, _group: u32) {}

    /// A snapshot is about to be taken. It is open while the result or a clone of it exists.
    fn open_snapshot(&self) -> super::OpenSnapshot {
        None
    }

    /// As `open_snapshot`, for a reader that does not report its end.
    fn assume_open_snapshot(&self) {}

    /// The time as the leaders of this event loop count it.
    fn leader_time(&self) -> Now;

    /// False while a release of locks in `group` may be waiting for the loop's next turn.
    fn may_lock_in_place(&self, group: u32) -> bool;

    /// Where the leader of `group` is. None if that is unknown, or if its node serves no
    /// [`OverlayRequest`].
    fn host_of(&self, group: u32) -> Option<Host>;

    /// Passes the request to [`TxnManager::serve_overlays`] at `host`, before this returns.
    fn read_overlays(&self, host: Host, request: OverlayRequest) -> Task<Result<OverlayResponse>>;

    /// Counts runs of statements, for metrics.
    fn count_runs(&self, _runs: u64) {}
    /// After a routing error: notes the leader that it names, and waits a little.
    fn pause(&self, group: u32, error: &Error) -> Task<()>;
    /// True if the leader of `group` is on this node.
    fn leads(&self, group: u32) -> bool;
    /// True if this node is believed to be the only voter of `group`. The leader checks it.
    fn is_only_voter(&self, group: u32) -> bool;

    /// The latest commit timestamp of `group`.
    fn latest_ts(
        &self,
        group: u32,
        large: LargeCommits,
        branch: Option<u32>,
        deadline: Instant,
    ) -> Task<Result<u64>>;
    /// Makes the leader of `group` promise to commit nothing at or below `ts` any more.
    fn promise(
        &self,
        group: u32,
        ts: u64,
        large: LargeCommits,
        deadline: Instant,
    ) -> Task<Result<Source>>;
    /// Reads rows of a snapshot from the replica that promised it.
    fn read_page(&self, far: Far, request: PageRequest) -> Task<Result<Page>>;
    /// This node's replica of `group`, which may lag.
    fn local_replica(&self, _group: u32) -> Option<Arc<dyn kernel_storage::StateSnapshot>> {
        None
    }
    /// Pushdown for a thread that reads this snapshot. None: the thread fetches all rows.
    fn snapshot_scans(
        &self,
        _snapshot: Fresh,
        _cancel: Arc<AtomicBool>,
    ) -> Option<Box<dyn SnapshotScans>> {
        None
    }
    /// True if each fragment has the same result over the old rows of `changes` as over the new ones.
    fn has_same_results(
        &self,
        _fragments: Vec<Bytes>,
        _range: Span,
        _changes: Vec<ChangedRow>,
    ) -> Task<bool> {
        Box::pin(async { false })
    }

    fn now(&self) -> Instant;
    /// Microseconds since the epoch.
    fn wall_us(&self) -> u64;
    /// The highest timestamp that this node has seen. Every call carries it.
    fn seen(&self) -> u64;
    fn observe(&self, ts: u64);
    fn sleep_until(&self, deadline: Instant) -> Task<()>;
    /// The pause of a periodic task. It may end a little early or late, to share a wake-up.
    fn rest(&self, duration: Duration) -> Task<()> {
        self.sleep_until(self.now() + duration)
    }
    fn random(&self) -> u64;

    /// Temporary files for large transactions.
    fn scratch(&self) -> Scratch {
        scratch::in_memory()
    }

    fn spawn(&self, task: Task<()>);
    /// Runs `work` on a thread that may block.
    fn run_on_thread(&self, work: Box<dyn FnOnce() + Send>);
    /// Wraps a wait that only such a thread ends. The simulator blocks here to stay deterministic.
    fn await_thread<'a>(&self, wait: LocalBoxFuture<'a, ()>) -> LocalBoxFuture<'a, ()> {
        wait
    }
}

/// The output of `work`, or None if `limit` ends first.
pub(super) async fn before<T>(work: impl Future<Output = T>, limit: impl Future) -> Option<T> {
    match select(pin!(work), pin!(limit)).await {
        Either::Left((output, _)) => Some(output),
        Either::Right(_) => None,
    }
}

impl TxnManager {
    pub(super) fn now(&self) -> Instant {
        self.env.now()
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.env.spawn(task.boxed_local());
    }

    pub(super) async fn sleep(&self, duration: Duration) {
        self.env.sleep_until(self.now() + duration).await;
    }

    /// Sends `work` once, and ignores the response.
    pub(super) fn send(&self, group: u32, work: Work) {
        self.spawn(self.env.call(group, work).map(drop));
    }

    /// True if the statement was cancelled or its time is up.
    pub(super) fn is_over(&self, bounds: &Bounds) -> bool {
        bounds.cancel.load(Ordering::Relaxed) || self.now() >= bounds.end()
    }

    /// The result of `work`, or 57014 if the statement is over first.
    pub(super) async fn within<T>(
        &self,
        bounds: &Bounds,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let over = async {
            while !self.is_over(bounds) {
                let next = bounds.end().min(self.now() + CANCEL_CHECK);
                self.env.sleep_until(next).await;
            }
        };
        before(pin!(work), pin!(over))
            .await
            .unwrap_or_else(|| Err(Error::cancelled()))
    }
}

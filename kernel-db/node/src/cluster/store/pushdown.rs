//! Runs query fragments in the partitions of a [`ClusterStore`], here and on other nodes.
//!
//! Each partition has one slice in progress while the reader works on the previous one. Slices run
//! on a pool with one thread per processor, and never on an event loop. A slice is bounded in time,
//! so that concurrent scans take turns.

use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

use super::refused::Refused;
use super::{ClusterStore, Fetch, scan_pool};
use crate::protocol::{Page, RunSlice, SnapshotScan, call};
use kernel_base::branch::Branch;
use kernel_base::column_cache::TableCache;
use kernel_base::error::{Error, Result, caught};
use kernel_base::meter;
use kernel_base::pushdown::{Pace, Pushdown, Quota, Replica, Request, RowBatch, Slice, Slices};
use kernel_base::transaction::Slot;
use kernel_host::resources::statement::slice_meter;
use kernel_replication::partition::attached::with_chunks;
use kernel_replication::txn_manager::Source;
use kernel_replication::txn_manager::gone;
use kernel_sql::pushdown::{Input, Limits, run_slice};
use kernel_storage::{Reading, StateSnapshot, StateStore};

const SLICE_TIME: Duration = Duration::from_millis(100);
const SLICE_ROWS_MAX: u32 = 1 << 20;
/// The first slice of a small table costs less than handing it to another thread.
const INLINE_ROWS_MAX: u32 = 1024;
const GROWING_ROWS_FIRST: u32 = 128;
const GROWTH: u32 = 8;
/// The output of the slices of all partitions together, and the bounds for one of them.
const ROUND_BYTES: usize = 32 << 20;
const OUTPUT_BYTES_MIN: usize = 64 << 10;
const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// About what a row costs when its leader sends it.
const REMOTE_ROW_NANOS: u64 = 1000;
/// A follower learns of the last commit with the next heartbeat, and applies it a round later.
pub(super) const FOLLOWER_WAIT_MAX: Duration = Duration::from_millis(150);
const FOLLOWER_POLL: Duration = Duration::from_millis(1);

/// Queues a slice of a replica on this node.
pub(in crate::cluster) fn spawn_slice(
    state: Arc<dyn StateSnapshot>,
    slice: RunSlice,
    cancel: Arc<AtomicBool>,
) -> oneshot::Receiver<Result<Page>> {
    let (reply, response) = oneshot::channel();
    let meter = slice_meter(slice.account, Arc::clone(&cancel));
    scan_pool::submit(slice.account, move || {
        if !reply.is_closed() {
            let _ = reply.send(meter::run(Some(&meter), || {
                caught(|| run(state, slice, cancel))
            }));
        }
    });
    response
}

fn run(state: Arc<dyn StateSnapshot>, slice: RunSlice, cancel: Arc<AtomicBool>) -> Result<Page> {
    let scan = slice.scan.unwrap_or_default();
    let limits = Limits {
        rows: scan.limit.clamp(1, SLICE_ROWS_MAX) as usize,
        output_bytes: (slice.output_bytes as usize).min(OUTPUT_BYTES_MAX),
    };
    let replica = AtSnapshot {
        state,
        ts: scan.ts,
        refused: Refused::default(),
    };
    let branch = (!slice.branch.is_empty()).then(|| Branch::decode(slice.branch));
    let branch = branch
        .transpose()
        .map_err(|_| Error::internal("a slice names no branch"))?;
    let replica = replica.showing(branch);
    // Counted from the first rows on, so that a slow start does not use up the slice.
    let due = OnceCell::new();
    let input = Input {
        replica: &*replica,
        range: (&scan.from, &scan.to),
        is_due: &|| Instant::now() >= *due.get_or_init(|| Instant::now() + SLICE_TIME),
    };
    let done = run_slice(&slice.fragment, input, limits, cancel)?;
    Ok(Page {
        output: done.output,
        scanned: done.scanned,
        resume: done.resume,
        ..Page::default()
    })
}

#[derive(Clone)]
pub(super) struct AtSnapshot {
    pub state: Arc<dyn StateSnapshot>,
    pub ts: u64,
    pub refused: Refused,
}

impl Replica for AtSnapshot {
    fn read(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        self.refused.check(from)?;
        self.state.scan_batch(from, to, limit, self.ts, batch)
    }

    fn get(&self, key: &[u8], accepts_head: bool) -> Result<Option<Bytes>> {
        self.refused.check(key)?;
        let row = self.state.get_as(key, Reading::at(self.ts, accepts_head))?;
        Ok(row.map(|row| row.value))
    }

    fn cache(&self, table: u32) -> Result<Option<Box<dyn TableCache>>> {
        self.refused.check(&table.to_be_bytes())?;
        self.state.column_cache(table, self.ts)
    }

    fn cached_rows(&self, table: u32) -> u64 {
        self.state.cached_rows(table)
    }

    fn stored_bytes(&self, table: u32) -> u64 {
        self.state.stored_bytes(table)
    }

    fn pieces(&self, from: &Bytes, to: &Bytes) -> Result<Vec<Range<Bytes>>> {
        self.refused.check(from)?;
        super::pieces::of_range(&*self.state, self.ts, from.clone()..to.clone())
    }
}

enum Next {
    Inline(Arc<dyn StateSnapshot>),
    Running(oneshot::Receiver<Result<Page>>),
    End,
}

/// The slices of one partition, or of a piece of it. Dropping it abandons the slice in progress.
struct Partition {
    source: Source,
    /// The next slice, without its range.
    slice: RunSlice,
    scan: SnapshotScan,
    pace: Pace,
    next: Next,
    fetches: UnboundedSender<Fetch>,
    cancel: Arc<AtomicBool>,
    quota: Arc<Quota>,
    /// The rows of the last slice. They count when the reader asks for more, and so has needed them.
    uncharged: u64,
}

impl Partition {
    fn request(&self) -> RunSlice {
        RunSlice {
            scan: Some(self.scan.clone()),
            ..self.slice.clone()
        }
    }

    fn start_slice(&mut self) -> Result<()> {
        let cancel = Arc::clone(&self.cancel);
        self.next = match &self.source {
            Source::Here(state) if self.scan.limit <= INLINE_ROWS_MAX => {
                Next::Inline(Arc::clone(state))
            }
            Source::Here(state) => {
                Next::Running(spawn_slice(Arc::clone(state), self.request(), cancel))
            }
            Source::Node(far) => {
                self.scan.applied = far.applied;
                let (reply, response) = oneshot::channel();
                let (node, body) = (far.node, call::Body::RunSlice(self.request()));
                let fetch = Fetch {
                    node,
                    body,
                    cancel: Some(cancel),
                    reply,
                };
                self.fetches.send(fetch).map_err(|_| gone())?;
                Next::Running(response)
            }
        };
        Ok(())
    }
}

impl Slices for Partition {
    fn next(&mut self) -> Result<Option<Slice>> {
        self.quota.charge(std::mem::take(&mut self.uncharged))?;
        let page = match std::mem::replace(&mut self.next, Next::End) {
            Next::Inline(state) => run(state, self.request(), Arc::clone(&self.cancel))?,
            Next::Running(response) => response.blocking_recv().unwrap_or_else(|_| Err(gone()))?,
            Next::End => return Ok(None),
        };
        self.uncharged = page.scanned;
        if let Some(resume) = &page.resume {
            self.scan.from = resume.clone();
            self.scan.limit = match self.pace {
                Pace::Growing => (self.scan.limit * GROWTH).min(SLICE_ROWS_MAX),
                Pace::Whole | Pace::Large => SLICE_ROWS_MAX,
            };
            self.start_slice()?;
        }
        Ok(Some(Slice {
            output: page.output,
            scanned: page.scanned,
            resume: page.resume,
        }))
    }
}

impl Pushdown for ClusterStore {
    fn start(&mut self, request: Request) -> Result<Vec<Box<dyn Slices>>> {
        self.refused.check(&request.from)?;
        if let Some(branch) = self.branch {
            self.refused
                .check(&branch.users_lane().key(&request.from))?;
        }
        self.check_cancel()?;
        let mut groups = self.groups_of(request.slot);
        groups.retain(|group| !request.except.contains(group));
        let scans = self.scans_of(&groups, request.from.clone()..request.to.clone())?;
        let output_bytes =
            (ROUND_BYTES / scans.len().max(1)).clamp(OUTPUT_BYTES_MIN, OUTPUT_BYTES_MAX);
        let start = |(group, range): (u32, Range<Bytes>)| {
            let mut partition = Partition {
                source: self.source(group)?,
                slice: RunSlice {
                    scan: None,
                    branch: self
                        .branch
                        .map_or_else(Bytes::new, |own| own.encode_to_vec().into()),
                    account: meter::current().map_or(0, |meter| meter.account()),
                    fragment: request.fragment.clone(),
                    output_bytes: output_bytes as u32,
                },
                scan: SnapshotScan {
                    group,
                    ts: self.ts,
                    from: range.start,
                    to: range.end,
                    limit: match request.pace {
                        Pace::Growing => GROWING_ROWS_FIRST,
                        Pace::Whole => INLINE_ROWS_MAX,
                        Pace::Large => SLICE_ROWS_MAX,
                    },
                    ..SnapshotScan::default()
                },
                pace: request.pace,
                next: Next::End,
                fetches: self.fetches.clone(),
                cancel: Arc::clone(&self.cancel),
                quota: Arc::clone(&self.quota),
                uncharged: 0,
            };
            partition.start_slice()?;
            Ok(Box::new(partition) as Box<dyn Slices>)
        };
        scans.into_iter().map(start).collect()
    }

    fn replicas(&mut self, slot: Option<Slot>) -> Vec<(u32, Option<Arc<dyn Replica>>)> {
        let replica = |group: u32| -> Option<Arc<dyn Replica>> {
            let (state, ts) = (self.state_here(group)?, self.ts);
            let refused = self.refused.clone();
            Some(AtSnapshot { state, ts, refused }.showing(self.branch))
        };
        let groups = self.groups_of(slot).into_iter();
        groups.map(|group| (group, replica(group))).collect()
    }

    fn await_replicas(&mut self, rows: u64) {
        let lagging = || {
            let groups = self.followers.keys();
            groups
                .filter(|group| self.state_here(**group).is_none())
                .count() as u64
        };
        let share = rows / self.sources.len().max(1) as u64;
        let waited = wait_for_followers(share, self.follower_wait_left, &lagging);
        self.follower_wait_left = self.follower_wait_left.saturating_sub(waited);
    }

    fn enter_branch(&mut self, branch: Branch) {
        self.branch = Some(branch);
    }

    fn quota(&mut self) -> Arc<Quota> {
        Arc::clone(&self.quota)
    }
}

impl ClusterStore {
    /// One scan of `range` for each group. A lone group gets several if this node has a replica,
    /// whose keys show where to cut.
    fn scans_of(&self, groups: &[u32], range: Range<Bytes>) -> Result<Vec<(u32, Range<Bytes>)>> {
        if let [group] = *groups
            && let Some(state) = self.state_here(group)
        {
            let pieces = super::pieces::of_range(&*state, self.ts, range)?;
            return Ok(pieces.into_iter().map(|piece| (group, piece)).collect());
        }
        Ok(groups.iter().map(|group| (*group, range.clone())).collect())
    }

    fn groups_of(&self, slot: Option<Slot>) -> Vec<u32> {
        match slot {
            Some(slot) => vec![self.group_of(slot)],
            None => self.sources.keys().copied().collect(),
        }
    }

    /// A follower has the snapshot once it has applied all that the leader had when it promised it.
    pub(in crate::cluster) fn state_here(&self, group: u32) -> Option<Arc<dyn StateSnapshot>> {
        match self.sources.get(&group)? {
            Source::Here(state) => Some(Arc::clone(state)),
            Source::Node(far) => {
                let follower = self.followers.get(&group)?;
                let has_snapshot = far.applied > 0 && follower.meta().applied_index >= far.applied;
                has_snapshot.then(|| with_chunks(follower.clone(), self.ts).ok())?
            }
        }
    }
}

/// Waits until no follower lags, or for as long as it would take to fetch `rows` rows for each one
/// that does. Returns the time that it has waited.
fn wait_for_followers(rows: u64, most: Duration, lagging: &dyn Fn() -> u64) -> Duration {
    let started = Instant::now();
    let patience = || Duration::from_nanos(rows.saturating_mul(lagging() * REMOTE_ROW_NANOS));
    while started.elapsed() + FOLLOWER_POLL < patience().min(most) {
        std::thread::sleep(FOLLOWER_POLL);
    }
    started.elapsed()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// How often the followers are checked, if one lags for the first `lag` checks.
    fn checks(rows: u64, most: Duration, lag: u32) -> u32 {
        let count = Cell::new(0);
        wait_for_followers(rows, most, &|| {
            (count.replace(count.get() + 1) < lag).into()
        });
        count.get()
    }

    #[test]
    fn a_scan_waits_for_a_follower_only_while_that_is_cheaper_than_fetching_its_rows() {
        let (large, hour) = (1 << 40, Duration::from_secs(3600));
        assert_eq!(checks(large, hour, 0), 1);
        assert_eq!(checks(large, hour, 5), 6);
        assert_eq!(checks(500, hour, u32::MAX), 1);
        assert!(checks(10_000, hour, u32::MAX) <= 10);
        assert!(checks(large, 10 * FOLLOWER_POLL, u32::MAX) <= 10);
    }
}

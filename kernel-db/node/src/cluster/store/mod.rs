//! The rows of all partitions at one timestamp, as the row executor reads them from a blocking thread.
//!
//! A partition whose leader is here is read from its store; another one is read by pages, fetched
//! by the event loop. A range without a known slot is merged from all partitions in key order; what
//! was read ahead is kept for the next piece of the same range. Rows are bounded, what is read
//! ahead in bytes too, and a cancel is seen at every read. It cannot write. Scans by primary key
//! usually bypass all this, and run inside the partitions (`pushdown.rs`).

mod branch;
mod fetch;
mod merge;
mod partition;
mod pieces;
mod present;
mod pushdown;
mod refused;
mod replaced;
mod scan_pool;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

use super::Cluster;
use crate::protocol::{Page, SnapshotScan, call};
use kernel_base::branch::Branch;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::pushdown::{Pushdown, Quota};
use kernel_base::scratch::{Scratch, ScratchFile};
use kernel_base::transaction::{Property, Purpose, SlotKey, Store, StoreMode};
use kernel_host::State;
use kernel_host::peers::placement::Placement;
use kernel_replication::partition::{Scan, Slot};
use kernel_replication::txn_manager::gone;
use kernel_replication::txn_manager::{Far, Fresh, OpenSnapshot, Source, rest};
use kernel_sql::exec::rows_within;
use kernel_sql::schema::stored_version;
use kernel_storage::Reading;
use merge::Merge;
use partition::OnePartition;
pub(super) use pushdown::spawn_slice;
pub(super) use replaced::replaced_keys;

/// The bytes that are read ahead, for one partition's range or of prefetched pages.
const READ_AHEAD_BYTES: usize = 4 << 20;
/// Prefetched pages that are requested at once.
const FETCHES_AT_ONCE: usize = 64;
/// Prefetched pages that are kept until they are read.
const PREFETCHED_MAX: usize = 4096;
/// After so many lookups at other nodes, a read turns to the followers on this one.
const REMOTE_LOOKUPS_MAX: u64 = 10_000;
/// How often the cancel flag is checked while another node runs a slice.
const CANCEL_INTERVAL: Duration = Duration::from_millis(20);

type Row = (Bytes, Bytes);

/// A page wanted from another node.
pub(super) struct Fetch {
    node: u64,
    body: call::Body,
    /// Present if the other node can stop the work.
    cancel: Option<Arc<AtomicBool>>,
    reply: oneshot::Sender<Result<Page>>,
}

/// Identifies a request: timestamp, group, range, direction, limit and whether it accepts heads.
/// A point read has no limit.
type Request = (u64, u32, Bytes, Bytes, bool, u32, bool);

fn request_of(scan: &SnapshotScan) -> Request {
    let (from, to) = (scan.from.clone(), scan.to.clone());
    (
        scan.ts,
        scan.group,
        from,
        to,
        scan.reverse,
        scan.limit,
        scan.accepts_heads,
    )
}

/// See the module's documentation.
pub struct ClusterStore {
    ts: u64,
    placement: Placement,
    /// The number of partitions at `ts`, if it was not today's.
    partitions: Option<u32>,
    sources: BTreeMap<u32, Source>,
    fetches: UnboundedSender<Fetch>,
    cancel: Arc<AtomicBool>,
    quota: Arc<Quota>,
    /// The replicas on this node of the groups that other nodes serve.
    followers: BTreeMap<u32, Arc<State>>,
    /// How long scans may still wait for them, in all.
    follower_wait_left: Duration,
    scratch: Option<Scratch>,
    kept: VecDeque<Merge>,
    prefetched: BTreeMap<Request, Page>,
    refused: refused::Refused,
    /// Only for a statement that has chosen an earlier time.
    present: Option<present::Present>,
    /// As `Pushdown::enter_branch`.
    branch: Option<Branch>,
    /// The sources and the read-ahead of the base that was read last.
    base: Option<(Branch, BTreeMap<u32, Source>, VecDeque<Merge>)>,
    accepts_heads: bool,
    /// See [`Self::briefly`].
    is_brief: bool,
    pub open: OpenSnapshot,
}

impl ClusterStore {
    pub(super) fn new(
        ts: u64,
        placement: Placement,
        sources: BTreeMap<u32, Source>,
        fetches: UnboundedSender<Fetch>,
        cancel: Arc<AtomicBool>,
        rows_max: u64,
    ) -> Self {
        Self {
            ts,
            placement,
            partitions: None,
            sources,
            fetches,
            cancel,
            quota: Arc::new(Quota::new(rows_max)),
            followers: BTreeMap::new(),
            follower_wait_left: pushdown::FOLLOWER_WAIT_MAX,
            scratch: None,
            kept: VecDeque::new(),
            prefetched: BTreeMap::new(),
            refused: refused::Refused::default(),
            present: None,
            branch: None,
            base: None,
            accepts_heads: false,
            is_brief: false,
            open: None,
        }
    }

    /// Lets sorts and joins spill to these files.
    pub fn with_scratch(mut self, scratch: Scratch) -> Self {
        self.scratch = Some(scratch);
        self
    }

    /// From now on reads only the replicas that have promised the snapshot.
    pub fn avoid_followers(&mut self) {
        self.followers.clear();
    }

    /// For a time before a repartitioning.
    pub fn route_among(&mut self, partitions: u32) {
        self.partitions = Some(partitions);
    }

    fn group_of(&self, slot: Slot) -> u32 {
        let earlier = self.partitions.map(|own| u32::from(slot) % own + 1);
        earlier.unwrap_or_else(|| self.placement.group_of(slot))
    }

    pub fn has_remote_sources(&self) -> bool {
        let mut sources = self.sources.values();
        sources.any(|source| matches!(source, Source::Node(_)))
    }

    /// For an event loop: in `run`, a read fails with `Restart::TooLong` if it needs much of the
    /// history or a temporary file. The store must have no remote sources.
    pub fn briefly<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        self.is_brief = true;
        let result = run(self);
        self.is_brief = false;
        self.quota.return_to(0);
        result
    }

    /// From now on reads what is newest, which is no snapshot.
    pub fn read_newest(&mut self) {
        self.ts = u64::MAX;
        self.kept.clear();
    }

    /// Reads of these tables are refused: 0A000.
    pub fn refuse(&mut self, tables: BTreeSet<u32>) {
        self.refused.without_history = Some(Arc::new(tables));
    }

    /// The newest schema version that any of `groups` had at the time that is read.
    pub fn schema_version(&mut self, groups: &[u32]) -> Result<u64> {
        let mut newest = 0;
        for &group in groups {
            newest = newest.max(stored_version(&mut self.only(group))?);
        }
        Ok(newest)
    }

    /// This partition alone.
    pub fn only(&mut self, group: u32) -> OnePartition<'_> {
        OnePartition { store: self, group }
    }

    fn reading(&self) -> Reading {
        Reading::at(self.ts, self.accepts_heads).brief(self.is_brief)
    }

    fn point(&mut self, group: u32, key: &[u8]) -> Result<Option<Bytes>> {
        self.check_cancel()?;
        let found = match self.source(group)? {
            Source::Here(state) if self.is_brief => Some(
                state
                    .get_near(key, self.ts)?
                    .ok_or_else(needs_thread)?
                    .value,
            ),
            Source::Here(state) => state.get_as(key, self.reading())?.map(|v| v.value),
            Source::Node(far) => {
                let scan = SnapshotScan {
                    group,
                    ts: self.ts,
                    from: Bytes::copy_from_slice(key),
                    point: true,
                    accepts_heads: self.accepts_heads,
                    applied: far.applied,
                    ..SnapshotScan::default()
                };
                self.fetch(far.node, scan)?.values.into_iter().next()
            }
        };
        self.quota.charge(found.is_some().into())?;
        Ok(found)
    }

    /// Up to `limit` rows of one partition; fewer only at the end of the range.
    fn range(&mut self, group: u32, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        self.check_cancel()?;
        let before = out.len();
        match self.source(group)? {
            Source::Here(state) => {
                let mut rows = Vec::new();
                state.scan_as(scan, self.reading(), &mut rows)?;
                out.extend(rows.into_iter().map(|(key, row)| (key, row.value)));
            }
            Source::Node(far) => self.remote_range(far, group, scan, out)?,
        }
        self.quota.charge((out.len() - before) as u64)
    }

    fn remote_range(
        &mut self,
        far: Far,
        group: u32,
        scan: Scan<'_>,
        out: &mut Vec<Row>,
    ) -> Result<()> {
        let mut from = Bytes::copy_from_slice(scan.from);
        let mut to = Bytes::copy_from_slice(scan.to);
        let mut left = scan.limit;
        while left > 0 {
            let ask = SnapshotScan {
                group,
                ts: self.ts,
                from: from.clone(),
                to: to.clone(),
                reverse: scan.reverse,
                limit: u32::try_from(left).unwrap_or(u32::MAX),
                point: false,
                accepts_heads: self.accepts_heads,
                applied: far.applied,
                replaced_since: None,
            };
            let page = self.fetch(far.node, ask)?;
            if page.keys.len() != page.values.len() || page.keys.len() > left {
                return Err(Error::internal(format!(
                    "malformed page from node {}",
                    far.node
                )));
            }
            left -= page.keys.len();
            let last = page.keys.last().cloned();
            out.extend(page.keys.into_iter().zip(page.values));
            let (true, Some(last)) = (page.more, last) else {
                return Ok(());
            };
            (from, to) = rest(&from, &to, &last, scan.reverse);
        }
        Ok(())
    }

    fn source(&self, group: u32) -> Result<Source> {
        let is_snapshot = self.ts != u64::MAX && self.present.is_none();
        if is_snapshot
            && self.quota.remote_lookups() > REMOTE_LOOKUPS_MAX
            && let Some(state) = self.state_here(group)
        {
            return Ok(Source::Here(state));
        }
        self.sources.get(&group).cloned().ok_or_else(|| {
            Error::internal(format!("partition {} is not part of this read", group - 1))
        })
    }

    fn fetch(&mut self, node: u64, scan: SnapshotScan) -> Result<Page> {
        if let Some(page) = self.prefetched.remove(&request_of(&scan)) {
            return Ok(page);
        }
        let answer = self.request(node, scan)?;
        answer.blocking_recv().unwrap_or_else(|_| Err(gone()))
    }

    fn request(&self, node: u64, scan: SnapshotScan) -> Result<oneshot::Receiver<Result<Page>>> {
        let (reply, answer) = oneshot::channel();
        self.quota.count_remote_lookups(1);
        let (body, cancel) = (call::Body::SnapshotScan(scan), None);
        let sent = self.fetches.send(Fetch {
            node,
            body,
            cancel,
            reply,
        });
        sent.map(|()| answer).map_err(|_| gone())
    }

    /// Fetches the pages that other nodes hold side by side, until enough bytes are waiting.
    fn fetch_ahead(&mut self, scans: Vec<SnapshotScan>) -> Result<()> {
        let bytes_of = |page: &Page| page.values.iter().map(Bytes::len).sum::<usize>();
        let mut bytes: usize = self.prefetched.values().map(bytes_of).sum();
        if bytes > READ_AHEAD_BYTES || self.prefetched.len() + scans.len() > PREFETCHED_MAX {
            self.prefetched.clear();
            bytes = 0;
        }
        let is_far = |scan: SnapshotScan| match self.source(scan.group).ok()? {
            Source::Node(far) => {
                let (ts, applied) = (self.ts, far.applied);
                Some((
                    far.node,
                    SnapshotScan {
                        ts,
                        applied,
                        accepts_heads: self.accepts_heads,
                        ..scan
                    },
                ))
            }
            Source::Here(_) => None,
        };
        let mut far: Vec<_> = scans
            .into_iter()
            .filter_map(is_far)
            .take(PREFETCHED_MAX)
            .collect();
        // The first window is small, because nothing is known of the size of the rows.
        let mut window = FETCHES_AT_ONCE / 8;
        while !far.is_empty() && bytes <= READ_AHEAD_BYTES {
            self.check_cancel()?;
            let mut answers = Vec::with_capacity(window);
            for (node, scan) in far.drain(..window.min(far.len())) {
                answers.push((request_of(&scan), self.request(node, scan)?));
            }
            for (request, answer) in answers {
                let page = answer.blocking_recv().unwrap_or_else(|_| Err(gone()))?;
                bytes += bytes_of(&page);
                self.prefetched.insert(request, page);
            }
            window = FETCHES_AT_ONCE;
        }
        Ok(())
    }

    fn check_cancel(&self) -> Result<()> {
        if self.cancel.load(Ordering::Relaxed) {
            return Err(Error::cancelled());
        }
        Ok(())
    }
}

fn needs_thread() -> Error {
    Error::restart(Restart::TooLong, "the read needs a thread")
}

impl Store for ClusterStore {
    fn pushdown(&mut self) -> Option<&mut dyn Pushdown> {
        (self.ts != u64::MAX && !self.is_brief && !self.reads_moved_rows()).then_some(self)
    }

    fn set(&mut self, mode: StoreMode) {
        if let StoreMode::AcceptHeads(accepts) = mode {
            self.accepts_heads = accepts;
        }
    }

    fn get_for(
        &mut self,
        purpose: Purpose,
        key: &[u8],
        slot: Option<Slot>,
    ) -> Result<Option<Bytes>> {
        match purpose {
            Purpose::Base(branch) => self.in_base(branch, |base| base.get(key, slot)),
            _ => self.get(key, slot),
        }
    }

    fn scan_for(
        &mut self,
        purpose: Purpose,
        scan: Scan<'_>,
        out: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        match purpose {
            Purpose::Base(branch) => self.in_base(branch, |base| base.scan(scan, out)),
            _ => self.scan(scan, out),
        }
    }

    fn has(&self, property: Property<'_>) -> bool {
        match property {
            Property::IsPast => self
                .present
                .as_ref()
                .is_some_and(|present| !present.is_active),
            Property::Prefetches => self.ts != u64::MAX && self.has_remote_sources(),
            _ => property.default_for(self.kind()),
        }
    }

    fn switch_time(&mut self) -> Result<()> {
        if self.is_brief {
            return Err(needs_thread());
        }
        self.exchange_snapshots()
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        if self.is_brief {
            return Err(needs_thread());
        }
        self.scratch.as_ref().map(|create| create()).transpose()
    }

    fn announce(&mut self, purpose: Purpose, keys: &[SlotKey], ranges: &[Scan<'_>]) -> Result<()> {
        if purpose == Purpose::Write {
            return Ok(());
        }
        let mut scans = Vec::with_capacity(keys.len() + ranges.len());
        for (key, slot) in keys {
            self.refused.check(key)?;
            scans.extend(slot.map(|slot| SnapshotScan {
                group: self.group_of(slot),
                from: key.clone(),
                point: true,
                ..SnapshotScan::default()
            }));
        }
        for scan in ranges {
            self.refused.check(scan.from)?;
            let only = scan.slot.map(|slot| self.group_of(slot));
            let groups = self
                .sources
                .keys()
                .filter(|g| only.is_none_or(|only| only == **g));
            scans.extend(groups.map(|group| SnapshotScan {
                group: *group,
                from: Bytes::copy_from_slice(scan.from),
                to: Bytes::copy_from_slice(scan.to),
                reverse: scan.reverse,
                limit: u32::try_from(scan.limit).unwrap_or(u32::MAX),
                ..SnapshotScan::default()
            }));
        }
        self.fetch_ahead(scans)
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.refused.check(key)?;
        let moved = self.key_of_today(key)?;
        let (key, slot) = moved.as_deref().map_or((key, slot), |key| (key, None));
        if let Some(slot) = slot {
            return self.point(self.group_of(slot), key);
        }
        let groups: Vec<u32> = self.sources.keys().copied().collect();
        for group in groups {
            if let Some(value) = self.point(group, key)? {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        self.refused.check(scan.from)?;
        if let Some(from) = self.key_of_today(scan.from)? {
            return self.scan_moved(&from, scan, out);
        }
        let only = match scan.slot {
            Some(slot) => Some(self.group_of(slot)),
            None if self.sources.len() == 1 => self.sources.keys().next().copied(),
            None => None,
        };
        match only {
            Some(group) => self.range(group, scan, out),
            None => self.merged(scan, out),
        }
    }
}

impl Cluster {
    /// As [`Self::store_for_reads`], for a fresh snapshot.
    pub fn store_of(&self, snapshot: Fresh, cancel: Arc<AtomicBool>) -> ClusterStore {
        let mut store = self.store_for_reads(snapshot.ts, snapshot.sources, cancel);
        store.open = snapshot.open;
        store
    }

    /// The snapshot at `ts`, with the limits of a user's query.
    pub fn store_for_reads(
        &self,
        ts: u64,
        sources: BTreeMap<u32, Source>,
        cancel: Arc<AtomicBool>,
    ) -> ClusterStore {
        let (placement, fetches) = (self.placement.clone(), self.fetches.clone());
        let rows_max = self.config.read_rows_max;
        let mut store = ClusterStore::new(ts, placement, sources, fetches, cancel, rows_max);
        self.add_followers(&mut store);
        store.with_scratch(kernel_host::disk::scratch::for_reads(&self.config))
    }

    /// Lets `store` turn to this node's replicas of the groups that other nodes serve.
    pub fn add_followers(&self, store: &mut ClusterStore) {
        for (group, source) in &store.sources {
            if matches!(source, Source::Node(_)) {
                let follower = self.event_loop.store(*group);
                store.followers.extend(follower.map(|own| (*group, own)));
            }
        }
    }
}

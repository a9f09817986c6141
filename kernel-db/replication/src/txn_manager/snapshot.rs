//! Snapshots over several partitions: their timestamp, and where their rows are read.
//!
//! A leader on this event loop gives its timestamp and its promise in place, unless it must wait.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use futures::future::{Either, LocalBoxFuture, ready, try_join_all};

use super::known::{Range, Snapshot, View};
use super::store::Row;
use super::{TxnManager, unexpected};
use crate::txn::LargeCommits;
use kernel_base::branch::Branch;
use kernel_base::error::Result;
use kernel_base::pushdown::Pushdown;
use kernel_storage::StateSnapshot;

/// Where one partition is read.
#[derive(Clone)]
pub enum Source {
    Here(Arc<dyn StateSnapshot>),
    Node(Far),
}

/// A replica of another node, or a local one that is not read on the event loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Far {
    pub node: u64,
    /// The last entry that it had applied when it promised the snapshot.
    pub applied: u64,
}

/// Rows of one partition at a timestamp.
#[derive(Clone, Debug, Default)]
pub struct PageRequest {
    pub group: u32,
    pub ts: u64,
    pub from: Bytes,
    /// Exclusive. None: the one key `from`.
    pub to: Option<Bytes>,
    pub reverse: bool,
    pub limit: u32,
    /// A large row may come as its head.
    pub accepts_heads: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Page {
    pub rows: Vec<Row>,
    /// The page is shorter than requested although the range goes on.
    pub more: bool,
}

/// Runs the scans of one statement inside the partitions, at its snapshot. Its methods block.
pub trait SnapshotScans: Pushdown + Send {
    /// This node's replica of `group`, if it has the snapshot by now.
    fn local_state(&self, group: u32) -> Option<Arc<dyn StateSnapshot>>;
    /// Called after the statement's last scan.
    fn finish(&mut self) -> Result<()>;
}

/// A snapshot's timestamp. While it exists, the cluster retains the versions that the snapshot sees.
pub type OpenSnapshot = Option<Arc<AtomicU64>>;

/// A timestamp that includes everything acknowledged, and where each group is read at it.
#[derive(Clone)]
pub struct Fresh {
    pub ts: u64,
    pub sources: BTreeMap<u32, Source>,
    pub open: OpenSnapshot,
}

impl TxnManager {
    /// A timestamp that includes everything acknowledged in `groups`.
    pub fn fresh_ts<'a>(
        &'a self,
        groups: &'a [u32],
        deadline: Instant,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        self.env.assume_open_snapshot();
        Box::pin(self.latest(groups, LargeCommits::Await, None, deadline))
    }

    /// Where each of `groups` can be read at `ts`.
    pub fn promised<'a>(
        &'a self,
        groups: &'a [u32],
        ts: u64,
        deadline: Instant,
    ) -> LocalBoxFuture<'a, Result<BTreeMap<u32, Source>>> {
        self.env.assume_open_snapshot();
        Box::pin(self.promises(groups, ts, LargeCommits::Await, deadline))
    }

    /// `branch` is as [`super::Bounds::branch`].
    pub fn fresh<'a>(
        &'a self,
        groups: &'a [u32],
        large: LargeCommits,
        branch: Option<u32>,
        deadline: Instant,
    ) -> LocalBoxFuture<'a, Result<Fresh>> {
        Box::pin(async move {
            let open = self.env.open_snapshot();
            let ts = self.latest(groups, large, branch, deadline).await?;
            if let Some(open) = &open {
                open.store(ts, Ordering::Relaxed);
            }
            let sources = self.promises(groups, ts, large, deadline).await?;
            Ok(Fresh { ts, sources, open })
        })
    }

    async fn latest(
        &self,
        groups: &[u32],
        large: LargeCommits,
        branch: Option<u32>,
        deadline: Instant,
    ) -> Result<u64> {
        let now = self.env.leader_time();
        let latest = |group: &u32| {
            let latest = self.at_leader(*group, |leader| leader.latest_ts(now, large, branch));
            match latest.flatten() {
                Some(latest) => {
                    self.env.keep_for_reads(*group);
                    Either::Left(ready(Ok(latest)))
                }
                None => Either::Right(self.env.latest_ts(*group, large, branch, deadline)),
            }
        };
        let all = try_join_all(groups.iter().map(latest)).await?;
        // Causality: the read follows what this node has seen, and precedes what it does next.
        let ts = all.into_iter().fold(self.env.seen(), u64::max);
        self.env.observe(ts);
        Ok(ts)
    }

    async fn promises(
        &self,
        groups: &[u32],
        ts: u64,
        large: LargeCommits,
        deadline: Instant,
    ) -> Result<BTreeMap<u32, Source>> {
        let promise = |group: &u32| {
            let state = self.at_leader(*group, |leader| leader.promise(ts, large));
            match state.flatten() {
                Some(state) => {
                    self.env.observe(ts);
                    self.env.keep_for_reads(*group);
                    Either::Left(ready(Ok(Source::Here(state))))
                }
                None => Either::Right(self.env.promise(*group, ts, large, deadline)),
            }
        };
        let all = try_join_all(groups.iter().map(promise)).await?;
        Ok(groups.iter().copied().zip(all).collect())
    }

    /// A fresh snapshot with the rules of READ COMMITTED.
    pub(super) fn snapshot<'a>(
        &'a self,
        groups: &'a [u32],
        large: LargeCommits,
        branch: Option<u32>,
        deadline: Instant,
    ) -> LocalBoxFuture<'a, Result<Snapshot>> {
        Box::pin(async move {
            let Fresh { ts, sources, open } = self.fresh(groups, large, branch, deadline).await?;
            Ok(Snapshot {
                ts,
                taken_us: self.env.wall_us().max(ts),
                sources: Arc::new(sources),
                open,
                first_updater_wins: false,
                validated: false,
            })
        })
    }

    pub(super) async fn snapshot_range(
        &self,
        (far, ts): (Far, u64),
        range: &Range,
        limit: usize,
        accepts_heads: bool,
    ) -> Result<Vec<Row>> {
        let (mut from, mut to) = (range.from.clone(), range.to.clone());
        let mut rows: Vec<Row> = Vec::new();
        loop {
            let left = limit - rows.len();
            let request = PageRequest {
                group: range.group,
                ts,
                from: from.clone(),
                to: Some(to.clone()),
                reverse: range.reverse,
                limit: u32::try_from(left).unwrap_or(u32::MAX),
                accepts_heads,
            };
            let page = self.env.read_page(far, request).await?;
            if page.rows.len() > left {
                return Err(unexpected(range.group));
            }
            rows.extend(page.rows);
            match rows.last().filter(|_| page.more && rows.len() < limit) {
                Some((last, _)) => (from, to) = rest(&from, &to, last, range.reverse),
                None => return Ok(rows),
            }
        }
    }

    /// Returns `stamp`, unless a bug is injected.
    pub(super) async fn base_stamp(
        &self,
        stamp: u64,
        group: u32,
        deadline: Instant,
    ) -> Result<u64> {
        if self
            .config
            .injected
            .is(kernel_base::injected_bugs::InjectedBug::BaseFollowsTrunk)
        {
            return self.fresh_ts(&[group], deadline).await;
        }
        Ok(stamp)
    }

    /// The replicas on this node that have the base, and else the leader of `wanted`.
    pub(super) async fn base_sources(
        &self,
        branch: Branch,
        wanted: u32,
        deadline: Instant,
    ) -> Result<Vec<((u64, u32), Source)>> {
        let mut sources = Vec::new();
        for group in 1..=branch.partitions {
            let local = self.env.local_replica(group);
            if let Some(state) = local.filter(|state| has_base(&**state, branch, group)) {
                sources.push(((branch.stamp, group), Source::Here(state)));
            } else if group == wanted {
                let promised = self
                    .env
                    .promise(group, branch.stamp, LargeCommits::Await, deadline);
                sources.push(((branch.stamp, group), promised.await?));
            }
        }
        Ok(sources)
    }
}

/// True if a replica of `group` has the branch's marker, which was written after the whole base.
pub fn has_base(state: &dyn StateSnapshot, branch: Branch, group: u32) -> bool {
    let marker = state
        .get(&branch.marker((group - 1) as u16).0)
        .ok()
        .flatten();
    marker.is_some_and(|marker| branch.check_marker(Some(&marker.value)).is_ok())
}

impl View {
    /// The other node that serves `group`, and the timestamp.
    pub(super) fn far(&self, group: u32) -> Result<(Far, u64)> {
        if let Self::Snapshot(at) = self
            && let Some(Source::Node(far)) = at.sources.get(&group)
        {
            return Ok((*far, at.ts));
        }
        Err(unexpected(group))
    }
}

/// What is left of a range after `last`.
pub fn rest(from: &Bytes, to: &Bytes, last: &Bytes, reverse: bool) -> (Bytes, Bytes) {
    match reverse {
        true => (from.clone(), last.clone()),
        false => ([&last[..], &[0]].concat().into(), to.clone()),
    }
}

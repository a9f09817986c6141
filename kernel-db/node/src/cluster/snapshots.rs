//! Chooses and checks the timestamp of a read over several partitions.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::time::Instant;

use super::kept::{Caches, Kept};
use super::{Cluster, ClusterStore};
use kernel_base::error::{Error, Result};
use kernel_host::clock::wall_us;
use kernel_replication::txn_manager::{Source, TxnManager};
use kernel_sql::settings::{AS_OF_HINT, Moment};

/// Snapshots of the cluster, at the present time or an earlier one.
pub struct Snapshots {
    pub(super) cluster: Rc<Cluster>,
    pub(super) txns: Rc<TxnManager>,
    pub(super) caches: Caches,
}

impl Snapshots {
    pub fn new(cluster: &Rc<Cluster>, txns: &Rc<TxnManager>) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            txns: Rc::clone(txns),
            caches: Caches::default(),
        })
    }

    /// The timestamp to read at: `past` if it can be read, and without it a fresh one.
    pub async fn read_ts(
        &self,
        past: Option<u64>,
        groups: &[u32],
        wall_us: i64,
        deadline: Instant,
    ) -> Result<u64> {
        match past {
            None => self.newest_of(groups, deadline).await,
            Some(ts) => self.check_past(ts, wall_us, deadline).await.map(|()| ts),
        }
    }

    /// A timestamp fresh in all of `groups`.
    pub async fn newest_of(&self, groups: &[u32], deadline: Instant) -> Result<u64> {
        self.txns.fresh_ts(groups, deadline.into_std()).await
    }

    /// A stamp that includes everything acknowledged so far, and nothing that is committed after this. As late as the clock: the last
    /// commit of a quiet cluster is out of the history window some day.
    pub async fn fresh_stamp(&self, deadline: Instant) -> Result<u64> {
        let groups: Vec<u32> = self.cluster.placement.partition_groups().collect();
        let newest = self.newest_of(&groups, deadline).await?;
        let ts = newest.max(u64::try_from(wall_us()).unwrap_or(0));
        self.promised(&groups, ts, deadline).await?;
        Ok(ts)
    }

    /// The stamp of a moment that can be read, and its entry if the cluster keeps it. Within the
    /// history window a stamp may come without its entry.
    pub async fn resolve(
        &self,
        moment: &Moment,
        wall_us: i64,
        deadline: Instant,
    ) -> Result<(u64, Option<Kept>)> {
        let ts = match moment {
            Moment::Stamp(ts) => *ts,
            Moment::Snapshot(name) => {
                let kept = self.kept(deadline).await?.named(name).cloned();
                let found = kept.and_then(|kept| Some((kept.stamp?, Some(kept))));
                return found.ok_or_else(|| {
                    let message =
                        format!("\"{name}\" is neither a time nor the name of a snapshot");
                    Error::new(sqlstate::INVALID_DATETIME_FORMAT, message).hint(AS_OF_HINT)
                });
            }
        };
        let checked = self.check_past(ts, wall_us, deadline).await;
        let is_old = |error: &Error| error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD;
        if (checked.as_ref().is_err_and(is_old) || self.may_be_kept(ts))
            && let Some(kept) = self.kept(deadline).await?.at(ts)
        {
            return Ok((ts, Some(kept.clone())));
        }
        checked.map(|()| (ts, None))
    }

    /// 22023 if `ts` is in the future, 72000 if it is out of the history window.
    async fn check_past(&self, ts: u64, wall_us: i64, deadline: Instant) -> Result<()> {
        let wall = u64::try_from(wall_us).unwrap_or(0);
        let window_us = self
            .cluster
            .config
            .history_window_s
            .saturating_mul(1_000_000);
        if ts < wall.saturating_sub(window_us) {
            let seconds = self.cluster.config.history_window_s;
            return Err(Error::new(
                sqlstate::SNAPSHOT_TOO_OLD,
                format!("snapshot too old: history is kept for {seconds} s"),
            )
            .hint("read at a later time, or raise history_window_s in the node's configuration"));
        }
        if ts <= wall {
            return Ok(());
        }
        // A stamp of a node whose clock is ahead is in the past all the same.
        let groups: Vec<u32> = self.cluster.placement.partition_groups().collect();
        if ts > self.newest_of(&groups, deadline).await? {
            return Err(
                Error::invalid_parameter("AS OF SYSTEM TIME is in the future")
                    .hint("give an earlier time, or none to read current data"),
            );
        }
        Ok(())
    }

    /// Where each group can be read at `ts`: its leader has promised that nothing will be committed up to it any more.
    pub async fn promised(
        &self,
        groups: &[u32],
        ts: u64,
        deadline: Instant,
    ) -> Result<BTreeMap<u32, Source>> {
        self.txns.promised(groups, ts, deadline.into_std()).await
    }

    /// Waits until this node's replicas of `groups` have applied all that was committed before.
    pub async fn await_replicas(&self, groups: &[u32], deadline: Instant) -> Result<()> {
        use kernel_storage::StateStore;
        let ts = self.newest_of(groups, deadline).await?;
        for (group, source) in self.promised(groups, ts, deadline).await? {
            while let (Source::Node(far), Some(own)) =
                (&source, self.cluster.event_loop.store(group))
                && own.meta().applied_index < far.applied
            {
                if Instant::now() >= deadline {
                    return Err(Error::busy("a replica of this node lags"));
                }
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
        }
        Ok(())
    }

    /// The rows of `groups` at `ts`, without a row limit. For the node's own reads.
    pub async fn open(
        &self,
        groups: &[u32],
        ts: u64,
        cancel: Arc<AtomicBool>,
        deadline: Instant,
    ) -> Result<ClusterStore> {
        let sources = self.promised(groups, ts, deadline).await?;
        let (placement, fetches) = (self.cluster.placement.clone(), self.cluster.fetches.clone());
        Ok(ClusterStore::new(
            ts,
            placement,
            sources,
            fetches,
            cancel,
            u64::MAX,
        ))
    }
}

//! The steps of one purge. docs/internals/purging.md explains their order.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Buf;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout_at};

use super::Purges;
use super::local::{Goal, Request, Verdict};
use super::{NodeReport, PurgeWork, Report};
use crate::admin::membership::absence_fix;
use crate::admin::repartition::check_no_copy;
use crate::cluster::{Kept, MaintenanceWork};
use crate::protocol::{SnapshotAt, answer, call, maintain};
use kernel_base::error::{Error, Result};
use kernel_host::peers::OnLoss;
use kernel_host::peers::placement::SYSTEM;
use kernel_host::tasks::{join_all, try_join_all};
use kernel_replication::txn_manager::gone;
use kernel_sql::schema::{GARBAGE_MAX, Garbage, SchemaWork, decode, encode};

/// Running statements and listeners get this long to read what the purge is about to remove.
const STATEMENT_GRACE: Duration = Duration::from_secs(2);
/// Explicit transactions that are older than the stamp get this long.
const TRANSACTION_GRACE: Duration = Duration::from_secs(10);
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The pause after a node has failed to rewrite its files, for example on a full disk.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
/// The group of partition 0.
const NOTIFICATIONS: u32 = 1;

struct Driver {
    purges: Rc<Purges>,
    report: Rc<RefCell<Report>>,
}

/// Returns when the purge is complete.
pub(super) async fn run(purges: Rc<Purges>, report: Rc<RefCell<Report>>) {
    let driver = Driver { purges, report };
    driver.delete_notifications().await;
    let branches = || driver.purges.branches.prepare_purge(deadline());
    driver
        .repeat("ended branches to be deleted", branches)
        .await;
    // The garbage is listed before the stamp is chosen, so no read from the stamp on needs it.
    let garbage = driver.list_garbage().await;
    let stamp = driver
        .repeat("a commit stamp", || driver.choose_stamp())
        .await;
    driver.report.borrow_mut().stamp = stamp;
    driver.await_readers(stamp).await;
    driver.repeat("new branches to be pinned", branches).await;
    (driver.repeat("the history to expire", || driver.raise_watermarks(stamp))).await;
    // A hold that begins after this finds its history gone.
    let is_hold = |kept: &Kept| !kept.is_whole && kept.stamp < Some(stamp);
    let end_holds = || driver.purges.named.drop_where(is_hold);
    driver
        .repeat("the holds on the past to end", end_holds)
        .await;
    for part in garbage.chunks(GARBAGE_MAX) {
        (driver.repeat("dropped tables to be deleted", || {
            driver.delete_garbage(part)
        }))
        .await;
    }
    let indexes = driver
        .repeat("the ends of the logs", || driver.mark_logs(stamp))
        .await;
    driver.rewrite_files(&indexes).await;
    tracing::info!(stamp, "the purge is complete");
    let mut report = driver.report.borrow_mut();
    (report.complete, report.waiting_for) = (true, None);
}

fn deadline() -> Instant {
    Instant::now() + LEADER_TIMEOUT
}

impl Driver {
    /// Reports a step that concerns all nodes.
    fn announce(&self, what: &str) {
        let purges = &self.purges;
        let row = |node: u64| {
            let is_up =
                node == purges.cluster.config.node_id || purges.cluster.peers.connected(node);
            NodeReport {
                node,
                complete: false,
                waiting_for: Some(if is_up {
                    what.to_owned()
                } else {
                    unreachable_node(node)
                }),
            }
        };
        let mut report = self.report.borrow_mut();
        report.waiting_for = Some(what.to_owned());
        report.nodes = purges
            .cluster
            .placement
            .nodes()
            .iter()
            .map(|node| row(node.id))
            .collect();
    }

    /// Repeats `step` until it succeeds, and reports its last error meanwhile.
    async fn repeat<T, F>(&self, what: &str, step: impl Fn() -> F) -> T
    where
        F: Future<Output = Result<T>>,
    {
        self.announce(what);
        loop {
            match timeout_at(Instant::now() + STEP_TIMEOUT, step()).await {
                Ok(Ok(result)) => return result,
                Ok(Err(error)) => self.announce(&format!("{what} ({})", error.message())),
                Err(_) => self.announce(what),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn work<T: DeserializeOwned>(&self, group: u32, work: PurgeWork) -> Result<T> {
        let work = MaintenanceWork {
            wire: maintain::Work::Purge(encode(&work)?),
            txn: Arc::new(work),
        };
        decode(
            &self
                .purges
                .cluster
                .maintain(group, &work, deadline())
                .await?,
        )
    }

    async fn delete_notifications(&self) {
        let what = "notifications to be delivered and deleted";
        let last = || self.work(NOTIFICATIONS, PurgeWork::LastNotification);
        let last: u64 = self.repeat(what, last).await;
        if last == 0 {
            return;
        }
        sleep(STATEMENT_GRACE).await;
        let mut next = Some(0);
        while let Some(offset) = next {
            let work = PurgeWork::DeleteNotifications { last, offset };
            next = self.repeat(what, || self.work(NOTIFICATIONS, work)).await;
        }
    }

    /// Waits for the end of a move of rows, whose copies and change logs may hold old values.
    async fn list_garbage(&self) -> Vec<Garbage> {
        let list = || async {
            let Purges {
                schema, snapshots, ..
            } = &*self.purges;
            schema.refresh(deadline()).await?;
            let known = schema.catalog();
            check_no_copy(&known)?;
            let garbage = schema.list_garbage(deadline()).await?;
            // These deletions make history, so they come before the stamp.
            for seen in snapshots
                .split_garbage(garbage.clone(), deadline())
                .await?
                .0
            {
                schema.empty(seen, known.version).await?;
            }
            Ok(garbage)
        };
        self.repeat("the list of dropped tables", list).await
    }

    async fn choose_stamp(&self) -> Result<u64> {
        let purges = &self.purges;
        let stamp = purges.snapshots.fresh_stamp(deadline()).await?;
        let stamp = stamp.max(purges.cluster.newest(SYSTEM, deadline()).await?);
        // I12: this also waits for the transactions that were prepared up to the stamp.
        self.applied_indexes(stamp).await?;
        // A new snapshot reads at the last commit, which in an idle group is before the stamp.
        self.raise_watermarks(0).await?;
        Ok(stamp)
    }

    /// Waits for older backups, and for a bounded time for older transactions.
    async fn await_readers(&self, stamp: u64) {
        let started = Instant::now();
        self.announce("running statements to end");
        sleep(STATEMENT_GRACE).await;
        loop {
            let request = Request::Readers {
                stamp,
                transactions: started.elapsed() < TRANSACTION_GRACE,
            };
            let nodes = self.purges.cluster.placement.nodes();
            let verdicts = join_all(nodes.iter().map(|node| self.ask(node.id, &request))).await;
            let reader = verdicts.into_iter().find_map(|verdict| match verdict {
                Ok(Verdict::Waiting(reader)) => Some(reader),
                _ => None,
            });
            let Some(reader) = reader else { return };
            self.announce(&reader);
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn raise_watermarks(&self, stamp: u64) -> Result<()> {
        let raise = |group| self.work::<()>(group, PurgeWork::RaiseWatermark(stamp));
        try_join_all(self.purges.cluster.placement.groups().map(raise))
            .await
            .map(drop)
    }

    async fn delete_garbage(&self, garbage: &[Garbage]) -> Result<()> {
        let expire = SchemaWork::Expire(garbage.to_vec());
        self.purges.schema.work(SYSTEM, expire, deadline()).await?;
        self.purges.schema.collect_garbage().await
    }

    /// For each group, the index of an entry that follows all entries with purged data. A truncated
    /// log retains that entry.
    async fn mark_logs(&self, stamp: u64) -> Result<Vec<u64>> {
        self.raise_watermarks(stamp).await?;
        self.applied_indexes(stamp).await
    }

    /// Each leader applies its whole log, and promises that later commits are above `ts`.
    async fn applied_indexes(&self, ts: u64) -> Result<Vec<u64>> {
        let applied = |group| async move {
            let promise = call::Body::SnapshotAt(SnapshotAt {
                group,
                ts,
                passes_large: false,
            });
            let index = match self
                .purges
                .cluster
                .ask_leader(group, promise, deadline())
                .await?
            {
                (_, answer::Body::Reply(mut index)) => index.try_get_u64().ok(),
                _ => None,
            };
            index
                .filter(|index| *index > 0)
                .ok_or_else(unexpected_response)
        };
        try_join_all(self.purges.cluster.placement.groups().map(applied)).await
    }

    /// A node that is clean may still receive old data from one that is not. The purge therefore
    /// ends only after two rounds in which no node had work and the topology did not change.
    async fn rewrite_files(&self, indexes: &[u64]) {
        self.announce("the files to be rewritten");
        let mut clean_at = None;
        loop {
            let round = self.round(indexes).await.unwrap_or_else(|error| {
                self.announce(&format!("the list of nodes ({})", error.message()));
                None
            });
            match round {
                None => sleep(RETRY_PAUSE).await,
                Some(_) if round == clean_at => return,
                Some(_) => {}
            }
            clean_at = round;
        }
    }

    /// Asks every node to rewrite its files. Returns the topology's version if none had to.
    async fn round(&self, indexes: &[u64]) -> Result<Option<u64>> {
        let topology = self.purges.membership.read_topology().await?;
        let nodes: Vec<u64> = topology.nodes.iter().map(|node| node.id).collect();
        self.report
            .borrow_mut()
            .nodes
            .retain(|row| nodes.contains(&row.node));
        let request = Request::Rewrite(Goal {
            indexes: indexes.to_vec(),
            topology: topology.version,
        });
        let clean = join_all(nodes.iter().map(|node| self.rewrite_node(*node, &request))).await;
        let mut report = self.report.borrow_mut();
        let of_node = report.nodes.iter().find_map(|row| row.waiting_for.clone());
        let otherwise = match topology.moving {
            Some(_) => "replicas to finish moving",
            None => "a last check of all nodes",
        };
        report.waiting_for = of_node.or_else(|| Some(otherwise.to_owned()));
        Ok((topology.moving.is_none() && !clean.contains(&false)).then_some(topology.version))
    }

    /// Returns true if the node had nothing to do.
    async fn rewrite_node(&self, node: u64, request: &Request) -> bool {
        let verdict = self.ask(node, request).await;
        let waiting_for = match &verdict {
            Ok(Verdict::Clear | Verdict::Rewritten) => None,
            Ok(Verdict::Waiting(what)) => Some(what.clone()),
            Ok(Verdict::Failed(cause)) => {
                Some(format!("node {node} to rewrite its files ({cause})"))
            }
            Err(_) => Some(unreachable_node(node)),
        };
        self.report_node(node, waiting_for);
        if matches!(verdict, Ok(Verdict::Failed(_))) {
            sleep(FAILURE_PAUSE).await;
        }
        matches!(verdict, Ok(Verdict::Clear))
    }

    fn report_node(&self, node: u64, waiting_for: Option<String>) {
        let rows = &mut self.report.borrow_mut().nodes;
        rows.retain(|row| row.node != node);
        rows.push(NodeReport {
            node,
            complete: waiting_for.is_none(),
            waiting_for,
        });
        rows.sort_by_key(|row| row.node);
    }

    /// It has no timeout, because a rewrite may be long. The call fails if the node falls silent.
    async fn ask(&self, node: u64, request: &Request) -> Result<Verdict> {
        let (purges, request) = (&self.purges, encode(request)?);
        let response = match node == purges.cluster.config.node_id {
            true => purges.answer(request).await,
            false => (purges
                .cluster
                .peers
                .call(node, call::Body::Purge(request), OnLoss::Retry)
                .await)
                .map_err(|_| gone())?,
        };
        match response? {
            answer::Body::Reply(verdict) => decode(&verdict),
            _ => Err(unexpected_response()),
        }
    }
}

fn unreachable_node(node: u64) -> String {
    format!(
        "node {node}, which is not reachable ({})",
        absence_fix(node)
    )
}

fn unexpected_response() -> Error {
    Error::internal("a node sent an unexpected response to a purge")
}

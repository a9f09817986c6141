//! One node's part in a purge: it rewrites its state stores, and then its log.

use std::future::ready;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};

use super::Purges;
use crate::cluster::reclaim;
use crate::event_loop::loops::FIRST;
use crate::event_loop::maintenance::flush_report;
use crate::gateway::Connections;
use crate::peers::arrivals::Arrivals;
use crate::protocol::answer;
use kernel_api::{BEFORE_RECOVERY, RECOVERING};
use kernel_base::error::Result;
use kernel_host::State;
use kernel_host::disk::datadir;
use kernel_host::peers::placement::SYSTEM;
use kernel_replication::partition::Input;
use kernel_replication::txn_manager::gone;
use kernel_sql::schema::{decode, encode};

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Asks whether a backup, or optionally an explicit transaction, is older than the stamp.
    Readers {
        stamp: u64,
        transactions: bool,
    },
    Rewrite(Goal),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Goal {
    /// By group, the first entry that may stay in the log.
    pub indexes: Vec<u64>,
    /// The topology's version. A replica that comes and goes leaves its entries in the log's files.
    pub topology: u64,
}

impl Goal {
    fn covers(&self, other: &Self) -> bool {
        self.topology >= other.topology
            && self.indexes.len() >= other.indexes.len()
            && (self.indexes.iter().zip(&other.indexes)).all(|(own, other)| own >= other)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum Verdict {
    /// There was nothing to do or to wait for.
    Clear,
    Rewritten,
    /// The text continues the words "waiting for".
    Waiting(String),
    Failed(String),
}

impl Purges {
    /// The work is a task of the first loop, so it continues if the caller goes away.
    pub fn answer(&self, request: Bytes) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let verdict =
            self.cluster
                .event_loop
                .loops()
                .ask(FIRST, move |purges: Rc<Self>| async move {
                    match decode(&request)? {
                        Request::Readers {
                            stamp,
                            transactions,
                        } => Ok(purges.older_readers(stamp, transactions).await),
                        Request::Rewrite(goal) => purges.purge_node(goal).await,
                    }
                });
        async move {
            let verdict = verdict.await.map_err(|_| gone())?;
            let verdict = verdict.unwrap_or_else(|e| Verdict::Failed(e.message().to_owned()));
            Ok(answer::Body::Reply(encode(&verdict)?))
        }
        .boxed_local()
    }

    async fn older_readers(&self, stamp: u64, transactions: bool) -> Verdict {
        let loops = self.cluster.event_loop.loops();
        if (loops.node.holds.oldest(std::time::Instant::now())).is_some_and(|held| held < stamp) {
            return Verdict::Waiting("a running backup to end".to_owned());
        }
        let has_older = move |each: Rc<Connections>| {
            let connections = each.list().into_iter();
            let mut starts = connections.filter_map(|info| info.activity.transaction_us.get());
            ready(starts.any(|start| start.unsigned_abs() <= stamp))
        };
        match transactions
            && loops
                .ask_each(0..loops.count(), has_older)
                .await
                .contains(&true)
        {
            true => Verdict::Waiting("open transactions to end".to_owned()),
            false => Verdict::Clear,
        }
    }

    /// No purge can rewrite the data that a recovery has set aside, and only the operator may delete it.
    async fn purge_node(&self, goal: Goal) -> Result<Verdict> {
        let verdict = self.rewrite_files(goal).await?;
        let Some(originals) = left_by_recovery(&self.cluster.config.data_dir) else {
            return Ok(verdict);
        };
        Ok(Verdict::Waiting(format!(
            "you to delete {}, which holds the data from before a recovery",
            originals.display()
        )))
    }

    /// Visits one replica at a time, which bounds the disk space that the copies need.
    async fn rewrite_files(&self, goal: Goal) -> Result<Verdict> {
        let mut log_goal = self.log_goal.lock().await;
        let (loops, mut obstacle) = (self.cluster.event_loop.loops(), None);
        for (group, &index) in (SYSTEM..).zip(&goal.indexes) {
            let step = loops.ask(loops.owner(group), move |owner: Rc<Self>| async move {
                let arrivals = owner.cluster.event_loop.part::<Arrivals>();
                if arrivals.is_some_and(|arrivals| arrivals.is_receiving(group)) {
                    return Ok(Some("to receive a checkpoint"));
                }
                owner.purge_replica(group, index).await
            });
            let step = step.await.map_err(|_| gone())?;
            if !matches!(step, Ok(None)) {
                *log_goal = None;
            }
            obstacle = obstacle.or(step?.map(|what| (group, what)));
        }
        if let Some((group, what)) = obstacle {
            let of = match group {
                SYSTEM => "the system group".to_owned(),
                group => format!("partition {}", group - 1),
            };
            let node = self.cluster.config.node_id;
            return Ok(Verdict::Waiting(format!(
                "the replica of {of} on node {node} {what}"
            )));
        }
        if log_goal.as_ref().is_some_and(|done| done.covers(&goal)) {
            return Ok(Verdict::Clear);
        }
        self.cluster.event_loop.purge_log().await?;
        *log_goal = Some(goal);
        Ok(Verdict::Rewritten)
    }

    /// Takes the next step for the replica of `group`, on its loop. Returns None if it was clean
    /// already, and otherwise what it has yet to do. No checkpoint may be arriving.
    async fn purge_replica(&self, group: u32, index: u64) -> Result<Option<&'static str>> {
        let event_loop = &self.cluster.event_loop;
        let dir = datadir::states(&self.cluster.config.data_dir).join(group.to_string());
        let (Some(status), Some(store)) = (event_loop.status(group), event_loop.store(group))
        else {
            // It is quarantined, it is being dropped, or it was never here.
            let remains = dir.exists()
                || State::was_dropped(&dir)
                || event_loop.log_holds_before(group, index)?;
            return Ok(remains.then_some("to be deleted"));
        };
        if status.applied < index {
            return Ok(Some("to catch up"));
        }
        // A truncation would cost these followers a checkpoint. A node that is down gets one.
        let mut followers = status.followers.iter();
        if followers.any(|f| f.match_index < index && self.cluster.peers.connected(f.node)) {
            return Ok(Some("to bring its followers up to date"));
        }
        if store.abandon_incoming()? || !store.is_purged(index) {
            let purged = reclaim::on_thread(Arc::clone(&store), State::purge).await;
            event_loop.send(group, Input::CheckpointGone);
            return purged.map(|()| Some("to truncate its log"));
        }
        if event_loop.log_holds_before(group, index)? {
            event_loop.send(group, Input::Applied(flush_report(&*store)));
            event_loop.send(group, Input::Truncate { index });
            return Ok(Some("to truncate its log"));
        }
        Ok(store
            .has_replaced_state()?
            .then_some("to delete its replaced state"))
    }
}

fn left_by_recovery(data_dir: &Path) -> Option<PathBuf> {
    let siblings = std::fs::read_dir(data_dir.parent()?).ok()?;
    let found = siblings.flatten().find(|sibling| {
        let name = sibling.file_name();
        name == RECOVERING || name.to_string_lossy().starts_with(BEFORE_RECOVERY)
    });
    found.map(|sibling| sibling.path())
}

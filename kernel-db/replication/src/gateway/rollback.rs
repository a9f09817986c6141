//! Brings a range of keys in all partitions back to an earlier time, in one transaction.
//!
//! It locks the range everywhere, and is never the victim of a deadlock with a client. Then it
//! prepares, which makes the locks outlive leaders, and lets every partition stage what must
//! change; rows never travel. A group without a part decides. If the gateway dies, the partitions
//! abort or finish the transaction by themselves (I12).

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, try_join_all};

use super::fetch::lock_request;
use super::holds::Holds;
use super::{Bounds, TxnManager, unexpected};
use crate::txn::messages::{
    Answer, Count, Forget, Guard, Lock, LockMode, Part, Requester, Settle, Span, Stage, TxnId,
    WaitPolicy, Work,
};
use crate::txn::stays::lost;
use crate::txn::two_phase::TwoPhase;
use kernel_base::error::{Class, Error, Result};
use kernel_base::transaction::RowLock;

/// For the transactions under way to end.
const LOCK_WITHIN: Duration = Duration::from_secs(30);
/// From the prepare to the decision at most.
const DECIDE_WITHIN: Duration = Duration::from_secs(1_800);
/// For a partition without a leader to get one.
const LEADER_WITHIN: Duration = Duration::from_secs(20);
/// Between two questions whether a partition has applied its prepare.
const PAUSE: Duration = Duration::from_millis(5);

pub struct Rollback {
    pub range: Span,
    pub to_ts: u64,
    /// A group that is no partition.
    pub coordinator: u32,
    pub guards: Vec<Guard>,
}

/// The progress of a rollback, in this order.
pub enum RollbackEvent<'a> {
    Locked,
    /// One step in one partition. `inserted`: these rows are new since, and will be removed.
    Staged {
        counts: &'a [Count],
        inserted: bool,
    },
    Deciding,
    Decided {
        commit_ts: u64,
    },
}

type Observer<'a> = &'a dyn Fn(RollbackEvent<'_>);

impl TxnManager {
    /// Returns the commit timestamp. After an error nothing has happened, unless its class is Unknown.
    pub async fn roll_back(self: &Rc<Self>, plan: &Rollback, observe: Observer<'_>) -> Result<u64> {
        let groups: Vec<u32> = (1..=self.partitions()).collect();
        let holds = self.registry.open(TxnId::OLDEST, Requester::default());
        let txn = holds.id;
        self.lock_everywhere(&holds, &groups, &plan.range).await?;
        tracing::info!(?txn, to = plan.to_ts, "rollback: every table is locked");
        observe(RollbackEvent::Locked);
        let mut commit = two_phase(&holds, &groups, plan, self.deadline_ts(DECIDE_WITHIN));
        self.prepare_all(&mut commit).await?;
        let staged = groups.iter().map(|&group| async move {
            self.stage(group, (txn, plan.to_ts, false), observe).await?;
            self.stage(group, (txn, plan.to_ts, true), observe).await
        });
        let ended = match try_join_all(staged).await {
            Ok(_) => {
                observe(RollbackEvent::Deciding);
                self.decide(&mut commit).await
            }
            // No commit was asked for: what is prepared is given up.
            Err(error) if error.class() == Class::Unknown => Err(lost()),
            Err(error) => Err(error),
        };
        if ended.is_err() {
            self.tell_all(&commit, &ended);
        }
        let commit_ts = ended?.timestamp()?;
        holds.forget();
        observe(RollbackEvent::Decided { commit_ts });
        tracing::info!(?txn, to = plan.to_ts, commit_ts, "rollback: decided");
        // What this does not bring to an end, the partitions do.
        let end = self.now() + DECIDE_WITHIN;
        let settle = Work::Settle(Settle {
            txn,
            commit_ts: Some(commit_ts),
        });
        let told = groups.iter().map(|g| self.tell(*g, settle.clone(), end));
        if join_all(told).await.iter().all(Result::is_ok) {
            let more = Vec::new();
            self.send(plan.coordinator, Work::Forget(Forget { txn, more }));
        }
        Ok(commit_ts)
    }

    async fn lock_everywhere(
        self: &Rc<Self>,
        holds: &Holds,
        groups: &[u32],
        range: &Span,
    ) -> Result<()> {
        let bounds = Bounds {
            cancel: Arc::default(),
            overtime: super::Overtime::default(),
            deadline: self.now() + LEADER_WITHIN,
            lock_wait: Some(LOCK_WITHIN),
        };
        let lock = RowLock {
            mode: LockMode::Update,
            wait: WaitPolicy::Wait,
        };
        let request = Lock {
            ranges: vec![range.clone()],
            ..lock_request(holds, lock)
        };
        let locked = groups
            .iter()
            .map(|g| self.lock(holds, *g, request.clone(), &bounds));
        match try_join_all(locked).await {
            Err(error) if error.sqlstate() == "55P03" => {
                let message = format!("open transactions did not end within {LOCK_WITHIN:?}");
                Err(Error::retry("55P03", message)
                    .hint("end open transaction blocks, then run the rollback again"))
            }
            result => result.map(drop),
        }
    }

    /// All steps of one kind in one partition.
    async fn stage(
        &self,
        group: u32,
        (txn, to_ts, inserted): (TxnId, u64, bool),
        observe: Observer<'_>,
    ) -> Result<()> {
        let mut after = Bytes::new();
        loop {
            let step = Work::Stage(Stage {
                txn,
                to_ts,
                inserted,
                after: after.clone(),
            });
            let staged = match self
                .call_until(group, step, self.now() + LEADER_WITHIN)
                .await
            {
                Ok(Answer::Staged(staged)) => staged,
                Ok(_) => return Err(unexpected(group)),
                // The log is full until more of it is flushed.
                Err(error) if error.sqlstate().starts_with("53") => {
                    self.sleep(PAUSE).await;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let counts = &staged.counts;
            observe(RollbackEvent::Staged { counts, inserted });
            match staged.next {
                None => return Ok(()),
                Some(next) if next == after => self.sleep(PAUSE).await,
                Some(next) => after = next,
            }
        }
    }
}

/// Everywhere a staged part, and none where it is decided. Once prepared the locks outlive leaders.
fn two_phase(holds: &Holds, groups: &[u32], plan: &Rollback, deadline_ts: u64) -> TwoPhase {
    let staged = Part {
        txn: holds.id,
        staged: true,
        ..Part::default()
    };
    let guarded = || Part {
        guards: plan.guards.clone(),
        ..staged.clone()
    };
    let mut parts: BTreeMap<u32, Part> = groups.iter().map(|g| (*g, guarded())).collect();
    holds.stays(|stays| stays.stamp(&mut parts, guarded));
    parts.insert(plan.coordinator, staged);
    TwoPhase::new(holds.id, plan.coordinator, parts, deadline_ts)
}

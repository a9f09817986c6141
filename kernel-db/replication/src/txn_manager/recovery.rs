//! Finishes prepared transactions whose gateway, or a leader on the way, has died.
//!
//! A leader on this node says what it wants asked or told (I12). If that fails, the leader says so
//! again later. Two nodes that do the same at the same time do no harm.

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;

use super::{TxnManager, unexpected};
use crate::partition::Output;
use crate::txn::messages::{Answer, Decision, Forget, Resolve, Settle, TxnId, Work};
use kernel_base::error::Result;

/// Longer than a failover.
const PATIENCE: Duration = Duration::from_secs(5);

/// A recovery task.
#[derive(Debug)]
pub enum RecoveryTask {
    /// Ask `coordinator` and settle in `group`.
    Resolve {
        group: u32,
        txn: TxnId,
        coordinator: u32,
        deadline_ts: u64,
    },
    /// Settle in `others`, then forget in `group`.
    Finish {
        group: u32,
        txn: TxnId,
        commit_ts: u64,
        others: Vec<u32>,
    },
}

impl RecoveryTask {
    /// What `group` asks for by `output`.
    pub fn of(group: u32, output: Output) -> Option<Self> {
        match output {
            Output::Resolve {
                txn,
                coordinator,
                deadline_ts,
            } => Some(Self::Resolve {
                group,
                txn,
                coordinator,
                deadline_ts,
            }),
            Output::Finish {
                txn,
                commit_ts,
                others,
            } => Some(Self::Finish {
                group,
                txn,
                commit_ts,
                others,
            }),
            _ => None,
        }
    }
}

impl TxnManager {
    /// Does the task in the background.
    pub fn recover(self: &Rc<Self>, recovery: RecoveryTask) {
        let manager = Rc::clone(self);
        self.spawn(async move {
            let shown = format!("{recovery:?}");
            match manager.finish(recovery).await {
                Ok(()) => tracing::info!("finished: {shown}"),
                Err(error) => tracing::info!("could not finish {shown} yet: {error}"),
            }
        });
    }

    async fn finish(&self, recovery: RecoveryTask) -> Result<()> {
        let deadline = self.now() + PATIENCE;
        let settle = |group, txn, commit_ts| {
            self.tell(group, Work::Settle(Settle { txn, commit_ts }), deadline)
        };
        match recovery {
            RecoveryTask::Resolve {
                group,
                txn,
                coordinator,
                deadline_ts,
            } => {
                let resolve = Work::Resolve(Resolve { txn, deadline_ts });
                match self.call_until(coordinator, resolve, deadline).await? {
                    Answer::Decided(Decision { commit_ts, .. }) => {
                        settle(group, txn, commit_ts).await
                    }
                    _ => Err(unexpected(coordinator)),
                }
            }
            RecoveryTask::Finish {
                group,
                txn,
                commit_ts,
                others,
            } => {
                let all = others
                    .into_iter()
                    .map(|other| settle(other, txn, Some(commit_ts)));
                join_all(all).await.into_iter().collect::<Result<()>>()?;
                let more = Vec::new();
                self.tell(group, Work::Forget(Forget { txn, more }), deadline)
                    .await
            }
        }
    }
}

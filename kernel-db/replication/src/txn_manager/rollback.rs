//! Brings a range of keys in all partitions back to an earlier time, in one transaction.
//!
//! It locks the range everywhere, and is never the victim of a deadlock with a client. Then it
//! prepares, which makes the locks outlive leaders, and lets every partition stage what must
//! change; rows never travel. A group without a part decides. If the gateway dies, the partitions
//! abort or finish the transaction by themselves (I12).
//!
//! A schema change can be part of it. The coordinator then writes the catalogue with its decision,
//! and each partition writes the version row with its last step.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::future::{join_all, try_join_all};

use super::fetch::lock_request;
use super::holds::Holds;
use super::schema::EXCLUSIVE;
use super::{Bounds, TxnManager, unexpected};
use crate::txn::lock_epochs::lost;
use crate::txn::messages::{
    Answer, Count, Forget, Guard, Lock, LockedRow, Part, Requester, Settle, Span, Stage, TxnId,
    Work, Write, schema_version_key,
};
use crate::txn::two_phase::TwoPhase;
use kernel_base::error::{Class, Error, Result};

/// For the transactions under way to end.
const LOCK_WITHIN: Duration = Duration::from_secs(30);
/// From the prepare to the decision at most.
const DECIDE_WITHIN: Duration = Duration::from_secs(1_800);
/// For a partition without a leader to get one.
const LEADER_WITHIN: Duration = Duration::from_secs(20);
/// Between two questions whether a partition has applied its prepare.
const PAUSE: Duration = Duration::from_millis(5);
/// The amendments of one step.
const AMENDMENTS_AT_ONCE: usize = 128;

pub struct Rollback {
    pub range: Span,
    pub to_ts: u64,
    /// A group that is no partition.
    pub coordinator: u32,
    pub guards: Vec<Guard>,
}

/// What goes back, if that is not simply the whole range. Tables are named by their storage ids.
#[derive(Default)]
pub struct RollbackScope {
    pub tables: Vec<u32>,
    /// These stay, and must have kept all their rows of then: else 2BP01.
    pub only_grown: Vec<u32>,
    /// These stay, and must be as they were: else 2BP01.
    pub unchanged: Vec<u32>,
    pub guards: Vec<Guard>,
    pub schema: Option<RollbackSchema>,
    /// By group: the keys that get these values instead of their earlier ones.
    pub amendments: BTreeMap<u32, Vec<Write>>,
}

/// A schema change that commits with the rows.
pub struct RollbackSchema {
    pub version_row: Bytes,
    /// For the coordinator.
    pub writes: Vec<(Bytes, Option<Bytes>)>,
    /// The coordinator must have these rows until the commit.
    pub required: Vec<Bytes>,
    /// The commit is not later than this.
    pub deadline_ts: u64,
}

impl RollbackScope {
    /// The first step of one kind. None if there is nothing to look at.
    fn narrow(&self, step: Stage) -> Option<Stage> {
        let mut unchanged = self.unchanged.clone();
        unchanged.extend(self.only_grown.iter().filter(|_| !step.inserted));
        let mut tables = [&self.tables[..], &unchanged].concat();
        unchanged.sort_unstable();
        tables.sort_unstable();
        (!tables.is_empty()).then_some(Stage {
            tables,
            unchanged,
            ..step
        })
    }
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
    pub fn roll_back<'a>(
        self: &'a Rc<Self>,
        plan: &'a Rollback,
        observe: Observer<'a>,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let groups: Vec<u32> = (1..=self.partitions()).collect();
            let holds = self.registry.open(TxnId::OLDEST, Requester::default());
            self.lock_everywhere(&holds, &groups, &plan.range).await?;
            self.roll_back_locked(&holds, plan, None, observe).await
        })
    }

    /// As `roll_back`, of what `scope` returns. That is called when the range is locked, and so is
    /// `names` in the coordinator, which keeps all other schema changes out.
    pub fn roll_back_scoped<'a>(
        self: &'a Rc<Self>,
        plan: &'a Rollback,
        names: &'a Span,
        scope: impl Future<Output = Result<RollbackScope>> + 'a,
        observe: Observer<'a>,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let groups: Vec<u32> = (1..=self.partitions()).collect();
            let holds = self.registry.open(TxnId::OLDEST, Requester::default());
            (self.lock_everywhere(&holds, &[plan.coordinator], names)).await?;
            self.lock_everywhere(&holds, &groups, &plan.range).await?;
            let scope = scope.await?;
            if let Some(schema) = &scope.schema {
                let version = Lock {
                    keys: vec![schema_version_key()],
                    ..lock_request(&holds, EXCLUSIVE)
                };
                let mut required = version.clone();
                required.keys.extend_from_slice(&schema.required);
                let rows = self.lock_in(&holds, &[plan.coordinator], required).await?;
                if rows.iter().skip(1).any(|row| row.value.is_none()) {
                    let message = "snapshot too old: the rows of a dropped table were just removed";
                    return Err(Error::new(sqlstate::SNAPSHOT_TOO_OLD, message));
                }
                self.lock_in(&holds, &groups, version).await?;
            }
            (self.roll_back_locked(&holds, plan, Some(&scope), observe)).await
        })
    }

    fn roll_back_locked<'a>(
        self: &'a Rc<Self>,
        holds: &'a Holds,
        plan: &'a Rollback,
        scope: Option<&'a RollbackScope>,
        observe: Observer<'a>,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let txn = holds.id;
            let groups: Vec<u32> = (1..=self.partitions()).collect();
            tracing::info!(?txn, to = plan.to_ts, "rollback: every table is locked");
            observe(RollbackEvent::Locked);
            let mut commit =
                two_phase(holds, &groups, plan, scope, self.deadline_ts(DECIDE_WITHIN));
            self.prepare_all(&mut commit).await?;
            let staged = groups.iter().map(|&group| async move {
                let amendments = scope.and_then(|scope| scope.amendments.get(&group));
                for some in amendments
                    .iter()
                    .flat_map(|all| all.chunks(AMENDMENTS_AT_ONCE))
                {
                    let step = Stage {
                        txn,
                        amendments: some.to_vec(),
                        ..Stage::default()
                    };
                    self.stage(group, step, &|_| ()).await?;
                }
                for inserted in [false, true] {
                    let whole = Stage {
                        txn,
                        to_ts: plan.to_ts,
                        inserted,
                        is_amended: amendments.is_some(),
                        ..Stage::default()
                    };
                    let first = match scope {
                        Some(scope) => scope.narrow(whole),
                        None => Some(whole),
                    };
                    if let Some(first) = first {
                        self.stage(group, first, observe).await?;
                    }
                }
                Ok::<_, Error>(())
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
        })
    }

    async fn lock_everywhere(
        self: &Rc<Self>,
        holds: &Holds,
        groups: &[u32],
        range: &Span,
    ) -> Result<()> {
        let request = Lock {
            ranges: vec![range.clone()],
            ..lock_request(holds, EXCLUSIVE)
        };
        self.lock_in(holds, groups, request).await.map(drop)
    }

    /// Returns the rows of the request's keys, group by group.
    async fn lock_in(
        self: &Rc<Self>,
        holds: &Holds,
        groups: &[u32],
        request: Lock,
    ) -> Result<Vec<LockedRow>> {
        let bounds = Bounds {
            cancel: Arc::default(),
            overtime: super::Overtime::default(),
            deadline: self.now() + LEADER_WITHIN,
            lock_wait: Some(LOCK_WITHIN),
            branch: None,
        };
        let locked = groups
            .iter()
            .map(|g| self.lock(holds, *g, request.clone(), &bounds));
        match try_join_all(locked).await {
            Err(error) if error.sqlstate() == sqlstate::LOCK_NOT_AVAILABLE => {
                let message = format!("open transactions did not end within {LOCK_WITHIN:?}");
                Err(Error::retry(sqlstate::LOCK_NOT_AVAILABLE, message)
                    .hint("end open transaction blocks, then run the rollback again"))
            }
            result => Ok(result?.into_iter().flat_map(|(rows, _)| rows).collect()),
        }
    }

    /// All steps of one kind in one partition.
    async fn stage(&self, group: u32, first: Stage, observe: Observer<'_>) -> Result<()> {
        let (mut after, inserted) = (Bytes::new(), first.inserted);
        loop {
            let step = Work::Stage(Stage {
                after: after.clone(),
                ..first.clone()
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

/// Everywhere a staged part, and only the schema change where it is decided. Once prepared the locks outlive leaders.
fn two_phase(
    holds: &Holds,
    groups: &[u32],
    plan: &Rollback,
    scope: Option<&RollbackScope>,
    mut deadline_ts: u64,
) -> TwoPhase {
    let staged = Part {
        txn: holds.id,
        staged: true,
        ..Part::default()
    };
    let guarded = || Part {
        guards: [&plan.guards[..], scope.map_or(&[], |scope| &scope.guards)].concat(),
        ..staged.clone()
    };
    let mut parts: BTreeMap<u32, Part> = groups.iter().map(|g| (*g, guarded())).collect();
    holds.epochs(|epochs| epochs.stamp(&mut parts, guarded));
    match scope.and_then(|scope| scope.schema.as_ref()) {
        None => drop(parts.insert(plan.coordinator, staged)),
        Some(schema) => {
            deadline_ts = deadline_ts.min(schema.deadline_ts);
            let version = (schema_version_key(), Some(schema.version_row.clone()));
            for (group, part) in &mut parts {
                let catalogue = schema.writes.iter().filter(|_| *group == plan.coordinator);
                let writes = catalogue.chain([&version]).cloned();
                part.writes = writes.map(|(key, value)| Write { key, value }).collect();
            }
        }
    }
    TwoPhase::new(holds.id, plan.coordinator, parts, deadline_ts)
}

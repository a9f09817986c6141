//! Runs the statements of a read over an open snapshot.
//!
//! The hop to a thread and back takes longer than the lookup of one earlier row. Such a statement
//! therefore tries the event loop first, if this node has its partition. A run that exceeds its steps
//! there, or that needs much of the history, starts again on a thread.

use std::sync::Arc;
use std::time::Instant;

use super::open::Snapshot;
use super::{ReadScope, SnapshotRead};
use crate::cluster::ClusterStore;
use crate::gateway::SystemView;
use crate::gateway::plans::CachedPlan;
use crate::gateway::submit::respond;
use crate::gateway::target::partition_in;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::transaction::{Budget, TxnEnv};
use kernel_base::unsent::Unsent;
use kernel_host::clock::wall_us;
use kernel_host::resources::loop_share;
use kernel_pg_server::Outcome;
use kernel_sql::catalog::{Catalog, Table};
use kernel_sql::exec::Stream;
use kernel_sql::run::{BoundPlan, Run, Time};
use kernel_sql::run_cost::SHORT_STEPS_MAX;

pub(super) struct Reader {
    pub snapshot: Snapshot,
    pub job: ReadJob,
}

/// What is the same for each run of the statements.
pub(super) struct ReadJob {
    pub read: Arc<SnapshotRead>,
    pub catalog: Arc<Catalog>,
    pub system: Arc<dyn SystemView>,
    pub unsent: Arc<Unsent>,
    pub result_bytes_max: u64,
}

pub(super) struct Ran {
    pub outcomes: Result<Vec<Outcome>>,
    /// The newest schema version of the partitions, after the last read.
    pub schema_version: u64,
}

impl Reader {
    /// None if the statements need a thread.
    pub fn run_on_event_loop(&mut self) -> Result<Option<Ran>> {
        if !self.is_short() {
            return Ok(None);
        }
        let began = Instant::now();
        let mut env = self.snapshot.env.clone();
        env.budget = Budget::new(SHORT_STEPS_MAX).with_results(self.job.result_bytes_max);
        let partition = partition_in(&self.snapshot.groups);
        let statements = &self.job.read.work.statements;
        let run = |store: &mut _| self.job.run(store, &mut env, partition, statements);
        let outcomes = self.snapshot.store.briefly(run);
        loop_share::charge(self.job.read.context.account(), began);
        match outcomes {
            Err(error) if error.is_restart(Restart::TooLong) => Ok(None),
            outcomes => self.finish(outcomes).map(Some),
        }
    }

    pub fn run_on_thread(mut self) -> Result<Ran> {
        let mut statements = self.job.read.work.statements.clone();
        let mut retained_until_us = i64::MAX;
        let goes_back = self.snapshot.is_past && !self.snapshot.groups.is_empty()
            || self.snapshot.described.is_some();
        for (plan, (statement, params)) in self.job.read.plans.iter().zip(&mut statements) {
            if goes_back
                && !plan.is_ddl()
                && let Some((earlier, until_us)) = self.snapshot.go_back(plan)?
            {
                // The policies of that time may choose another key, or read further tables.
                let has_all = self.snapshot.groups.len() >= self.snapshot.env.partitions as usize;
                if !has_all
                    && (earlier.may_leave_route()
                        || earlier.route(params)? != statement.route(params)?)
                {
                    let message = "the plan for the earlier time needs further partitions";
                    return Err(Error::restart(Restart::OtherPartitions, message));
                }
                self.job.catalog = Arc::clone(earlier.catalog());
                retained_until_us = until_us;
                *statement = Arc::new(earlier);
            }
        }
        let cancel = Arc::clone(&self.job.read.cancel);
        let partition = partition_in(&self.snapshot.groups);
        let Snapshot { store, env, .. } = &mut self.snapshot;
        let budget = Budget::until(cancel).with_overtime(self.job.read.overtime.clone());
        env.budget = budget.with_results(self.job.result_bytes_max);
        let outcomes = self.job.run(store, env, partition, &statements);
        self.finish(check_retained(retained_until_us).and(outcomes))
    }

    fn finish(&mut self, outcomes: Result<Vec<Outcome>>) -> Result<Ran> {
        // Dropped rows have no history, so the newest version counts, after the last read.
        self.snapshot.store.read_newest();
        let schema_version = self.snapshot.store.schema_version(&self.snapshot.groups)?;
        Ok(Ran {
            outcomes,
            schema_version,
        })
    }

    fn is_short(&self) -> bool {
        let [plan] = &self.job.read.plans[..] else {
            return false;
        };
        self.snapshot.is_past
            && self.snapshot.described.is_none()
            && plan.prepared.cost.is_short()
            && self.job.read.stream.is_none()
            && !self.snapshot.store.has_remote_sources()
            && self.snapshot.has_row_as_planned(plan)
    }
}

impl ReadJob {
    fn run(
        &self,
        store: &mut ClusterStore,
        env: &mut TxnEnv,
        partition: u32,
        statements: &[BoundPlan],
    ) -> Result<Vec<Outcome>> {
        let stream = self.read.stream.clone();
        let run = Run {
            partition: Some(partition),
            system: Some(&*self.system),
            time: match self.read.scope {
                ReadScope::Groups(_) => Time::OfStatement,
                ReadScope::SessionTime(_) => Time::OfSession,
            },
            stream: stream.map(|rows| Stream {
                rows,
                planned: None,
                homes: Vec::new(),
            }),
            ..Run::new(store, env, &self.catalog)
        };
        respond(&self.unsent, || run.transaction(statements))
    }
}

impl Snapshot {
    /// True if the plan looks up one row, in a table whose definition has not changed since.
    fn has_row_as_planned(&self, plan: &CachedPlan) -> bool {
        let Some(table) = plan.prepared.plan.point_table() else {
            return false;
        };
        if let Some(then) = &self.then {
            return is_read_as_planned(then, plan, table);
        }
        self.schema_version >= Some(plan.catalog.version)
    }
}

/// True if an earlier catalogue has the plan's `table` with the same definition and storage, and if
/// the plan's role could read it then.
pub fn is_read_as_planned(then: &Catalog, plan: &CachedPlan, table: &Table) -> bool {
    let earlier = then.table_by_oid(table.meta.oid);
    earlier.is_some_and(|old| old.id == table.id && old.meta.version == table.meta.version)
        && plan.prepared.catalog().could_read_all(table, then.version)
}

/// After the last read: the rows that a TRUNCATE took are there until `until_us`.
fn check_retained(until_us: i64) -> Result<()> {
    if wall_us() <= until_us {
        return Ok(());
    }
    let message =
        "snapshot too old: the table was truncated, and its earlier rows are no longer retained";
    Err(Error::new(sqlstate::SNAPSHOT_TOO_OLD, message).hint("read at a later time"))
}

//! Runs a query of several partitions on the event loop, over the overlays of their leaders.
//!
//! The transaction manager's `short_read` explains how. A query that the overlays cannot serve takes
//! a snapshot instead, and gives the same answer there. The lookup of one row at a named snapshot takes
//! this path too, once the event loop knows that snapshot.

use std::rc::Rc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::Gateway;
use super::plans::CachedPlan;
use super::snapshot::is_read_as_planned;
use super::submit::{Txn, respond};
use super::target::partition_in;
use kernel_base::error::Result;
use kernel_base::overlay_record::OverlayRecord;
use kernel_base::transaction::{Budget, SHORT_STEPS_MAX, Store, TxnEnv};
use kernel_host::resources::statement::charged;
use kernel_pg_server::Outcome;
use kernel_replication::txn_manager::{Pinned, ShortRead};
use kernel_sql::exec::branch::branch_of;
use kernel_sql::run::{Run, Time};
use kernel_sql::settings::Moment;

impl CachedPlan {
    /// Some if the statement may try a short read in this environment.
    pub(super) fn overlay_record(&self, env: &TxnEnv) -> Option<&OverlayRecord> {
        self.prepared
            .overlay_record()
            .filter(|_| self.reads_trunk_tables(env))
    }

    fn reads_trunk_tables(&self, env: &TxnEnv) -> bool {
        self.prepared.touches_tables()
            && !self.reads_system()
            && self.catalog.branch.is_none()
            && branch_of(env).is_none()
    }
}

impl Gateway {
    /// Reads the present rows of `groups`, or those of the time that the statement names.
    pub(super) fn read_partitions(
        &self,
        groups: Vec<u32>,
        txn: &Rc<Txn>,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let gateway = self.own();
        let txn = Rc::clone(txn);
        let read = async move {
            match gateway.read_short(&groups, &txn).await {
                Some(outcomes) => outcomes,
                None => gateway.read_groups(groups, &txn).await,
            }
        };
        read.boxed_local()
    }

    /// None if the statements need a snapshot.
    async fn read_short(&self, groups: &[u32], txn: &Txn) -> Option<Result<Vec<Outcome>>> {
        let context = txn.context();
        let env = self.cluster.txn_env(Some(context.clone()));
        let (record, past) = match present_record(txn, &env) {
            Some(record) => (record, None),
            None => (self.past_lookup(txn, &env)).map(|(record, past)| (record, Some(past)))?,
        };
        let catalog = txn.work.catalog.as_ref()?;
        let steps = SHORT_STEPS_MAX.min(self.config.run_limit_steps);
        let budget = Budget::new(steps).with_results(self.config.result_bytes_max);
        let run = |store: &mut dyn Store| {
            charged(
                Some(catalog),
                Some(&context),
                (budget.clone(), false),
                |budget| {
                    let mut env = TxnEnv {
                        budget,
                        ..env.clone()
                    };
                    let run = Run {
                        partition: Some(partition_in(groups)),
                        system: Some(&*self.views.plain),
                        time: past.map_or(Time::Present, |_| Time::OfStatement),
                        ..Run::new(store, &mut env, catalog)
                    };
                    respond(&self.peers.unsent, || run.transaction(&txn.work.statements))
                },
            )
        };
        let read = ShortRead {
            scope: groups,
            record,
            past,
        };
        let short = self.txns.read_short(read, run).await?;
        // Only a partition can tell that the plans are current.
        let checked = self.check_plans(&txn.plans, short.schema_version?).await;
        Some(checked.and(short.result))
    }

    /// Some if `txn` looks up one row at a named snapshot, in a table that is defined as it was then.
    fn past_lookup<'t>(&self, txn: &'t Txn, env: &TxnEnv) -> Option<(&'t OverlayRecord, Pinned)> {
        let ([plan], [(_, params)]) = (&txn.plans[..], &txn.work.statements[..]) else {
            return None;
        };
        let record = plan
            .prepared
            .past_lookup_record()
            .filter(|_| plan.reads_trunk_tables(env))?;
        let table = plan.prepared.plan.point_table()?;
        let Moment::Snapshot(name) = plan.prepared.read_time(params, env.wall_us).ok()?? else {
            return None;
        };
        let (pinned, then) = self.snapshots.cached(&name)?;
        let is_as_planned = is_read_as_planned(&then, plan, table)
            && self.snapshots.partitions_in(&then) == env.partitions;
        is_as_planned.then_some((record, pinned))
    }
}

/// Some if all statements may try the overlays. The first one's record stands for the transaction.
fn present_record<'t>(txn: &'t Txn, env: &TxnEnv) -> Option<&'t OverlayRecord> {
    let mut records = txn.plans.iter().map(|plan| plan.overlay_record(env));
    let record = records.next()??;
    records.all(|record| record.is_some()).then_some(record)
}

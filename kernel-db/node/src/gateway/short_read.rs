//! Runs a query of several partitions on the event loop, over the overlays of their leaders.
//!
//! The transaction manager's `short_read` explains how. A query that the overlays cannot serve takes
//! a snapshot instead, and gives the same answer there.

use std::rc::Rc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::Gateway;
use super::plans::CachedPlan;
use super::submit::{Txn, respond};
use super::target::partition_in;
use kernel_base::error::Result;
use kernel_base::overlay_record::OverlayRecord;
use kernel_base::transaction::{Budget, SHORT_STEPS_MAX, Store, TxnEnv};
use kernel_host::resources::statement::charged;
use kernel_pg_server::Outcome;
use kernel_replication::txn_manager::ShortRead;
use kernel_sql::exec::branch::branch_of;
use kernel_sql::run::Run;

impl CachedPlan {
    /// Some if the statement may try a short read in this environment.
    pub(super) fn overlay_record(&self, env: &TxnEnv) -> Option<&OverlayRecord> {
        let record = self.prepared.overlay_record()?;
        let suits = self.prepared.touches_tables()
            && !self.reads_system()
            && self.catalog.branch.is_none()
            && branch_of(env).is_none();
        suits.then_some(record)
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
        let mut records = txn.plans.iter().map(|plan| plan.overlay_record(&env));
        // The first statement's record stands for the transaction.
        let record = records.next()??;
        if !records.all(|record| record.is_some()) {
            return None;
        }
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
                        ..Run::new(store, &mut env, catalog)
                    };
                    respond(&self.peers.unsent, || run.transaction(&txn.work.statements))
                },
            )
        };
        let read = ShortRead {
            scope: groups,
            record,
        };
        let short = self.txns.read_short(read, run).await?;
        // Only a partition can tell that the plans are current.
        let checked = self.check_plans(&txn.plans, short.schema_version?).await;
        Some(checked.and(short.result))
    }
}

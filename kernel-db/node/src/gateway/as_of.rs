//! Statements under the setting `dbos.as_of`.
//!
//! Each runs like a SELECT with AS OF SYSTEM TIME (`reads.rs`): on a blocking
//! thread, over a snapshot, without locks. Unlike the clause, the setting also moves the
//! statement's clock, and accepts any statement. The executor refuses a write when it meets one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Gateway;
use super::past::OpenMoment;
use super::plans::{CachedPlan, system_tables};
use super::reads::check_retained;
use super::submit::{Txn, in_order};
use crate::resources::statement::on_thread;
use kernel_base::error::{Error, Result};
use kernel_pg_server::Outcome;
use kernel_replication::partition::{Budget, TxnEnv};
use kernel_sql::exec::ExecCtx;
use kernel_sql::prepare::Kind;
use kernel_sql::settings::Moment;
use kernel_sql::transaction::schema_changed;

impl Gateway {
    /// Runs the statements of `txn` at the commit stamp `ts`.
    pub(super) fn read_as_of(
        &self,
        ts: u64,
        txn: &Txn,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let (gateway, txn) = (self.own(), txn.clone());
        async move { gateway.run_as_of(ts, &txn).await }.boxed_local()
    }

    async fn run_as_of(&self, ts: u64, txn: &Txn) -> Result<Vec<Outcome>> {
        txn.harmless.set(true);
        txn.plans.iter().try_for_each(|plan| check_plan(plan))?;
        let system = self.status.view_with(&system_tables(&txn.plans)).await;
        let mut env = self.cluster.txn_env(Some(txn.context()));
        kernel_sql::exec::branch::require_trunk(&env, "read an earlier time")?;
        let groups = self.groups_as_of(txn, &env)?;
        let mut read = self.open_as_of(ts, groups.to_vec(), &mut env, txn).await?;
        self.check_before_stream(txn).await?;
        env.wall_us = i64::try_from(ts).unwrap_or(i64::MAX);
        env.clock = env.clock.in_the_past();
        env.budget =
            Budget::until(Arc::clone(&txn.cancel)).with_results(self.config.result_bytes_max);
        let (mut statements, plans) = (txn.work.statements.clone(), txn.plans.clone());
        let planned_in = txn.work.catalog.clone();
        let mut catalog = planned_in.unwrap_or_else(|| self.schema.catalog());
        let (unsent, stream) = (Arc::clone(&self.peers.unsent), txn.stream.clone());
        let run = move || {
            let mut until_us = i64::MAX;
            for (plan, (statement, _)) in plans.iter().zip(&mut statements) {
                if !groups.is_empty()
                    && !plan.is_ddl()
                    && let Some((then, until)) = read.go_back(plan)?
                {
                    (catalog, until_us) = (Arc::clone(then.catalog()), until);
                    *statement = Arc::new(then);
                }
            }
            let OpenMoment {
                mut store, groups, ..
            } = read;
            let outcomes = in_order(&statements, &unsent, |prepared, params| {
                if let Some(stream) = &stream {
                    let ctx = ExecCtx::new(&mut store, &mut env, &catalog, Some(&*system));
                    return prepared.stream_past(ctx, params, stream);
                }
                prepared.execute_in_the_past(&mut store, &mut env, &catalog, params, Some(&*system))
            });
            // Dropped rows have no history, so the newest version counts, after the last read.
            store.read_newest();
            let (_, version) = store.schemas(&groups)?;
            Ok::<_, Error>((check_retained(until_us).and(outcomes), version))
        };
        let (outcomes, version) = on_thread(self.meter(&txn.context(), &txn.cancel), run).await?;
        self.check_plans(&txn.plans, version).await?;
        // A plan does not record what its dynamic SQL has looked up.
        let is_stale =
            |plan: &&Arc<CachedPlan>| plan.is_dynamic() && plan.catalog.version < version;
        match txn.plans.iter().find(is_stale) {
            Some(plan) => Err(schema_changed(plan.catalog.version, version)),
            None => outcomes,
        }
    }

    /// The partitions that the statements may read.
    fn groups_as_of(&self, txn: &Txn, env: &TxnEnv) -> Result<Arc<[u32]>> {
        let statements = txn.work.statements.iter();
        let statements = statements.map(|(prepared, params)| (&**prepared, params.as_slice()));
        self.scope(statements.filter(|(p, _)| p.touches_tables()), env)
    }

    /// Without a partition to read, any time will do. A session whose time has left the history
    /// window can therefore still call `set_config`.
    async fn open_as_of(
        &self,
        ts: u64,
        groups: Vec<u32>,
        env: &mut TxnEnv,
        txn: &Txn,
    ) -> Result<OpenMoment> {
        // Several attempts fit into the time in which a leader is looked for.
        let patience = Duration::from_millis(self.config.leader_wait_ms) / 4;
        let (cancel, deadline) = (
            Arc::clone(&txn.cancel),
            txn.deadline.min(Instant::now() + patience),
        );
        if groups.is_empty() {
            let (store, then) = (
                self.cluster.store_for_reads(ts, BTreeMap::new(), cancel),
                None,
            );
            return Ok(OpenMoment {
                store,
                groups,
                then,
            });
        }
        self.open_earlier(&Moment::Stamp(ts), groups, env, (cancel, deadline))
            .await
    }
}

fn check_plan(plan: &CachedPlan) -> Result<()> {
    if plan.prepared.is_timed() {
        return Err(
            Error::unsupported("AS OF SYSTEM TIME while dbos.as_of is set")
                .hint("omit the clause, or RESET dbos.as_of"),
        );
    }
    match plan.prepared.kind {
        Kind::Session(_) | Kind::Empty => {
            Err(Error::unsupported("a session command in this position"))
        }
        _ => Ok(()),
    }
}

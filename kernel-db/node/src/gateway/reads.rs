//! Reads over several partitions at one timestamp.
//!
//! Each partition's leader is asked for its newest timestamp; the highest of them, T, is fresh in all. Then each leader
//! promises that everything up to T is applied there and that later commits are above it (its ceiling is in the log, I13),
//! and the row executor runs on a blocking thread over what was current at T.
//! Nothing of it occupies an event loop but finding T, the read of one row (`past_row.rs`), and a short search (`short_search.rs`).
//!
//! AS OF SYSTEM TIME names T itself (`past.rs`). Stores refuse a T that they no longer retain at every read (72000), so a long
//! read is never wrong.
//!
//! With a window of 0 history is kept for reads that have begun, and for nobody else. A leader that is asked for its newest timestamp
//! first begins to keep what is overwritten (`keep_for_reads`): what it has not kept ended at or before the timestamp that it then tells,
//! so no read at T needs it. It goes on for as long as a statement may run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Gateway;
use super::past::OpenMoment;
use super::past_row::Ran;
use super::plans::{CachedPlan, system_tables};
use super::short_search::{note_run, only_search};
use super::submit::{Txn, in_order};
use super::target::partition_in;
use crate::clock::wall_us;
use crate::resources::statement::on_thread;
use kernel_base::error::{Error, Result};
use kernel_base::scratch::{Scratch, ScratchFile};
use kernel_base::transaction::{JournalStore, LockStore, RowStore, SequenceStore};
use kernel_pg_server::Outcome;
use kernel_replication::partition::{Budget, Scan, Slot, TOO_LONG};
use kernel_replication::txn::busy::{LargeCommits, TABLE_BUSY};
use kernel_sql::Value;
use kernel_sql::exec::ExecCtx;
use kernel_sql::exec::branch::within;
use kernel_sql::prepare::Prepared;
use kernel_sql::settings::Moment;
use kernel_sql::transaction::schema_changed;

/// The store of a statement that touches no table.
pub(super) struct EmptyStore {
    /// None on an event loop, which must not wait for the disk.
    pub scratch: Option<Scratch>,
}

impl RowStore for EmptyStore {
    fn get(&mut self, _key: &[u8], _slot: Option<Slot>) -> Result<Option<Bytes>> {
        Ok(None)
    }

    fn scan(&mut self, _scan: Scan<'_>, _out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        Ok(())
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        let on_thread = || Error::retry(TOO_LONG, "the statement needs a temporary file");
        let create = self.scratch.as_ref().ok_or_else(on_thread)?;
        create().map(Some)
    }
}

impl LockStore for EmptyStore {}

impl SequenceStore for EmptyStore {}

impl JournalStore for EmptyStore {}

impl Gateway {
    pub(super) fn read(
        &self,
        groups: Vec<u32>,
        txn: &Txn,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let (gateway, txn) = (self.own(), txn.clone());
        async move {
            match gateway
                .read_once(groups.clone(), &txn, LargeCommits::Pass)
                .await
            {
                Err(error) if error.is_retry(TABLE_BUSY) => {
                    gateway.read_once(groups, &txn, LargeCommits::Await).await
                }
                result => result,
            }
        }
        .boxed_local()
    }

    async fn read_once(
        &self,
        groups: Vec<u32>,
        txn: &Txn,
        large: LargeCommits,
    ) -> Result<Vec<Outcome>> {
        let mut statements = txn.work.statements.clone();
        let planned_in = txn.work.catalog.clone();
        let mut catalog = planned_in.unwrap_or_else(|| self.schema.catalog());
        // Several attempts fit into the time in which a leader is looked for.
        let patience = Duration::from_millis(self.config.leader_wait_ms) / 4;
        let deadline = txn.deadline.min(Instant::now() + patience);
        let system = self.status.view_with(&system_tables(&txn.plans)).await;
        let mut env = self.cluster.txn_env(Some(txn.context()));
        let past = self.past_of(&statements, env.wall_us)?;
        let bounds = (Arc::clone(&txn.cancel), deadline);
        let mut read = match &past {
            Some(moment) => self.open_earlier(moment, groups, &mut env, bounds).await?,
            None => self.open_present(groups, large, bounds).await?,
        };
        self.check_before_stream(txn).await?;
        let (run_limit, stream) = (self.config.run_limit_steps, txn.stream.clone());
        let unsent = Arc::clone(&self.peers.unsent);
        let timed = past.as_ref().and(txn.plans.first().cloned());
        let (search, bytes_max) = (only_search(txn), self.config.result_bytes_max);
        let here = match (&timed, &search) {
            (Some(plan), _) => read.read_row_here(plan, &statements, &env, (&unsent, &*system)),
            (_, Some(plan)) => read.search_here(plan, txn, &env, (&unsent, bytes_max)),
            _ => None,
        };
        // Off the event loop the bound is the statement timeout, not the run limit.
        env.budget = Budget::until(Arc::clone(&txn.cancel)).with_results(bytes_max);
        let run = move || {
            let (mut until_us, began) = (i64::MAX, std::time::Instant::now());
            if let (Some(plan), Some((first, _))) = (timed, statements.first_mut())
                && let Some((then, until)) = read.go_back(&plan)?
            {
                (catalog, until_us) = (Arc::clone(then.catalog()), until);
                *first = Arc::new(then);
            }
            let (mut store, groups) = (read.store, read.groups);
            let outcomes = in_order(&statements, &unsent, |prepared, params| {
                if let Some(stream) = &stream {
                    let ctx = ExecCtx::new(&mut store, &mut env, &catalog, Some(&*system));
                    return prepared.stream_past(ctx, params, stream);
                }
                let before = env.budget.used();
                let own = (&mut store as _, partition_in(&groups));
                let outcome = within(own, &mut env, &catalog, |store, env| {
                    prepared.execute_at(store, env, &catalog, params, Some(&*system))
                });
                let is_long = env.budget.used() - before > run_limit;
                prepared.is_long.store(is_long, Ordering::Relaxed);
                outcome
            });
            search.inspect(|plan| note_run(plan, &env, began));
            // Dropped rows have no history, so the newest version counts, after the last read.
            store.read_newest();
            let (_, version) = store.schemas(&groups)?;
            Ok((check_retained(until_us).and(outcomes), version))
        };
        let done = self.finish_read(here, run, txn).await;
        done.map_err(|error| self.fresh_again(error, past.is_none()))
    }

    /// Calls `run` on a thread unless the statements have run `here`, and then checks their plans.
    async fn finish_read(
        &self,
        here: Option<Ran>,
        run: impl FnOnce() -> Result<Ran> + Send + 'static,
        txn: &Txn,
    ) -> Result<Vec<Outcome>> {
        let (outcomes, version) = match here {
            Some(ran) => ran,
            None => on_thread(self.meter(&txn.context(), &txn.cancel), run).await?,
        };
        self.check_plans(&txn.plans, version).await.and(outcomes)
    }

    async fn open_present(
        &self,
        groups: Vec<u32>,
        large: LargeCommits,
        (cancel, deadline): (Arc<AtomicBool>, Instant),
    ) -> Result<OpenMoment> {
        let fresh = self.txns.fresh(&groups, large, deadline.into_std()).await?;
        let (store, then) = (self.cluster.store_of(fresh, cancel), None);
        Ok(OpenMoment {
            store,
            groups,
            then,
        })
    }

    /// Rows that were sent cannot be taken back, so their plan must be current before they are read.
    pub(super) async fn check_before_stream(&self, txn: &Txn) -> Result<()> {
        if txn.stream.is_some() {
            self.schema.refresh(txn.deadline).await?;
            self.check_plans(&txn.plans, 0).await?;
        }
        Ok(())
    }

    /// After a run that has met schema version `met`: DB001 if a plan is outdated. Otherwise returns
    /// a version, at least `met`, in which all are valid.
    pub(super) async fn check_plans(&self, plans: &[Arc<CachedPlan>], met: u64) -> Result<u64> {
        let wait = Duration::from_millis(self.config.leader_wait_ms);
        self.schema.catch_up(met, Instant::now() + wait).await?;
        let catalog = self.schema.catalog();
        let is_valid = |plan: &&Arc<CachedPlan>| {
            plan.catalog.is_same(&catalog)
                || plan.catalog.routes_like(&catalog)
                    && plan.prepared.dependencies.hold_in(&catalog)
        };
        match plans.iter().find(|plan| !is_valid(plan)) {
            Some(plan) => Err(schema_changed(plan.catalog.version, catalog.version)),
            None => Ok(catalog.version),
        }
    }

    /// The time that AS OF SYSTEM TIME names. Without a history there is only now, which is read like what is newest.
    fn past_of(
        &self,
        statements: &[(Arc<Prepared>, Vec<Value>)],
        wall_us: i64,
    ) -> Result<Option<Moment>> {
        let mut past = None;
        for (prepared, params) in statements {
            past = prepared.read_time(params, wall_us)?;
        }
        let is_now = |own: &Moment| *own == Moment::Stamp(wall_us.unsigned_abs());
        Ok(past.filter(|ts| self.config.history_window_s > 0 || !is_now(ts)))
    }

    /// Another leader than the one that was asked for its timestamp has kept nothing for this read.
    fn fresh_again(&self, error: Error, is_present: bool) -> Error {
        let keeps_nothing = is_present && self.config.history_window_s == 0;
        match error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD && keeps_nothing {
            true => Error::retry(
                sqlstate::NOT_LEADER,
                "not leader: the leader changed at the start of a read",
            ),
            false => error,
        }
    }
}

/// After the last read: the rows that a TRUNCATE took are there until `until_us`.
pub(super) fn check_retained(until_us: i64) -> Result<()> {
    match wall_us() > until_us {
        true => Err(Error::new(
            sqlstate::SNAPSHOT_TOO_OLD,
            "snapshot too old: the table was truncated, and its earlier rows are no longer retained",
        )
        .hint("read at a later time")),
        false => Ok(()),
    }
}

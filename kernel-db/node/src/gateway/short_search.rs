//! Runs a selective search through GIN indexes on the event loop.
//!
//! Such a search reads a few rows of every partition, which takes less time than the hop to a thread
//! and back. It stays on the event loop if this node leads all partitions and the statement's last
//! run was short. A run that exceeds its steps, or that needs the history, starts again on a thread.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::past::OpenMoment;
use super::past_row::Ran;
use super::plans::CachedPlan;
use super::submit::{Txn, in_order};
use super::txn::is_too_long;

use crate::resources::loop_share;
use kernel_base::transaction::TxnEnv;
use kernel_replication::partition::{Budget, Unsent};
use kernel_sql::plan::{Plan, QueryBody, Source};

/// The bounds of a short run.
const STEPS_MAX: u64 = 2048;
const TIME_MAX: Duration = Duration::from_millis(2);

/// The transaction's only plan, if that searches one table at the present time.
pub(super) fn only_search(txn: &Txn) -> Option<Arc<CachedPlan>> {
    let [plan] = &txn.plans[..] else { return None };
    let Plan::Query(query) = &plan.prepared.plan else {
        return None;
    };
    let QueryBody::Select { steps, .. } = &query.body else {
        return None;
    };
    let [step] = &steps[..] else { return None };
    let is_search = matches!(&step.source, Source::Table { access, .. } if access.has_search());
    let is_plain = plan.prepared.is_plain_read
        && !(plan.prepared.is_large || plan.prepared.is_timed() || plan.reads_system());
    (is_search && is_plain && txn.stream.is_none() && plan.catalog.branch.is_none())
        .then(|| Arc::clone(plan))
}

/// Decides by the cost of this run where the next one starts.
pub(super) fn note_run(plan: &CachedPlan, env: &TxnEnv, began: Instant) {
    let is_short = env.budget.used() < STEPS_MAX && began.elapsed() < TIME_MAX;
    plan.is_short_search.store(is_short, Ordering::Relaxed);
}

impl OpenMoment {
    /// None if the search needs a thread.
    pub fn search_here(
        &mut self,
        plan: &CachedPlan,
        txn: &Txn,
        env: &TxnEnv,
        (unsent, result_bytes_max): (&Arc<Unsent>, u64),
    ) -> Option<Ran> {
        if !plan.is_short_search.load(Ordering::Relaxed) {
            return None;
        }
        let (began, mut env) = (Instant::now(), env.clone());
        env.budget = Budget::new(STEPS_MAX).with_results(result_bytes_max);
        let outcomes = self.store.briefly(|store| {
            in_order(&txn.work.statements, unsent, |prepared, params| {
                prepared.execute_at(store, &mut env, &plan.catalog, params, None)
            })
        })?;
        loop_share::charge(txn.context().account(), began);
        if outcomes.as_ref().is_err_and(is_too_long) {
            return None;
        }
        note_run(plan, &env, began);
        // Dropped rows have no history, so the newest version counts, after the last read.
        self.store.read_newest();
        Some(match self.store.schemas(&self.groups) {
            Ok((_, version)) => (outcomes, version),
            Err(error) => (Err(error), 0),
        })
    }
}

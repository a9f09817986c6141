//! Reports the statements of clients to the loop's [`kernel_host::monitor::Usage`].

use std::cell::RefCell;

use tokio::time::Instant;

use super::plans::CachedPlan;
use super::submit::Txn;
use kernel_base::error::Result;
use kernel_host::monitor::{Answered, Usage};
use kernel_pg_server::{ConnInfo, Outcome};
use kernel_sql::Value;
use kernel_sql::transaction::SqlTransaction;

/// The monitoring tools must not show their own load.
fn is_counted(info: &ConnInfo) -> bool {
    let name = info.application_name.borrow();
    !matches!(name.as_str(), "dbos-dashboard" | "dbos-top")
}

pub(super) fn elapsed_us(began: Instant) -> u64 {
    let elapsed = began.elapsed();
    elapsed.as_secs() * 1_000_000 + u64::from(elapsed.subsec_micros())
}

/// None if the transaction has waited for a change. Only the node that ran it knows that, so a
/// forwarded transaction has no latency if it may have waited.
pub(super) fn latency_us(work: &SqlTransaction, began: Instant) -> Option<u64> {
    let may_wait = || work.statements.iter().any(|(plan, _)| plan.may_wait());
    let has_waited = work.has_waited().unwrap_or_else(may_wait);
    (!has_waited).then(|| elapsed_us(began))
}

/// The statistics of one event loop's statements.
#[derive(Default)]
pub struct StatementCounter {
    pub usage: RefCell<Usage>,
}

impl StatementCounter {
    #[inline(always)]
    pub(super) fn count_statement(
        &self,
        info: &ConnInfo,
        (plan, params): (&CachedPlan, &[Value]),
        latency_us: Option<u64>,
        failed: bool,
    ) {
        if is_counted(info) {
            self.usage.borrow_mut().count(&Answered {
                prepared: &plan.prepared,
                text: &plan.text,
                key: plan.key,
                subject: plan.subject,
                catalog: &plan.catalog,
                params,
                latency_us,
                failed,
            });
        }
    }

    /// Each statement up to the one that failed counts with the latency of the whole transaction.
    pub(super) fn count_transaction(&self, txn: &Txn, result: &Result<Vec<Outcome>>) {
        let failed_at = result.as_ref().err().map(|error| {
            let before = error.before().filter(|_| txn.plans.len() > 1);
            let before = before.and_then(|bytes| Outcome::of_reply(bytes).ok());
            let last = txn.plans.len().saturating_sub(1);
            before.map_or(0, |outcomes| outcomes.len().min(last))
        });
        let latency_us = latency_us(&txn.work, txn.began);
        let statements = txn.plans.iter().zip(&txn.work.statements).enumerate();
        for (index, (plan, (_, params))) in statements {
            let failed = failed_at == Some(index);
            self.count_statement(&txn.info, (plan, params), latency_us, failed);
            if failed {
                break;
            }
        }
    }

    /// Counts a statement that could not be planned, or a commit that failed.
    pub fn count_failure(&self, info: &ConnInfo) {
        if is_counted(info) {
            self.usage.borrow_mut().count_failure();
        }
    }
}

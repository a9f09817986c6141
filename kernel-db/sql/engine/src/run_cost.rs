//! Estimates the cost of a statement's next run from its last one.
//!
//! A plan does not depend on statistics, so only a run shows how many rows it meets. The gateway
//! uses the estimate to start the next run where it will probably finish:
//!
//! | Estimate | The next run |
//! |---|---|
//! | at most [`SHORT_STEPS_MAX`] | may stay on the event loop, also over several partitions |
//! | more, in an aggregate of one range of keys | gets a snapshot and a batch plan |
//! | more, in a read of a table with a home | gets a snapshot, as it would if the table were spread |
//! | more than the event loop's limit | starts on a thread |

use std::sync::atomic::{AtomicU64, Ordering};

use crate::plan::{Access, Plan, QueryBody, Source};
use crate::prepare::{Kind, Prepared};
use kernel_base::overlay_record::OverlayRecord;
pub use kernel_base::transaction::SHORT_STEPS_MAX;
/// A batch plan takes fewer steps than a row plan. An aggregate therefore counts as short again
/// only below this number, and does not alternate between the two executors.
const SHORT_BATCH_STEPS_MAX: u64 = 512;

/// The estimate in steps. A short statement never writes it, because all event loops read it.
#[derive(Debug, Default)]
pub struct RunCost {
    steps: AtomicU64,
    overlays: OverlayRecord,
}

impl RunCost {
    #[inline]
    pub fn steps(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    #[inline]
    pub fn is_short(&self) -> bool {
        self.steps() <= SHORT_STEPS_MAX
    }

    /// Records that a run costs at least `steps`.
    fn raise(&self, steps: u64) {
        self.steps.fetch_max(steps, Ordering::Relaxed);
    }
}

impl Prepared {
    /// Some for a query that writes nothing and will probably be short. It may try to read the
    /// leaders' overlays, as far as its record allows.
    #[inline]
    pub fn overlay_record(&self) -> Option<&OverlayRecord> {
        let suits = matches!(self.plan, Plan::Query(_))
            && self.cost.is_short()
            && !(self.writes() || self.is_dynamic() || self.is_timed() || self.is_large);
        (suits && self.kind != Kind::Explain).then_some(&self.cost.overlays)
    }

    /// As `overlay_record`, for the lookup of one row AS OF SYSTEM TIME.
    pub fn past_lookup_record(&self) -> Option<&OverlayRecord> {
        let suits = self.is_timed()
            && self.cost.is_short()
            && !(self.writes() || self.is_dynamic() || self.is_large);
        (suits && self.kind != Kind::Explain).then_some(&self.cost.overlays)
    }

    /// True if it only reads, and uses a table with a home. The leader runs such a statement for at
    /// most [`SHORT_STEPS_MAX`], because a snapshot has the column cache and all processors.
    #[inline]
    pub fn reads_home(&self) -> bool {
        self.has_home && !self.writes() && !self.may_wait()
    }

    /// True if a batch plan will probably be faster than the row executor.
    #[inline]
    pub fn aggregates_many_rows(&self) -> bool {
        !self.cost.is_short() && aggregates_a_range(self)
    }

    /// Records the steps of a run. One that has failed gives only a lower bound.
    #[inline]
    pub(crate) fn record_cost(&self, steps: u64, has_finished: bool) {
        if steps <= SHORT_STEPS_MAX && self.cost.is_short() {
            return;
        }
        if !has_finished {
            self.cost.raise(steps);
        } else if steps >= SHORT_BATCH_STEPS_MAX && aggregates_a_range(self) {
            let steps = steps.max(SHORT_STEPS_MAX + 1);
            self.cost.steps.store(steps, Ordering::Relaxed);
        } else {
            self.cost.steps.store(steps, Ordering::Relaxed);
        }
    }
}

/// True if a batch plan would read exactly the rows that the row plan reads.
fn aggregates_a_range(statement: &Prepared) -> bool {
    let Plan::Query(query) = &statement.plan else {
        return false;
    };
    let QueryBody::Select {
        steps,
        grouping: Some(grouping),
        ..
    } = &query.body
    else {
        return false;
    };
    let [step] = &steps[..] else { return false };
    let mut is_plain = statement.is_plain_read && !grouping.first_rows;
    query.expressions(&mut |e| is_plain &= !e.has_subquery() && !e.is_volatile());
    let is_range = matches!(&step.source, Source::Table { access: Access::Range(range), .. }
        if range.index.is_none() && range.search.is_none());
    is_plain && is_range && step.each.is_none() && step.captured_table().is_none()
}

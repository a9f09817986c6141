//! Remembers whether a statement has lately aggregated many rows of one range of keys.
//!
//! A read of one partition runs on the leader's event loop, row by row. A snapshot and a batch plan cost
//! more to start, and much less for each row. The statement's last run says which is cheaper, so a short
//! read pays nothing for the choice.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::plan::{Access, Plan, QueryBody, Source};
use crate::prepare::Prepared;

/// A run of more steps makes the scan large.
pub const LARGE_STEPS_MIN: u64 = 2048;
/// A run of fewer steps makes it small again. The two executors count steps differently, and the gap
/// keeps a statement from alternating between them.
const SMALL_STEPS_MAX: u64 = 512;

#[derive(Debug, Default)]
pub struct ScanSize(AtomicBool);

impl ScanSize {
    #[inline]
    pub fn is_large(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Records the steps of a run of `statement`.
    pub(crate) fn note(&self, statement: &Prepared, steps: u64) {
        if self.is_large() {
            if steps < SMALL_STEPS_MAX {
                self.0.store(false, Ordering::Relaxed);
            }
        } else if steps > LARGE_STEPS_MIN && aggregates_a_range(statement) {
            self.0.store(true, Ordering::Relaxed);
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

//! Validates a pushed scan by its result, so that writers of other rows do not make it fail.
//!
//! A leader validates a range as a whole, and any write in it is a conflict. Before its commit, the
//! transaction therefore locks the ranges of its pushed scans, and gets the rows that have changed
//! since its snapshot. If a scan's fragment makes the same of their old and their new versions, the
//! scan's result still holds. The lock keeps it so, and the range leaves the read set.
//!
//! Writers of the range wait from then until the commit. A range that cannot be locked soon stays
//! in the read set.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, join_all};

use super::drive::Work;
use super::fetch::lock_request;
use super::holds::Holds;
use super::known::View;
use super::{Bounds, TxnManager};
use crate::txn::messages::{Lock, LockMode, Span, WaitPolicy};
use kernel_base::error::Result;
use kernel_base::transaction::RowLock;

/// Later writers queue behind the request, so it does not wait for an idle transaction.
const LOCK_WITHIN: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Holds,
    Outdated,
    NotLocked,
}

#[derive(Default)]
pub(super) struct ValidatedScans {
    /// The ranges that the transaction has locked, each with its group.
    pub locked: Vec<(u32, Span)>,
    /// The result of a scan may have changed.
    pub is_outdated: bool,
}

impl TxnManager {
    /// Called after the last read of a transaction. See the module's documentation.
    pub(super) fn validate_scans<'a>(
        self: &'a Rc<Self>,
        holds: &'a mut Holds,
        work: &'a mut Work,
        bounds: &'a Bounds,
    ) -> LocalBoxFuture<'a, Result<ValidatedScans>> {
        Box::pin(async move {
            let scans = work.known.take_pushed_scans();
            let mut validated = ValidatedScans::default();
            let since = match &work.known.view {
                // A transaction without writes is serializable at its snapshot.
                View::Snapshot(at) if !scans.is_empty() && !work.buffer.is_empty() => at.ts,
                _ => return Ok(validated),
            };
            holds.lock_timeout = None;
            // Other writers would wait for the chunks otherwise.
            Box::pin(self.send_writes(holds, work, bounds)).await?;
            // If a request closes a cycle of waits, it is the victim, and is only refused.
            let was_restartable = std::mem::replace(&mut holds.requester.restartable, true);
            let brief = Bounds {
                lock_wait: Some(LOCK_WITHIN),
                ..bounds.clone()
            };
            let verdicts = scans.iter().map(|(place, fragments)| {
                self.validate_scan(holds, place, fragments, since, &brief)
            });
            let verdicts = self
                .within(bounds, Box::pin(join_all(verdicts).map(Ok)))
                .await;
            holds.requester.restartable = was_restartable;
            for ((group, range), verdict) in scans.into_keys().zip(verdicts?) {
                match verdict? {
                    Verdict::Holds => work.known.forget_read(group, &range),
                    Verdict::Outdated => validated.is_outdated = true,
                    Verdict::NotLocked => continue,
                }
                validated.locked.push((group, range));
            }
            Ok(validated)
        })
    }

    async fn validate_scan(
        self: &Rc<Self>,
        holds: &Holds,
        (group, range): &(u32, Span),
        fragments: &[Bytes],
        since: u64,
        bounds: &Bounds,
    ) -> Result<Verdict> {
        let lock = RowLock {
            mode: LockMode::Share,
            wait: WaitPolicy::Wait,
        };
        let request = Lock {
            ranges: vec![range.clone()],
            since: Some(since),
            changed_too: true,
            lists_changes: true,
            ..lock_request(holds, lock)
        };
        let refusals = [sqlstate::LOCK_NOT_AVAILABLE, sqlstate::DEADLOCK_DETECTED];
        let locked = match self.lock_at(holds, *group, request, bounds).await {
            Err(error) if refusals.contains(&error.sqlstate()) => return Ok(Verdict::NotLocked),
            locked => locked?,
        };
        let is_same = !locked.changed
            || !locked.changes.is_empty()
                && self
                    .env
                    .has_same_results(fragments.to_vec(), range.clone(), locked.changes)
                    .await;
        Ok(if is_same {
            Verdict::Holds
        } else {
            Verdict::Outdated
        })
    }
}

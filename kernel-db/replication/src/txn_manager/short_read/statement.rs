//! A short read as a statement of an explicit transaction.
//!
//! At READ COMMITTED the read's own timestamp is the statement's snapshot. At the higher levels it
//! reads at the transaction's timestamp, and SERIALIZABLE adds its keys and ranges to the read set.

use std::rc::Rc;

use bytes::Bytes;

use super::ShortRead;
use super::overlays::Overlays;
use crate::partition::span_read;
use crate::txn::messages::{Refusal, Span};
use crate::txn_manager::drive::Work;
use crate::txn_manager::holds::Holds;
use crate::txn_manager::known::{Known, View};
use crate::txn_manager::store::{Intent, Row, Rows, TxnStore};
use crate::txn_manager::{Body, Job, TxnManager};
use kernel_base::branch::Branch;
use kernel_base::error::{Result, caught};
use kernel_base::sequence::{Position, Series};
use kernel_base::transaction::{Budget, RowLock, SHORT_STEPS_MAX, Scan, Store, StoreMode};

/// For an older snapshot, a leader would search many changes at each read.
const SNAPSHOT_AGE_US_MAX: u64 = 100_000;

/// What a run has read without a lock.
#[derive(Default)]
struct Unlocked {
    is_any: bool,
    /// By group. Only a validated transaction needs them.
    spans: Vec<(u32, Span)>,
}

struct OverlayRows<'a, 'o> {
    overlays: &'a mut Overlays<'o>,
    known: &'a Known,
    unlocked: Unlocked,
}

impl TxnManager {
    /// None: the statement must run in another way.
    pub(in crate::txn_manager) async fn run_short<B: Body>(
        self: &Rc<Self>,
        holds: &mut Holds,
        work: &mut Work,
        job: &Job<B>,
    ) -> Option<Result<B::Output>> {
        let record = job.body.overlay_record()?;
        let snapshot_ts = match &work.known.view {
            View::Latest => None,
            View::Snapshot(at) if at.taken_us + SNAPSHOT_AGE_US_MAX < self.env.wall_us() => {
                return None;
            }
            View::Snapshot(at) if at.first_updater_wins => Some(at.ts),
            View::Snapshot(_) | View::Newest { .. } => return None,
        };
        // A whole statement travels to one other leader in a single round.
        let is_forwarded = |group| snapshot_ts.is_none() && !self.env.leads(group);
        if job.body.group().is_some_and(is_forwarded)
            || !work.owned.is_empty()
            || work.buffer.is_large()
        {
            return None;
        }
        let Work { buffer, known, .. } = work;
        let mark = buffer.mark();
        let steps = SHORT_STEPS_MAX.min(self.config.run_limit_steps);
        let mut unlocked = Unlocked::default();
        let run = |overlays: &mut Overlays<'_>| {
            let mut rows = OverlayRows {
                overlays,
                known,
                unlocked: Unlocked::default(),
            };
            let mut store = TxnStore::new(
                buffer,
                &mut rows,
                self.partitions(),
                &job.scope,
                job.read_only,
            );
            let budget = Budget::new(steps).with_results(self.config.limits.bytes);
            let result = caught(|| job.body.run(&mut store, budget));
            // Even a query writes, for example the record of its call.
            if buffer.written_since(mark).next().is_some() {
                buffer.rollback_to(mark);
                return rows.unsuited();
            }
            unlocked = rows.unlocked;
            result
        };
        let read = ShortRead {
            past: None,
            scope: &job.scope,
            record,
        };
        let attempt = async { Ok(self.attempt_short(read, snapshot_ts, run).await) };
        let short = match self.within(&job.bounds, attempt).await {
            Ok(short) => short?,
            Err(error) => {
                holds.failure = Some(error.clone());
                return Some(Err(error));
            }
        };
        holds.note(&[], short.schema_version.unwrap_or(0));
        work.known.learn_short_read(unlocked.is_any, unlocked.spans);
        Some(short.result)
    }
}

impl OverlayRows<'_, '_> {
    fn note(&mut self, groups: &[u32], span: impl FnOnce() -> Span) {
        self.unlocked.is_any = true;
        if self.known.is_validated() {
            let span = span();
            let spans = groups.iter().map(|group| (*group, span.clone()));
            self.unlocked.spans.extend(spans);
        }
    }

    fn unsuited<T>(&mut self) -> Result<T> {
        self.overlays.refuse(Refusal::Unsuited)
    }
}

impl Rows for OverlayRows<'_, '_> {
    fn get(&mut self, group: u32, key: &[u8], intent: Intent) -> Result<Option<Bytes>> {
        if intent != Intent::Look {
            return self.unsuited();
        }
        if let Some(row) = self
            .known
            .row_under_lock(group, key, self.overlays.accepts_heads())
        {
            return Ok(row);
        }
        self.note(&[group], || Span::key(Bytes::copy_from_slice(key)));
        self.overlays.get_in(&[group], key)
    }

    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, intent: Intent) -> Result<Vec<Vec<Row>>> {
        if intent != Intent::Look {
            return self.unsuited();
        }
        let mut rows = Vec::new();
        self.overlays.scan_in(groups, scan, &mut rows)?;
        self.note(groups, || span_read(&scan, &rows));
        Ok(vec![rows])
    }

    fn prefetch(
        &mut self,
        keys: &[(u32, Bytes)],
        ranges: &[(u32, Scan<'_>)],
        _intent: Intent,
    ) -> Result<()> {
        if !self.overlays.has_remote_groups() {
            return Ok(());
        }
        let keys = keys.iter().map(|(group, key)| (*group, &key[..]));
        self.overlays.prefetch(keys, ranges.iter().copied())
    }

    fn accept_heads(&mut self, accepts: bool) {
        self.overlays.accept_heads(accepts);
    }

    fn expect_rows(&mut self, count: usize) {
        self.overlays.set(StoreMode::ExpectRows(count));
    }

    fn guesses(&self) -> usize {
        self.overlays.guesses()
    }

    fn shares_lookups(&self) -> bool {
        self.overlays.has_remote_groups()
    }

    fn are_of_one_moment(&self) -> bool {
        matches!(self.known.view, View::Snapshot(_))
    }

    fn may_block(&self) -> bool {
        false
    }

    fn base(&mut self, _: Branch, _: u32, _: Scan<'_>) -> Result<Vec<Row>> {
        self.unsuited()
    }

    fn expect(&mut self, _: &[(u32, Bytes)]) -> Result<()> {
        self.unsuited()
    }

    fn expect_ranges(&mut self, _: &[(u32, Scan<'_>)]) -> Result<()> {
        self.unsuited()
    }

    fn lock(&mut self, _: &[(u32, Bytes)], _: RowLock) -> Result<Vec<bool>> {
        self.unsuited()
    }

    fn strengthen(&mut self, _: &[(u32, Bytes)], _: RowLock) -> Result<Vec<bool>> {
        self.unsuited()
    }

    fn draw(&mut self, _: u32, _: &[u8]) -> Result<u64> {
        self.unsuited()
    }

    fn next_value(&mut self, _: u32, _: &[u8], _: Series) -> Result<Option<i64>> {
        self.unsuited()
    }

    fn set_position(&mut self, _: u32, _: &[u8], _: Position) -> Result<()> {
        self.unsuited()
    }

    fn counter_row(&mut self, _: u32, _: &[u8]) -> Result<Option<Bytes>> {
        self.unsuited()
    }
}

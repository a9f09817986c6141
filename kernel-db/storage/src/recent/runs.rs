//! Adds a [sorted run](crate::sorted_run) to the recent changes, in two steps.
//!
//! Apply first makes a [`RunPlan`] beside the readers: one pass in key order finds the versions that
//! the run replaces. It then publishes the run and those versions under one short lock. Only apply
//! changes rows, so the plan is still right by then.
//!
//! Runs do not overlap. A new run cuts its range out of the older ones, and the rows there that it
//! does not replace move to the tree of single changes.

use bytes::BytesMut;
use kernel_base::sort_key::SortKey;

use super::{PAST_OVERHEAD, Past, ROW_OVERHEAD, Recent, Slot, TIMESTAMP_BYTES};
use crate::gaps::successor;
use crate::recent_rows::CurrentRow;
use crate::rocks::reference::{is_reference, value_len};
use crate::sorted_run::SortedRun;
use crate::state::Versioned;

/// The rows in a run's range that are in the tree, or that would move there. With more of them the
/// run gains little, and its lock would be long.
const SINGLES_MAX: usize = if cfg!(test) { 3 } else { 256 };
/// Old values share buffers of this size.
const BUFFER_BYTES: usize = 16 << 10;

/// What a run replaces.
pub(crate) struct RunPlan<'r> {
    run: &'r SortedRun,
    /// The keys that may have a row in RocksDB, in order. The caller reads them.
    pub unread: Vec<&'r [u8]>,
    ended: Vec<Past>,
    buffer: BytesMut,
    /// The part of `ended` that is in RocksDB.
    stored_bytes: u64,
    /// The run's keys that are in the tree.
    overwritten: Vec<SortKey>,
    /// The rows of older runs that move to the tree.
    moved: Vec<(SortKey, Slot)>,
}

impl RunPlan<'_> {
    /// Takes RocksDB's row of one of the keys in `unread`.
    pub fn add_stored(&mut self, key: &[u8], version: (u64, &[u8])) {
        self.stored_bytes += (key.len() + version.1.len()) as u64;
        self.add_ended(key, version);
    }

    fn add_ended(&mut self, key: &[u8], (ts, value): (u64, &[u8])) {
        if self.buffer.capacity() < value.len() {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        self.buffer.extend_from_slice(value);
        let value = self.buffer.split().freeze();
        self.ended.push(Past {
            end: self.run.ts,
            key: self.run.share(key),
            row: Versioned { ts, value },
        });
    }

    pub fn replaces_rows(&self) -> bool {
        !self.ended.is_empty()
    }
}

impl Recent {
    /// None if the run is too mixed with other recent rows. Its rows are then written one by one.
    pub(crate) fn plan_run<'r>(&self, run: &'r SortedRun) -> Option<RunPlan<'r>> {
        let mut plan = RunPlan {
            run,
            unread: Vec::new(),
            ended: Vec::new(),
            buffer: BytesMut::new(),
            stored_bytes: 0,
            overwritten: Vec::new(),
            moved: Vec::new(),
        };
        let (first, last) = run.bounds();
        let mut others = self.range(first, &successor(last), false).peekable();
        let mut singles_left = SINGLES_MAX;
        for (row, fresh) in run.writes() {
            while let Some(other) = others.next_if(|other| other.key() < row.key) {
                singles_left = singles_left.checked_sub(1)?;
                if let CurrentRow::InRun(other) = other {
                    let slot = Slot {
                        row: other.to_versioned(),
                        absent: false,
                    };
                    plan.moved.push((SortKey::copy(other.key), slot));
                }
            }
            let Some(old) = others.next_if(|other| other.key() == row.key) else {
                plan.unread.extend((!fresh).then_some(row.key));
                continue;
            };
            if let CurrentRow::Single(key, _) = old {
                singles_left = singles_left.checked_sub(1)?;
                plan.overwritten.push(SortKey::new(key.clone()));
            }
            if let Some(version) = old.version() {
                plan.add_ended(row.key, version);
            }
        }
        Some(plan)
    }

    /// Publishes a run. With `history`, it keeps the versions that the run replaces.
    pub(crate) fn add_run(&mut self, mut plan: RunPlan<'_>, history: bool) {
        let run = plan.run;
        self.count_sizes(&plan);
        for key in &plan.overwritten {
            self.current.remove(key);
        }
        self.current.extend(plan.moved);
        self.runs.add(run);
        let (first, last) = run.bounds();
        self.gaps().forget(first, last);
        plan.ended.retain(|past| history && past.row.ts < run.ts);
        if !plan.ended.is_empty() {
            let memory = |past: &Past| PAST_OVERHEAD + past.row.value.len();
            self.bytes += plan.ended.iter().map(memory).sum::<usize>();
            self.chunks.invalidate(run.ts, run.ts);
            let place = self.history.partition_point(|past| past.end <= run.ts);
            self.history.splice(place..place, plan.ended);
        }
    }

    fn count_sizes(&mut self, plan: &RunPlan<'_>) {
        let mut growth = 0;
        for row in plan.run.rows() {
            let Some(value) = row.value else {
                self.deletions += 1;
                continue;
            };
            let bytes = row.key.len() + value.len();
            let largest = &mut self.superseded.largest_row_bytes;
            *largest = (bytes as u64).max(*largest);
            growth += (bytes + TIMESTAMP_BYTES) as i64;
        }
        for Past { key, row, .. } in &plan.ended {
            let bytes = value_len(&row.value);
            if is_reference(&row.value) {
                self.released_bytes += bytes as u64;
            }
            growth -= (key.len() + TIMESTAMP_BYTES + bytes) as i64;
        }
        self.grow(plan.run.bounds().0, growth);
        self.superseded.bytes += plan.stored_bytes;
        self.bytes += plan.run.memory();
        for (key, slot) in &plan.moved {
            let value_bytes = slot.row.as_ref().map_or(0, |row| row.value.len());
            self.bytes += ROW_OVERHEAD + key.bytes().len() + value_bytes;
        }
    }
}

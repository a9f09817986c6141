//! Sequences that log ahead: the leader counts in memory, below a ceiling that the log holds.
//!
//! When a step would pass the ceiling, the leader writes the sequence's row with a position
//! [`VALUES_AHEAD`] values further on. The values up to there are its **reservation**. It hands them
//! out without an entry.
//!
//! * No value is given twice. A value leaves only when the row that covers it is committed (I4), and
//!   a new leader continues after that row, as its clock does after the ceiling of I13.
//! * Values increase in real time. A response without an entry needs the leader's lease.
//! * Only a failover leaves a gap. Before a transfer of leadership, a stop or a backup, the leader
//!   ends its reservations: it logs the exact positions.
//!
//! A reservation holds only while the sequence's row is the one that it has written. Whatever else
//! writes or deletes that row therefore needs to know nothing of this module.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::txn::messages::ReturnValues;
use kernel_base::error::Result;
use kernel_base::format::Format;
use kernel_base::injected_bugs::{InjectedBug, Injection};
use kernel_base::sequence::{Position, Run, SequenceRow, Series};

/// As in PostgreSQL.
const VALUES_AHEAD: u64 = 32;
/// Returned values may enlarge a reservation up to this size. It bounds the gap of a failover.
const RESERVED_MAX: u64 = 4 * VALUES_AHEAD;
/// The ceiling's version is above those of all steps under it. A new leader thus ignores values
/// that are returned for a version of its predecessor.
const VERSIONS_AHEAD: u64 = 1024;
/// With more reservations a leader ends them all. That also frees those of dropped sequences.
const RESERVATIONS_MAX: usize = 1024;

/// One sequence at its leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SequenceState {
    /// Where it stands. None if it has never been used.
    exact: Option<SequenceRow>,
    /// Its row in the overlay. It differs from `exact` under a reservation.
    pub stored: Option<SequenceRow>,
    /// The rules by which the reservation was made, and the number of its unused values.
    series: Series,
    reserved: u64,
    injected: Injection,
}

impl SequenceState {
    /// The row that a reader of the position gets.
    pub fn exact_row(&self) -> Option<Bytes> {
        self.exact.map(SequenceRow::to_bytes)
    }

    /// The version of the last step.
    pub fn version(&self) -> u64 {
        self.exact.map_or(0, |row| row.version)
    }

    /// Takes up to `count` values.
    pub fn take(&mut self, series: Series, count: u64) -> Run {
        let run = series.run(self.exact.map_or(series.initial, |row| row.position), count);
        let Some(position) = run.position_after(run.count) else {
            return run;
        };
        let reserved = self.reserved.checked_sub(run.count);
        match reserved.filter(|_| series.has_rules_of(&self.series)) {
            Some(reserved) => self.move_below_ceiling(position, reserved),
            None => self.reserve(position, series),
        }
        run
    }

    /// Moves to `position`, and ends the reservation.
    pub fn set(&mut self, position: Position) {
        self.exact = Some(SequenceRow::after(self.exact, position));
        self.stored = self.exact;
        self.reserved = 0;
    }

    /// Moves back over unused values, unless another step has followed the one that took them.
    pub fn give_back(&mut self, unused: ReturnValues) {
        let Some(exact) = self.exact.filter(|row| row.version == unused.version) else {
            return;
        };
        let distance = exact.position.last.abs_diff(unused.position.last);
        let count = distance.checked_div(self.series.increment.unsigned_abs());
        match count.map(|count| count.saturating_add(self.reserved)) {
            Some(reserved @ ..=RESERVED_MAX) => self.move_below_ceiling(unused.position, reserved),
            _ => self.set(unused.position),
        }
    }

    fn move_below_ceiling(&mut self, position: Position, reserved: u64) {
        let exact = SequenceRow::after(self.exact, position);
        if self.stored.is_some_and(|row| exact.version < row.version) {
            self.exact = Some(exact);
            self.reserved = reserved;
        } else {
            self.set(position);
        }
    }

    /// Moves to `position`, and puts the ceiling ahead of it. A ceiling never starts a cycle over.
    fn reserve(&mut self, position: Position, series: Series) {
        self.set(position);
        if !Format::SequenceReservations.is_active() {
            return;
        }
        let to_limit = Series {
            cycle: false,
            ..series
        };
        let ahead = to_limit.run(position, VALUES_AHEAD);
        let Some(mut ceiling) = ahead.position_after(ahead.count) else {
            return;
        };
        if self.injected.is(InjectedBug::SequenceCeilingNotLogged) {
            ceiling = position;
        }
        self.series = series;
        self.reserved = ahead.count;
        self.stored = Some(SequenceRow {
            position: ceiling,
            version: self.version() + VERSIONS_AHEAD,
            is_ceiling: true,
        });
    }
}

/// A leader's reservations, by the keys of their sequences.
#[derive(Debug, Default)]
pub(crate) struct Reservations {
    by_key: BTreeMap<Bytes, SequenceState>,
    /// The last batch in which the leader has ended reservations.
    pub ended_batch: u64,
    pub injected: Injection,
}

impl Reservations {
    /// The state of the sequence whose key has `row` in the overlay.
    pub fn state(&self, key: &[u8], row: Option<&Bytes>) -> Result<SequenceState> {
        let stored = SequenceRow::from_bytes(row)?;
        let reservation = self.by_key.get(key).filter(|state| state.stored == stored);
        Ok(reservation.copied().unwrap_or(SequenceState {
            exact: stored,
            stored,
            series: Series::default(),
            reserved: 0,
            injected: self.injected,
        }))
    }

    /// `row` with the exact position in place of a ceiling. It may be the row of any counter.
    pub fn exact_row(&self, key: &[u8], row: Option<Bytes>) -> Result<Option<Bytes>> {
        if !self.by_key.contains_key(key) {
            return Ok(row);
        }
        Ok(self.state(key, row.as_ref())?.exact_row())
    }

    /// Records a state whose stored row is in the overlay.
    pub fn keep(&mut self, key: &[u8], state: SequenceState) {
        if state.exact == state.stored {
            self.by_key.remove(key);
        } else if let Some(known) = self.by_key.get_mut(key) {
            *known = state;
        } else {
            self.by_key.insert(Bytes::copy_from_slice(key), state);
        }
    }

    pub fn keys(&self) -> Vec<Bytes> {
        self.by_key.keys().cloned().collect()
    }

    pub fn is_full(&self) -> bool {
        self.by_key.len() > RESERVATIONS_MAX
    }

    pub fn clear(&mut self) {
        self.by_key.clear();
    }
}

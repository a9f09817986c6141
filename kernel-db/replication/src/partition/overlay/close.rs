//! Closing the open batch: its net effect as the changes of one log entry.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::split::Row;
use super::table::Base;
use super::{InFlight, Overlay, Record, table_of};
use crate::partition::patches::between;
use crate::txn::messages::Span;
use kernel_base::transaction::SplitRow;
use kernel_storage::{Op, Patch, Section, StateStore, UNVERSIONED_TABLE_ID, Versioned};

/// A batch reuses the memory of the last one's records, up to this number of them.
const RECORDS_RESERVED_MAX: usize = 1024;
/// A longer old version costs more in the log than its lookup costs in apply.
const REPLACED_VALUE_BYTES_MAX: usize = 256;
/// The most old versions in one entry.
const REPLACED_MAX: usize = 2048;

impl<S: StateStore> Overlay<S> {
    /// Takes the changes that have timestamps of their own out of a closed batch's.
    pub(crate) fn take_sections(&mut self, ops: &mut Vec<Op>) -> Vec<Section> {
        if self.stamped.is_empty() {
            return Vec::new();
        }
        let stamped = std::mem::take(&mut self.stamped);
        let mut sections: BTreeMap<u64, Vec<Op>> = BTreeMap::new();
        let own = |op: &Op| match op {
            Op::Put { key, .. } | Op::Delete { key } => stamped.get(key).copied(),
            Op::DeleteRange { .. } => None,
        };
        for op in std::mem::take(ops) {
            match own(&op) {
                Some(ts) => sections.entry(ts).or_default().push(op),
                None => ops.push(op),
            }
        }
        let section = |(ts, ops)| Section { ts, ops };
        sections.into_iter().map(section).collect()
    }

    /// Closes the open batch, which becomes entry `index`: its net effect against the state before it. A key whose value
    /// is as before yields nothing. Empty if the batch changed nothing.
    pub fn close_batch(&mut self, index: u64) -> Vec<Op> {
        let mut ops = self.close_at(index, (0, 0), &mut Vec::new(), &mut HashMap::new());
        self.join_split_values(&mut ops);
        ops
    }

    /// Completes the changes of split rows, for a caller that encodes no entry.
    pub(super) fn join_split_values(&mut self, ops: &mut [Op]) {
        for op in ops {
            if let Op::Put { key, value, .. } = op
                && let Some(rest) = self.split_values.remove(key)
            {
                *value = [&value[..], &rest].concat().into();
            }
        }
    }

    /// As `close_batch`, for an entry with the timestamp `ts`. `replaced` gets the small versions up
    /// to `cold_ts` that the entry overwrites or deletes, and `patches` those of its large rows.
    /// The caller must take `split_values`.
    pub(crate) fn close_at(
        &mut self,
        index: u64,
        (ts, cold_ts): (u64, u64),
        replaced: &mut Vec<(Bytes, Versioned)>,
        patches: &mut HashMap<Bytes, Patch>,
    ) -> Vec<Op> {
        std::mem::take(&mut self.batch_ts).store(ts, Ordering::Relaxed);
        let mut records = std::mem::take(&mut self.records);
        for place in self.written_records.drain(..) {
            self.written.push(Span::key(records[place].key.clone()));
        }
        if std::mem::take(&mut self.removed) {
            one_per_key(&mut records);
        }
        let ranges = std::mem::take(&mut self.ranges);
        let mut ops = Vec::with_capacity(records.len() + ranges.len());
        for (from, to) in &ranges {
            ops.push(Op::DeleteRange {
                from: from.clone(),
                to: to.clone(),
            });
        }
        let mut deleted = Vec::new();
        let mut split = Vec::new();
        self.rewritten.clear();
        for record in records.drain(..) {
            let cold = record.cold_version(cold_ts);
            let Record {
                key,
                base,
                base_ts,
                value,
            } = record;
            let value = match value {
                None => None,
                Some(Row::Whole(row)) => Some(row),
                Some(Row::Split(row)) => {
                    split.push(key.clone());
                    Some(self.close_split(&key, &row, &base))
                }
            };
            let in_range = |(from, to): &(Bytes, Bytes)| *from <= key && *to > key;
            if value.is_none() {
                deleted.push(key.clone());
            }
            let dropped = ranges.iter().any(in_range);
            let same = matches!(&base, Base::Known(before) if *before == value);
            if same && !dropped && value.is_some() {
                self.set_version(&key, base_ts);
                let ts = self.stamped.get(&key).copied();
                self.rewritten.push((key, ts));
                continue;
            }
            if let Some(own_ts) = self.stamped.get(&key).copied() {
                self.set_version(&key, own_ts);
            } else if let (Base::Known(Some(old)), Some(new), false) = (&base, &value, dropped) {
                patches.extend(between(&key, old, new).map(|patch| (key.clone(), patch)));
            }
            if let Some(row) = cold.filter(|_| !dropped && replaced.len() < REPLACED_MAX) {
                replaced.push((key.clone(), row));
            }
            ops.extend(net_effect(key, value, &base, dropped));
        }
        records.shrink_to(RECORDS_RESERVED_MAX);
        self.records = records;
        self.unapplied_rows += ops.len();
        self.inflight.push_back(InFlight {
            batch: self.batch,
            index,
            rows: ops.len(),
            deleted,
            split,
        });
        self.batch += 1;
        self.batch_bytes = 0;
        ops
    }

    /// What the change of a split row has as its value. That is the front, unless the row is compared
    /// with an old one or has a timestamp of its own.
    fn close_split(&mut self, key: &Bytes, row: &SplitRow, base: &Base) -> Bytes {
        if matches!(base, Base::Known(Some(_))) || self.stamped.contains_key(key) {
            return row.joined();
        }
        self.split_values.insert(key.clone(), row.value.clone());
        row.front.clone()
    }

    fn set_version(&mut self, key: &[u8], ts: u64) {
        if let Some(table) = table_of(key).ok().and_then(|id| self.tables.get_mut(&id)) {
            table.set_version(key, ts);
        }
    }
}

impl Record {
    /// The version before the batch, if it is small and apply would have to look it up.
    fn cold_version(&self, cold_ts: u64) -> Option<Versioned> {
        let Base::Known(Some(value)) = &self.base else {
            return None;
        };
        let is_wanted = (1..=cold_ts).contains(&self.base_ts)
            && value.len() <= REPLACED_VALUE_BYTES_MAX
            && !self.key.starts_with(&UNVERSIONED_TABLE_ID.to_be_bytes());
        is_wanted.then(|| Versioned {
            ts: self.base_ts,
            value: value.clone(),
        })
    }
}

/// Joins the records of each key: what it held before the first, what it holds after the last.
fn one_per_key(records: &mut Vec<Record>) {
    let mut repeats = repeated_keys(records);
    if repeats.is_empty() {
        return;
    }
    for &(first, later) in &repeats {
        records[first].value = records[later].value.take();
    }
    repeats.reverse();
    let mut places = 0..;
    records.retain(|_| {
        let place = places.next();
        repeats.pop_if(|(_, later)| Some(*later) == place).is_none()
    });
}

/// For each record that follows the deletion of its key's old row: the place of that deletion, and
/// its own. The record of a row that has come and gone says nothing, so it can stay apart.
fn repeated_keys(records: &[Record]) -> Vec<(usize, usize)> {
    /// Up to this many records, a search of the deletions is cheaper than hashing.
    const SEARCHED_MAX: usize = 8;
    let is_new = |record: &Record| matches!(record.base, Base::Known(None));
    let is_deletion = |record: &Record| record.value.is_none() && !is_new(record);
    let mut deletions = foldhash::HashMap::default();
    let mut repeats = Vec::new();
    for (place, record) in records.iter().enumerate() {
        let first = if records.len() <= SEARCHED_MAX {
            let mut earlier = records[..place].iter();
            earlier.position(|other| is_deletion(other) && other.key == record.key)
        } else {
            deletions.get(&record.key[..]).copied()
        };
        match first {
            Some(first) => repeats.push((first, place)),
            None if records.len() > SEARCHED_MAX && is_deletion(record) => {
                if deletions.is_empty() {
                    deletions.reserve(records.len() - place);
                }
                deletions.insert(&record.key[..], place);
            }
            None => {}
        }
    }
    repeats
}

/// What one key of the batch adds to its entry.
fn net_effect(key: Bytes, value: Option<Bytes>, base: &Base, dropped: bool) -> Option<Op> {
    match (value, base) {
        (Some(value), _) if dropped => Some(Op::Put {
            key,
            value,
            fresh: true,
        }),
        (None, _) if dropped => None,
        (Some(value), base) => Some(Op::Put {
            key,
            value,
            fresh: *base == Base::Known(None),
        }),
        (None, Base::Known(None)) => None,
        (None, _) => Some(Op::Delete { key }),
    }
}

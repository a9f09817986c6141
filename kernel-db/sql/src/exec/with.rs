//! Statements whose WITH clause writes. The parts run one after another, each once and to its end.
//!
//! All parts read the tables as they were when the statement began. The executor therefore keeps
//! the earlier value of each key that a part writes, if a later part uses the table. Scans of the
//! plan read through these values. Constraints and called functions read the current rows.

use std::collections::{BTreeMap, HashSet};
use std::ops::Bound;
use std::rc::Rc;

use bytes::Bytes;

use super::analyze::run_counted;
use super::{Done, ExecCtx};
use crate::Value;
use crate::compare::GroupKey;
use crate::plan::With;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Scan, Slot};

type Row = (Bytes, Bytes);

/// What the keys that the statement has written held when it began.
#[derive(Default)]
pub(super) struct Snapshot {
    /// Of the parts that have ended. None for a key that was absent.
    before: BTreeMap<Bytes, Option<Bytes>>,
    /// Of the running part.
    pending: BTreeMap<Bytes, Option<Bytes>>,
    /// Ids of the tables whose keys the running part records.
    tables: Vec<u32>,
}

pub(super) fn run(
    with: &With,
    ctx: &mut ExecCtx<'_>,
    params: &[Value],
    rows_max: usize,
) -> Result<Done> {
    let (mut main, mut count) = (None, 0);
    for part in &with.parts {
        ctx.statement_state()
            .snapshot
            .tables
            .clone_from(&part.used_later);
        match &part.cte {
            None => {
                count += main
                    .insert(run_counted(&part.plan, ctx, params, rows_max)?)
                    .count
            }
            Some((_, id)) => {
                let done = run_counted(&part.plan, ctx, params, usize::MAX)?;
                if let Some((_, clause)) = with.merge.filter(|(joined, _)| joined == id) {
                    check_matched_once(&done.rows, clause)?;
                }
                ctx.set_working(*id, Some(Rc::new(done.rows)));
            }
        }
        let snapshot = &mut ctx.statement_state().snapshot;
        snapshot.before.append(&mut snapshot.pending);
    }
    if with.merge.is_some() {
        return Ok(Done::new("MERGE", count, Vec::new()));
    }
    main.ok_or_else(|| Error::internal("WITH without a main statement"))
}

/// 21000 if MERGE would update or delete one row of its target for two source rows.
fn check_matched_once(joined: &[Vec<Value>], clause: usize) -> Result<()> {
    let mut seen = HashSet::new();
    let mut acted_on = joined.iter().filter(|row| row[clause].as_int() > Some(0));
    if acted_on.all(|row| seen.insert(GroupKey::new(&row[clause + 1..]))) {
        return Ok(());
    }
    Err(
        Error::new("21000", "MERGE command cannot affect row a second time")
            .hint("Ensure that not more than one source row matches any one target row."),
    )
}

impl ExecCtx<'_> {
    /// `Store::put_row` for rows and index entries.
    #[inline]
    pub(super) fn put(&mut self, key: &[u8], value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.before_write(key, slot, false)?;
        self.store.put_row(key, value, slot, false)
    }

    /// As `put`, of a key that is known to be absent.
    #[inline]
    pub(super) fn put_new(&mut self, key: &[u8], value: Bytes, slot: Option<Slot>) -> Result<()> {
        self.before_write(key, slot, true)?;
        self.store.put_row(key, value, slot, true)
    }

    /// `Store::delete_at` for rows and index entries.
    #[inline]
    pub(super) fn delete(&mut self, key: &[u8], slot: Option<Slot>) -> Result<()> {
        self.before_write(key, slot, false)?;
        self.store.delete_at(key, slot)
    }

    /// `is_new`: the key is known to be absent.
    #[inline]
    fn before_write(&mut self, key: &[u8], slot: Option<Slot>, is_new: bool) -> Result<()> {
        let Some(state) = &mut self.statement else {
            return Ok(());
        };
        let snapshot = &mut state.snapshot;
        let table = key.first_chunk().copied().map(u32::from_be_bytes);
        if table.is_some_and(|table| snapshot.tables.contains(&table))
            && !snapshot.before.contains_key(key)
            && !snapshot.pending.contains_key(key)
        {
            let value = match is_new {
                true => None,
                false => self.store.get(key, slot)?,
            };
            snapshot.pending.insert(Bytes::copy_from_slice(key), value);
        }
        Ok(())
    }

    /// Whether an earlier part of the statement has written anything that this part may meet.
    #[inline]
    pub(super) fn has_earlier_writes(&self) -> bool {
        let state = self.statement.as_ref();
        state.is_some_and(|state| !state.snapshot.before.is_empty())
    }

    /// Whether an earlier part of the statement has written the key.
    pub(super) fn was_written(&self, key: &[u8]) -> bool {
        let state = self.statement.as_ref();
        state.is_some_and(|state| state.snapshot.before.contains_key(key))
    }

    /// `Store::get`, without the writes of earlier parts.
    #[inline]
    pub(super) fn read(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        let state = self.statement.as_ref();
        match state.and_then(|state| state.snapshot.before.get(key)) {
            Some(before) => Ok(before.clone()),
            None => self.store.get(key, slot),
        }
    }

    /// `Store::scan` into an empty `out`, without the writes of earlier parts.
    #[inline]
    pub(super) fn read_range(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        match self.has_earlier_writes() {
            true => self.read_merged(scan, out),
            false => self.store.scan(scan, out),
        }
    }

    fn read_merged(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        let (mut from, mut to) = (scan.from.to_vec(), scan.to.to_vec());
        while out.len() < scan.limit && from < to {
            let mut current = Vec::new();
            let piece = Scan {
                from: &from,
                to: &to,
                ..scan
            };
            self.store.scan(piece, &mut current)?;
            self.steps(current.len() as u64)?;
            // A full piece says nothing about the keys behind its last one.
            let (mut low, mut high) = (from.clone(), to.clone());
            match current.last().filter(|_| current.len() >= scan.limit) {
                Some((last, _)) if scan.reverse => low = last.to_vec(),
                Some((last, _)) => high = [&last[..], &[0]].concat(),
                None => {}
            }
            let before = &self.statement_state().snapshot.before;
            current.retain(|(key, _)| !before.contains_key(key));
            let bounds = (Bound::Included(&low[..]), Bound::Excluded(&high[..]));
            let earlier = before.range::<[u8], _>(bounds);
            let earlier = earlier.filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
            match scan.reverse {
                true => current.extend(earlier.rev().take(scan.limit)),
                false => current.extend(earlier.take(scan.limit)),
            }
            current.sort_by(|a, b| a.0.cmp(&b.0));
            if scan.reverse {
                current.reverse();
                to = low;
            } else {
                from = high;
            }
            out.extend(current);
        }
        out.truncate(scan.limit);
        Ok(())
    }
}

//! The key ranges that a rollback takes back from the garbage, and those that it leaves behind.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::super::{CommitRows, Garbage};
use super::{WayBack, full_name};
use crate::schema::rows::commit_rows;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    CLOCKS_APART_US, Capture, Cause, Dropped, Index, IndexState, Object, Start, Table,
};
use kernel_sql_engine::schema::PENDING;

/// What a rollback commits to the catalogue.
pub struct RollbackRows {
    pub rows: CommitRows,
    /// The keys of the garbage rows that `rows` deletes. They must still exist at the commit.
    pub reclaimed: Vec<Bytes>,
    /// A purge of that garbage may begin after this time, so the commit must not be later.
    pub deadline_us: u64,
}

/// The definition that the table `old` has after the rollback.
pub(super) fn returned_table(old: &Table, current: Option<&Table>) -> Table {
    let mut table = old.clone();
    // A backfill that is under way would not notice that its entries were removed.
    table.indexes.retain(|i| i.state == IndexState::Ready);
    table.key_indexes.retain(|i| i.state == IndexState::Ready);
    if let Some(current) = current {
        table.next_index_id = old.next_index_id.max(current.next_index_id);
        table.capture = capture(old, current);
    }
    let Some(current) = current.filter(|current| is_stored_alike(old, current)) else {
        // The history under this storage id is not the table's, or has rows of another shape.
        (table.since, table.rolled_back) = (Some(PENDING), true);
        table.emptied.clear();
        return table;
    };
    (table.since, table.rolled_back) = (current.since, current.rolled_back);
    table.emptied.clone_from(&current.emptied);
    for index in &mut table.indexes {
        let is_same = |own: &&Index| {
            (own.id, own.state, &own.columns) == (index.id, index.state, &index.columns)
        };
        let kept = current.indexes.iter().find(is_same);
        index.since = kept.map_or(Some(PENDING), |kept| kept.since);
    }
    table
}

fn is_stored_alike(a: &Table, b: &Table) -> bool {
    (a.id, &a.stored_fields, &a.dropped_columns) == (b.id, &b.stored_fields, &b.dropped_columns)
        && a.types() == b.types()
}

/// A rollback never ends a capture. A column that comes back is omitted if it was then.
fn capture(old: &Table, current: &Table) -> Option<Box<Capture>> {
    let Some(kept) = &current.capture else {
        return old.capture.clone();
    };
    let earlier = old.capture.iter().flat_map(|capture| &capture.omitted);
    let returning = earlier.filter(|number| current.position_of(**number).is_none());
    let may_omit = |number: &u16| {
        let position = old.position_of(*number);
        position.is_some_and(|position| !old.primary_key.contains(&position))
    };
    let omitted = kept.omitted.iter().chain(returning).copied();
    let omitted = omitted.filter(may_omit).collect();
    let mut capture = kept.clone();
    capture.omitted = omitted;
    Some(capture)
}

fn storage_id(object: &Object) -> Option<u32> {
    let sequence = object.as_sequence().map(|sequence| sequence.id);
    object.as_table().map(|table| table.id).or(sequence)
}

fn has_index(table: &Table, id: u16) -> bool {
    table.all_indexes().any(|index| index.id == id)
}

impl WayBack {
    /// A right that the rollback gives back begins at `at_us`, or counts as always held without it.
    /// A dropped object returns with the starts that it had last.
    pub fn start_rights(&mut self, at_us: Option<i64>) {
        let changed = Vec::from_iter(self.change.changed.iter().copied());
        let earlier = |oid| self.latest.object(oid).or(self.now.object(oid));
        Arc::make_mut(&mut self.change.catalog).date_rights(changed, earlier, Cause::Replacement);
        self.change.start_rights(at_us.map(|at_us| Start {
            version: self.now.version + 1,
            at_us,
            transaction: 0,
        }));
    }

    /// `pending` is all garbage that the system group lists. What the rollback leaves behind is due
    /// at `due_us`. Fails with 72000 if something that it needs is due before `wall_us`.
    pub fn commit_rows(
        &self,
        pending: &[Garbage],
        wall_us: i64,
        due_us: u64,
    ) -> Result<RollbackRows> {
        let mut change = self.change.clone();
        let (mut reclaimed, mut unused, mut deadline_us) = (Vec::new(), Vec::new(), u64::MAX);
        for &oid in &self.change.changed {
            let (old, new) = (self.now.object(oid), self.target().object(oid));
            let old_table = old.and_then(Object::as_table);
            let new_id = new.and_then(storage_id);
            if let Some(old) = old_table.filter(|old| Some(old.id) != new_id) {
                change.dropped.push_front_mut(Dropped {
                    table: old.id,
                    index: None,
                    version: PENDING,
                });
            }
            let (Some(new), Some(id)) = (new, new_id) else {
                continue;
            };
            let own: Vec<Garbage> = pending.iter().filter(|g| g.table == id).copied().collect();
            let needed = needed(old, new, &own).ok_or_else(|| self.purged(new))?;
            reclaimed.extend(needed.iter().map(Garbage::key));
            for garbage in needed.iter().filter(|_| !self.is_retained) {
                let safe_until = garbage
                    .due_us
                    .saturating_sub(CLOCKS_APART_US.unsigned_abs());
                if safe_until <= wall_us.unsigned_abs() {
                    return Err(self.purged(new));
                }
                deadline_us = deadline_us.min(safe_until);
            }
            if let Some(table) = new.as_table() {
                let then = self
                    .then
                    .table_by_oid(oid)
                    .filter(|_| self.oids.contains(&oid));
                let indexes = unused_indexes([old_table, then], table);
                unused.extend(indexes.into_iter().map(|index| Garbage {
                    due_us,
                    table: id,
                    index: Some(index),
                }));
                // A pending purge must not meet a new index.
                let pending = own.iter().filter_map(|g| g.index?.checked_add(1));
                let next_index_id = pending.fold(table.next_index_id, u16::max);
                Arc::make_mut(&mut change.catalog).put(Table {
                    next_index_id,
                    ..Table::clone(table)
                });
            }
        }
        // A version row without earlier changes only makes older plans invalid.
        let version_row = self.now.version.to_be_bytes();
        let mut rows = commit_rows(&change, &self.now, Some(&version_row), due_us)?;
        let deleted = reclaimed.iter().map(|key| (key.clone(), None));
        let added = unused.iter().map(|g| (g.key(), Some(Bytes::new())));
        rows.writes.extend(deleted.chain(added));
        Ok(RollbackRows {
            rows,
            reclaimed,
            deadline_us,
        })
    }

    fn purged(&self, object: &Object) -> Error {
        let (kind, name) = (object.kind(), full_name(self.target(), object));
        let message =
            format!("snapshot too old: the earlier data of {kind} {name} is not retained");
        Error::new(sqlstate::SNAPSHOT_TOO_OLD, message)
            .hint("go back to a later time, or restore a backup")
    }
}

/// Those of the object's garbage rows `own` that hold its keys. None if some are purged already.
fn needed(old: Option<&Object>, new: &Object, own: &[Garbage]) -> Option<Vec<Garbage>> {
    let is_listed = |index: Option<u16>| own.iter().any(|g| g.index == index);
    let live = old.filter(|old| storage_id(old) == storage_id(new));
    let is_complete = match (live.map(Object::as_table), new.as_table()) {
        (None, _) => is_listed(None),
        (Some(Some(old)), Some(new)) => new.all_indexes().all(|index| {
            let was_dropped = index.id < old.next_index_id && !has_index(old, index.id);
            !was_dropped || is_listed(Some(index.id))
        }),
        _ => true,
    };
    let is_needed = |garbage: &&Garbage| match (garbage.index, new.as_table()) {
        (Some(index), Some(table)) => has_index(table, index),
        _ => true,
    };
    is_complete.then(|| own.iter().filter(is_needed).copied().collect())
}

/// The ids of the indexes that one of `earlier` has and `new` lacks.
fn unused_indexes(earlier: [Option<&Arc<Table>>; 2], new: &Table) -> BTreeSet<u16> {
    let indexes = earlier.into_iter().flatten().flat_map(|t| t.all_indexes());
    let ids = indexes.map(|index| index.id);
    ids.filter(|id| !has_index(new, *id)).collect()
}

//! DDL in a branch: what it may change, what its commit writes, its merge, and the end of its storage.
//!
//! The changed objects go to the branch's own rows. The commit also writes the next version row, so
//! every node plans the branch's statements again, as after DDL on the trunk.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use crate::schema::{CommitRows, stamped};
use crate::{Change, DdlStatement};
use kernel_base::branch::registry::Kind;
use kernel_base::branch::{Branch, Mode, refused};
use kernel_base::error::Result;
use kernel_base::schema_version::{next_row, version_of};
use kernel_base::transaction::{Dropped, SLOTS, Scan, Slot, Store, StoreMode, TxnEnv};
use kernel_sql_engine::catalog::{Catalog, Key, Object, Sequence, Table};
use kernel_sql_engine::exec::branch::{OwnObjects, Rules};
use kernel_sql_engine::exec::keys;
use kernel_sql_engine::schema::Uncommitted;

/// 0A000 for a change of what all branches share with the trunk.
pub(crate) fn check_change(
    rules: &Rules,
    old: Option<&Object>,
    new: Option<&Object>,
) -> Result<()> {
    let series = |own: &Sequence| (own.id, own.increment, own.cycle, own.restart);
    match (old.or(new), new) {
        (Some(Object::Role(_)), _) => Err(refused("change roles")),
        (Some(Object::Database(_)), _) => Err(refused("change databases")),
        (Some(Object::Table(table)), _) if rules.modes.of(table.id) != Mode::Plain => Err(refused(
            format!("change the service's table \"{}\"", table.name),
        )),
        (Some(Object::Sequence(old)), Some(Object::Sequence(new)))
            if series(old) != series(new) && rules.shared_sequences.contains(&old.meta.oid) =>
        {
            Err(refused(
                "restart a sequence of the trunk or change its series",
            ))
        }
        (Some(Object::Function(def)), _) if rules.substitutes.contains_key(&def.meta.oid) => Err(
            refused(format!("change the service's function {}", def.name)),
        ),
        _ => Ok(()),
    }
}

/// The objects of a branch, whose definitions on the trunk are still those of its base.
#[derive(Debug)]
pub(crate) struct MergedObjects(pub OwnObjects);

impl DdlStatement for MergedObjects {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let tables = self
            .0
            .keys()
            .filter_map(|oid| change.catalog.table_by_oid(*oid));
        let tables: Vec<Arc<Table>> = tables.cloned().collect();
        // Each call adds its locks to one request.
        let locked = tables.iter().map(|table| change.lock_table(table));
        locked
            .collect::<Vec<_>>()
            .into_iter()
            .collect::<Result<()>>()?;
        for (oid, object) in &self.0 {
            let old = change.catalog.table_by_oid(*oid).cloned();
            let mut object = object.clone();
            if let Some(Object::Table(new)) = &mut object {
                date_storage(change, Arc::make_mut(new), old.as_deref());
            }
            if let Some(old) = &old {
                drop_unused_storage(change, old, object.as_ref().and_then(Object::as_table));
            }
            match object {
                Some(object) => change.catalog.put(object),
                None => drop(change.catalog.remove(*oid)),
            }
        }
        Ok("MERGE".to_owned())
    }

    fn has_consequences(&self) -> bool {
        false
    }
}

/// Rows and indexes that the branch has made exist only from this version on.
fn date_storage(change: &Change<'_>, new: &mut Table, old: Option<&Table>) {
    let version = change.next_version();
    let kept = old.filter(|old| old.id == new.id);
    for index in &mut new.indexes {
        if kept.is_none_or(|old| index.id >= old.next_index_id) {
            index.since = kept.map(|_| version);
        }
    }
    if kept.is_some() {
        return;
    }
    new.since = Some(version);
    let old_id = old
        .map(|old| old.id)
        .filter(|_| change.kept_until_us.is_some());
    let earlier = old.map_or(&[][..], |old| &old.emptied);
    new.emptied
        .retain(|emptied| Some(emptied.id) == old_id || earlier.contains(emptied));
    for emptied in new
        .emptied
        .iter_mut()
        .filter(|emptied| Some(emptied.id) == old_id)
    {
        emptied.until = version;
        emptied.kept_until_us = change.kept_until_us.unwrap_or_default();
    }
}

fn drop_unused_storage(change: &mut Change<'_>, old: &Table, new: Option<&Arc<Table>>) {
    let storage = |table: &Table| {
        let emptied = table.emptied.iter().map(|emptied| emptied.id);
        BTreeSet::from_iter(emptied.chain([table.id]))
    };
    let used = new.map(|new| storage(new)).unwrap_or_default();
    storage(old)
        .difference(&used)
        .for_each(|id| change.drop_rows(*id));
    if let Some(new) = new.filter(|new| new.id == old.id) {
        let is_used = |id| new.all_indexes().any(|index| index.id == id);
        for index in old.all_indexes().filter(|index| !is_used(index.id)) {
            change.drop_storage(old.id, Some(index.id));
        }
    }
}

/// As `commit_rows`, with writes for the first partition. `then` is the catalogue of the base.
pub fn commit_in_branch(
    (branch, then): (Branch, &Catalog),
    change: &Uncommitted,
    committed: &Catalog,
    version_row: Option<&[u8]>,
) -> Result<CommitRows> {
    let version = version_of(version_row) + 1;
    let (mut writes, mut keys) = (Vec::new(), BTreeSet::new());
    for &oid in &change.changed {
        let (old, new) = (committed.object(oid), change.catalog.object(oid));
        let lookups = |object: Option<&Object>| {
            BTreeSet::from_iter(object.into_iter().flat_map(Object::lookup_keys))
        };
        keys.extend(
            lookups(old)
                .symmetric_difference(&lookups(new))
                .map(|key| key.0),
        );
        keys.insert(Key::object(oid).0);
        let row = match new {
            Some(new) => Some(
                stamped(new.clone(), version, &mut Vec::new())
                    .to_bytes()?
                    .into(),
            ),
            None => then.object(oid).map(|_| Bytes::new()),
        };
        writes.push((Kind::Object.key_of(branch, &oid.to_be_bytes()), row));
    }
    Ok(CommitRows {
        version,
        version_row: next_row(version_row, &Vec::from_iter(keys)),
        writes,
        // The trunk still needs its storage, and the delta is deleted as a whole.
        garbage: Vec::new(),
        summary: None,
    })
}

/// See `SchemaWork::DeleteBranch`.
pub(crate) fn delete_delta(
    number: u32,
    may_drop: bool,
    store: &mut dyn Store,
    env: &TxnEnv,
) -> Result<bool> {
    /// Many range tombstones would slow all reads, so a smaller lane is deleted row by row.
    const RANGE_ROWS_MIN: usize = 1024;
    let branch = Branch {
        number,
        partitions: SLOTS.into(),
        ..Branch::default()
    };
    // A delayed request must spare the next branch with this number.
    if store
        .get(&branch.marker(env.partition as Slot).0, None)?
        .is_some()
    {
        return Ok(true);
    }
    store.set(StoreMode::AcceptHeads(true));
    for lane in branch.lanes() {
        let ((from, to), mut rows) = (keys::range_of(lane.0, None), Vec::new());
        store.scan(Scan::forward(&from, &to, RANGE_ROWS_MIN, None), &mut rows)?;
        let bytes: usize = rows.iter().map(|(key, _)| key.len()).sum();
        if rows.len() < RANGE_ROWS_MIN && bytes < 256 * RANGE_ROWS_MIN {
            rows.iter()
                .try_for_each(|(key, _)| store.delete(key, None))?;
        } else if may_drop {
            store.drop_range(&from, &to, Dropped::Rows)?;
        } else {
            return Ok(false);
        }
    }
    Ok(true)
}

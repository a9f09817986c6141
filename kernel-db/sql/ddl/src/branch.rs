//! DDL in a branch: what it may change, what its commit writes, and the end of its storage.
//!
//! The changed objects go to the branch's own rows. The commit also writes the next version row, so
//! every node plans the branch's statements again, as after DDL on the trunk.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::schema::{CommitRows, stamped};
use kernel_base::branch::registry::Kind;
use kernel_base::branch::{Branch, Mode, refused};
use kernel_base::error::Result;
use kernel_base::schema_version::{next_row, version_of};
use kernel_base::transaction::{Dropped, SLOTS, Scan, Slot, Store, StoreMode, TxnEnv};
use kernel_sql_engine::catalog::{Catalog, Key, Object, Sequence};
use kernel_sql_engine::exec::branch::Rules;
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
            if series(old) != series(new) =>
        {
            Err(refused("restart a sequence or change its series"))
        }
        _ => Ok(()),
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

//! The catalogue's rows in the system group, and what a commit writes to them.
//!
//! | Key after the meta prefix | Value |
//! |---|---|
//! | `object/`, version (u64), oid (u32) | the object as JSON |
//! | `removed/`, version, oid | empty |
//! | `garbage/`, due time (u64), storage id (u32), index id (u16) if any | empty |
//! | `next id` | the first id that no node has reserved (u32) |
//!
//! An object has one row, under the version that last changed it. So the changes since any version
//! are a range of keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};

use super::rollback::is_lasting;
use kernel_base::error::Result;
use kernel_base::schema_version::{FIRST_VERSION, next_row, version_of};
use kernel_sql_engine::catalog::{
    CLOCKS_APART_US, Catalog, DEFAULT_DATABASE, Emptied, FIRST_TABLE_ID, Key, Object, Table,
};
use kernel_sql_engine::schema::{PENDING, Uncommitted};
use kernel_sql_engine::transaction::meta_key;

pub(super) const OBJECT: &[u8] = b"object/";
pub(super) const REMOVED: &[u8] = b"removed/";
pub(super) const GARBAGE: &[u8] = b"garbage/";

pub(super) fn row_key(kind: &[u8], version: u64, id: u32) -> Bytes {
    meta_key(&[kind, &version.to_be_bytes(), &id.to_be_bytes()].concat())
}

pub(crate) fn object_key(object: &Object) -> Bytes {
    row_key(OBJECT, object.meta().version, object.oid())
}

/// The two numbers of a [`row_key`] and what follows them.
pub(super) fn split_key<'k>(kind: &[u8], key: &'k [u8]) -> Option<(u64, u32, &'k [u8])> {
    let mut rest = key.get(meta_key(kind).len()..)?;
    Some((rest.try_get_u64().ok()?, rest.try_get_u32().ok()?, rest))
}

/// The key under which the system group locks an object or a name. It has no row.
pub fn catalog_lock_key(key: Key) -> Bytes {
    meta_key(&[&b"name/"[..], &key.0.to_be_bytes()].concat())
}

/// The bounds of all keys of [`catalog_lock_key`].
pub fn catalog_lock_range() -> (Bytes, Bytes) {
    (meta_key(b"name/"), meta_key(b"name0"))
}

/// Rows or index entries that no table refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Garbage {
    /// When they may be removed, in microseconds since the epoch. 0 means at once.
    pub due_us: u64,
    pub table: u32,
    /// None: everything under the storage id, and its counter.
    pub index: Option<u16>,
}

impl Garbage {
    pub(super) fn now(table: u32, index: Option<u16>) -> Self {
        Self {
            due_us: 0,
            table,
            index,
        }
    }

    /// When the garbage of a commit at `wall_us` is due: after every rollback that may want it back.
    pub fn due_after(wall_us: i64, history_s: u64) -> u64 {
        let kept_until_us = crate::kept_until_us(wall_us, history_s);
        kept_until_us.map_or(0, |us| us.saturating_add(CLOCKS_APART_US).unsigned_abs())
    }

    /// Truncated rows are due when no node's clock allows a read of them.
    pub(super) fn later(emptied: &Emptied) -> Self {
        let due_us = emptied.kept_until_us.saturating_add(CLOCKS_APART_US);
        Self {
            due_us: u64::try_from(due_us).unwrap_or(0),
            ..Self::now(emptied.id, None)
        }
    }

    pub(super) fn key(&self) -> Bytes {
        let mut key = row_key(GARBAGE, self.due_us, self.table).to_vec();
        key.extend(self.index.iter().flat_map(|index| index.to_be_bytes()));
        key.into()
    }

    pub(super) fn of_key(key: &[u8]) -> Option<Self> {
        let (due_us, table, mut rest) = split_key(GARBAGE, key)?;
        Some(Self {
            due_us,
            table,
            index: rest.try_get_u16().ok(),
        })
    }
}

/// What a transaction writes to commit its schema changes.
#[derive(Debug)]
pub struct CommitRows {
    pub version: u64,
    /// For the system group and the partitions that the change concerns.
    pub version_row: Bytes,
    /// For the system group. None deletes the row.
    pub writes: Vec<(Bytes, Option<Bytes>)>,
    pub garbage: Vec<Garbage>,
    /// Names the changed objects. None if all of them are temporary.
    pub summary: Option<String>,
}

/// `version_row` is the system group's, which the caller has locked. `committed` may be any
/// catalogue that was fetched after the transaction took its last lock. What a rollback may want
/// back is due at `due_us`, and other garbage at once.
pub fn commit_rows(
    change: &Uncommitted,
    committed: &Catalog,
    version_row: Option<&[u8]>,
    due_us: u64,
) -> Result<CommitRows> {
    let version = version_of(version_row) + 1;
    let dropped = change.dropped.iter();
    let mut garbage: Vec<_> = dropped.map(|d| Garbage::now(d.table, d.index)).collect();
    let (mut writes, mut keys) = (Vec::new(), BTreeSet::new());
    for &oid in &change.changed {
        let (old, new) = (committed.object(oid), change.catalog.object(oid));
        let lookups = |object: Option<&Object>| -> BTreeSet<Key> {
            object.into_iter().flat_map(Object::lookup_keys).collect()
        };
        keys.extend(lookups(old).symmetric_difference(&lookups(new)).copied());
        if let Some(old) = old {
            keys.insert(Key::object(oid));
            writes.push((row_key(OBJECT, old.meta().version, oid), None));
            garbage.extend(unused_counter(old, new));
        }
        if let Some(new) = new {
            let stored = stamped(new.clone(), version, &mut garbage).to_bytes()?;
            writes.push((row_key(OBJECT, version, oid), Some(stored.into())));
        } else if old.is_some() {
            // Every node starts with the built-in objects, so their removal is never forgotten.
            let kind = if oid < FIRST_TABLE_ID {
                OBJECT
            } else {
                REMOVED
            };
            writes.push((row_key(kind, version, oid), Some(Bytes::new())));
        }
    }
    // The row fixes the default database's locale, which no node may assume afterwards.
    if version == FIRST_VERSION + 1
        && !change.changed.contains(&DEFAULT_DATABASE)
        && let Some(database) = committed.object(DEFAULT_DATABASE)
    {
        let stored = stamped(database.clone(), version, &mut garbage).to_bytes()?;
        writes.push((
            row_key(OBJECT, version, DEFAULT_DATABASE),
            Some(stored.into()),
        ));
    }
    if due_us > 0 {
        postpone(change, &mut garbage, committed, due_us);
    }
    writes.extend(garbage.iter().map(|g| (g.key(), Some(Bytes::new()))));
    let keys: Vec<u64> = keys.into_iter().map(|key| key.0).collect();
    Ok(CommitRows {
        version,
        version_row: next_row(version_row, &keys),
        writes,
        garbage,
        summary: super::summary::summary(change, committed),
    })
}

/// Keeps the keys of committed tables and sequences until `due_us`.
fn postpone(change: &Uncommitted, garbage: &mut Vec<Garbage>, committed: &Catalog, due_us: u64) {
    let (mut kept, mut listed) = (BTreeSet::new(), BTreeSet::new());
    let objects = change
        .changed
        .iter()
        .filter_map(|oid| committed.object(*oid));
    for object in objects.filter(|object| is_lasting(committed, object)) {
        kept.extend(object.as_sequence().map(|sequence| sequence.id));
        if let Some(table) = object.as_table() {
            kept.insert(table.id);
            listed.extend(table.emptied.iter().map(|emptied| emptied.id));
        }
    }
    // An earlier TRUNCATE has written their garbage rows.
    garbage.retain(|garbage| !listed.contains(&garbage.table));
    for garbage in garbage.iter_mut().filter(|g| kept.contains(&g.table)) {
        garbage.due_us = garbage.due_us.max(due_us);
    }
    garbage.sort_unstable();
    garbage.dedup();
}

/// The counter of a sequence that was dropped or restarted.
fn unused_counter(old: &Object, new: Option<&Object>) -> Option<Garbage> {
    let old = old.as_sequence()?.id;
    let new = new.and_then(Object::as_sequence).map(|new| new.id);
    (new != Some(old)).then(|| Garbage::now(old, None))
}

/// The object with `version` in the place of [`PENDING`]. Adds what it has truncated to `garbage`.
pub(crate) fn stamped(mut object: Object, version: u64, garbage: &mut Vec<Garbage>) -> Object {
    object.meta_mut().version = version;
    if let Object::Table(table) = &mut object {
        let table: &mut Table = Arc::make_mut(table);
        if let Some(capture) = &mut table.capture {
            capture.since.stamp(kernel_base::clock::node_us());
        }
        let truncated = table.emptied.iter().filter(|e| e.until == PENDING);
        garbage.extend(truncated.map(Garbage::later));
        let indexes = table.indexes.iter_mut().flat_map(|i| i.since.as_mut());
        let emptied = table.emptied.iter_mut();
        let emptied = emptied.flat_map(|e| e.since.as_mut().into_iter().chain([&mut e.until]));
        let versions = indexes.chain(emptied).chain(table.since.as_mut());
        versions
            .filter(|v| **v == PENDING)
            .for_each(|v| *v = version);
    }
    object
}

//! The catalogue's maintenance transactions. Each runs in one group and may be repeated.

use std::ops::Range;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::fetch::{REMOVALS_KEPT, page};
use super::rows::{GARBAGE, Garbage, REMOVED, row_key};
use super::upgrade::migrate;
use kernel_base::error::{Error, Result};
use kernel_base::schema_version::version_of;
use kernel_base::transaction::{Dropped, Scan, Store, Transaction, TxnEnv};
use kernel_sql_engine::catalog::FIRST_TABLE_ID;
use kernel_sql_engine::exec::keys;
use kernel_sql_engine::transaction::{meta_key, schema_changed, schema_version_key};

/// Ranges or rows that one transaction removes.
pub const GARBAGE_MAX: usize = 256;
/// Rows that one transaction deletes from garbage that a snapshot sees.
const EMPTIED_AT_ONCE: usize = 128;
/// The oids that clients see are derived from ids, and have 32 bits.
pub const ID_MAX: u32 = 1 << 29;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum SchemaWork {
    /// System group: one page for a [`super::Refresh`].
    Fetch { known: u64, from: (u64, u32) },
    /// System group: splits the catalogue of store format 5, which is one value, into rows.
    Migrate,
    /// System group: reserves this many ids. The response is a `Range<u32>`.
    ReserveIds(u32),
    /// System group: the response is a `Vec<Garbage>` of what is due.
    DueGarbage,
    /// System group: the response is true if some garbage is not purged yet.
    HasGarbage,
    /// System group: the response is a `Vec<Garbage>` of the next rows after this one, due or not.
    ListGarbage(Option<Garbage>),
    /// System group: makes some of the garbage due at once. No rollback can take that back.
    ExpireGarbage,
    /// System group: makes this garbage due at once, unless a rollback has taken it back.
    Expire(Vec<Garbage>),
    /// Partition: removes what is due at once, and evicts the rest from the row cache.
    Retire(Vec<Garbage>),
    /// Partition: removes all of it.
    Purge(Vec<Garbage>),
    /// Partition: a purge of garbage that may be older than a restore. It fails in a restored
    /// partition, where the backup's tables may have the same ids.
    UnlessRestored(Box<SchemaWork>),
    /// Partition: deletes some rows of the garbage one by one, from the key `from` on, so that snapshots
    /// retain what they see. The response is the key to continue at, if any. It fails after the schema
    /// version `version`, because a rollback may have taken the garbage back.
    Empty {
        garbage: Garbage,
        from: Vec<u8>,
        version: u64,
    },
    /// Partition: deletes the delta of the ended branch with this number. Only with `may_drop` does it
    /// delete a large one, which leaves no history. The response is true if nothing is left.
    DeleteBranch { number: u32, may_drop: bool },
    /// System group: gives this garbage a new due time, unless a rollback has taken it back.
    Postpone(Vec<Garbage>, u64),
    /// System group: every partition has purged this. Also forgets old removals.
    Forget(Vec<Garbage>),
}

/// The encoding of [`SchemaWork`] and of its small responses.
pub fn encode(value: &impl Serialize) -> Result<Bytes> {
    let bytes = serde_json::to_vec(value);
    bytes.map(Bytes::from).map_err(malformed)
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    serde_json::from_slice(bytes).map_err(malformed)
}

fn malformed(error: serde_json::Error) -> Error {
    Error::internal(format!("a message about the catalogue: {error}"))
}

impl Transaction for SchemaWork {
    fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Bytes> {
        match self {
            Self::Fetch { known, from } => return page(store, *known, *from),
            Self::ReserveIds(count) => return encode(&reserve_ids(store, *count)?),
            Self::DueGarbage => return encode(&due_garbage(store, env.wall_us)?),
            Self::HasGarbage => return encode(&has_garbage(store)?),
            Self::ListGarbage(after) => return encode(&list_garbage(store, *after)?),
            Self::ExpireGarbage => {
                let waiting = garbage_from(store, &row_key(GARBAGE, 1, 0))?;
                make_due(store, &waiting, 0)?;
            }
            Self::Expire(all) => make_due(store, all, 0)?,
            Self::Postpone(all, due_us) => make_due(store, all, *due_us)?,
            Self::Empty {
                garbage,
                from,
                version,
            } => return encode(&empty(store, garbage, from, *version)?),
            Self::UnlessRestored(work) => {
                if store.get(&restored_key(), None)?.is_some() {
                    return Err(Error::new(
                        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                        "a backup was restored meanwhile",
                    ));
                }
                return work.run(store, env);
            }
            Self::DeleteBranch { number, may_drop } => {
                return encode(&crate::branch::delete_delta(
                    *number, *may_drop, store, env,
                )?);
            }
            Self::Migrate => migrate(store)?,
            Self::Retire(all) => {
                for garbage in all {
                    let (from, to) = keys::range_of(garbage.table, garbage.index);
                    match (garbage.due_us, garbage.index) {
                        (0, _) => purge(store, garbage)?,
                        (_, None) => store.drop_range(&from, &to, Dropped::CachedRows)?,
                        // The cache evicts by table, and this one is still in use.
                        (_, Some(_)) => {}
                    }
                }
            }
            Self::Purge(all) => all.iter().try_for_each(|garbage| purge(store, garbage))?,
            Self::Forget(all) => forget(store, all)?,
        }
        Ok(Bytes::new())
    }

    fn read_only(&self) -> bool {
        matches!(
            self,
            Self::Fetch { .. } | Self::DueGarbage | Self::HasGarbage | Self::ListGarbage(_)
        )
    }

    fn label(&self) -> &str {
        "maintain catalogue"
    }
}

/// The schema version of the group whose store this is.
pub fn stored_version(store: &mut dyn Store) -> Result<u64> {
    let row = store.get(&schema_version_key(), None)?;
    Ok(version_of(row.as_deref()))
}

pub(super) fn rows_between(
    store: &mut dyn Store,
    from: &[u8],
    to: &[u8],
    limit: usize,
) -> Result<Vec<(Bytes, Bytes)>> {
    let scan = Scan::forward(from, to, limit, None);
    let mut rows = Vec::new();
    store.scan(scan, &mut rows)?;
    Ok(rows)
}

/// The system group's row with the first id that no node has reserved.
pub fn next_id_key() -> Bytes {
    meta_key(b"next id")
}

fn reserve_ids(store: &mut dyn Store, count: u32) -> Result<Range<u32>> {
    migrate(store)?;
    let row = store.get(&next_id_key(), None)?;
    let stored = row.as_deref().and_then(<[u8]>::first_chunk);
    let start = stored.map_or(FIRST_TABLE_ID, |bytes| u32::from_be_bytes(*bytes));
    let end = start.saturating_add(count);
    if end > ID_MAX {
        return Err(Error::limit_exceeded(
            "the cluster has used up its object ids",
        ));
    }
    store.put(
        &next_id_key(),
        Bytes::copy_from_slice(&end.to_be_bytes()),
        None,
    )?;
    Ok(start..end)
}

fn due_garbage(store: &mut dyn Store, wall_us: i64) -> Result<Vec<Garbage>> {
    let now = u64::try_from(wall_us).unwrap_or(0);
    let (from, to) = (row_key(GARBAGE, 0, 0), row_key(GARBAGE, now + 1, 0));
    let rows = rows_between(store, &from, &to, GARBAGE_MAX)?;
    let due = rows.iter().filter_map(|(key, _)| Garbage::of_key(key));
    Ok(due.collect())
}

fn list_garbage(store: &mut dyn Store, after: Option<Garbage>) -> Result<Vec<Garbage>> {
    let from = match after {
        Some(after) => [&after.key()[..], &[0]].concat().into(),
        None => row_key(GARBAGE, 0, 0),
    };
    garbage_from(store, &from)
}

fn garbage_from(store: &mut dyn Store, from: &[u8]) -> Result<Vec<Garbage>> {
    let rows = rows_between(store, from, &row_key(GARBAGE, u64::MAX, 0), GARBAGE_MAX)?;
    let garbage = rows.iter().filter_map(|(key, _)| Garbage::of_key(key));
    Ok(garbage.collect())
}

fn make_due(store: &mut dyn Store, all: &[Garbage], due_us: u64) -> Result<()> {
    for garbage in all {
        if store.get(&garbage.key(), None)?.is_none() {
            continue;
        }
        store.delete(&garbage.key(), None)?;
        store.put(&Garbage { due_us, ..*garbage }.key(), Bytes::new(), None)?;
    }
    Ok(())
}

fn empty(
    store: &mut dyn Store,
    garbage: &Garbage,
    from: &[u8],
    version: u64,
) -> Result<Option<Vec<u8>>> {
    let found = stored_version(store)?;
    if found > version {
        return Err(schema_changed(version, found));
    }
    let (start, to) = keys::range_of(garbage.table, garbage.index);
    let rows = rows_between(store, from.max(&start[..]), &to, EMPTIED_AT_ONCE)?;
    rows.iter()
        .try_for_each(|(key, _)| store.delete(key, None))?;
    let last = rows.get(EMPTIED_AT_ONCE - 1);
    Ok(last.map(|(key, _)| key.to_vec()))
}

/// A partition has this row once it has loaded rows of a backup.
pub(crate) fn restored_key() -> Bytes {
    meta_key(b"restored")
}

fn has_garbage(store: &mut dyn Store) -> Result<bool> {
    let (from, to) = (row_key(GARBAGE, 0, 0), row_key(GARBAGE, u64::MAX, 0));
    Ok(!rows_between(store, &from, &to, 1)?.is_empty())
}

fn purge(store: &mut dyn Store, garbage: &Garbage) -> Result<()> {
    if garbage.index.is_none() {
        store.delete(&keys::counter_key(garbage.table), None)?;
        store.delete(
            &kernel_sql_engine::exec::sequences::sequence_key(garbage.table),
            None,
        )?;
    }
    // A range tombstone slows down later reads, so an empty range gets none.
    let (from, to) = keys::range_of(garbage.table, garbage.index);
    match rows_between(store, &from, &to, 1)?.is_empty() {
        true => Ok(()),
        false => store.drop_range(&from, &to, Dropped::Rows),
    }
}

fn forget(store: &mut dyn Store, purged: &[Garbage]) -> Result<()> {
    for garbage in purged {
        store.delete(&garbage.key(), None)?;
    }
    let oldest = stored_version(store)?.saturating_sub(REMOVALS_KEPT).max(1);
    let (from, to) = (row_key(REMOVED, 0, 0), row_key(REMOVED, oldest, 0));
    for (key, _) in rows_between(store, &from, &to, GARBAGE_MAX)? {
        store.delete(&key, None)?;
    }
    Ok(())
}

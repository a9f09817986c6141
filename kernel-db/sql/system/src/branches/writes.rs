//! The rows that a branch has written to users' tables, and what has become of them on the trunk.
//!
//! A record has the keys of some written rows of a table, and how each write changes a digest
//! ([`branch::digest`]). A digest is a sum, so a caller can add the changes of later writers to it. If the
//! result is the present digest, then no other transaction has changed the rows.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::relations::{Opened, listed};
use kernel_base::branch::reads::TableReads;
use kernel_base::branch::{Change, Changes, Mode, Pages};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Budget, Purpose, SlotKey, Store, StoreMode};
use kernel_sql_engine::catalog::{Object, Table, oid};
use kernel_sql_engine::exec::{ExecCtx, branch, keys};
use kernel_sql_engine::functions::set::{Rows, SetFunction};
use kernel_sql_types::quote::qualified;
use kernel_sql_types::{Value, array};

/// A record ends with the row at which it reaches this size.
const RECORD_BYTES: usize = 256 << 10;
/// The bounds of a record have so many bytes of its keys.
const BOUND_BYTES_MAX: usize = 64;
/// Fewer keys are looked up without a scan.
const SCANNED_KEYS_MIN: usize = 16;
/// A scan for keys ends when it has read so many rows for each of them.
const SCANNED_ROWS_PER_KEY: usize = 4;
const KEYS_PER_FETCH: usize = 256;
const STORAGE_ID_BYTES: usize = size_of::<u32>();

#[derive(Message)]
struct TableWrites {
    /// Partition by partition, and in each by key.
    #[prost(message, repeated, tag = "1")]
    rows: Vec<WrittenRow>,
    #[prost(bool, tag = "2")]
    is_dropped: bool,
}

#[derive(Message)]
struct WrittenRow {
    /// Without the storage id. A primary key has no personal column.
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    /// 0 in a table with personal columns, because no erasure could find their hashes here.
    #[prost(sfixed64, tag = "2")]
    digest_change: i64,
    #[prost(bool, tag = "3")]
    is_deleted: bool,
}

impl WrittenRow {
    fn of(table: &Table, change: &Change) -> Self {
        let key = change.key.slice(STORAGE_ID_BYTES..);
        let hash = |row: &Option<Bytes>| {
            let row = row.as_ref().filter(|_| table.personal.is_none());
            row.map_or(0, |row| branch::row_hash(&key, row))
        };
        Self {
            digest_change: hash(&change.row).wrapping_sub(hash(&change.base)),
            is_deleted: change.row.is_none(),
            key,
        }
    }
}

impl TableWrites {
    fn from_value(value: &Value) -> Result<Self> {
        Self::decode(bytes_of(value))
            .map_err(|_| Error::invalid_parameter("the value is no record of a branch's writes"))
    }

    fn row(&self, table: &Table, part: i32) -> Vec<Value> {
        let has_deleted = self.is_dropped || self.rows.iter().any(|row| row.is_deleted);
        let bounds = (self.rows.iter()).map(|row| &row.key[..row.key.len().min(BOUND_BYTES_MAX)]);
        let lowest = bounds.clone().min().unwrap_or_default();
        // The key of a row begins with a zero.
        let highest = bounds.max().unwrap_or(&[1]);
        vec![
            qualified(&table.schema, &table.name).into(),
            Value::Oid(oid::table(table)),
            Value::Int4(part),
            Value::Bytea(self.encode_to_vec().into()),
            Value::Bool(has_deleted),
            Value::Bytea(Bytes::copy_from_slice(lowest)),
            Value::Bytea(Bytes::copy_from_slice(highest)),
        ]
    }
}

/// Reads the delta of one table, record by record.
struct Recorder {
    table: Arc<Table>,
    changes: Changes,
    page: std::vec::IntoIter<Change>,
    parts: i32,
}

impl Recorder {
    fn next(&mut self, store: &mut dyn Store, budget: &mut Budget) -> Result<Option<Vec<Value>>> {
        let mut writes = TableWrites::default();
        let mut bytes = 0;
        while bytes < RECORD_BYTES {
            if let Some(change) = self.page.next() {
                let row = WrittenRow::of(&self.table, &change);
                bytes += row.encoded_len();
                writes.rows.push(row);
            } else if let Some(page) = self.changes.next(store)? {
                budget.step(page.len() as u64)?;
                self.page = page.into_iter();
            } else {
                break;
            }
        }
        self.parts += 1;
        Ok((bytes > 0).then(|| writes.row(&self.table, self.parts)))
    }
}

fn bytes_of(value: &Value) -> Bytes {
    match value {
        Value::Bytea(bytes) => bytes.clone(),
        _ => Bytes::new(),
    }
}

/// `dbos_branch_writes(branch)`: the records of the tables that the branch has written or dropped.
/// Two records can share a key only if their bounds overlap.
pub(super) fn of_branch(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    super::require_superuser(ctx)?;
    ctx.env.budget.earn_time();
    let mut opened = Opened::new(&args[0], ctx)?;
    let catalog = opened.catalog(ctx);
    let base = &opened.base;
    let branch = opened.record.branch;
    let of_drop = TableWrites {
        rows: Vec::new(),
        is_dropped: true,
    };
    let dropped = opened.own.iter().filter(|(_, object)| object.is_none());
    let dropped = dropped.filter_map(|(oid, _)| base.then.object(*oid).and_then(Object::as_table));
    let drops = listed(dropped.map(|table| of_drop.row(table, 0)).collect());
    let mut tables = branch::changed_tables(branch, &catalog, base, &mut *opened.store)?;
    tables.retain(|table| base.rules.modes.of(table.id) == Mode::Plain);
    let mut recorders = Vec::from_iter(tables.into_iter().map(|table| Recorder {
        changes: Changes::of_table(branch, branch.users_lane(), table.id),
        table,
        page: Vec::new().into_iter(),
        parts: 0,
    }));
    let mut store = opened.store;
    let mut budget = ctx.env.budget.clone();
    let records = std::iter::from_fn(move || {
        loop {
            let record = recorders.last_mut()?.next(&mut *store, &mut budget);
            match record.transpose() {
                None => drop(recorders.pop()),
                record => return record,
            }
        }
    });
    Ok(Box::new(drops.chain(records)))
}

/// `dbos_digest_change(spans, writes)`: what the writes add to the digest of the spans.
pub(super) fn digest_change(
    _: &SetFunction,
    args: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<Rows> {
    let reads = TableReads::from_bytes(&bytes_of(&args[0]))?;
    let rows = TableWrites::from_value(&args[1])?.rows;
    ctx.env.budget.step(rows.len() as u64)?;
    let inside = rows.iter().filter(|row| reads.contains(&row.key));
    let sum = inside.fold(0_i64, |sum, row| sum.wrapping_add(row.digest_change));
    Ok(listed(vec![vec![Value::Int8(sum)]]))
}

/// `dbos_lacks_rows(table, writes, later)`: true if the trunk lacks a row of the writes that none of the
/// later writes has deleted.
pub(super) fn lacks_rows(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    super::require_superuser(ctx)?;
    branch::require_trunk(ctx.env, "examine the rows of the trunk")?;
    ctx.env.budget.earn_time();
    let result = |is_lacking| Ok(listed(vec![vec![Value::Bool(is_lacking)]]));
    let mut deleted = HashSet::new();
    for later in array::items(&args[2]).iter().flat_map(|items| items.iter()) {
        let later = TableWrites::from_value(later)?;
        if later.is_dropped {
            return result(false);
        }
        ctx.env.budget.step(later.rows.len() as u64)?;
        let deletions = later.rows.into_iter().filter(|row| row.is_deleted);
        deleted.extend(deletions.map(|row| row.key));
    }
    let mut rows = TableWrites::from_value(&args[1])?.rows;
    rows.retain(|row| !row.is_deleted && !deleted.contains(&row.key));
    let table = oid::object_id(oid::oid_of(&args[0])).and_then(|id| ctx.catalog().table_by_oid(id));
    let Some(table) = table.cloned() else {
        return result(!rows.is_empty());
    };
    let wanted = Vec::from_iter(rows.iter().map(|row| -> SlotKey {
        let key = [&table.id.to_be_bytes()[..], &row.key].concat();
        let slot = keys::slot_of_key(&table, &key);
        (key.into(), slot)
    }));
    let mut store = crate::provenance::snapshot(ctx)?;
    store.set(StoreMode::AcceptHeads(true));
    for run in wanted.chunk_by(|a, b| a.0 < b.0) {
        let unseen = unseen_by_scan(run, &mut *store, &mut ctx.env.budget)?;
        for batch in unseen.chunks(KEYS_PER_FETCH) {
            ctx.env.budget.step(batch.len() as u64)?;
            store.announce(Purpose::Look, batch, &[])?;
            for (key, slot) in batch {
                if store.get(key, *slot)?.is_none() {
                    return result(true);
                }
            }
        }
    }
    result(false)
}

/// The keys that a scan of the first one's partition does not find. `sorted` is not empty.
fn unseen_by_scan(
    sorted: &[SlotKey],
    store: &mut dyn Store,
    budget: &mut Budget,
) -> Result<Vec<SlotKey>> {
    if sorted.len() < SCANNED_KEYS_MIN {
        return Ok(sorted.to_vec());
    }
    let (first, slot) = &sorted[0];
    let end = keys::end_of(&sorted[sorted.len() - 1].0);
    let mut pages = Pages::new((first.to_vec(), end), *slot);
    let mut rest = sorted.iter().peekable();
    let mut unseen = Vec::new();
    let mut scanned = 0;
    while scanned < sorted.len() * SCANNED_ROWS_PER_KEY
        && let Some(page) = pages.next(store)?
    {
        budget.step(page.len() as u64)?;
        scanned += page.len();
        for (found, _) in page {
            while let Some(wanted) = rest.next_if(|(key, _)| *key <= found) {
                if wanted.0 != found {
                    unseen.push(wanted.clone());
                }
            }
        }
    }
    unseen.extend(rest.cloned());
    Ok(unseen)
}

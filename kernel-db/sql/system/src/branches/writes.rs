//! The rows that a branch has written to users' tables, and what has become of them on the trunk.
//!
//! The record of a table has the key of each written row, and how the write changes a digest
//! ([`branch::digest`]). A digest is a sum, so a caller can add the changes of later writers to it. If the
//! result is the present digest, then no other transaction has changed the rows.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::relations::{Opened, listed};
use kernel_base::branch::reads::TableReads;
use kernel_base::branch::{Changes, Mode};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Purpose, SlotKey};
use kernel_sql_engine::catalog::{Object, Table, oid};
use kernel_sql_engine::exec::{ExecCtx, branch, keys};
use kernel_sql_engine::functions::set::{Rows, SetFunction};
use kernel_sql_types::quote::qualified;
use kernel_sql_types::{Value, array};

/// Of one table.
const KEYS_MAX: usize = 10_000;
const KEY_BYTES_MAX: usize = 1 << 20;
const KEYS_PER_FETCH: usize = 256;
const STORAGE_ID_BYTES: usize = size_of::<u32>();

#[derive(Message)]
struct TableWrites {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<WrittenRow>,
    /// The branch has deleted rows that `rows` lacks, or may have.
    #[prost(bool, tag = "2")]
    has_deleted_others: bool,
}

#[derive(Message)]
struct WrittenRow {
    /// Without the storage id.
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(sfixed64, tag = "2")]
    digest_change: i64,
    #[prost(bool, tag = "3")]
    is_deleted: bool,
}

impl TableWrites {
    fn of(table: &Table, opened: &mut Opened, ctx: &mut ExecCtx<'_>) -> Result<Self> {
        let branch = opened.record.branch;
        let mut changes = Changes::of_table(branch, branch.users_lane(), table.id);
        let mut writes = Self::default();
        let mut bytes = 0;
        while let Some(page) = changes.next(&mut *opened.store)? {
            ctx.env.budget.step(page.len() as u64)?;
            for change in page {
                let key = change.key.slice(STORAGE_ID_BYTES..);
                bytes += key.len();
                // A key may hold a personal value, which no erasure could find here.
                if table.personal.is_some()
                    || writes.rows.len() == KEYS_MAX
                    || bytes > KEY_BYTES_MAX
                {
                    let has_deleted = writes.rows.iter().any(|row| row.is_deleted);
                    writes.has_deleted_others = has_deleted || change.row.is_none();
                    return Ok(writes);
                }
                let hash =
                    |row: &Option<Bytes>| row.as_ref().map_or(0, |row| branch::row_hash(&key, row));
                writes.rows.push(WrittenRow {
                    digest_change: hash(&change.row).wrapping_sub(hash(&change.base)),
                    is_deleted: change.row.is_none(),
                    key,
                });
            }
        }
        Ok(writes)
    }

    fn from_value(value: &Value) -> Result<Self> {
        Self::decode(bytes_of(value))
            .map_err(|_| Error::invalid_parameter("the value is no record of a branch's writes"))
    }

    fn row(&self, table: &Table) -> Vec<Value> {
        let has_deleted = self.has_deleted_others || self.rows.iter().any(|row| row.is_deleted);
        vec![
            qualified(&table.schema, &table.name).into(),
            Value::Oid(oid::table(table)),
            Value::Bytea(self.encode_to_vec().into()),
            Value::Bool(has_deleted),
        ]
    }
}

fn bytes_of(value: &Value) -> Bytes {
    match value {
        Value::Bytea(bytes) => bytes.clone(),
        _ => Bytes::new(),
    }
}

/// `dbos_branch_writes(branch)`: a row for each table that the branch has written or dropped.
pub(super) fn of_branch(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    super::require_superuser(ctx)?;
    ctx.env.budget.earn_time();
    let mut opened = Opened::new(&args[0], ctx)?;
    let catalog = opened.catalog(ctx);
    let base = Arc::clone(&opened.base);
    let mut rows = Vec::new();
    for table in branch::changed_tables(opened.record.branch, &catalog, &base, &mut *opened.store)?
    {
        if base.rules.modes.of(table.id) == Mode::Plain {
            rows.push(TableWrites::of(&table, &mut opened, ctx)?.row(&table));
        }
    }
    let of_drop = TableWrites {
        rows: Vec::new(),
        has_deleted_others: true,
    };
    let dropped = opened.own.iter().filter(|(_, object)| object.is_none());
    let tables = dropped.filter_map(|(oid, _)| base.then.object(*oid).and_then(Object::as_table));
    rows.extend(tables.map(|table| of_drop.row(table)));
    Ok(listed(rows))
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

/// `dbos_lacks_rows(table, writes, later, stride)`: true if the trunk lacks a row of the writes that none of
/// the later writes has deleted. It looks for one row in `stride`.
pub(super) fn lacks_rows(_: &SetFunction, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Rows> {
    super::require_superuser(ctx)?;
    branch::require_trunk(ctx.env, "examine the rows of the trunk")?;
    let result = |is_lacking| Ok(listed(vec![vec![Value::Bool(is_lacking)]]));
    let mut deleted = HashSet::new();
    for later in array::items(&args[2]).iter().flat_map(|items| items.iter()) {
        let later = TableWrites::from_value(later)?;
        if later.has_deleted_others {
            return result(false);
        }
        ctx.env.budget.step(later.rows.len() as u64)?;
        deleted.extend(
            later
                .rows
                .into_iter()
                .filter(|row| row.is_deleted)
                .map(|row| row.key),
        );
    }
    let mut rows = TableWrites::from_value(&args[1])?.rows;
    rows.retain(|row| !row.is_deleted);
    let stride = args[3].as_int().unwrap_or(1).max(1) as usize;
    let sample = rows.into_iter().step_by(stride);
    let rows = Vec::from_iter(sample.filter(|row| !deleted.contains(&row.key)));
    let table = oid::object_id(oid::oid_of(&args[0])).and_then(|id| ctx.catalog().table_by_oid(id));
    let Some(table) = table.cloned() else {
        return result(!rows.is_empty());
    };
    let stored_key = |row: &WrittenRow| -> SlotKey {
        let key = [&table.id.to_be_bytes()[..], &row.key].concat();
        let slot = keys::slot_of_key(&table, &key);
        (key.into(), slot)
    };
    ctx.env.budget.earn_time();
    let mut store = crate::provenance::snapshot(ctx)?;
    for batch in rows.chunks(KEYS_PER_FETCH) {
        let keys = Vec::from_iter(batch.iter().map(stored_key));
        ctx.env.budget.step(keys.len() as u64)?;
        store.announce(Purpose::Look, &keys, &[])?;
        for (key, slot) in &keys {
            if store.get(key, *slot)?.is_none() {
                return result(true);
            }
        }
    }
    result(false)
}

//! The sizes of relations: the bytes of their committed keys and values in one replica of each
//! partition, before compression and without old versions.
//!
//! Rows are stored in primary key order, so the keys count as the primary key's index. An index
//! also counts its definition, as PostgreSQL counts a metapage. Measuring reads every key.

use std::sync::Arc;

use super::model::{index_or_primary, indexes};
use kernel_base::error::Result;
use kernel_base::transaction::{Scan, Store};
use kernel_sql_engine::catalog::{Index, Relation, Table};
use kernel_sql_engine::cluster::cluster;
use kernel_sql_engine::exec::{ExecCtx, keys, rows_within};

/// Bounds of one read. The first one is small, because the rows may be large.
const FIRST_ROWS: usize = 8;
const ROWS_MAX: usize = 4096;
const BYTES_MAX: usize = 4 << 20;

/// What one key range holds.
#[derive(Clone, Copy, Default)]
pub(super) struct Extent {
    pub rows: usize,
    key_bytes: usize,
    value_bytes: usize,
}

/// Measures key ranges in one snapshot.
pub(super) struct Meter(Option<Box<dyn Store + Send>>);

impl Meter {
    pub fn new(ctx: &ExecCtx<'_>) -> Result<Self> {
        Ok(Self(cluster(ctx)?.snapshot()?))
    }

    /// The entries of an index; 0 means the table's rows.
    pub fn extent(&mut self, ctx: &mut ExecCtx<'_>, table: &Table, index: u16) -> Result<Extent> {
        let (mut from, to) = keys::range_of(table.id, Some(index));
        let (mut extent, mut limit) = (Extent::default(), FIRST_ROWS);
        loop {
            let scan = Scan::forward(&from, &to, limit, None);
            let mut rows = Vec::new();
            match &mut self.0 {
                Some(snapshot) => snapshot.scan(scan, &mut rows)?,
                None => ctx.store.scan(scan, &mut rows)?,
            }
            ctx.env.budget.step(1 + rows.len() as u64)?;
            for (key, value) in &rows {
                extent.rows += 1;
                extent.key_bytes += key.len();
                extent.value_bytes += value.len();
            }
            match rows.last() {
                Some((last, _)) if rows.len() == limit => from = [last, &[0][..]].concat(),
                _ => return Ok(extent),
            }
            limit = rows_within(BYTES_MAX, &rows).clamp(1, ROWS_MAX);
        }
    }

    fn rows(&mut self, ctx: &mut ExecCtx<'_>, table: &Table) -> Result<usize> {
        let extent = self.extent(ctx, table, 0)?;
        Ok(extent.value_bytes
            + if table.hidden_row_id {
                extent.key_bytes
            } else {
                0
            })
    }

    fn index(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        table: &Table,
        index: Option<&Index>,
    ) -> Result<usize> {
        let extent = self.extent(ctx, table, index.map_or(0, |index| index.id))?;
        let definition = serde_json::to_vec(&index_or_primary(table, index));
        let entries = extent.key_bytes + index.map_or(0, |_| extent.value_bytes);
        Ok(entries + definition.map_or(0, |bytes| bytes.len()))
    }

    /// All indexes of a table, with those that the kernel maintains for its foreign keys.
    fn indexes(&mut self, ctx: &mut ExecCtx<'_>, table: &Table) -> Result<usize> {
        let all = indexes(table).chain(table.key_indexes.iter().map(Some));
        all.map(|index| self.index(ctx, table, index)).sum()
    }
}

/// The size of a relation itself if `own`, plus that of its indexes if `indexes`.
pub(super) fn relation(
    ctx: &mut ExecCtx<'_>,
    relation: Relation<'_>,
    own: bool,
    indexes: bool,
) -> Result<usize> {
    match relation {
        Relation::Table(table) if !table.is_system => {
            let mut meter = Meter::new(ctx)?;
            let own = if own { meter.rows(ctx, table)? } else { 0 };
            Ok(own
                + if indexes {
                    meter.indexes(ctx, table)?
                } else {
                    0
                })
        }
        Relation::Index(table, index) if own => Meter::new(ctx)?.index(ctx, table, index),
        _ => Ok(0),
    }
}

/// The tables and the catalogue rows of the database with this `Meta::oid`.
pub(super) fn database(ctx: &mut ExecCtx<'_>, database: u32) -> Result<usize> {
    let (catalog, mut meter) = (Arc::clone(ctx.catalog()), Meter::new(ctx)?);
    let schemas = || catalog.children(database);
    let members = schemas().flat_map(|schema| catalog.children(schema.oid()));
    let mut bytes = 0;
    for object in schemas().chain(members) {
        bytes += object.to_bytes()?.len();
        if let Some(table) = object.as_table() {
            bytes += meter.rows(ctx, table)? + meter.indexes(ctx, table)?;
        }
    }
    Ok(bytes)
}

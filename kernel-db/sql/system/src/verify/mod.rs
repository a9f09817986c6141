//! Verifies a table's stored rows against its keys and indexes, for `dbos cluster check`.
//!
//! The check walks the table's keys in each partition: first the rows, then the entries of each
//! index. A row must have its entries and its parents (`rows`), and an entry must have its row
//! (`entries`). One [`step`] covers a bounded range of keys, and reads all partitions at one
//! snapshot. Every committed transaction keeps these rules, so they hold in each snapshot. Steps
//! therefore need no common snapshot, and concurrent writes cannot cause a false report.
//! A row's values must also fit the type modifiers of their columns (`modifiers`).
//!
//! The first step of a table also reports its definitions that depend on the session
//! (`definitions`). A view, a domain or a function is listed like a table if it has such a one.
//!
//! Not verified: foreign keys that are NOT VALID, indexes that are still being built, and CHECK
//! constraints, except those whose results an upgrade has changed (`outdated`).

mod definitions;
mod entries;
mod modifiers;
mod outdated;
mod report;
mod rows;

use std::sync::Arc;

use bytes::{Buf, Bytes};

use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Scan, Slot, Store, TxnEnv};
use kernel_sql_engine::bind;
use kernel_sql_engine::catalog::{Catalog, Index, IndexState, NameScope, Object, Table};
use kernel_sql_engine::exec::{ExecCtx, keys, rows_within};
use kernel_sql_engine::plan::{Link, RowRules};
use kernel_sql_types::admin::{Report, TableName};

/// A step ends after the batch that exceeds one of these.
const STEP_KEYS: u64 = 32 << 10;
const STEP_PROBLEMS: usize = 1000;
/// Keys that are read and verified together.
const BATCH_KEYS: usize = 512;
const BATCH_BYTES: usize = 4 << 20;
/// The size of a table's rows is unknown at first, so batches start small and grow.
const BATCH_GROWTH: usize = 8;

/// The stored tables of all databases, and the other objects whose definitions have problems, in
/// the order of their names. Temporary objects are left out.
pub fn tables(catalog: &Arc<Catalog>) -> Vec<TableName> {
    let name = |object: &Object| {
        let database = catalog.object(catalog.database_of(object.meta())?)?;
        let database = database.as_database().filter(|own| !own.dropped)?;
        let schema = catalog.object(object.meta().parent)?.name();
        let is_listed = match object.as_table() {
            Some(table) => !table.is_system,
            None => definitions::problems(&in_database_of(catalog, object), object)
                .is_ok_and(|problems| !problems.is_empty()),
        };
        (is_listed && !schema.starts_with("pg_temp_")).then(|| TableName {
            database: database.name.clone(),
            schema: schema.to_owned(),
            table: object.name().to_owned(),
            id: object.oid(),
        })
    };
    let mut names: Vec<TableName> = catalog.objects().filter_map(name).collect();
    names.sort();
    names
}

fn in_database_of(catalog: &Arc<Catalog>, object: &Object) -> Arc<Catalog> {
    let database = catalog.database_of(object.meta());
    catalog.scoped(&Arc::new(NameScope {
        database: database.unwrap_or(catalog.scope().database),
        ..NameScope::clone(catalog.scope())
    }))
}

/// True if a step on the table with this object id means the same in both catalogues.
pub fn is_unchanged(before: &Catalog, after: &Catalog, table: u32) -> bool {
    let keys = before.table_by_oid(table).map(|table| &table.foreign_keys);
    let parents = keys.into_iter().flatten().map(|key| key.parent);
    let mut used = parents.chain([table]);
    before.routes_like(after) && used.all(|oid| before.table_by_oid(oid) == after.table_by_oid(oid))
}

/// Where a step begins: a partition (u32), then a key.
struct Cursor {
    partition: u32,
    key: Vec<u8>,
}

impl Cursor {
    fn start(table: &Table, partition: u32) -> Self {
        let key = keys::start(table.id, 0);
        Self { partition, key }
    }

    /// None if the bytes are no position in the table's present storage.
    fn decode(table: &Table, mut bytes: &[u8]) -> Option<Self> {
        let partition = bytes.try_get_u32().ok()?;
        let is_own = bytes.starts_with(&table.id.to_be_bytes());
        is_own.then(|| Self {
            partition,
            key: bytes.to_vec(),
        })
    }

    fn encode(&self) -> Bytes {
        [&self.partition.to_be_bytes()[..], &self.key]
            .concat()
            .into()
    }
}

/// Verifies the keys of a table from `cursor` on, which is empty at first. It ends early when
/// `is_due` returns true. Returns what it found, and the next cursor unless the table is finished.
///
/// `store` must be a snapshot of all partitions in which `catalog` describes the table.
pub fn step(
    catalog: &Arc<Catalog>,
    (table, cursor): (u32, &[u8]),
    store: &mut dyn Store,
    env: &mut TxnEnv,
    is_due: &dyn Fn() -> bool,
) -> Result<(Report, Option<Bytes>)> {
    // A table that was dropped meanwhile has nothing left to verify.
    let Some(object) = catalog.object(table) else {
        return Ok((Report::default(), None));
    };
    let catalog = in_database_of(catalog, object);
    let mut report = Report::default();
    let resumed = object
        .as_table()
        .and_then(|table| Cursor::decode(table, cursor));
    if resumed.is_none() {
        report.restarted = !cursor.is_empty();
        report.problems = definitions::problems(&catalog, object)?;
    }
    let Some(table) = object.as_table() else {
        return Ok((report, None));
    };
    let catalog = catalog.as_owner_of(table);
    let mut links = Link::outgoing(&catalog, table)?;
    links.retain(|link| !link.key.not_valid);
    let rules = bind::table_rules(&catalog, table)?;
    let mut check = Check {
        rules: &rules,
        links: &links,
        suspects: outdated::Suspects::of(&catalog, &rules),
        report: &mut report,
        terms: entries::Terms::default(),
        ctx: &mut ExecCtx::new(store, env, &catalog, None),
    };
    let next = check.walk(resumed.unwrap_or_else(|| Cursor::start(table, 0)), is_due)?;
    Ok((report, next.map(|cursor| cursor.encode())))
}

/// The state of one step.
struct Check<'a, 'c> {
    rules: &'a RowRules,
    links: &'a [Arc<Link>],
    suspects: outdated::Suspects<'a>,
    report: &'a mut Report,
    terms: entries::Terms,
    ctx: &'a mut ExecCtx<'c>,
}

impl<'a> Check<'a, '_> {
    /// The indexes that must have an entry for each row that they include.
    fn indexes(&self) -> Vec<&'a Index> {
        let is_complete = |index: &&Index| index.state == IndexState::Ready && index.is_written();
        self.rules.table.all_indexes().filter(is_complete).collect()
    }

    fn walk(&mut self, mut at: Cursor, is_due: &dyn Fn() -> bool) -> Result<Option<Cursor>> {
        let (rules, indexes) = (self.rules, self.indexes());
        let table = &*rules.table;
        let mut limit = 1;
        while at.partition < self.ctx.env.partitions {
            // The keys of a dropped index stay for a while, and are skipped.
            let ids = indexes.iter().map(|index| index.id).chain([0]);
            let ranges = ids.map(|id| (id, keys::range_of(table.id, Some(id))));
            let Some((id, (from, to))) = ranges.filter(|(_, (_, to))| at.key < *to).min() else {
                at = Cursor::start(table, at.partition + 1);
                continue;
            };
            let batch = self.read(at.partition, (&at.key.max(from), &to), limit)?;
            match indexes.iter().find(|index| index.id == id) {
                Some(index) => self.verify_entries(index, at.partition, &batch)?,
                None => self.verify_rows(at.partition, &batch)?,
            }
            (at.key, limit) = match batch.last().filter(|_| batch.len() == limit) {
                Some((last, _)) => {
                    let fitting = rows_within(BATCH_BYTES, &batch).min(BATCH_KEYS);
                    (
                        [&last[..], &[0]].concat(),
                        fitting.min(limit * BATCH_GROWTH),
                    )
                }
                None => (to, 1),
            };
            let report = &self.report;
            if report.rows + report.entries >= STEP_KEYS
                || report.problems.len() >= STEP_PROBLEMS
                || is_due()
            {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    fn read(
        &mut self,
        partition: u32,
        (from, to): (&[u8], &[u8]),
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        // Partition p owns slot p.
        let slot = Slot::try_from(partition).map_err(|_| Error::internal("too many partitions"))?;
        let scan = Scan::forward(from, to, limit, Some(slot));
        let mut batch = Vec::new();
        self.ctx.store.scan(scan, &mut batch)?;
        self.ctx.steps(batch.len() as u64)?;
        Ok(batch)
    }

    fn is_in(&self, partition: u32, slot: Option<Slot>) -> bool {
        slot.is_none_or(|slot| u32::from(slot) % self.ctx.env.partitions == partition)
    }
}

/// True if an index expression has failed on a row's values, as opposed to a failure of the read.
fn is_data_error(error: &Error) -> bool {
    matches!(error.sqlstate().get(..2), Some("22" | "P0"))
}

//! The catalogue and the sequences of a backup.

use std::sync::Arc;

use super::joins::exported_role;
use kernel_base::error::{Error, Result};
use kernel_base::sequence::SequenceRow;
use kernel_base::transaction::{Store, TxnEnv};
use kernel_sql_engine::catalog::{Catalog, Emptied, IndexState, Object, Table};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::sequences::{position, sequence_key};
use kernel_sql_types::admin::{Record, SNAPSHOT_LOST};

/// A restore commits the catalogue in one transaction, which bounds its size.
const CATALOGUE_BYTES_MAX: usize = 12 << 20;
const OBJECTS_MAX: usize = 10_000;

/// The objects that a backup holds, without what is valid only in their present cluster.
/// `next_id` is the first id that no node has reserved.
pub fn exported(catalog: &Catalog, next_id: u32) -> Catalog {
    let is_temporary = |oid: u32| {
        let schema = catalog.object(oid).and_then(Object::as_schema);
        schema.is_some_and(|schema| schema.name.starts_with("pg_temp_"))
    };
    let mut exported = Catalog::default();
    (exported.version, exported.next_id) = (catalog.version, next_id);
    for object in catalog.objects() {
        if is_temporary(object.oid()) || is_temporary(object.meta().parent) {
            continue;
        }
        let mut object = object.clone();
        match &mut object {
            Object::Database(database) => {
                let database = Arc::make_mut(database);
                (database.restore, database.layout) = (None, None);
            }
            // `sequence_records` gives every sequence a row.
            Object::Sequence(sequence) => Arc::make_mut(sequence).forget_counters(),
            Object::Table(table) => forget_history(Arc::make_mut(table)),
            Object::Role(role) => match exported_role(catalog, role) {
                Some(exported) => *role = exported,
                None => continue,
            },
            _ => {}
        }
        exported.install(object);
    }
    exported
}

fn forget_history(table: &mut Table) {
    (table.since, table.rolled_back) = (None, false);
    table.emptied.clear();
    // The CREATE INDEX of an index that is not ready has not returned yet.
    table.indexes.retain(|i| i.state == IndexState::Ready);
    table.key_indexes.retain(|i| i.state == IndexState::Ready);
    for index in table.indexes.iter_mut().chain(&mut table.key_indexes) {
        index.since = None;
    }
}

/// The positions of the sequences of `exported`, as encoded records. `store` shows all partitions
/// at a time when the catalogue was `catalog`.
pub fn sequence_records(
    catalog: &Arc<Catalog>,
    exported: &Catalog,
    store: &mut dyn Store,
    env: &mut TxnEnv,
) -> Result<Vec<u8>> {
    let mut ctx = ExecCtx::new(store, env, catalog, None);
    let sequences = catalog.objects().filter_map(Object::as_sequence);
    let mut out = Vec::new();
    for sequence in sequences.filter(|s| exported.object(s.meta.oid).is_some()) {
        let record = Record {
            slot: sequence.slot(),
            key: &sequence_key(sequence.id),
            value: &SequenceRow::after(None, position(sequence, &mut ctx)?).to_bytes(),
        };
        record.append_to(&mut out);
    }
    Ok(out)
}

/// Fails if rows or index entries of `exported` may have been purged, which leaves no history.
/// `now` must have been fetched after the backup's last read.
pub fn check_intact(exported: &Catalog, now: &Catalog, wall_us: i64) -> Result<()> {
    let is_intact = |old: &Table| {
        now.table_by_oid(old.meta.oid).is_some_and(|new| {
            let is_retained = |rows: &Emptied| rows.id == old.id && wall_us < rows.kept_until_us;
            let has_index = |id: u16| new.all_indexes().any(|index| index.id == id);
            (new.id == old.id || new.emptied.iter().any(is_retained))
                && old.all_indexes().all(|index| has_index(index.id))
        })
    };
    match exported.all_tables().find(|table| !is_intact(table)) {
        None => Ok(()),
        Some(table) => {
            let message = format!(
                "table \"{}\" was dropped, rewritten or truncated, or lost an index, during the \
                 backup; a repartitioning rewrites all tables",
                table.name
            );
            Err(Error::new(SNAPSHOT_LOST, message))
        }
    }
}

/// Refuses a catalogue that could not be restored.
pub fn encoded(exported: &Catalog) -> Result<Vec<u8>> {
    let (bytes, objects) = (exported.to_bytes()?, exported.objects().count());
    if bytes.len() <= CATALOGUE_BYTES_MAX && objects <= OBJECTS_MAX {
        return Ok(bytes);
    }
    let message = format!(
        "the catalogue has {objects} objects in {} bytes, but a backup holds at most \
         {OBJECTS_MAX} in {CATALOGUE_BYTES_MAX}",
        bytes.len()
    );
    Err(Error::limit_exceeded(message).hint("stop the cluster and copy its directory instead"))
}

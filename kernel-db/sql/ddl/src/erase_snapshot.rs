//! Repeats erasures over a snapshot, which cannot be written, and returns what they would change.

use bytes::Bytes;

use super::Change;
use super::buffer::{Buffer, RowChange, without_reactions};
use super::erase_restored::repeat_erasures;
use super::schema::object_key;
use kernel_base::branch::Pages;
use kernel_base::error::Result;
use kernel_base::transaction::{RowWrite, Store, TxnEnv};
use kernel_sql_engine::catalog::{Catalog, Object, Table, oid};
use kernel_sql_types::admin::{Erasure, MarkedTable};
use kernel_sql_types::quote::qualified;

/// What the snapshot must show from now on.
pub struct Erased {
    pub rows: Vec<RowChange>,
    /// The system group's rows of the tables whose constraints no longer hold.
    pub objects: Vec<(Bytes, Bytes)>,
}

/// `store` shows the rows of the snapshot whose catalogue is `then`.
pub fn erase_in_snapshot(
    (then, now): (&Catalog, &Catalog),
    erasures: &[Erasure],
    store: &mut dyn Store,
    env: &mut TxnEnv,
) -> Result<Erased> {
    let catalog = without_reactions(then);
    let mut buffer = Buffer::over(store);
    let mut erasures = erasures.to_vec();
    for Erasure { tables, .. } in &mut erasures {
        let earlier = tables
            .iter()
            .filter_map(|marked| as_it_was(marked, then, now));
        tables.extend(earlier.collect::<Vec<_>>());
    }
    let mut changed = Change::apart(&catalog, &mut buffer, env, |change| {
        repeat_erasures(change, &erasures)
    })?;
    let is_transient = |table: &Table| {
        let today = now.table_by_oid(table.object_id());
        table.transient || today.is_some_and(|today| today.transient)
    };
    for table in then.all_tables().filter(|table| is_transient(table)) {
        let bounds = [table.id, table.id + 1].map(|id| id.to_be_bytes().to_vec());
        for (key, _) in Pages::new(bounds.into(), None).collect(&mut buffer)? {
            buffer.write(&key, None, RowWrite::Delete)?;
        }
    }
    let rows = buffer.into_changes(then)?;
    let mut objects = Vec::new();
    for oid in changed.take_changed() {
        let (Some(old), Some(new)) = (then.table_by_oid(oid), changed.table_by_oid(oid)) else {
            continue;
        };
        let table = Table {
            columns: new.columns.clone(),
            checks: new.checks.clone(),
            foreign_keys: new.foreign_keys.clone(),
            ..Table::clone(old)
        };
        if table != **old {
            let object = Object::from(table);
            objects.push((object_key(&object), object.to_bytes()?.into()));
        }
    }
    Ok(Erased { rows, objects })
}

/// The marks of a table under the names that it has in the snapshot. A column that was dropped since counts
/// as personal, because a migration may have copied it into a marked one.
fn as_it_was(marked: &MarkedTable, then: &Catalog, now: &Catalog) -> Option<MarkedTable> {
    let id = oid::object_id(marked.oid)?;
    let (old, current) = (then.table_by_oid(id)?, now.table_by_oid(id));
    let column = |at: usize| (old.number_of(at), old.columns[at].name.to_string());
    let subject = old.position_of(marked.subject.0)?;
    let is_personal = |at: &usize| {
        let number = old.number_of(*at);
        let is_dropped = current.is_some_and(|table| table.position_of(number).is_none());
        let is_plain = old.columns[*at].generated.is_none() && !old.primary_key.contains(at);
        marked.columns.iter().any(|own| own.0 == number) || is_dropped && is_plain
    };
    let positions = (0..old.visible_columns().len()).filter(is_personal);
    Some(MarkedTable {
        oid: marked.oid,
        name: qualified(&old.schema, &old.name),
        subject: column(subject),
        columns: positions.map(column).collect(),
    })
}

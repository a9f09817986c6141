//! Repeats erasures over a snapshot, which cannot be written, and returns what they would change.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Change;
use super::erase_restored::repeat_erasures;
use super::schema::{Copies, copy_of, object_key};
use kernel_base::error::Result;
use kernel_base::transaction::{RowWrite, Scan, Slot, Store, TxnEnv};
use kernel_sql_engine::catalog::{Catalog, Object, Table, oid};
use kernel_sql_types::admin::{Erasure, MarkedTable};
use kernel_sql_types::quote::qualified;

/// What the snapshot must show from now on.
pub struct Erased {
    /// Rows and index entries. A deleted entry may not tell its slot.
    pub rows: Vec<(Bytes, Option<Slot>, Option<Bytes>)>,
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
    let mut catalog = then.clone();
    for table in then.all_tables() {
        let mut quiet = Table::clone(table);
        (quiet.triggers, quiet.capture) = (Vec::new(), None);
        catalog.install(quiet.into());
    }
    let writes = BTreeMap::new();
    let mut buffer = Buffer { store, writes };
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
    let (mut rows, mut objects) = (Vec::new(), Vec::new());
    let in_place: Copies = then.all_tables().map(|own| (own.id, own.id)).collect();
    for (key, value) in buffer.writes {
        let old = buffer.store.get(&key, None)?;
        if old != value {
            let placed = copy_of(then, &in_place, &key, value.as_deref().or(old.as_deref()))?;
            rows.extend(placed.map(|(key, slot)| (key, slot, value)));
        }
    }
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

/// Keeps writes in memory, and shows them over the rows of `store`.
struct Buffer<'s> {
    store: &'s mut dyn Store,
    writes: BTreeMap<Bytes, Option<Bytes>>,
}

impl Store for Buffer<'_> {
    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.store.get(key, slot),
        }
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        if scan.from >= scan.to {
            return Ok(());
        }
        let range = Bytes::copy_from_slice(scan.from)..Bytes::copy_from_slice(scan.to);
        let own = self.writes.range(range);
        // Each deletion may hide one of the rows that the store returns.
        let hidden = own.clone().filter(|(_, value)| value.is_none()).count();
        let (limit, mut stored) = (scan.limit.saturating_add(hidden), Vec::new());
        self.store.scan(Scan { limit, ..scan }, &mut stored)?;
        let mut rows: BTreeMap<Bytes, Bytes> = stored.into_iter().collect();
        for (key, value) in own {
            match value {
                Some(value) => rows.insert(key.clone(), value.clone()),
                None => rows.remove(key),
            };
        }
        match scan.reverse {
            true => out.extend(rows.into_iter().rev().take(scan.limit)),
            false => out.extend(rows.into_iter().take(scan.limit)),
        }
        Ok(())
    }

    fn write(&mut self, key: &[u8], _: Option<Slot>, write: RowWrite) -> Result<()> {
        self.writes
            .insert(Bytes::copy_from_slice(key), write.into_value());
        Ok(())
    }
}

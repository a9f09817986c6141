//! Describes a transaction's schema changes in one line, for `dbos.events`.

use kernel_sql_engine::catalog::{Catalog, Object};
use kernel_sql_engine::schema::Uncommitted;

/// More objects are only counted.
const NAMED_MAX: usize = 5;

/// For example `created table public.t, dropped view public.v`. None if only temporary objects
/// have changed.
pub(super) fn summary(change: &Uncommitted, committed: &Catalog) -> Option<String> {
    if let Some(table_move) = change.catalog.table_move()
        && committed.table_move() != Some(table_move)
    {
        let table = committed.moving_table(table_move)?;
        let object = committed.object(table.meta.oid)?;
        return phrase("began to change the layout of", object, committed);
    }
    let describe = |oid: &u32| match (committed.object(*oid), change.catalog.object(*oid)) {
        (None, None) => None,
        (Some(old), None) => phrase("dropped", old, committed),
        (_, Some(new @ Object::Database(database))) if database.dropped => {
            phrase("dropped", new, &change.catalog)
        }
        (None, Some(new)) => phrase("created", new, &change.catalog),
        (Some(old), Some(new)) => phrase(&alteration(old, new), new, &change.catalog),
    };
    let mut phrases = change.changed.iter().filter_map(describe);
    let named: Vec<String> = phrases.by_ref().take(NAMED_MAX).collect();
    match phrases.count() {
        _ if named.is_empty() => None,
        0 => Some(named.join(", ")),
        more => Some(format!("{} and {more} more", named.join(", "))),
    }
}

fn alteration(old: &Object, new: &Object) -> String {
    let added_index = old.as_table().zip(new.as_table()).and_then(|(old, new)| {
        let mut indexes = new.indexes.iter();
        indexes.find(|index| old.indexes.iter().all(|known| known.name != index.name))
    });
    match added_index {
        Some(index) => format!("created index {} on", index.name),
        None if old.name() != new.name() => format!("renamed {} to", old.name()),
        None => "altered".to_string(),
    }
}

fn phrase(verb: &str, object: &Object, catalog: &Catalog) -> Option<String> {
    let name = match object {
        Object::Database(_) | Object::Schema(_) => object.name().to_string(),
        _ => format!("{}.{}", catalog.schema_name(object.meta()), object.name()),
    };
    (!name.starts_with("pg_temp_")).then(|| format!("{verb} {} {name}", object.kind()))
}

//! The partitions that a schema change concerns.
//!
//! A node may run an older plan until it hears of a change. A partition refuses that plan only if
//! it has the change's version row. So the row must go to a partition of each plan that the change
//! gives other rows to read or to write.
//!
//! | The change | Concerns |
//! |---|---|
//! | sets a comment | no partition |
//! | creates an object whose names hide no other | no partition |
//! | creates or drops a temporary object | no partition, because its connection's node knows it |
//! | alters or drops a table that has a home | that home |
//! | is anything else | all partitions |
//!
//! A plan that only describes objects may touch no partition at all. It relies on the notification
//! of its node, after any kind of change.

use std::collections::BTreeSet;

use crate::namespace::differ_in_comments;
use kernel_base::schema_version::FIRST_VERSION;
use kernel_base::transaction::Slot;
use kernel_sql_engine::bind::is_built_in_name;
use kernel_sql_engine::catalog::{
    AUDIT, Catalog, FIRST_TABLE_ID, IndexState, Object, Table, system,
};
use kernel_sql_engine::exec::branch::is_temporary;
use kernel_sql_engine::functions::extension::providing;
use kernel_sql_engine::schema::Uncommitted;
use kernel_sql_types::DataType;

/// The slots whose partitions need the change's version row. None means all partitions.
///
/// `committed` must be the newest catalogue. `private_schema` names a temporary schema whose objects
/// only the committing connection uses.
pub fn concerned_slots(
    change: &Uncommitted,
    committed: &Catalog,
    private_schema: Option<&str>,
) -> Option<BTreeSet<Slot>> {
    // A node that has just started plans in the first version, which every partition must refuse.
    // While tables are copied, their rows are in further partitions.
    let is_copying = committed.growth().is_some() || committed.table_move().is_some();
    if committed.version == FIRST_VERSION || is_copying {
        return None;
    }
    let is_private = |catalog: &Catalog, object: &Object| {
        private_schema == Some(catalog.schema_name(object.meta()))
    };
    let mut slots = BTreeSet::new();
    for &oid in &change.changed {
        match (committed.object(oid), change.catalog.object(oid)) {
            (None, None) => {}
            (None, Some(new)) if is_private(&change.catalog, new) && is_plain(new) => {}
            (None, Some(new)) if is_plain(new) && !hides_a_name(None, new, change, committed) => {}
            (Some(old), None) if is_private(committed, old) && !has_index_build(old) => {}
            // The objects that it had decide.
            (Some(old @ Object::Schema(_)), None) if is_temporary(committed, old) => {}
            (Some(old), Some(new)) if differ_in_comments(old, new) => {}
            (Some(old), Some(new)) if hides_a_name(Some(old), new, change, committed) => {
                return None;
            }
            (Some(Object::Table(old)), new) => {
                slots.insert(only_home(old, committed)?);
                if let Some(Object::Table(new)) = new {
                    slots.insert(only_home(new, &change.catalog)?);
                }
            }
            // It goes with its column. Any other sequence may serve a spread table.
            (Some(Object::Sequence(old)), None) if old.owner_column.is_some() => {
                slots.insert(old.home?);
            }
            _ => return None,
        }
    }
    Some(slots)
}

/// False for a new object that matters to statements which do not name it.
fn is_plain(new: &Object) -> bool {
    match new {
        // A built-in object is stored at its first change.
        _ if new.oid() < FIRST_TABLE_ID => false,
        // A database or a role changes what a login means, and an extension brings operators.
        Object::Database(_) | Object::Role(_) | Object::Extension(_) => false,
        // Readers of provenance events and of personal data consult these tables.
        Object::Table(table) => {
            table.capture.is_none() && table.personal.is_none() && table.purpose_check().is_none()
        }
        _ => true,
    }
}

/// Any node may be building such an index.
fn has_index_build(object: &Object) -> bool {
    let tables = object.as_table().into_iter();
    let mut indexes = tables.flat_map(|table| table.all_indexes());
    indexes.any(|index| index.state == IndexState::WriteOnly)
}

/// The home that every plan touches if it reads or writes the table's rows, or stores values of its
/// row type. None if a plan may do so elsewhere.
fn only_home(table: &Table, catalog: &Catalog) -> Option<Slot> {
    let home = table.home?;
    let stays_there = |dependent: &Object| match dependent {
        Object::Table(other) => other.home == Some(home),
        Object::Composite(_) | Object::Domain(_) => false,
        _ => true,
    };
    let mut dependents = catalog.dependents(table.meta.oid);
    dependents.all(stays_there).then_some(home)
}

/// True if `new` takes a name that could mean something else so far, on any search path.
fn hides_a_name(
    old: Option<&Object>,
    new: &Object,
    change: &Uncommitted,
    committed: &Catalog,
) -> bool {
    let Some(database) = change.catalog.database_of(new.meta()) else {
        return false;
    };
    let in_place = old.filter(|old| old.meta().parent == new.meta().parent);
    let kept = in_place.map(names).unwrap_or_default();
    // The plans that use a changed object are refused for that change.
    let is_other = |oid: u32| {
        let is_dropped = change.changed.contains(&oid) && change.catalog.object(oid).is_none();
        oid != new.oid() && !is_dropped
    };
    names(new).difference(&kept).any(|name| {
        let mut schemas = committed.children(database);
        is_built_in(name)
            || schemas.any(|schema| committed.holders_of(schema.oid(), name).any(is_other))
    })
}

/// The names that the object occupies in its schema.
fn names(object: &Object) -> BTreeSet<&str> {
    let mut names = BTreeSet::from([object.name()]);
    if let Object::Table(table) = object {
        names.extend(table.indexes.iter().map(|index| index.name.as_str()));
        if !table.hidden_row_id {
            names.insert(&table.primary_key_name);
        }
    }
    names
}

fn is_built_in(name: &str) -> bool {
    is_built_in_name(name)
        || providing(name).is_some()
        || DataType::from_name(name).is_some()
        || DataType::from_internal_name(name).is_some()
        || name == AUDIT.name
        || system::all().any(|table| table.name == name)
}

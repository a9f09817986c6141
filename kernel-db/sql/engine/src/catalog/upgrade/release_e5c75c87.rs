//! The catalogue of release e5c75c87, which the bases of its branches also have.

use crate::catalog::{
    Catalog, DEFAULT_DATABASE, Database, Dependencies, Flag, Object, Table, Trigger,
};
use kernel_base::schema_version::FIRST_VERSION;

/// That release had no option `dbos.irreversible`. The name of its table of erasures implies it.
pub(in crate::catalog) fn is_irreversible(table: &Table) -> bool {
    table.schema == "governance" && table.name == "forgotten"
}

/// True for the triggers with which the upgrade begins to record private files. They change no row of
/// their table and refuse none, so an older branch merges without them.
pub(crate) fn is_added_by_upgrade(table: &Table, trigger: &Trigger) -> bool {
    table.schema == "public"
        && table.name == "directory"
        && (trigger.name == "note_mode" || trigger.name == "note_move")
}

/// True if that release may have given an expression another value, because it matched regular
/// expressions otherwise. `read` comes from binding the expression.
pub fn has_rematched_pattern(read: &Dependencies) -> bool {
    read.has(Flag::REMATCHED)
}

/// Completes a catalogue that was loaded over [`Catalog::new`]. That release did not store the default
/// database with the first schema change, and gave it the locale C.
pub fn keep_released_locale(catalog: &mut Catalog) {
    let found = catalog.objects.get(&DEFAULT_DATABASE);
    if let Some(database) = found.and_then(Object::as_database)
        && catalog.version > FIRST_VERSION
        && database.meta.version <= FIRST_VERSION
        && database.ctype.is_some()
    {
        let released = Database {
            ctype: None,
            ..Database::clone(database)
        };
        catalog.install(released.into());
    }
}

//! The catalogue of release e5c75c87, which the bases of its branches also have.

use crate::catalog::{Table, Trigger};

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

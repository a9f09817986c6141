//! Release e5c75c87 had no option `dbos.irreversible`. The name of its table of erasures implies it.

use crate::catalog::Table;

pub(in crate::catalog) fn is_irreversible(table: &Table) -> bool {
    table.schema == "governance" && table.name == "forgotten"
}

//! What is special about the triggers of a view.

use std::sync::Arc;

use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Privileges, Table, Trigger, View};
use kernel_sql_syntax::ddl::tables::CreateTrigger;

/// The table that stands for the view, if the current role may create this trigger on it.
pub(super) fn target(
    change: &Change<'_>,
    view: &View,
    create: &CreateTrigger,
) -> Result<Arc<Table>> {
    if create.is_per_row && !create.is_instead {
        let message = format!("\"{}\" is a view", view.name);
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message)
            .detail("Views cannot have row-level BEFORE or AFTER triggers."));
    }
    change
        .catalog
        .require(view.secured(), Privileges::TRIGGER)?;
    let refused = |message| Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    if create.is_instead && !create.is_per_row {
        return refused("INSTEAD OF triggers must be FOR EACH ROW");
    }
    if create.is_instead && !create.columns.is_empty() {
        return refused("INSTEAD OF triggers cannot have column lists");
    }
    if create.condition.is_some() {
        return refused("triggers on views cannot have WHEN conditions");
    }
    Ok(view.as_table(&change.catalog))
}

/// The view with edited triggers. It depends on their functions, and no longer on the earlier ones.
pub(super) fn revised(view: &View, edit: impl FnOnce(&mut Vec<Trigger>)) -> View {
    let mut revised = view.clone();
    edit(&mut revised.triggers);
    let depends = &mut revised.meta.depends;
    depends.retain(|oid| !view.has_trigger_function(*oid));
    depends.extend(revised.triggers.iter().map(|own| own.function));
    depends.sort_unstable();
    depends.dedup();
    revised
}

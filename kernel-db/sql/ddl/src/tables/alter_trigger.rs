//! Renames, enables and disables triggers.

use super::trigger::{duplicate_trigger, owned_relation, position_of, revise_triggers};
use crate::Change;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::Table;
use kernel_sql_syntax::ddl::options::TriggerState;
use kernel_sql_syntax::ddl::tables::{Name, Triggers};

pub(super) fn rename(change: &mut Change<'_>, table: &Name, old: &str, new: &str) -> Result<()> {
    let table = owned_relation(&change.catalog, table)?;
    let at = position_of(&table, old)?;
    if old != new && position_of(&table, new).is_ok() {
        return Err(duplicate_trigger(&table, new));
    }
    revise_triggers(change, table.meta.oid, |triggers| {
        triggers[at].name = new.to_string();
        triggers.sort_by(|a, b| a.name.cmp(&b.name));
    })
}

pub(super) fn switch(
    change: &mut Change<'_>,
    oid: u32,
    triggers: &Triggers,
    state: TriggerState,
) -> Result<()> {
    let table = change.definition(oid)?;
    let chosen = match triggers {
        Triggers::Named(name) => position_of(&table, name).map(|at| at..at + 1)?,
        Triggers::User | Triggers::All => 0..table.triggers.len(),
    };
    if matches!(triggers, Triggers::All) {
        switch_foreign_keys(change, &table, state == TriggerState::Disabled)?;
    }
    change.revise(oid, |table| {
        for trigger in &mut table.triggers[chosen] {
            trigger.state = state;
        }
    })
}

/// As in PostgreSQL, enabling a key again does not check the rows that were written meanwhile.
fn switch_foreign_keys(change: &mut Change<'_>, table: &Table, is_ignored: bool) -> Result<()> {
    if table.foreign_keys.is_empty() && table.referenced_by.is_empty() {
        return Ok(());
    }
    change
        .catalog
        .require_superuser("enable or disable the triggers of a foreign key")?;
    let oid = table.meta.oid;
    for child in &table.referenced_by {
        change.revise(*child, |child| {
            for key in child
                .foreign_keys
                .iter_mut()
                .filter(|key| key.parent == oid)
            {
                key.ignores_parent = is_ignored;
            }
        })?;
    }
    change.revise(oid, |table| {
        for key in &mut table.foreign_keys {
            key.ignores_child = is_ignored;
        }
    })
}

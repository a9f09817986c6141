//! What keeps an object from being dropped, and what CASCADE drops with it.
//!
//! A function that another function calls is not kept: its body is text, as in PostgreSQL.

use super::Change;
use super::namespace::{drop_views_on, kind_of};
use super::tables::texts::References;
use super::tables::{
    Target, complete, drop_column, drop_index_of, remove_foreign_key, remove_tables,
    revise_triggers,
};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Object, Table};
use std::sync::Arc;

/// An object, or a part of the relation with the given oid, that needs another object.
pub(super) enum Dependent {
    Object(u32),
    /// By column number.
    Column(u32, u16),
    Default(u32, u16),
    Check(u32, String),
    /// By id.
    Index(u32, u16),
    ForeignKey(u32, u16),
    Trigger(u32, String),
    Policy(u32, String),
    /// Of a composite type, by number.
    Field(u32, u16),
    DomainCheck(u32, String),
}

impl Dependent {
    pub fn oid(&self) -> u32 {
        match *self {
            Self::Object(oid)
            | Self::Column(oid, _)
            | Self::Default(oid, _)
            | Self::Check(oid, _)
            | Self::Index(oid, _)
            | Self::Trigger(oid, _)
            | Self::Policy(oid, _)
            | Self::Field(oid, _)
            | Self::DomainCheck(oid, _)
            | Self::ForeignKey(oid, _) => oid,
        }
    }
}

/// Makes an object free to be dropped: drops what needs it under `cascade`, else 2BP01.
pub(super) fn release(change: &mut Change<'_>, oid: u32, what: &str, cascade: bool) -> Result<()> {
    drop_views_on(change, oid, None, cascade)?;
    remove_dependents(change, dependents_of(change, oid), what, cascade)
}

/// What needs an object. Views, and the sequences that a table owns, are not listed.
pub(super) fn dependents_of(change: &Change<'_>, oid: u32) -> Vec<Dependent> {
    let mut found = Vec::new();
    for object in change.catalog.dependents(oid) {
        match object {
            Object::Table(table) => parts_using(change, table, oid, &mut found),
            Object::View(view) => {
                let calling = view.triggers.iter().filter(|own| own.function == oid);
                found
                    .extend(calling.map(|own| Dependent::Trigger(view.meta.oid, own.name.clone())));
            }
            Object::Composite(def) => {
                let fields = def.numbered().into_iter().filter(|(_, own)| {
                    change.catalog.type_dependency(own.declared_type()) == Some(oid)
                });
                found.extend(fields.map(|(number, _)| Dependent::Field(def.meta.oid, number)));
            }
            Object::Domain(def) => {
                let (table, catalog) = (def.as_table(), change.shared());
                let checks = def.checks.iter().filter(|own| {
                    References::of_text(&catalog, &table, &own.expr)
                        .objects
                        .contains(&oid)
                });
                found.extend(
                    checks.map(|own| Dependent::DomainCheck(def.meta.oid, own.name.clone())),
                );
                if crate::tables::texts::dependencies(&catalog, &table).contains(&oid) {
                    found.push(Dependent::Object(def.meta.oid));
                }
            }
            Object::Sequence(_) => {}
            other => found.push(Dependent::Object(other.oid())),
        }
    }
    found
}

fn parts_using(change: &Change<'_>, table: &Table, oid: u32, found: &mut Vec<Dependent>) {
    let (catalog, own) = (change.shared(), table.meta.oid);
    let uses = |references: References| references.objects.contains(&oid);
    if table
        .materialized
        .as_ref()
        .is_some_and(|own| own.depends.contains(&oid))
    {
        return found.push(Dependent::Object(own));
    }
    let keys = table.foreign_keys.iter().filter(|key| key.parent == oid);
    found.extend(keys.map(|key| Dependent::ForeignKey(own, key.id)));
    let checks = table.checks.iter();
    let checks = checks.filter(|check| uses(References::of_text(&catalog, table, &check.expr)));
    found.extend(checks.map(|check| Dependent::Check(own, check.name.clone())));
    let indexes = table.indexes.iter();
    let indexes = indexes.filter(|index| uses(References::of_index(&catalog, table, index)));
    found.extend(indexes.map(|index| Dependent::Index(own, index.id)));
    let triggers = table.triggers.iter();
    let triggers = triggers.filter(|trigger| uses(References::of_trigger(&catalog, trigger)));
    found.extend(triggers.map(|trigger| Dependent::Trigger(own, trigger.name.clone())));
    let policies = table.row_security.policies.iter();
    let policies = policies.filter(|policy| uses(References::of_policy(&catalog, policy)));
    found.extend(policies.map(|policy| Dependent::Policy(own, policy.name.clone())));
    for (position, column) in table.visible_columns().iter().enumerate() {
        if uses(References::of_column(&catalog, table, column)) {
            found.push(Dependent::Column(own, table.number_of(position)));
        } else if uses(References::of_default(&catalog, column)) {
            found.push(Dependent::Default(own, table.number_of(position)));
        }
    }
}

/// Drops `dependents` under `cascade`. Otherwise, if there are any, `what` cannot be dropped.
pub(super) fn remove_dependents(
    change: &mut Change<'_>,
    dependents: Vec<Dependent>,
    what: &str,
    cascade: bool,
) -> Result<()> {
    if !dependents.is_empty() && !cascade {
        let shown = dependents
            .iter()
            .filter_map(|dependent| describe(&change.catalog, dependent));
        let lines: Vec<String> = shown
            .map(|own| format!("{own} depends on {what}"))
            .collect();
        return Err(still_needed(what)
            .detail(lines.join("\n"))
            .hint("Use DROP ... CASCADE to drop the dependent objects too."));
    }
    for dependent in dependents {
        // An earlier one may have taken it along.
        if let Some(shown) = describe(&change.catalog, &dependent) {
            change.tell(format!("drop cascades to {shown}"));
            stacker::maybe_grow(256 << 10, 2 << 20, || {
                remove_dependent(change, &dependent, &shown)
            })?;
        }
    }
    Ok(())
}

fn remove_dependent(change: &mut Change<'_>, dependent: &Dependent, shown: &str) -> Result<()> {
    let target = Target::existing(dependent.oid());
    match dependent {
        Dependent::Object(oid) if change.catalog.table_by_oid(*oid).is_some() => {
            return remove_tables(change, &[*oid], true);
        }
        Dependent::Object(oid) => {
            release(change, *oid, shown, true)?;
            change.catalog.remove(*oid);
            return Ok(());
        }
        Dependent::Field(oid, _) | Dependent::DomainCheck(oid, _) => {
            let mut object = crate::namespace::stored(&change.catalog, *oid)?;
            match (dependent, &mut object) {
                (Dependent::Field(_, number), Object::Composite(def)) => {
                    Arc::make_mut(def).fields[usize::from(*number) - 1] = None
                }
                (Dependent::DomainCheck(_, name), Object::Domain(def)) => {
                    Arc::make_mut(def).checks.retain(|own| own.name != *name)
                }
                _ => {}
            }
            crate::types::put_type(change, object);
            return Ok(());
        }
        Dependent::Column(_, number) => drop_column(change, target, *number, true)?,
        Dependent::Default(oid, number) => change.revise(*oid, |table| {
            if let Some(position) = table.position_of(*number) {
                table.columns[position].default = None;
            }
        })?,
        Dependent::Check(oid, name) => {
            change.revise(*oid, |table| {
                table.checks.retain(|check| check.name != *name)
            })?;
        }
        Dependent::Trigger(oid, name) => {
            return revise_triggers(change, *oid, |all| all.retain(|own| own.name != *name));
        }
        Dependent::Policy(oid, name) => change.revise(*oid, |table| {
            table.row_security.policies.retain(|own| own.name != *name);
        })?,
        Dependent::Index(_, id) => drop_index_of(change, target, *id, shown, true)?,
        Dependent::ForeignKey(oid, id) => remove_foreign_key(change, *oid, *id)?,
    }
    complete(change, target)
}

/// A dependent as messages name it; none if it does not exist.
fn describe(catalog: &Catalog, dependent: &Dependent) -> Option<String> {
    let object = catalog.object(dependent.oid())?;
    let whole = format!("{} {}", kind_of(object), object.name());
    let table = object.as_table();
    let column = |number: u16| table.and_then(|t| Some(&t.columns[t.position_of(number)?].name));
    Some(match dependent {
        Dependent::Object(_) => whole,
        Dependent::Column(_, number) => format!("column {} of {whole}", column(*number)?),
        Dependent::Default(_, number) => {
            format!("default value for column {} of {whole}", column(*number)?)
        }
        Dependent::Field(_, number) => format!(
            "column {} of composite {whole}",
            object.fields().iter().find(|own| own.0 == *number)?.1.name
        ),
        Dependent::Check(_, name) | Dependent::DomainCheck(_, name) => {
            format!("constraint {name} on {whole}")
        }
        Dependent::Trigger(_, name) => format!("trigger {name} on {whole}"),
        Dependent::Policy(_, name) => format!("policy {name} on {whole}"),
        Dependent::Index(_, id) => {
            format!(
                "index {}",
                table?.indexes.iter().find(|index| index.id == *id)?.name
            )
        }
        Dependent::ForeignKey(_, id) => {
            let key = table?.foreign_keys.iter().find(|key| key.id == *id)?;
            format!("constraint {} on {whole}", key.name)
        }
    })
}

/// 2BP01 for the object `what`.
pub(super) fn still_needed(what: &str) -> Error {
    let message = format!("cannot drop {what} because other objects depend on it");
    Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
}

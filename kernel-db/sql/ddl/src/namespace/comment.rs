//! COMMENT ON.

use std::sync::Arc;

use super::target::{owned_target, wrong_kind};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Object, Table, Trigger};
use kernel_sql_syntax::ddl::namespace::{Kind, Target};

type Slot<'a> = Option<&'a mut Option<String>>;

pub(super) fn comment(
    change: &mut Change<'_>,
    target: &Target,
    text: Option<String>,
) -> Result<()> {
    let mut object = owned_target(change, target)?;
    let (name, relation) = (target.name(), object.name().to_string());
    let slot = match (target.kind, &mut object) {
        (Kind::Column, Object::Table(table)) => {
            let columns = &mut Arc::make_mut(table).columns;
            let found = columns.iter_mut().find(|column| column.name == name);
            found.map(|column| &mut column.comment)
        }
        (Kind::Column, Object::View(view)) => {
            let columns = &mut Arc::make_mut(view).columns;
            let found = columns.iter_mut().find(|column| column.name == name);
            found.map(|column| &mut column.comment)
        }
        (Kind::Column, Object::Composite(def)) => {
            let mut fields = Arc::make_mut(def).fields.iter_mut().flatten();
            fields
                .find(|own| own.name == name)
                .map(|own| &mut own.comment)
        }
        (Kind::Trigger, Object::Table(table)) => {
            of_trigger(&mut Arc::make_mut(table).triggers, name)
        }
        (Kind::Trigger, Object::View(view)) => of_trigger(&mut Arc::make_mut(view).triggers, name),
        (Kind::Index, Object::Table(table)) => of_index(Arc::make_mut(table), name),
        (Kind::Constraint, Object::Table(table)) => of_constraint(Arc::make_mut(table), name),
        (Kind::Table, Object::View(_) | Object::Sequence(_)) => {
            return Err(wrong_kind(name, Kind::Table));
        }
        (_, whole) => Some(&mut whole.meta_mut().comment),
    };
    let Some(slot) = slot else {
        let sqlstate = if target.kind == Kind::Column {
            sqlstate::UNDEFINED_COLUMN
        } else {
            sqlstate::UNDEFINED_OBJECT
        };
        let kind = target.kind.name();
        let message = format!("{kind} \"{name}\" of relation \"{relation}\" does not exist");
        return Err(Error::new(sqlstate, message));
    };
    *slot = text;
    change.catalog.put(object);
    change.spares_writers = change.catalog.branch.is_none();
    Ok(())
}

/// True if the two definitions differ, and only in comments.
pub(crate) fn differ_in_comments(old: &Object, new: &Object) -> bool {
    let (mut old, mut new) = (old.clone(), new.clone());
    new.meta_mut().version = old.meta().version;
    take_comments(&mut old) != take_comments(&mut new)
        && matches!((old.to_bytes(), new.to_bytes()), (Ok(old), Ok(new)) if old == new)
}

/// Removes the comments of the object and of all its parts.
fn take_comments(object: &mut Object) -> Vec<Option<String>> {
    let mut taken = vec![object.meta_mut().comment.take()];
    match object {
        Object::Table(table) => {
            let table = Arc::make_mut(table);
            taken.push(table.primary_key_comment.take());
            taken.push(table.primary_index_comment.take());
            taken.extend(table.columns.iter_mut().map(|column| column.comment.take()));
            taken.extend(table.checks.iter_mut().map(|check| check.comment.take()));
            taken.extend(table.foreign_keys.iter_mut().map(|key| key.comment.take()));
            taken.extend(
                table
                    .triggers
                    .iter_mut()
                    .map(|trigger| trigger.comment.take()),
            );
            for index in &mut table.indexes {
                taken.extend([index.comment.take(), index.constraint_comment.take()]);
            }
        }
        Object::View(view) => {
            let view = Arc::make_mut(view);
            taken.extend(view.columns.iter_mut().map(|column| column.comment.take()));
            taken.extend(
                view.triggers
                    .iter_mut()
                    .map(|trigger| trigger.comment.take()),
            );
        }
        Object::Composite(def) => {
            let fields = Arc::make_mut(def).fields.iter_mut().flatten();
            taken.extend(fields.map(|field| field.comment.take()));
        }
        _ => {}
    }
    taken
}

fn of_index<'a>(table: &'a mut Table, name: &str) -> Slot<'a> {
    if table.primary_key_name == name {
        return Some(&mut table.primary_index_comment);
    }
    let found = table.indexes.iter_mut().find(|index| index.name == name);
    found.map(|index| &mut index.comment)
}

fn of_constraint<'a>(table: &'a mut Table, name: &str) -> Slot<'a> {
    if table.primary_key_name == name && !table.hidden_row_id {
        return Some(&mut table.primary_key_comment);
    }
    let unique = table.indexes.iter_mut().filter(|index| index.is_constraint);
    let unique = unique.map(|index| (&index.name, &mut index.constraint_comment));
    let checks = table.checks.iter_mut().map(|c| (&c.name, &mut c.comment));
    let keys = table
        .foreign_keys
        .iter_mut()
        .map(|k| (&k.name, &mut k.comment));
    let mut all = unique.chain(checks).chain(keys);
    all.find(|(own, _)| *own == name).map(|(_, slot)| slot)
}

fn of_trigger<'a>(triggers: &'a mut [Trigger], name: &str) -> Slot<'a> {
    let found = triggers.iter_mut().find(|own| own.name == name);
    found.map(|own| &mut own.comment)
}

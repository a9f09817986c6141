//! CREATE TYPE ... AS (...), and the changes of its attributes.

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{ColumnDef, CompositeDef};
use kernel_sql_syntax::ddl::namespace::Target;
use kernel_sql_syntax::ddl::types::FieldAction;
use kernel_sql_types::errors::no_column_in;
use sqlparser::ast::{DataType, ObjectName};

use super::{new_type, put_type};
use crate::change::Change;
use crate::namespace::target::owned_target;
use crate::tables::{COLUMNS_MAX, check_storable};

pub(super) fn create(
    change: &mut Change<'_>,
    name: &ObjectName,
    fields: &[FieldAction],
) -> Result<()> {
    let (meta, name) = new_type(change, name)?;
    if change.catalog.relation_in(meta.parent, &name).is_some() {
        return Err(Error::new(
            sqlstate::DUPLICATE_TABLE,
            format!("relation \"{name}\" already exists"),
        ));
    }
    edit(
        change,
        &mut CompositeDef {
            meta,
            name,
            fields: Vec::new(),
        },
        fields,
    )
}

pub(super) fn alter(
    change: &mut Change<'_>,
    target: &Target,
    actions: &[FieldAction],
) -> Result<()> {
    match owned_target(change, target)?.as_composite() {
        Some(def) => {
            let (before, mut def) = (change.shared(), CompositeDef::clone(def));
            // A stored literal would fit again after a DROP and an ADD, but mean other fields.
            for action in actions.chunks(1) {
                edit(change, &mut def, action)?;
                super::check_nesting(&change.catalog, &mut vec![def.meta.oid], &mut 0)?;
                super::follow::follow_results(change, &def.clone().into());
                super::follow::check_users(change, &before, &def.clone().into())?;
            }
            Ok(())
        }
        None => Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("\"{}\" is not a composite type", target.name()),
        )),
    }
}

fn edit(change: &mut Change<'_>, def: &mut CompositeDef, actions: &[FieldAction]) -> Result<()> {
    for action in actions {
        if let FieldAction::Add(new, _) | FieldAction::Rename(_, new) = action
            && slot(def, new).is_ok()
        {
            return Err(Error::new(
                sqlstate::DUPLICATE_COLUMN,
                format!(
                    "column \"{new}\" of relation \"{}\" already exists",
                    def.name
                ),
            ));
        }
        match action {
            FieldAction::Add(..) if def.fields.len() >= COLUMNS_MAX => {
                return Err(Error::new(
                    sqlstate::TOO_MANY_COLUMNS,
                    format!("types can have at most {COLUMNS_MAX} attributes"),
                ));
            }
            FieldAction::Add(name, sql) => {
                def.fields
                    .push(Some(field(change, name, super::uncollated(change, sql)?)?))
            }
            FieldAction::Retype(name, sql) => {
                *slot(def, name)? = Some(field(change, name, super::uncollated(change, sql)?)?)
            }
            FieldAction::Rename(old, new) => slot(def, old)?
                .iter_mut()
                .for_each(|own| own.name.clone_from(new)),
            FieldAction::Drop { name, if_exists } => match slot(def, name) {
                Err(error) if *if_exists => change.skip_missing(&error),
                found => *found? = None,
            },
        }
    }
    put_type(change, def.clone().into());
    Ok(())
}

fn slot<'a>(def: &'a mut CompositeDef, name: &str) -> Result<&'a mut Option<ColumnDef>> {
    def.fields
        .iter_mut()
        .find(|own| own.as_ref().is_some_and(|own| own.name == name))
        .ok_or_else(|| no_column_in(name, &def.name))
}

fn field(change: &Change<'_>, name: &str, sql: &DataType) -> Result<ColumnDef> {
    let column = change.catalog.column_of_type(name, sql)?;
    check_storable(&column).map(|()| column)
}

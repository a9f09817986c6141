//! Runs at the end of every DDL statement, and keeps all users of a changed row type valid.

use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind;
use kernel_sql_engine::catalog::{Catalog, ColumnDef, ColumnType, FunctionDef, Object};
use kernel_sql_types::DataType;

use super::{containers, refresh_values, tables_with};
use crate::change::Change;
use crate::namespace::target::describe;

/// How deeply types may contain one another.
const DEPTH_MAX: usize = 16;
/// The fields of a type, with those of the types within it.
const FIELDS_MAX: usize = 10_000;

fn shape(object: &Object) -> Vec<(u16, &str, DataType, Option<u32>)> {
    object
        .fields()
        .into_iter()
        .map(|(number, own)| (number, &*own.name, own.declared_type(), own.max_len))
        .collect()
}

pub(crate) fn follow_types(change: &mut Change<'_>, before: &Catalog) -> Result<()> {
    for oid in change.catalog.changed().collect::<Vec<_>>() {
        let Some(new) = change.catalog.object(oid).cloned() else {
            continue;
        };
        let old = before.object(oid);
        if old.map(shape).unwrap_or_default() == shape(&new) {
            continue;
        }
        let all = containers(&change.catalog, oid);
        for &outer in &all {
            check_nesting(&change.catalog, &mut vec![outer], &mut 0)?;
        }
        let Some(old) = old else { continue };
        if let Some(table) = tables_with(&change.catalog, oid).first()
            && is_retyped(old, &new)
        {
            let message = format!(
                "cannot alter {} because table \"{}\" uses its type",
                describe(before, old),
                table.name
            );
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        let has_functions = follow_results(change, &new);
        if has_functions || all.len() > 1 || new.is_type() {
            check_users(change, before, &new)?;
        }
        refresh_values(change, oid)?;
    }
    Ok(())
}

/// Checks the last type of `path`. `count` is the number of fields so far.
pub(crate) fn check_nesting(
    catalog: &Catalog,
    path: &mut Vec<u32>,
    count: &mut usize,
) -> Result<()> {
    let Some(object) = path.last().and_then(|oid| catalog.object(*oid)) else {
        return Ok(());
    };
    for (_, field) in object.fields() {
        *count += 1;
        if path.len() > DEPTH_MAX || *count > FIELDS_MAX {
            return Err(Error::limit_exceeded(format!(
                "types nest at most {DEPTH_MAX} deep, with {FIELDS_MAX} fields in all"
            )));
        }
        // A nested value would keep showing its relation's old name.
        if path.len() > 1
            && matches!(object, Object::Table(_))
            && field.data_type.scalar() == DataType::Regclass
        {
            return Err(Error::unsupported(format!(
                "a field of type regclass in the nested row type \"{}\"",
                object.name()
            )));
        }
        let Some(inner) = field.declared_type().user_id() else {
            continue;
        };
        if path.contains(&inner) {
            return Err(Error::new(
                sqlstate::INVALID_TABLE_DEFINITION,
                format!(
                    "composite type {} cannot be made a member of itself",
                    object.name()
                ),
            ));
        }
        path.push(inner);
        check_nesting(catalog, path, count)?;
        path.pop();
    }
    Ok(())
}

fn is_retyped(old: &Object, new: &Object) -> bool {
    let new = shape(new);
    shape(old).iter().any(|old| {
        new.iter()
            .any(|new| old.0 == new.0 && (old.2, old.3) != (new.2, new.3))
    })
}

/// The columns of a function that returns this row type.
pub(crate) fn result_columns(fields: Vec<(u16, &ColumnDef)>) -> Vec<(String, ColumnType)> {
    fields
        .into_iter()
        .map(|(_, own)| (own.name.clone(), ColumnType(own.data_type)))
        .collect()
}

/// Gives the functions that return the type its new columns. False if there are none.
pub(super) fn follow_results(change: &mut Change<'_>, new: &Object) -> bool {
    let functions = change
        .catalog
        .dependents(new.oid())
        .filter_map(Object::as_function);
    let returning = Vec::from_iter(
        functions
            .filter(|def| def.returns.declared == new.data_type())
            .cloned(),
    );
    for def in &returning {
        let mut def = FunctionDef::clone(def);
        def.returns.columns = result_columns(new.fields());
        change.catalog.put(def);
    }
    !returning.is_empty()
}

/// Stored text names fields, and does not follow them. 0A000 if such a text has become invalid.
pub(super) fn check_users(change: &Change<'_>, before: &Catalog, changed: &Object) -> Result<()> {
    let (now, before) = (
        change.shared().unrestricted(),
        Arc::new(before.clone()).unrestricted(),
    );

    let (mut seen, mut queue) = (std::collections::BTreeSet::new(), vec![changed.oid()]);
    while let Some(used) = queue.pop() {
        for user in now.dependents(used).filter(|own| seen.insert(own.oid())) {
            let triggers = || {
                user.as_table().map_or(Ok(()), |table| {
                    crate::tables::check_conditions(change, table)
                })
            };
            if let Err(error) = bind_texts(&now, user.oid()).and_then(|()| triggers())
                && bind_texts(&before, user.oid()).is_ok()
            {
                let what = format!(
                    "changing a field of {} that {} uses",
                    describe(&now, changed),
                    describe(&now, user)
                );
                return Err(Error::unsupported(what).detail(error.message()));
            }
            queue.push(user.oid());
        }
    }
    Ok(())
}

fn bind_texts(catalog: &Arc<Catalog>, oid: u32) -> Result<()> {
    let Some(object) = catalog.object(oid) else {
        return Ok(());
    };
    let bind_default = |column: &ColumnDef| bind::bind_default(catalog, column).map(drop);
    object
        .fields()
        .iter()
        .filter(|(_, own)| own.default.is_some())
        .try_for_each(|(_, own)| bind_default(own))?;
    match object {
        Object::View(view) => bind::view::check(catalog, view),
        Object::Table(table) => {
            for text in table
                .row_security
                .policies
                .iter()
                .flat_map(|own| own.texts())
            {
                bind::view::objects_used(catalog, text)?;
            }
            table
                .defining_view()
                .map_or(Ok(()), |view| bind::view::check(catalog, &view))?;
            bind::table_rules(catalog, table).map(drop)
        }
        Object::Function(def) => def.args.iter().try_for_each(|arg| {
            bind_default(&ColumnDef {
                default: arg.default.clone(),
                ..ColumnDef::new("", arg.data_type)
            })
        }),
        Object::Domain(_) => bind::domain_check(catalog, DataType::Domain(oid)).map(drop),
        _ => Ok(()),
    }
}

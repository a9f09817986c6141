//! CREATE VIEW and ALTER VIEW ... RENAME COLUMN.

use super::alter::{put_under_free_name, stored};
use super::target::wrong_kind;
use crate::Change;
use crate::constants::fixed;
use crate::tables::{check_storable, revise_triggers};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::bind::view::{Definition, check, define};
use kernel_sql_engine::catalog::{
    AclKind, Catalog, ColumnDef, Dependencies, Meta, PG_TEMP, Relation, View, upgrade,
};
use kernel_sql_syntax::ddl::namespace::{CreateView, Kind};
use kernel_sql_syntax::object_name;
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_types::DataType;
use kernel_sql_types::errors::no_column;

/// The stored form of a new query. Its users will not need the right to its schemas, so its
/// author must have it.
pub(crate) fn define_query(
    change: &Change<'_>,
    query: &sqlparser::ast::Query,
    names: &[String],
) -> Result<Definition> {
    let mut definition = define(&change.shared(), query, names)?;
    let is_cstring = |column: &&ColumnDef| column.data_type.scalar() == DataType::Cstring;
    if let Some(column) = definition.columns.iter().find(is_cstring) {
        check_storable(column)?;
    }
    definition.text = fixed(change, definition.text, Place::Query)?;
    let named = definition.depends.iter();
    for object in named.filter_map(|oid| change.catalog.object(*oid)) {
        change.catalog.require_visible(object.meta())?;
    }
    Ok(definition)
}

pub(super) fn create_view(change: &mut Change<'_>, create: &CreateView) -> Result<()> {
    let (schema, name) = object_name(&create.name)?;
    let define = || define_query(change, &create.query, &create.columns);
    let (definition, read) = Dependencies::record(&change.shared(), define);
    let definition = definition?;
    let mut used = definition
        .depends
        .iter()
        .filter_map(|&oid| change.catalog.object(oid));
    let uses_temporary = used.any(|o| change.catalog.schema_name(o.meta()).starts_with(PG_TEMP));
    if uses_temporary && !create.temporary {
        change.tell(format!("view \"{name}\" will be a temporary view"));
    }
    let schema = match (create.temporary || uses_temporary, schema.as_deref()) {
        (true, None) => Some(PG_TEMP),
        (true, Some(other)) if !other.starts_with(PG_TEMP) => {
            let message = "cannot create temporary relation in non-temporary schema";
            return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
        }
        (_, given) => given,
    };
    let schema = change.catalog.creation_schema(schema)?;
    let mut view = View {
        meta: Meta::default(),
        name,
        columns: definition.columns,
        query: definition.text,
        triggers: Vec::new(),
    };
    let old = match change.catalog.relation_in(schema.meta.oid, &view.name) {
        Some(Relation::View(old)) if create.or_replace => Some(old.clone()),
        Some(_) if create.or_replace => return Err(wrong_kind(&view.name, Kind::View)),
        _ => None,
    };
    view.meta = match &old {
        Some(old) => {
            change.catalog.require_owner(old.secured())?;
            old.meta.clone()
        }
        None => {
            let oid = change.catalog.take_id();
            change
                .catalog
                .new_meta(oid, schema.meta.oid, AclKind::Table)
        }
    };
    view.meta.depends = definition.depends;
    match old {
        Some(old) => {
            keep_columns(&old.columns, &mut view.columns, &read)?;
            check_no_cycle(&change.catalog, &view)?;
            change.catalog.put(view.clone());
            revise_triggers(change, view.meta.oid, |triggers| {
                *triggers = old.triggers.clone()
            })?;
        }
        None => put_under_free_name(change, view.clone().into())?,
    }
    check(&change.shared(), &view).map_err(|error| match error.sqlstate() {
        sqlstate::STATEMENT_TOO_COMPLEX => error,
        _ => Error::unsupported("this query in a view").detail(error.message()),
    })
}

fn check_no_cycle(catalog: &Catalog, view: &View) -> Result<()> {
    let mut queue = view.meta.depends.clone();
    let mut seen = std::collections::BTreeSet::new();
    while let Some(oid) = queue.pop() {
        if oid == view.meta.oid {
            let message = format!("infinite recursion detected in view \"{}\"", view.name);
            return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
        }
        let used = catalog.object(oid).and_then(|object| object.as_view());
        if let Some(used) = used.filter(|_| seen.insert(oid)) {
            queue.extend(&used.meta.depends);
        }
    }
    Ok(())
}

pub(crate) fn rename_view_column(
    change: &mut Change<'_>,
    oid: u32,
    old: &str,
    new: &str,
) -> Result<()> {
    let object = stored(&change.catalog, oid)?;
    let view = object
        .as_view()
        .ok_or_else(|| wrong_kind(object.name(), Kind::View))?;
    let mut view = View::clone(view);
    let Some(position) = view.columns.iter().position(|column| column.name == old) else {
        return Err(no_column(old));
    };
    view.columns[position].name = new.to_string();
    let names: Vec<String> = view.columns.iter().map(|c| c.name.clone()).collect();
    view.query = define(&change.shared(), &*parse_query(&view.query)?, &names)?.text;
    change.catalog.put(view);
    Ok(())
}

/// CREATE OR REPLACE may only add columns at the end. The old ones keep their comments, and
/// in some cases their types. `read` comes from binding the new query.
fn keep_columns(old: &[ColumnDef], new: &mut [ColumnDef], read: &Dependencies) -> Result<()> {
    if new.len() < old.len() {
        return Err(Error::new(
            sqlstate::INVALID_TABLE_DEFINITION,
            "cannot drop columns from view",
        ));
    }
    for (old, new) in old.iter().zip(new) {
        let (name, from, to) = (&old.name, old.data_type, new.data_type);
        let message = if *name != new.name {
            format!(
                "cannot change name of view column \"{name}\" to \"{}\"",
                new.name
            )
        } else if from != to && upgrade::keeps_type(to, from, read) {
            *new = old.clone();
            continue;
        } else if from != to {
            format!("cannot change data type of view column \"{name}\" from {from} to {to}")
        } else {
            new.comment.clone_from(&old.comment);
            continue;
        };
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    Ok(())
}

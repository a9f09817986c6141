//! DDL for composite types, domains and aggregates.

mod aggregate;
mod composite;
mod domain;
mod follow;
mod stored;

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{AclKind, Catalog, Meta, Object, Table};
use kernel_sql_syntax::ddl::namespace::Target;
use kernel_sql_syntax::ddl::types::Statement;
use kernel_sql_syntax::object_name;
use sqlparser::ast::ObjectName;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) use follow::{check_nesting, follow_types, result_columns};
pub(crate) use stored::refresh_values;

use crate::change::Change;
use crate::dependents::{release, still_needed};
use crate::namespace::target::{describe, find_target, is_missing};
use crate::statement::DdlStatement;

impl DdlStatement for Statement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let (tag, done) = match self {
            Self::CreateComposite(name, fields) => {
                ("CREATE TYPE", composite::create(change, name, fields))
            }
            Self::AlterComposite(target, actions) => {
                ("ALTER TYPE", composite::alter(change, target, actions))
            }
            Self::CreateDomain(name, base, actions) => {
                let base = uncollated(change, base)?;
                ("CREATE DOMAIN", domain::create(change, name, base, actions))
            }
            Self::AlterDomain(target, action) => {
                ("ALTER DOMAIN", domain::alter(change, target, action))
            }
            Self::CreateAggregate(create) => {
                ("CREATE AGGREGATE", aggregate::create(change, create))
            }
            Self::Drop {
                kind,
                targets,
                if_exists,
                cascade,
            } => {
                drop_all(change, targets, *if_exists, *cascade)?;
                return Ok(format!("DROP {}", kind.name().to_uppercase()));
            }
        };
        done.map(|()| tag.into())
    }
}

/// The fields and the name of a new type. 42710 if the name is taken.
pub(crate) fn new_type(change: &mut Change<'_>, name: &ObjectName) -> Result<(Meta, String)> {
    let (schema, name) = object_name(name)?;
    let schema = change.catalog.creation_schema(schema.as_deref())?;
    if change
        .catalog
        .user_type(Some(&schema.name), &name)
        .is_some()
    {
        return Err(Error::new(
            sqlstate::DUPLICATE_OBJECT,
            format!("type \"{name}\" already exists"),
        ));
    }
    let oid = change.catalog.take_id();
    Ok((
        change.catalog.new_meta(oid, schema.meta.oid, AclKind::Type),
        name,
    ))
}

fn drop_all(
    change: &mut Change<'_>,
    targets: &[Target],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let mut doomed = Vec::new();
    for target in targets {
        match find_target(change, target) {
            Err(error)
                if if_exists
                    && (is_missing(&error)
                        || [sqlstate::UNDEFINED_OBJECT, sqlstate::UNDEFINED_FUNCTION]
                            .contains(&error.sqlstate())) =>
            {
                change.skip_missing(&error)
            }
            Err(error) if error.get_hint() == Some(crate::namespace::target::ROW_TYPE_HINT) => {
                return Err(still_needed(&format!("type {}", target.name())));
            }
            found => doomed.push(found?),
        }
    }
    // A type usually depends only on older ones.
    doomed.sort_by_key(|object| std::cmp::Reverse(object.oid()));
    for object in doomed {
        object
            .secured()
            .map_or(Ok(()), |own| change.catalog.require_droppable(own))?;
        release(
            change,
            object.oid(),
            &describe(&change.catalog, &object),
            cascade,
        )?;
        change.catalog.remove(object.oid());
    }
    Ok(())
}

/// The ids of the type and of all types, tables and views that contain its values, at any depth.
fn containers(catalog: &Catalog, id: u32) -> BTreeSet<u32> {
    let (mut found, mut queue) = (BTreeSet::from([id]), vec![id]);
    while let Some(inner) = queue.pop() {
        let contains = |own: &&Object| {
            own.fields()
                .iter()
                .any(|(_, field)| field.declared_type().user_id() == Some(inner))
        };
        queue.extend(
            catalog
                .dependents(inner)
                .filter(contains)
                .map(Object::oid)
                .filter(|oid| found.insert(*oid)),
        );
    }
    found
}

/// The tables that store values of a type.
fn tables_with(catalog: &Catalog, id: u32) -> Vec<Arc<Table>> {
    let others = containers(catalog, id).into_iter().filter(|oid| *oid != id);
    others
        .filter_map(|oid| catalog.table_by_oid(oid).cloned())
        .collect()
}

/// Puts a composite type or a domain, with its dependencies.
pub(crate) fn put_type(change: &mut Change<'_>, mut object: Object) {
    let mut depends = BTreeSet::from_iter(
        object
            .fields()
            .iter()
            .filter_map(|(_, own)| change.catalog.type_dependency(own.declared_type())),
    );
    if let Object::Domain(def) = &object {
        let table = Table {
            checks: def.checks.clone(),
            ..def.as_table()
        };
        depends.extend(crate::tables::texts::dependencies(&change.shared(), &table));
    }
    depends.remove(&object.oid());
    object.meta_mut().depends = depends.into_iter().collect();
    change.catalog.put(object);
}

/// A type records no collation, so it may name one only where that changes nothing.
fn uncollated<'d>(
    change: &Change<'_>,
    declared: &'d kernel_sql_syntax::ddl::types::Declared,
) -> Result<&'d sqlparser::ast::DataType> {
    if declared.is_collated && change.catalog.knows_unicode() {
        let error =
            kernel_base::error::Error::unsupported("COLLATE in a domain or a composite type");
        return Err(error.hint("give the collation to the table's column, or to the expression"));
    }
    Ok(&declared.data_type)
}

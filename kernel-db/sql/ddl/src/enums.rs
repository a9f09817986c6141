//! CREATE TYPE ... AS ENUM, and the changes of an enum's labels.

use sqlparser::ast::ObjectName;

use super::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, ColumnDef, EnumDef, Object, Table};
use kernel_sql_syntax::ddl::enums::Statement;
use kernel_sql_syntax::object_name;
use kernel_sql_types::errors::no_type;
use kernel_sql_types::quote::{plain_literal, qualified, quoted_identifier};

impl DdlStatement for Statement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let (tag, done) = match self {
            Self::Create(name, labels) => ("CREATE TYPE", create_enum(change, name, labels)),
            Self::CreateOther => return Err(Error::unsupported("a range, base or shell type")),
            Self::Add {
                name,
                label,
                if_not_exists,
                neighbor,
            } => (
                "ALTER TYPE",
                add_label(change, name, label, *if_not_exists, neighbor.as_ref()),
            ),
            Self::Rename { name, old, new } => ("ALTER TYPE", rename_label(change, name, old, new)),
        };
        done.map(|()| tag.to_string())
    }
}

fn existing_label(def: &EnumDef, label: &str) -> Result<usize> {
    def.position(label).ok_or_else(|| {
        Error::invalid_parameter(format!("\"{label}\" is not an existing enum label"))
    })
}

fn create_enum(change: &mut Change<'_>, name: &ObjectName, labels: &[String]) -> Result<()> {
    let (meta, name) = crate::types::new_type(change, name)?;
    let mut def = EnumDef {
        meta,
        name,
        labels: Vec::new(),
        follows_built_in: true,
    };
    for (at, label) in labels.iter().enumerate() {
        // PostgreSQL finds a repeated label through a unique index of its catalogue.
        def.insert(at, label)
            .map_err(|error| match error.sqlstate() {
                sqlstate::DUPLICATE_OBJECT => error.recode(sqlstate::UNIQUE_VIOLATION),
                _ => error,
            })?;
    }
    change.catalog.put(def);
    Ok(())
}

fn named_enum(catalog: &Catalog, name: &ObjectName) -> Result<EnumDef> {
    let (schema, plain) = object_name(name)?;
    let found = catalog
        .user_type(schema.as_deref(), &plain)
        .and_then(Object::as_enum);
    let missing = || no_type(&plain);
    found.map(|def| EnumDef::clone(def)).ok_or_else(missing)
}

fn add_label(
    change: &mut Change<'_>,
    name: &ObjectName,
    label: &str,
    if_not_exists: bool,
    neighbor: Option<&(String, bool)>,
) -> Result<()> {
    let mut def = named_enum(&change.catalog, name)?;
    change.catalog.require_owner(def.secured())?;
    if if_not_exists && def.position(label).is_some() {
        let message = format!("enum label \"{label}\" already exists");
        change.skip_existing(&Error::new(sqlstate::DUPLICATE_OBJECT, message));
        return Ok(());
    }
    let at = match neighbor {
        Some((neighbor, after)) => existing_label(&def, neighbor)? + usize::from(*after),
        None => def.labels.len(),
    };
    def.insert(at, label)?;
    change.catalog.put(def);
    Ok(())
}

/// Rows hold their labels, so the rows with this one are rewritten.
fn rename_label(change: &mut Change<'_>, name: &ObjectName, old: &str, new: &str) -> Result<()> {
    let mut def = named_enum(&change.catalog, name)?;
    change.catalog.require_owner(def.secured())?;
    let at = existing_label(&def, old)?;
    def.check_label(new)?;
    let users: Vec<Object> = change.catalog.dependents(def.meta.oid).cloned().collect();
    for table in users.iter().filter_map(Object::as_table) {
        // The table's triggers will run as its owner.
        change.catalog.require_owner(table.secured())?;
        change.lock_table(table)?;
    }
    crate::constants::relabel(change, &def, old, new)?;
    def.labels[at].name = new.to_string();
    let data_type = def.data_type();
    let new = plain_literal(new);
    change.catalog.put(def);
    let has_type = |column: &ColumnDef| column.data_type.scalar() == data_type;
    for table in users.iter().filter_map(Object::as_table) {
        for column in table.columns.iter().filter(|column| has_type(column)) {
            change.execute_on(table, &relabeling(table, column, &new))?;
        }
    }
    data_type
        .user_id()
        .map_or(Ok(()), |id| crate::types::refresh_values(change, id))
}

/// The statement that stores a label's new name. Values compare by rank, so the new name finds the
/// rows with the old one.
fn relabeling(table: &Table, column: &ColumnDef, label: &str) -> String {
    let target = qualified(&table.schema, &table.name);
    let name = quoted_identifier(&column.name);
    match column.data_type.element() {
        None => format!("UPDATE {target} SET {name} = {label} WHERE {name} = {label}"),
        Some(_) => format!(
            "UPDATE {target} SET {name} = pg_catalog.array_replace({name}, {label}, {label}) \
             WHERE {label} = ANY ({name})"
        ),
    }
}

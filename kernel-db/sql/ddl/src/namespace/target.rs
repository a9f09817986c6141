//! The object that a statement names, and how messages describe an object.

use std::sync::Arc;

use sqlparser::ast;

use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Catalog, FunctionDef, KERNEL_SCHEMA, Object, Relation, is_built_in_schema, no_schema,
};
use kernel_sql_syntax::ddl::namespace::{Kind, Target};
use kernel_sql_types::DataType;
use kernel_sql_types::errors::{no_function, no_type};
use kernel_sql_types::quote::quoted_identifier;

/// True for the errors that IF EXISTS turns into a notice.
pub(crate) fn is_missing(error: &Error) -> bool {
    matches!(
        error.sqlstate(),
        sqlstate::INVALID_SCHEMA_NAME | sqlstate::UNDEFINED_TABLE
    )
}

pub(super) fn no_database(name: &str) -> Error {
    Error::new(
        sqlstate::INVALID_CATALOG_NAME,
        format!("database \"{name}\" does not exist"),
    )
}

/// The object that `target` names. For a part of a relation it is the relation.
pub(crate) fn find_target(change: &mut Change<'_>, target: &Target) -> Result<Object> {
    let is_part = matches!(target.kind, Kind::Column | Kind::Constraint | Kind::Trigger);
    let (schema, name) = match &target.parts[..target.parts.len() - usize::from(is_part)] {
        [] => {
            return Err(Error::syntax("column name must be qualified"));
        }
        [name] => (None, name.as_str()),
        [schema, name] => (Some(schema.as_str()), name.as_str()),
        [.., database, schema, name] => {
            change.catalog.check_database(database)?;
            (Some(schema.as_str()), name.as_str())
        }
    };
    if let Some(schema) = schema.filter(|schema| !change.catalog.has_schema(schema)) {
        return Err(no_schema(schema));
    }
    match target.kind {
        Kind::Database => {
            let found = change.catalog.database(name).cloned();
            found.map(Object::Database).ok_or_else(|| no_database(name))
        }
        Kind::Schema if name == KERNEL_SCHEMA && change.catalog.schema(name).is_none() => change
            .catalog
            .creation_schema(Some(name))
            .map(Object::Schema),
        Kind::Schema if is_built_in_schema(name) && name != KERNEL_SCHEMA => {
            Err(system_object(name))
        }
        Kind::Schema => {
            let found = change.catalog.schema(name).cloned();
            found.map(Object::Schema).ok_or_else(|| no_schema(name))
        }
        Kind::Type | Kind::Domain => find_type(&change.catalog, target.kind, schema, name),
        kind if kind.is_routine() => {
            let args = target.args.as_deref();
            let def = find_overload(&change.catalog, kind, schema, name, args, target.has_modes)?;
            if !crate::function::is_named_by(&def, kind) {
                return Err(wrong_kind(name, kind));
            }
            Ok(Object::Function(def))
        }
        kind => find_relation(&change.catalog, kind, schema, name),
    }
}

/// As `find_target`; 42501 unless the current role owns the object.
pub(crate) fn owned_target(change: &mut Change<'_>, target: &Target) -> Result<Object> {
    let object = find_target(change, target)?;
    if let Some(secured) = object.secured() {
        change.catalog.require_owner(secured)?;
    }
    Ok(object)
}

/// The one routine of this kind and name, or the one with these input types.
pub(crate) fn find_overload(
    catalog: &Catalog,
    kind: Kind,
    schema: Option<&str>,
    name: &str,
    args: Option<&[ast::DataType]>,
    has_modes: bool,
) -> Result<Arc<FunctionDef>> {
    let mut overloads = catalog.functions_in(schema, name);
    if let Some(args) = args {
        let types = args
            .iter()
            .map(|sql| Ok(catalog.signature_column(sql)?.data_type));
        let types = types.collect::<Result<Vec<DataType>>>()?;
        // After PROCEDURE or ROUTINE, a signature without modes may also list the OUT arguments.
        let may_list_all = !has_modes && matches!(kind, Kind::Procedure | Kind::Routine);
        let lists_all = |def: &FunctionDef| {
            may_list_all
                && crate::function::is_named_by(def, kind)
                && def.args.iter().map(|arg| &arg.data_type).eq(&types)
        };
        overloads.retain(|def| def.arg_types() == types || lists_all(def));
    } else if matches!(kind, Kind::Function | Kind::Procedure) {
        overloads.retain(|def| crate::function::is_named_by(def, kind));
    }
    match overloads.as_slice() {
        [only] => Ok(Arc::clone(only)),
        [] => Err(no_function(name)),
        _ => Err(Error::new(
            sqlstate::AMBIGUOUS_FUNCTION,
            format!("function name \"{name}\" is not unique"),
        )
        .hint("Specify the argument list to select the function unambiguously.")),
    }
}

pub(crate) const ROW_TYPE_HINT: &str = "name the table or the view instead";

fn find_type(catalog: &Catalog, kind: Kind, schema: Option<&str>, name: &str) -> Result<Object> {
    match catalog.user_type(schema, name) {
        None => Err(no_type(name)),
        Some(found) if kind == Kind::Domain && found.as_domain().is_none() => {
            Err(wrong_kind(name, kind))
        }
        Some(found) if found.is_type() => Ok(found.clone()),
        Some(_) => Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("{name} is a relation's row type"),
        )
        .hint(ROW_TYPE_HINT)),
    }
}

fn find_relation(
    catalog: &Catalog,
    kind: Kind,
    schema: Option<&str>,
    name: &str,
) -> Result<Object> {
    let Some(found) = catalog.relation(schema, name) else {
        let what = if kind == Kind::View {
            "view"
        } else {
            "relation"
        };
        return Err(Error::new(
            sqlstate::UNDEFINED_TABLE,
            format!("{what} \"{name}\" does not exist"),
        ));
    };
    match (found, kind) {
        (Relation::Table(table), _) if table.is_system => Err(system_object(name)),
        (Relation::Table(table), Kind::MaterializedView) if table.materialized.is_some() => {
            Ok(Object::Table(table.clone()))
        }
        (Relation::Table(table), Kind::Table | Kind::Column | Kind::Constraint | Kind::Trigger)
        | (Relation::Index(table, _), Kind::Index) => Ok(Object::Table(table.clone())),
        // ALTER TABLE also takes views and sequences.
        (Relation::View(view), Kind::View | Kind::Column | Kind::Table | Kind::Trigger) => {
            Ok(Object::View(view.clone()))
        }
        (Relation::Sequence(sequence), Kind::Sequence | Kind::Table) => {
            Ok(Object::Sequence(sequence.clone()))
        }
        (Relation::Composite(def), Kind::Column) => Ok(Object::Composite(def.clone())),
        _ => Err(wrong_kind(name, kind)),
    }
}

pub(super) fn wrong_kind(name: &str, kind: Kind) -> Error {
    let what = match kind {
        Kind::Index => "an index",
        Kind::View => "a view",
        Kind::Domain => "a domain",
        Kind::MaterializedView => "a materialized view",
        Kind::Sequence => "a sequence",
        Kind::Function => "a function",
        Kind::Procedure => "a procedure",
        Kind::Aggregate => "an aggregate function",
        _ => "a table",
    };
    Error::new(
        sqlstate::WRONG_OBJECT_TYPE,
        format!("\"{name}\" is not {what}"),
    )
}

fn system_object(name: &str) -> Error {
    let message = format!("permission denied: \"{name}\" belongs to the system");
    Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
}

/// `view app.v`: an object's kind and name, with its schema unless that is on the search path.
pub(crate) fn describe(catalog: &Catalog, object: &Object) -> String {
    let mut name = quoted_identifier(object.name());
    let schema = catalog.schema_name(object.meta());
    if let Object::Extension(own) = object {
        return format!("extension {}", own.name);
    }
    let is_on_path = schema.starts_with("pg_temp_") || catalog.search(None).contains(&schema);
    if !is_on_path && !matches!(object, Object::Schema(_) | Object::Database(_)) {
        name = format!("{}.{name}", quoted_identifier(schema));
    }
    if let Object::Function(def) = object {
        let types = Vec::from_iter(
            def.inputs()
                .map(|arg| catalog.type_name(arg.declared_type())),
        );
        name = format!("{name}({})", types.join(","));
    }
    format!("{} {name}", kind_of(object))
}

pub(crate) fn kind_of(object: &Object) -> &'static str {
    match object {
        Object::Table(table) if table.materialized.is_some() => Kind::MaterializedView.name(),
        _ => object.kind(),
    }
}

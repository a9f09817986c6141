//! The `reg` types: from an object's name to its oid, and back.

use std::sync::Arc;

use sqlparser::ast;

use super::built_in::Function;
use super::model::{
    Class, function_by_oid, is_listed, object_by_oid, schema_by_oid, sequence_owner,
};
use super::{oid, pseudo_types, system_row_types};
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Catalog, FunctionDef, Object, PG_CATALOG, Relation, Sequence, Table, no_schema,
};
use kernel_sql_syntax::parser::parse_expression;
use kernel_sql_types::quote::{identifier_list, qualified, quoted_identifier};
use kernel_sql_types::{DataType, Value};

/// Casts a name, or an oid, to a `reg` type.
pub(crate) fn cast(catalog: &Catalog, from: &Value, to: DataType) -> Result<Value> {
    let oid = match from.as_str() {
        None => from.as_int().unwrap_or(0) as u32,
        Some("-") => 0,
        Some(text) => match text.parse() {
            Ok(oid) => oid,
            Err(_) => find(catalog, to, text)?,
        },
    };
    Ok(value(catalog, to, oid))
}

/// An oid as a value of a `reg` type. One that no object has prints as a number.
pub(crate) fn value(catalog: &Catalog, kind: DataType, oid: u32) -> Value {
    let name = match kind {
        _ if oid == 0 => Some("-".to_string()),
        DataType::Regclass => Class::by_oid(catalog, oid).map(|class| class.shown_name(catalog)),
        DataType::Regtype => name_of_type(catalog, oid),
        DataType::Regnamespace => schema_by_oid(catalog, oid).map(quoted_identifier),
        DataType::Regrole => role_name(catalog, None, oid).map(quoted_identifier),
        _ => function_name(catalog, oid, kind == DataType::Regprocedure),
    };
    let name = name.unwrap_or_else(|| oid.to_string()).into();
    Value::Reg { kind, oid, name }
}

/// The oid of the object that `text` names.
pub(super) fn find(catalog: &Catalog, kind: DataType, text: &str) -> Result<u32> {
    match kind {
        DataType::Regclass => Ok(relation(catalog, text)?.oid),
        DataType::Regtype => type_oid(catalog, text),
        DataType::Regnamespace => {
            let name = single_name(text)?;
            oid::schema(catalog, &name).ok_or_else(|| no_schema(&name))
        }
        DataType::Regrole => {
            let name = single_name(text)?;
            Ok(oid::role(catalog.existing_role(&name)?.meta.oid))
        }
        DataType::Regprocedure => function_with_arguments(catalog, text),
        _ => function(catalog, text),
    }
}

pub(super) fn missing(sqlstate: &'static str, kind: &str, name: &str) -> Error {
    Error::new(sqlstate, format!("{kind} \"{name}\" does not exist"))
}

fn invalid_name() -> Error {
    Error::new(sqlstate::INVALID_NAME, "invalid name syntax")
}

fn single_name(text: &str) -> Result<String> {
    let parts = identifier_list(text, '.').filter(|parts| parts.len() == 1);
    parts.and_then(|mut p| p.pop()).ok_or_else(invalid_name)
}

/// The schema, if one is given, and the name.
fn split_name(catalog: &Catalog, text: &str) -> Result<(Option<String>, String)> {
    let mut parts = identifier_list(text, '.').ok_or_else(invalid_name)?;
    let name = parts.pop().ok_or_else(invalid_name)?;
    let schema = parts.pop();
    match &parts[..] {
        [] => {}
        [database] if database == super::model::database_name(catalog) => {}
        [_] => {
            return Err(Error::unsupported(format!(
                "the cross-database name {text}"
            )));
        }
        _ => {
            return Err(Error::syntax(format!("too many dotted names: {text}")));
        }
    }
    match schema {
        Some(schema) if !catalog.has_schema(&schema) => Err(no_schema(&schema)),
        schema => Ok((schema, name)),
    }
}

pub(super) fn relation<'a>(catalog: &'a Catalog, text: &str) -> Result<Class<'a>> {
    let (schema, name) = split_name(catalog, text)?;
    let listed_fallback = || {
        let found = catalog.readable_relation(schema.as_deref(), &name);
        found.filter(|found| matches!(found, Relation::Table(table) if is_listed(catalog, table)))
    };
    let found = catalog.relation(schema.as_deref(), &name);
    let found = found.or_else(listed_fallback).ok_or_else(|| {
        let shown = schema.map_or_else(|| name.clone(), |schema| format!("{schema}.{name}"));
        missing(sqlstate::UNDEFINED_TABLE, "relation", &shown)
    })?;
    Ok(Class::of(catalog, found))
}

/// The oid of a type or a pseudo-type. A user's type may have the name of a pseudo-type.
fn type_oid(catalog: &Catalog, text: &str) -> Result<u32> {
    let found = parse_type(catalog, text).map(DataType::oid);
    found.or_else(|error| {
        let array = || array_by_own_name(catalog, text).map(DataType::oid);
        let row_type = || system_row_types::of(relation(catalog, text).ok()?);
        pseudo_types::find(text)
            .or_else(array)
            .or_else(row_type)
            .ok_or(error)
    })
}

/// `pg_type` calls an array of a user's type `_NAME`.
fn array_by_own_name(catalog: &Catalog, text: &str) -> Option<DataType> {
    let (schema, name) = split_name(catalog, text).ok()?;
    let element = name.strip_prefix('_')?;
    let element = match schema {
        Some(schema) => qualified(&schema, element),
        None => quoted_identifier(element),
    };
    parse_type(catalog, &element).ok()?.array().ok()
}

/// The name of the type or pseudo-type with this oid.
pub(super) fn name_of_type(catalog: &Catalog, oid: u32) -> Option<String> {
    let pseudo = pseudo_types::by_oid(oid).map(|own| quoted_identifier(own.name));
    let row_type = || Some(system_row_types::relation(catalog, oid)?.shown_name(catalog));
    pseudo
        .or_else(row_type)
        .or_else(|| Some(type_name(catalog, type_by_oid(catalog, oid)?)))
}

fn parse_type(catalog: &Catalog, text: &str) -> Result<DataType> {
    let invalid = || Error::syntax(format!("invalid type name \"{text}\""));
    match parse_expression(&format!("CAST(NULL AS {text})")).map_err(|_| invalid())? {
        ast::Expr::Cast {
            expr, data_type, ..
        } if matches!(*expr, ast::Expr::Value(_)) => {
            Ok(catalog.column_of_type("", &data_type)?.declared_type())
        }
        _ => Err(invalid()),
    }
}

pub(super) fn type_by_oid(catalog: &Catalog, oid: u32) -> Option<DataType> {
    let found = DataType::from_oid(oid)?;
    if found.user_id().is_some() {
        object_by_oid(catalog, oid::object(catalog.type_object(found)?.meta()))?;
    } else if found.scalar() == DataType::Citext {
        catalog.type_extension(found)?;
    }
    Some(found)
}

pub(super) fn type_schema(catalog: &Catalog, data_type: DataType) -> &str {
    match (
        catalog.type_object(data_type),
        catalog.type_extension(data_type),
    ) {
        (Some(def), _) => catalog.schema_name(def.meta()),
        (_, Some(extension)) => catalog.extension_schema(extension),
        _ => PG_CATALOG,
    }
}

/// Whether the type belongs to an extension, and its plain name does not find it.
pub(super) fn is_hidden_member(catalog: &Catalog, data_type: DataType) -> bool {
    let scalar = data_type.scalar();
    catalog.type_extension(scalar).is_some()
        && catalog.named_type(None, scalar.name()) != Some(scalar)
}

pub(super) fn is_type_visible(catalog: &Catalog, def: &Object) -> bool {
    catalog.named_type(None, def.name()) == def.data_type()
        && DataType::from_internal_name(def.name()).is_none_or(DataType::is_packed)
}

/// The name of a type without a modifier, with its schema if it is not visible.
pub(crate) fn type_name(catalog: &Catalog, data_type: DataType) -> String {
    let Some(def) = catalog.type_object(data_type) else {
        if is_hidden_member(catalog, data_type) {
            return format!(
                "{}.{data_type}",
                quoted_identifier(type_schema(catalog, data_type))
            );
        }
        return data_type.name().to_string();
    };
    let name = if is_type_visible(catalog, def) {
        quoted_identifier(def.name())
    } else {
        qualified(catalog.schema_name(def.meta()), def.name())
    };
    name + data_type.element().map_or("", |_| "[]")
}

/// The name of a type as a declaration or a cast writes it.
pub(super) fn type_name_with(
    catalog: &Catalog,
    data_type: DataType,
    modifier: Option<u32>,
) -> String {
    match catalog.type_dependency(data_type) {
        Some(_) => type_name(catalog, data_type),
        None => data_type.name_with(modifier),
    }
}

pub(super) fn is_function_visible(catalog: &Catalog, def: &FunctionDef) -> bool {
    let found = catalog.functions_named(&def.name);
    found.iter().any(|found| found.meta.oid == def.meta.oid)
}

fn function_name(catalog: &Catalog, oid: u32, with_arguments: bool) -> Option<String> {
    let Some(def) = function_by_oid(catalog, oid) else {
        let Some(found) = Function::by_oid(oid) else {
            return super::relations::types::io_function(oid).map(str::to_owned);
        };
        let name = quoted_identifier(found.name);
        return Some(if with_arguments {
            format!("{name}({})", found.argument_types(catalog).join(","))
        } else if found.is_overloaded {
            format!("{PG_CATALOG}.{name}")
        } else {
            name
        });
    };
    let is_unique = with_arguments || catalog.functions_named(&def.name).len() == 1;
    let name = match is_unique && is_function_visible(catalog, def) {
        true => quoted_identifier(&def.name),
        false => qualified(catalog.schema_name(&def.meta), &def.name),
    };
    if !with_arguments {
        return Some(name);
    }
    let types = def
        .inputs()
        .map(|arg| type_name(catalog, arg.declared_type()));
    Some(format!("{name}({})", types.collect::<Vec<_>>().join(",")))
}

/// 0A000 for a built-in function that `pg_proc` does not list.
fn no_function(schema: Option<&str>, name: &str, text: &str) -> Error {
    use kernel_sql_engine::functions::{is_function, is_missing_built_in, unknown_function};
    let refusal = unknown_function(name, &[]);
    if schema.is_none_or(|schema| schema == PG_CATALOG) && Function::named(name).next().is_none() {
        if is_function(name) {
            return Error::unsupported(format!("the oid of the built-in function {name}"));
        }
        if is_missing_built_in(&refusal) {
            return refusal;
        }
    }
    missing(sqlstate::UNDEFINED_FUNCTION, "function", text)
}

fn built_in(schema: Option<&str>, name: &str) -> Vec<&'static Function> {
    let is_searched = schema.is_none_or(|schema| schema == PG_CATALOG);
    Function::named(name).filter(|_| is_searched).collect()
}

fn function(catalog: &Catalog, text: &str) -> Result<u32> {
    let (schema, name) = split_name(catalog, text)?;
    let schema = schema.as_deref();
    // A user's function may be older than the built-in ones of its name.
    match (
        &catalog.functions_in(schema, &name)[..],
        &built_in(schema, &name)[..],
    ) {
        ([only], _) => Ok(oid::object(&only.meta)),
        ([], [only]) => Ok(only.oid),
        ([], []) => Err(no_function(schema, &name, text)),
        _ => {
            let message = format!("more than one function named \"{text}\"");
            Err(Error::new(sqlstate::AMBIGUOUS_FUNCTION, message))
        }
    }
}

/// Splits `name(type, ...)`. Quotes and parentheses protect the characters inside them.
fn split_call(text: &str) -> Option<(&str, Vec<&str>)> {
    let text = text.trim_end().strip_suffix(')')?;
    let (mut parts, mut start, mut depth, mut quoted) = (Vec::new(), 0, 0, false);
    for (at, c) in text.char_indices() {
        quoted ^= c == '"';
        if quoted {
            continue;
        }
        if matches!((c, depth), ('(', 0) | (',', 1)) {
            parts.push(&text[start..at]);
            start = at + 1;
        }
        depth += i32::from(c == '(') - i32::from(c == ')');
    }
    if parts.len() > 1 || !text[start..].trim().is_empty() {
        parts.push(&text[start..]);
    }
    let (name, types) = parts.split_first().filter(|_| depth == 1)?;
    Some((name, types.to_vec()))
}

fn function_with_arguments(catalog: &Catalog, text: &str) -> Result<u32> {
    let malformed = || {
        Error::new(
            sqlstate::INVALID_TEXT_REPRESENTATION,
            "expected a name and argument types in parentheses",
        )
    };
    let (name, types) = split_call(text).ok_or_else(malformed)?;
    let (schema, name) = split_name(catalog, name)?;
    let base = |oid| type_by_oid(catalog, oid).map_or(oid, |own| catalog.base_type(own).oid());
    let types = types
        .into_iter()
        .map(|text| type_oid(catalog, text).map(base));
    let types = types.collect::<Result<Vec<_>>>()?;

    let overloads = catalog.functions_in(schema.as_deref(), &name);
    let found = overloads
        .iter()
        .find(|def| Vec::from_iter(def.arg_types().iter().map(|own| own.oid())) == types);
    let mut built_in = built_in(schema.as_deref(), &name).into_iter();
    let found = found
        .map(|def| oid::object(&def.meta))
        .or_else(|| Some(built_in.find(|own| own.args == types)?.oid));
    found.ok_or_else(|| no_function(schema.as_deref(), &name, text))
}

/// The name of the role that `pg_roles` shows with this oid.
pub(super) fn role_name<'a>(
    catalog: &'a Catalog,
    context: Option<&'a Context>,
    oid: u32,
) -> Option<&'a str> {
    match oid {
        oid::SESSION_ROLE => super::model::user_without_role(catalog, context),
        _ => Some(&catalog.role_by_oid(oid::role_id(oid))?.name),
    }
}

/// The sequence that belongs to the column with this number.
pub(super) fn owned_sequence<'a>(
    catalog: &'a Catalog,
    table: &Table,
    number: u16,
) -> Option<&'a Arc<Sequence>> {
    let dependents = catalog.dependents(table.meta.oid);
    let mut sequences = dependents.filter_map(|object| object.as_sequence());
    sequences.find(|sequence| {
        sequence.owner.as_ref() == Some(&table.name)
            && sequence_owner(catalog, sequence).is_some_and(|(_, column)| column == number)
    })
}

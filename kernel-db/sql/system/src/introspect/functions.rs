//! The built-in functions that read the catalogue.
//!
//! As in PostgreSQL, a function returns NULL for an oid that no object has.

use super::built_in;
use super::catalog_of;
use super::model::{
    Class, Constraint, function_by_oid, object_by_oid, schema_by_oid, schema_comment,
};
use super::relations::types::{COLLATIONS, all_operator_classes};
use super::relations::user_types;
use super::rows::Cell;
use super::{definitions, deparse, oid, privileges, reg};
use kernel_base::error::Result;
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::catalog::{Catalog, FunctionDef, Relation, system};
use kernel_sql_engine::functions::overload::{Overload, TEXT_ARRAY, f};
use kernel_sql_engine::functions::{Eval, FnCtx, brin};
use kernel_sql_types::DataType::{
    self, Bool, Char, Int4, Name, Oid, Regclass, Regnamespace, Regproc, Regprocedure, Regrole,
    Regtype, Text,
};
use kernel_sql_types::Value;
use kernel_sql_types::quote::qualified;
use kernel_sql_types::text_search::Config;

const UTF8: i64 = 6;

pub(super) const fn stable(
    name: &'static str,
    args: &'static [DataType],
    ret: DataType,
    eval: Eval,
) -> Overload {
    f(name, args, ret, eval).stable()
}

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    stable("format_type", &[Oid, Int4], Text, format_type).accepts_null(),
    stable("oidvectortypes", &[DataType::OidVector], Text, vector_types),
    f("nameconcatoid", &[Name, Oid], Name, name_with_oid),
    stable("pg_get_expr", &[Text, Oid], Text, expression),
    stable("pg_get_expr", &[Text, Oid, Bool], Text, expression),
    stable("pg_get_indexdef", &[Oid], Text, index),
    stable("pg_get_indexdef", &[Oid, Int4, Bool], Text, index),
    stable("pg_get_constraintdef", &[Oid], Text, constraint),
    stable("pg_get_constraintdef", &[Oid, Bool], Text, constraint),
    stable("pg_get_viewdef", &[Oid], Text, view),
    stable("pg_get_viewdef", &[Oid, Bool], Text, view),
    stable("pg_get_viewdef", &[Text], Text, view),
    stable("pg_get_viewdef", &[Text, Bool], Text, view),
    stable("pg_get_ruledef", &[Oid], Text, rule),
    stable("pg_get_ruledef", &[Oid, Bool], Text, rule),
    stable("pg_get_functiondef", &[Oid], Text, |a, c| function(a, c, definitions::function)),
    stable("pg_get_function_result", &[Oid], Text, result),
    stable("pg_get_function_arguments", &[Oid], Text, arguments::<true>),
    stable("pg_get_function_identity_arguments", &[Oid], Text, arguments::<false>),
    stable("pg_get_function_sqlbody", &[Oid], Text, no_such_object),
    stable("pg_get_triggerdef", &[Oid], Text, trigger),
    stable("pg_get_triggerdef", &[Oid, Bool], Text, trigger),
    stable("pg_get_partkeydef", &[Oid], Text, no_such_object),
    stable("pg_get_statisticsobjdef", &[Oid], Text, no_such_object),
    stable("pg_get_statisticsobjdef_columns", &[Oid], Text, no_such_object),
    stable("pg_get_serial_sequence", &[Text, Text], Text, serial_sequence),
    stable("pg_get_userbyid", &[Oid], Name, user),
    stable("obj_description", &[Oid], Text, object_comment),
    stable("obj_description", &[Oid, Name], Text, object_comment),
    stable("shobj_description", &[Oid, Name], Text, database_comment),
    stable("col_description", &[Oid, Int4], Text, column_comment),
    stable("pg_table_is_visible", &[Oid], Bool, is_table_visible),
    stable("pg_type_is_visible", &[Oid], Bool, is_type_visible),
    stable("pg_function_is_visible", &[Oid], Bool, is_function_visible),
    stable("pg_collation_is_visible", &[Oid], Bool, is_collation_visible),
    stable("pg_opclass_is_visible", &[Oid], Bool, is_operator_class_visible),
    stable("pg_opfamily_is_visible", &[Oid], Bool, no_such_object),
    stable("pg_operator_is_visible", &[Oid], Bool, no_such_object),
    stable("pg_conversion_is_visible", &[Oid], Bool, no_such_object),
    stable("pg_ts_config_is_visible", &[Oid], Bool, is_configuration),
    stable("pg_ts_dict_is_visible", &[Oid], Bool, no_such_object),
    stable("pg_ts_parser_is_visible", &[Oid], Bool, no_such_object),
    stable("pg_ts_template_is_visible", &[Oid], Bool, no_such_object),
    stable("pg_statistics_obj_is_visible", &[Oid], Bool, no_such_object),
    stable("pg_is_other_temp_schema", &[Oid], Bool, is_other_temp_schema),
    stable("pg_my_temp_schema", &[], Oid, own_temp_schema),
    stable("pg_relation_is_publishable", &[Regclass], Bool, is_publishable),
    stable("pg_tablespace_location", &[Oid], Text, |_, _| Ok("".value())),
    stable("pg_char_to_encoding", &[Name], Int4, encoding_number),
    stable("pg_encoding_to_char", &[Int4], Name, encoding_name),
    stable("pg_is_in_recovery", &[], Bool, |_, _| Ok(Value::Bool(false))),
    stable("to_regclass", &[Text], Regclass, find),
    stable("to_regtype", &[Text], Regtype, find),
    stable("to_regproc", &[Text], Regproc, find),
    stable("to_regprocedure", &[Text], Regprocedure, find),
    stable("to_regnamespace", &[Text], Regnamespace, find),
    stable("to_regrole", &[Text], Regrole, find),
    f("acldefault", &[Char, Oid], TEXT_ARRAY, privileges::default_acl),
];

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn is_pretty(args: &[Value]) -> bool {
    args.last() == Some(&Value::Bool(true))
}

/// For kinds of object of which the catalogue lists none.
fn no_such_object(_: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Null)
}

fn is_configuration(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Config(oid_of(&args[0]))
        .name()
        .map_or(Value::Null, |_| true.into()))
}

fn trigger(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    Ok(super::relations::triggers::definition(catalog_of(ctx), oid_of(&args[0])).value())
}

fn format_type(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (oid, modifier) = (oid_of(&args[0]), args[1].as_int());
    Ok(match (reg::type_by_oid(catalog_of(ctx), oid), modifier) {
        _ if args[0].is_null() => Value::Null,
        (None, _) if oid == 0 => "-".value(),
        (None, _) => reg::name_of_type(catalog_of(ctx), oid)
            .as_deref()
            .unwrap_or("???")
            .value(),
        (Some(found), None) => reg::type_name(catalog_of(ctx), found).value(),
        (Some(found), Some(modifier)) => {
            reg::type_name_with(catalog_of(ctx), found, found.modifier_of(modifier as i32)).value()
        }
    })
}

fn vector_types(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let Value::Array { items, .. } = &args[0] else {
        return Ok(Value::Null);
    };
    let mut names = Vec::new();
    for oid in items.iter() {
        let name = format_type(&[oid.clone(), Value::Null], ctx)?;
        names.push(text(&name).to_owned());
    }
    Ok(names.join(", ").value())
}

fn name_with_oid(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(oid::specific_name(text(&args[0]), oid_of(&args[1])).value())
}

fn expression(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let table = object_by_oid(catalog_of(ctx), oid_of(&args[1])).and_then(|found| found.as_table());
    let table = table.map(|table| &**table);
    Ok(deparse::expression(catalog_of(ctx), table, text(&args[0]), is_pretty(args)).value())
}

fn index(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let (catalog, pretty) = (catalog_of(ctx), is_pretty(args));
    let found = Class::by_oid(catalog, oid_of(&args[0])).map(|class| class.relation);
    let Some(Relation::Index(table, index)) = found else {
        return Ok(Value::Null);
    };
    let text = match args.get(1).map_or(0, oid_of) {
        0 => definitions::index(catalog, table, index, pretty),
        number => definitions::index_column(catalog, table, index, number as usize, pretty),
    };
    Ok(text.value())
}

fn constraint(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let found = Constraint::by_oid(catalog_of(ctx), oid_of(&args[0]));
    let text = found.map(|found| definitions::constraint(catalog_of(ctx), found, is_pretty(args)));
    Ok(text
        .or_else(|| {
            user_types::check_definition(catalog_of(ctx), oid_of(&args[0]), is_pretty(args))
        })
        .value())
}

/// The relation that an oid or a name means.
pub(super) fn relation<'a>(catalog: &'a Catalog, value: &Value) -> Result<Option<Class<'a>>> {
    match value {
        Value::Text(name) => reg::relation(catalog, name).map(Some),
        oid => Ok(Class::by_oid(catalog, oid_of(oid))),
    }
}

fn view(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let found = relation(catalog_of(ctx), &args[0])?;
    Ok(match found.map(|class| class.relation) {
        Some(Relation::View(view)) => deparse::view(catalog_of(ctx), view, is_pretty(args)).value(),
        Some(Relation::Table(table)) => table.defining_view().map_or(Value::Null, |view| {
            deparse::view(catalog_of(ctx), &view, is_pretty(args)).value()
        }),
        _ => Value::Null,
    })
}

fn rule(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let catalog = catalog_of(ctx);
    let part = oid::part_of(catalog, oid_of(&args[0]));
    let view = part.and_then(|(owner, _)| catalog.object(owner)?.defining_view());
    let text = view.as_ref().map(|view| {
        let name = qualified(catalog.schema_name(&view.meta), &view.name);
        let query = deparse::view(catalog, view, is_pretty(args));
        format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}")
    });
    Ok(text.value())
}

fn function(
    args: &[Value],
    ctx: &mut FnCtx<'_>,
    describe: fn(&Catalog, &FunctionDef) -> String,
) -> Result<Value> {
    let found = function_by_oid(catalog_of(ctx), oid_of(&args[0]));
    Ok(found.map(|def| describe(catalog_of(ctx), def)).value())
}

fn result(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    match built_in::Function::by_oid(oid_of(&args[0])) {
        Some(found) => Ok(found.result(catalog_of(ctx)).value()),
        None => {
            let found = function_by_oid(catalog_of(ctx), oid_of(&args[0]));
            let found = found.filter(|def| !def.options.is_procedure);
            Ok(found
                .map(|def| definitions::result(catalog_of(ctx), def))
                .value())
        }
    }
}

fn arguments<const DEFAULTS: bool>(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    match built_in::Function::by_oid(oid_of(&args[0])) {
        Some(found) => Ok(found.arguments(catalog_of(ctx)).value()),
        None => function(args, ctx, |catalog, def| {
            definitions::arguments(catalog, def, DEFAULTS)
        }),
    }
}

/// The number of a relation's column.
pub(super) fn column_number(class: Class<'_>, name: &str) -> Result<u16> {
    let found = class.columns().into_iter().find(|(_, c)| c.name == name);
    found.map(|(number, _)| number).ok_or_else(|| {
        let kind = format!("column \"{name}\" of relation");
        reg::missing(sqlstate::UNDEFINED_COLUMN, &kind, class.name)
    })
}

fn serial_sequence(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let class = reg::relation(catalog_of(ctx), text(&args[0]))?;
    let number = column_number(class, text(&args[1]))?;
    let Relation::Table(table) = class.relation else {
        return Ok(Value::Null);
    };
    let found = reg::owned_sequence(catalog_of(ctx), table, number);
    Ok(found.map(|s| qualified(class.schema, &s.name)).value())
}

fn user(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let oid = oid_of(&args[0]);
    let name = reg::role_name(catalog_of(ctx), ctx.context(), oid);
    Ok(name.map_or_else(|| format!("unknown (OID={oid})").value(), Cell::value))
}

fn comment_in(catalog: &Catalog, class: u32, oid: u32) -> Option<&str> {
    match class {
        oid::PG_TRIGGER => super::relations::triggers::comment(catalog, oid),
        oid::PG_CLASS => Class::by_oid(catalog, oid)?.comment(0),
        oid::PG_NAMESPACE => schema_comment(catalog, schema_by_oid(catalog, oid)?),
        oid::PG_PROC => function_by_oid(catalog, oid)?.meta.comment.as_deref(),
        oid::PG_EXTENSION => {
            super::relations::extensions::installed(catalog)
                .find(|own| own.oid == oid)?
                .comment
        }
        oid::PG_CONSTRAINT => Constraint::by_oid(catalog, oid)?.comment(),
        oid::PG_TYPE => {
            let found = reg::type_by_oid(catalog, oid).filter(|t| t.element().is_none())?;
            catalog
                .type_object(found)
                .filter(|own| own.is_type())?
                .meta()
                .comment
                .as_deref()
        }
        _ => None,
    }
}

fn object_comment(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    use oid::{PG_CLASS, PG_CONSTRAINT, PG_NAMESPACE, PG_PROC, PG_TYPE};
    let is_asked = |class: &u32| {
        let name = system::by_oid(*class).map(|table| table.name.as_str());
        args.get(1).is_none_or(|asked| asked.as_str() == name)
    };
    let classes = [
        oid::PG_EXTENSION,
        PG_CLASS,
        PG_NAMESPACE,
        PG_PROC,
        PG_CONSTRAINT,
        PG_TYPE,
        oid::PG_TRIGGER,
    ];
    let comment = |class| comment_in(catalog_of(ctx), class, oid_of(&args[0]));
    Ok(classes
        .into_iter()
        .filter(is_asked)
        .find_map(comment)
        .value())
}

fn database_comment(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let found = object_by_oid(catalog_of(ctx), oid_of(&args[0])).and_then(|o| o.as_database());
    let found = found.filter(|_| text(&args[1]) == "pg_database");
    Ok(found.and_then(|d| d.meta.comment.as_ref()).value())
}

fn column_comment(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let class = Class::by_oid(catalog_of(ctx), oid_of(&args[0]));
    let found = class.zip(u16::try_from(oid_of(&args[1])).ok());
    Ok(found.and_then(|(class, n)| class.comment(n)).value())
}

fn is_table_visible(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let found = Class::by_oid(catalog_of(ctx), oid_of(&args[0]));
    Ok(found.map(|class| class.is_visible(catalog_of(ctx))).value())
}

fn is_type_visible(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let catalog = catalog_of(ctx);
    let found = reg::type_by_oid(catalog, oid_of(&args[0]));
    let is_visible = |t| {
        catalog
            .type_object(t)
            .is_none_or(|def| reg::is_type_visible(catalog, def))
            && !reg::is_hidden_member(catalog, t)
    };
    let pseudo = super::pseudo_types::by_oid(oid_of(&args[0])).map(|_| true);
    let relation = super::system_row_types::relation(catalog, oid_of(&args[0]));
    let row_type = relation.map(|class| class.is_visible(catalog));
    Ok(found.map(is_visible).or(pseudo).or(row_type).value())
}

fn is_function_visible(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let found = function_by_oid(catalog_of(ctx), oid_of(&args[0]));
    let is_visible = found.map(|def| reg::is_function_visible(catalog_of(ctx), def));
    let built_in = built_in::Function::by_oid(oid_of(&args[0])).map(|_| true);
    Ok(is_visible.or(built_in).value())
}

fn is_collation_visible(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let exists = COLLATIONS.iter().any(|(oid, _)| *oid == oid_of(&args[0]));
    Ok(exists.then_some(true).value())
}

fn is_operator_class_visible(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let exists = all_operator_classes()
        .iter()
        .any(|c| c.0 == oid_of(&args[0]))
        || brin::Class::all().any(|class| class.oid == oid_of(&args[0]));
    Ok(
        super::gin_classes::is_visible(catalog_of(ctx), oid_of(&args[0]))
            .or(exists.then_some(true))
            .value(),
    )
}

fn is_other_temp_schema(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let own = catalog_of(ctx).scope().temp.as_deref();
    let is_other = |name: &str| name.starts_with("pg_temp_") && Some(name) != own;
    let found = schema_by_oid(catalog_of(ctx), oid_of(&args[0]));
    Ok(Value::Bool(found.is_some_and(is_other)))
}

fn own_temp_schema(_: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let own = oid::schema(catalog_of(ctx), kernel_sql_engine::catalog::PG_TEMP);
    Ok(Value::Oid(own.unwrap_or(0)))
}

fn is_publishable(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let is_logged = |class: Class<'_>| match class.relation {
        Relation::Table(table) => !table.is_system && !table.unlogged && !class.is_temporary(),
        _ => false,
    };
    let found = Class::by_oid(catalog_of(ctx), oid_of(&args[0]));
    Ok(found.map(is_logged).value())
}

fn encoding_number(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let name = text(&args[0]);
    if !name.replace('-', "").eq_ignore_ascii_case("UTF8") {
        return Err(kernel_base::Error::unsupported(format!("encoding {name}")));
    }
    Ok(Value::Int4(UTF8 as i32))
}

fn encoding_name(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let is_utf8 = args[0].as_int() == Some(UTF8);
    Ok(if is_utf8 { "UTF8" } else { "" }.value())
}

/// `to_regclass` and its kin return NULL where the cast reports an unknown or ambiguous name.
fn find(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    const NOT_FOUND: [&str; 5] = [
        sqlstate::INVALID_SCHEMA_NAME,
        sqlstate::UNDEFINED_OBJECT,
        sqlstate::AMBIGUOUS_FUNCTION,
        sqlstate::UNDEFINED_FUNCTION,
        sqlstate::UNDEFINED_TABLE,
    ];
    match reg::find(catalog_of(ctx), ctx.ret, text(&args[0])) {
        Ok(oid) => Ok(reg::value(catalog_of(ctx), ctx.ret, oid)),
        Err(error) if NOT_FOUND.contains(&error.sqlstate()) => Ok(Value::Null),
        // Drivers probe for types and functions that this database lacks, such as hstore.
        Err(error)
            if error.sqlstate() == sqlstate::FEATURE_NOT_SUPPORTED
                && (ctx.ret == Regtype
                    || kernel_sql_engine::functions::is_missing_built_in(&error)) =>
        {
            Ok(Value::Null)
        }
        Err(error) => Err(error),
    }
}

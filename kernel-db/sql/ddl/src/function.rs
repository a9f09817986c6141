//! Creates, replaces and drops functions and procedures.

use std::sync::Arc;

use sqlparser::ast::{self, CreateFunctionBody, FunctionReturnType};

use super::Change;
use super::dependents::release;
use super::namespace::{checked_clause, find_overload};
use super::options::function_options;
use crate::constants::fixed;
use crate::types::result_columns;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::bind::{bind_default, is_built_in_name, stored};
use kernel_sql_engine::catalog::{
    AclKind, ArgMode, BOOTSTRAP_ROLE, Catalog, ColumnDef, ColumnType, DO_BLOCK, FunctionArg,
    FunctionDef, Language, Meta, PUBLIC, Returns, RoutineKind,
};
use kernel_sql_engine::functions::is_built_in;
use kernel_sql_syntax::ddl::namespace::Kind;
use kernel_sql_syntax::{ident, object_name, parser};
use kernel_sql_types::types::Polymorphic;
use kernel_sql_types::{DataType, settings};

/// Built-in functions that PostgreSQL lacks. A script may define them for PostgreSQL, and load here too.
const HAVE_FALLBACKS: [&str; 2] = ["wait_for_change", "wait_in_line"];

/// `text` is the statement's.
pub(super) fn create_function(
    change: &mut Change<'_>,
    create: &ast::CreateFunction,
    text: &str,
) -> Result<()> {
    let def = function_def(change, create, create.return_type.as_ref(), text)?;
    store(change, def, create, text)
}

pub(super) fn create_procedure(
    change: &mut Change<'_>,
    create: &ast::CreateFunction,
) -> Result<()> {
    let is_output = |arg: &ast::OperateFunctionArg| {
        matches!(arg.mode, Some(ast::ArgMode::Out | ast::ArgMode::InOut))
    };
    let void = ast::DataType::Custom(vec![ast::Ident::new("void")].into(), Vec::new());
    let void = FunctionReturnType::DataType(void);
    let declared = (!create.args.iter().flatten().any(is_output)).then_some(&void);
    if create.behavior.is_some() || create.called_on_null.is_some() || create.parallel.is_some() {
        let message = "invalid attribute in procedure definition";
        return Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message));
    }
    let text = change.text;
    let mut def = function_def(change, create, declared, text)?;
    def.options.is_procedure = true;
    if def.options.variadic && def.args.last().is_some_and(|arg| arg.mode == ArgMode::Out) {
        let message = "VARIADIC parameter must be the last parameter";
        return Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message));
    }
    let mut after_default = def.args.iter().skip_while(|arg| arg.default.is_none());
    if after_default.any(|arg| arg.mode == ArgMode::Out) {
        let message = "procedure OUT parameters cannot appear after one with a default value";
        return Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message));
    }
    store(change, def, create, text)
}

fn store(
    change: &mut Change<'_>,
    mut def: FunctionDef,
    create: &ast::CreateFunction,
    text: &str,
) -> Result<()> {
    let types = def.arg_types();
    let is_twin = change.catalog.schema_name(&def.meta) == PUBLIC && is_built_in(&def.name, &types);
    if is_twin && HAVE_FALLBACKS.contains(&def.name.as_str()) {
        let name = &def.name;
        let message = format!("function \"{name}\" is built in, skipping");
        change.tell(message);
        return Ok(());
    }
    if change.may_write(Format::BuiltInNames) {
        def.options.follows_built_in = is_built_in_name(&def.name);
    } else if is_twin {
        return Err(
            Error::unsupported("a function with a built-in signature during an upgrade")
                .hint("finish the upgrade first"),
        );
    }
    let schema = change.catalog.schema_name(&def.meta);
    let overloads = change.catalog.functions_in(Some(schema), &def.name);
    if let Some(existing) = overloads.iter().find(|f| f.arg_types() == types) {
        replace(change, existing, &mut def, create.or_replace)?;
    }
    let is_new = change.catalog.object(def.meta.oid).is_none();
    let mut overloads = Vec::from_iter(overloads.iter().map(|own| own.meta.oid));
    overloads.extend(crate::extension::check_function(
        &change.catalog,
        &def,
        create.or_replace,
    )?);
    let before = (is_new && !overloads.is_empty()).then(|| change.shared());
    change.catalog.put(def.clone());
    if let Some(before) = before {
        super::overloads::check_calls_stay(&before, &change.shared(), &overloads)?;
    }
    let checks = settings::shown(change.env.context.as_deref(), "check_function_bodies");
    if checks.as_deref() != Some("off") {
        check_body(change, &def, text)?;
        if def.language == Language::Plpgsql && def.name != DO_BLOCK {
            let warnings =
                kernel_sql_plpgsql::check_shadowing(&def, change.env.context.as_deref())?;
            change.notices.extend(warnings);
        }
    }
    Ok(())
}

/// Makes `def` take the place of the function with its argument types.
fn replace(
    change: &Change<'_>,
    existing: &FunctionDef,
    def: &mut FunctionDef,
    or_replace: bool,
) -> Result<()> {
    if existing
        .inputs()
        .map(|arg| arg.domain)
        .ne(def.inputs().map(|arg| arg.domain))
    {
        return Err(Error::unsupported(
            "overloading a function by domains of one base type",
        ));
    }
    if !or_replace {
        let shown: Vec<&str> = def.arg_types().iter().map(|t| t.name()).collect();
        return Err(Error::new(
            sqlstate::DUPLICATE_FUNCTION,
            format!(
                "function \"{}({})\" already exists with same argument types",
                def.name,
                shown.join(", ")
            ),
        ));
    }
    change.catalog.require_owner(existing.secured())?;
    require_kind(existing, def.kind())?;
    let declared = existing
        .returns
        .declared
        .or(def.returns.declared.filter(|_| existing.has_row_type()));
    if (Returns {
        declared,
        ..existing.returns.clone()
    }) != def.returns
        || existing.options.is_trigger != def.options.is_trigger
    {
        return Err(Error::new(
            sqlstate::INVALID_FUNCTION_DEFINITION,
            "cannot change return type of existing function",
        )
        .hint(format!("Use DROP FUNCTION {} first.", def.name)));
    }
    check_inputs_stay(existing, def)?;
    def.options.is_recorded = existing.options.is_recorded;
    def.options.follows_built_in = existing.options.follows_built_in;
    let depends = std::mem::take(&mut def.meta.depends);
    (def.id, def.meta) = (
        existing.id,
        Meta {
            depends,
            ..existing.meta.clone()
        },
    );
    if existing.options.owner.is_some() || existing.meta.owner != BOOTSTRAP_ROLE {
        def.options.owner.clone_from(&existing.options.owner);
    }
    Ok(())
}

/// 42P13 if a replacement would break the calls that name an input or rely on its default.
fn check_inputs_stay(existing: &FunctionDef, def: &FunctionDef) -> Result<()> {
    for (old, new) in existing.inputs().zip(def.inputs()) {
        let message = if !old.name.is_empty() && old.name != new.name {
            format!("cannot change name of input parameter \"{}\"", old.name)
        } else if old.default.is_some() && new.default.is_none() {
            "cannot remove parameter defaults from existing function".to_string()
        } else {
            continue;
        };
        let keyword = if def.options.is_procedure {
            "PROCEDURE"
        } else {
            "FUNCTION"
        };
        return Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message)
            .hint(format!("Use DROP {keyword} {} first.", def.name)));
    }
    Ok(())
}

fn function_def(
    change: &mut Change<'_>,
    create: &ast::CreateFunction,
    declared: Option<&FunctionReturnType>,
    text: &str,
) -> Result<FunctionDef> {
    if create.temporary || create.if_not_exists {
        let message = "CREATE FUNCTION takes neither TEMPORARY nor IF NOT EXISTS";
        return Err(Error::syntax(message));
    }
    let (schema, name) = object_name(&create.name)?;
    let schema = match name.as_str() {
        DO_BLOCK => 0,
        _ => change.catalog.creation_schema(schema.as_deref())?.meta.oid,
    };
    let mut args = Vec::new();
    for arg in create.args.iter().flatten() {
        args.push(argument(change, arg)?);
    }
    let mut returns = returns(&change.catalog, declared, &mut args)?;
    if let [only] = Vec::from_iter(args.iter().filter(|arg| arg.mode != ArgMode::In))[..] {
        returns.declared = only.domain;
    }
    let language = language(create)?;
    let body = body(create.function_body.as_ref())?;
    parser::check_body(&body).map_err(|e| parser::position_in(text, &body, e))?;
    let strict = matches!(
        create.called_on_null,
        Some(ast::FunctionCalledOnNull::Strict | ast::FunctionCalledOnNull::ReturnsNullOnNullInput)
    );
    let oid = change.catalog.take_id();
    let meta = change.catalog.new_meta(oid, schema, AclKind::Function);
    let mut def = FunctionDef::new(meta, name, args, returns, language, body, strict);
    def.options = function_options(create, def.returns.set)?;
    def.options.variadic = is_variadic(create, &def)?;
    def.options.is_trigger = is_trigger(create, &def)?;
    def.check_polymorphic_result()?;
    refuse_cstring(&def)?;
    if let Some(CreateFunctionBody::Return(_)) = create.function_body {
        if def.is_polymorphic() {
            let message =
                "SQL function with unquoted function body cannot have polymorphic arguments";
            return Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message));
        }
        def.body = fixed(change, def.body.clone(), Place::Body(&def))?;
        def.options.has_fixed_body = true;
    }
    for clause in &mut def.options.settings {
        *clause = checked_clause(change, clause)?;
    }
    for default in def.args.iter_mut().filter_map(|arg| arg.default.as_mut()) {
        let (text, named) = stored::renamed(&change.catalog, &change.catalog, default);
        *default = text;
        def.meta.depends.extend(named);
    }
    let columns = def
        .returns
        .columns
        .iter()
        .filter(|_| def.returns.declared.is_none())
        .map(|column| column.1.0);
    let types = def
        .args
        .iter()
        .map(FunctionArg::declared_type)
        .chain(columns)
        .chain([def.returns.declared_type()]);
    def.meta
        .depends
        .extend(types.filter_map(|own| change.catalog.type_dependency(own)));
    def.meta.depends.sort_unstable();
    def.meta.depends.dedup();
    let has_no_role = change.catalog.scope().actor.is_anonymous();
    def.options.owner = has_no_role.then(|| change.env.user().to_string());
    Ok(def)
}

/// As in PostgreSQL, only a built-in function takes or returns a `cstring`.
fn refuse_cstring(def: &FunctionDef) -> Result<()> {
    let types = def.args.iter().map(|arg| arg.data_type);
    let mut types = types.chain([def.returns.data_type]);
    if !types.any(|of| of.scalar() == DataType::Cstring) {
        return Ok(());
    }
    let code = match def.language {
        Language::Sql => sqlstate::INVALID_FUNCTION_DEFINITION,
        Language::Plpgsql => sqlstate::FEATURE_NOT_SUPPORTED,
    };
    Err(Error::new(code, "functions cannot accept or return type cstring").hint("use text"))
}

/// Compiles the new function. As in PostgreSQL, a plpgsql body may name what does not exist yet.
fn check_body(change: &Change<'_>, def: &FunctionDef, text: &str) -> Result<()> {
    // Only a call gives these functions their types.
    if def.options.is_trigger || def.is_polymorphic() {
        let checked = match def.language {
            Language::Plpgsql => kernel_sql_plpgsql::check_syntax(&def.body),
            Language::Sql => parser::parse_many(&def.body).map(drop),
        };
        return checked.map_err(|e| parser::position_in(text, &def.body, e));
    }
    if def.check_alone(&change.catalog).is_ok() {
        return Ok(());
    }
    // An error is not certain if a callee runs DDL, and only the callees' code tells.
    let catalog = change.shared();
    let def = catalog.callable(def);
    match def.compiled(&catalog) {
        Err(e)
            if def.language == Language::Plpgsql
                && matches!(
                    e.sqlstate(),
                    sqlstate::UNDEFINED_TABLE
                        | sqlstate::UNDEFINED_FUNCTION
                        | sqlstate::UNDEFINED_COLUMN
                ) =>
        {
            Ok(())
        }
        // Privileges count when the function is called.
        Err(e) if e.sqlstate() == sqlstate::INSUFFICIENT_PRIVILEGE => Ok(()),
        Err(e) => Err(parser::position_in(text, &def.body, e)),
        Ok(_) => Ok(()),
    }
}

fn argument(change: &Change<'_>, arg: &ast::OperateFunctionArg) -> Result<FunctionArg> {
    let mode = match arg.mode {
        None | Some(ast::ArgMode::In | ast::ArgMode::Variadic) => ArgMode::In,
        Some(ast::ArgMode::Out) => ArgMode::Out,
        Some(ast::ArgMode::InOut) => ArgMode::InOut,
    };
    let ColumnDef {
        data_type, domain, ..
    } = change.catalog.signature_column(&arg.data_type)?;
    if data_type.is_polymorphic() && arg.default_expr.is_some() {
        return Err(Error::unsupported("a default of a polymorphic argument"));
    }
    let no_table = kernel_sql_engine::catalog::Table::default();
    let fix =
        |expr: &ast::Expr| fixed(change, expr.to_string(), Place::Value(&no_table, data_type));
    let default = arg.default_expr.as_ref().map(fix).transpose()?;
    if let Some(default) = &default {
        let mut value = ColumnDef::new("default", data_type);
        value.default = Some(default.clone());
        bind_default(&change.shared(), &value)?;
    }
    Ok(FunctionArg {
        name: arg.name.as_ref().map(ident).unwrap_or_default(),
        data_type,
        domain,
        mode,
        default,
    })
}

fn returns(
    catalog: &Catalog,
    declared: Option<&FunctionReturnType>,
    args: &mut Vec<FunctionArg>,
) -> Result<Returns> {
    let outs = args.iter().filter(|a| a.mode != ArgMode::In);
    let outs: Vec<(String, ColumnType)> = outs
        .map(|a| (a.name.clone(), ColumnType(a.data_type)))
        .collect();
    let (sql, set) = match declared {
        None if outs.is_empty() => {
            return Err(Error::new(
                sqlstate::INVALID_FUNCTION_DEFINITION,
                "function result type must be specified",
            ));
        }
        None => return Ok(row_type(outs, false)),
        Some(FunctionReturnType::DataType(sql)) => (sql, false),
        Some(FunctionReturnType::SetOf(sql)) => (sql, true),
    };
    if let ast::DataType::Table(Some(columns)) = sql {
        let mut list = Vec::with_capacity(columns.len());
        for column in columns {
            let ColumnDef {
                data_type, domain, ..
            } = catalog.signature_column(&column.data_type)?;
            let name = ident(&column.name);
            args.push(FunctionArg {
                name: name.clone(),
                data_type,
                domain,
                mode: ArgMode::Table,
                default: None,
            });
            list.push((name, ColumnType(data_type)));
        }
        return Ok(row_type(list, true));
    }
    let named = named_result(catalog, sql, set)?;
    if !outs.is_empty() && (named.columns.is_empty() || outs.len() == 1) {
        return Ok(row_type(outs, set));
    }
    if named.data_type == DataType::Record && named.columns.is_empty() {
        return Err(Error::unsupported("RETURNS record without OUT parameters")
            .hint("use RETURNS TABLE (...)"));
    }
    Ok(named)
}

/// The result of a function that returns the type `sql`.
fn named_result(catalog: &Catalog, sql: &ast::DataType, set: bool) -> Result<Returns> {
    let of = |data_type, declared, columns| {
        Ok(Returns {
            data_type,
            declared,
            set,
            columns,
        })
    };
    if let ast::DataType::Custom(name, _) = sql
        && let Ok((schema, plain)) = object_name(name)
        && let Some(table) = catalog.table(schema.as_deref(), &plain)
    {
        let declared = (!table.is_system).then_some(DataType::Composite(table.meta.oid));
        return of(
            DataType::Record,
            declared,
            result_columns((1..).zip(table.visible_columns()).collect()),
        );
    } else if names_trigger(sql) && !set {
        return of(DataType::Void, None, Vec::new());
    }
    let own = catalog.signature_column(sql)?;
    if own.declared_type().is_composite() {
        return of(
            DataType::Record,
            Some(own.data_type),
            result_columns(catalog.fields(own.data_type)?),
        );
    }
    of(own.data_type, own.domain, Vec::new())
}

/// 42809 if the routine is of another kind.
pub(crate) fn require_kind(def: &FunctionDef, kind: RoutineKind) -> Result<()> {
    let what = match (def.kind(), kind) {
        (actual, wanted) if actual == wanted => return Ok(()),
        (_, RoutineKind::Aggregate) => "not an aggregate function",
        (_, RoutineKind::Procedure) => "not a procedure",
        (RoutineKind::Aggregate, _) => "an aggregate function",
        _ => "a procedure",
    };
    let message = format!("\"{}\" is {what}", def.name);
    Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
}

/// True if a statement may name the routine with this keyword. FUNCTION also names an aggregate.
pub(crate) fn is_named_by(def: &FunctionDef, keyword: Kind) -> bool {
    match keyword {
        Kind::Function => def.kind() != RoutineKind::Procedure,
        Kind::Procedure => def.kind() == RoutineKind::Procedure,
        Kind::Aggregate => def.kind() == RoutineKind::Aggregate,
        _ => true,
    }
}

pub(super) fn drop_function(change: &mut Change<'_>, drop: &ast::DropFunction) -> Result<()> {
    for desc in &drop.func_desc {
        let (schema, name) = object_name(&desc.name)?;
        let inputs = desc.args.as_ref().map(|args| {
            let inputs = args.iter().filter(|a| a.mode != Some(ast::ArgMode::Out));
            inputs.map(|a| a.data_type.clone()).collect::<Vec<_>>()
        });
        let found = find_overload(
            &change.catalog,
            Kind::Function,
            schema.as_deref(),
            &name,
            inputs.as_deref(),
            true,
        );
        let found = found.and_then(|def| require_kind(&def, RoutineKind::Function).map(|()| def));
        let cascade = drop.drop_behavior == Some(ast::DropBehavior::Cascade);
        drop_routine(change, found, drop.if_exists, cascade)?;
    }
    Ok(())
}

/// Drops what a lookup has `found`.
pub(crate) fn drop_routine(
    change: &mut Change<'_>,
    found: Result<Arc<FunctionDef>>,
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let missing = [
        sqlstate::UNDEFINED_FUNCTION,
        sqlstate::UNDEFINED_OBJECT,
        sqlstate::INVALID_SCHEMA_NAME,
    ];
    let def = match found {
        Err(error) if if_exists && missing.contains(&error.sqlstate()) => {
            change.skip_missing(&error);
            return Ok(());
        }
        found => found?,
    };
    let shown: Vec<&str> = def.arg_types().iter().map(|t| t.name()).collect();
    let what = format!("function {}({})", def.name, shown.join(", "));
    change.catalog.require_droppable(def.secured())?;
    release(change, def.id, &what, cascade)?;
    change.catalog.remove(def.id);
    Ok(())
}

/// One column is a scalar with a name; several are a record.
fn row_type(columns: Vec<(String, ColumnType)>, set: bool) -> Returns {
    let data_type = match columns.as_slice() {
        [(_, one)] => one.0,
        _ => DataType::Record,
    };
    Returns {
        data_type,
        declared: None,
        set,
        columns,
    }
}

/// Whether the last input parameter is VARIADIC; 42P13 if another one is, or it is no array.
fn is_variadic(create: &ast::CreateFunction, def: &FunctionDef) -> Result<bool> {
    let modes = create.args.iter().flatten().map(|arg| arg.mode.as_ref());
    let inputs = modes.filter(|mode| *mode != Some(&ast::ArgMode::Out));
    let from_variadic = inputs.skip_while(|mode| *mode != Some(&ast::ArgMode::Variadic));
    let is_array = def.inputs().last().is_some_and(|arg| {
        use Polymorphic::{Array, CompatibleArray};
        arg.data_type.element().is_some()
            || matches!(arg.data_type, DataType::Any(Array | CompatibleArray))
    });
    match from_variadic.count() {
        0 => Ok(false),
        1 if is_array => Ok(true),
        1 => Err(Error::new(
            sqlstate::INVALID_FUNCTION_DEFINITION,
            "VARIADIC parameter must be an array",
        )),
        _ => Err(Error::new(
            sqlstate::INVALID_FUNCTION_DEFINITION,
            "VARIADIC parameter must be the last input parameter",
        )),
    }
}

fn names_trigger(sql: &ast::DataType) -> bool {
    matches!(
        &*sql.to_string().to_lowercase(),
        "trigger" | "\"trigger\"" | "pg_catalog.trigger"
    )
}

/// Whether the function returns `trigger`; 42P13 if it cannot be a trigger's.
fn is_trigger(create: &ast::CreateFunction, def: &FunctionDef) -> Result<bool> {
    let problem = match &create.return_type {
        Some(FunctionReturnType::DataType(sql)) if names_trigger(sql) => match def.language {
            Language::Sql => "SQL functions cannot return type trigger",
            _ if !def.args.is_empty() => "trigger functions cannot have declared arguments",
            _ => return Ok(true),
        },
        _ => return Ok(false),
    };
    Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, problem))
}

fn language(create: &ast::CreateFunction) -> Result<Language> {
    let name = create.language.as_ref().map(|l| l.value.to_lowercase());
    match name.as_deref() {
        Some("plpgsql") => Ok(Language::Plpgsql),
        Some("sql") => Ok(Language::Sql),
        Some(name @ ("c" | "internal")) => Err(Error::unsupported(format!("LANGUAGE {name}"))),
        None if matches!(create.function_body, Some(CreateFunctionBody::Return(_))) => {
            Ok(Language::Sql)
        }
        None => Err(Error::new(
            sqlstate::INVALID_FUNCTION_DEFINITION,
            "no language specified",
        )),
        Some(other) => Err(Error::new(
            sqlstate::UNDEFINED_OBJECT,
            format!("language \"{other}\" does not exist"),
        )
        .hint("use plpgsql or sql")),
    }
}

fn body(body: Option<&CreateFunctionBody>) -> Result<String> {
    let e = match body {
        Some(
            CreateFunctionBody::AsBeforeOptions { body, .. }
            | CreateFunctionBody::AsAfterOptions(body),
        ) => body,
        Some(CreateFunctionBody::Return(e)) => return Ok(format!("SELECT {e}")),
        Some(_) => {
            return Err(Error::unsupported("this form of function body").hint("write AS $$ ... $$"));
        }
        None => {
            return Err(Error::new(
                sqlstate::INVALID_FUNCTION_DEFINITION,
                "no function body specified",
            ));
        }
    };
    match e {
        ast::Expr::Value(v) => match &v.value {
            ast::Value::DollarQuotedString(s) => Ok(s.value.clone()),
            ast::Value::SingleQuotedString(s) | ast::Value::EscapedStringLiteral(s) => {
                Ok(s.clone())
            }
            other => Err(Error::syntax(format!(
                "a function body is a string, not {other}"
            ))),
        },
        other => Err(Error::syntax(format!(
            "a function body is a string, not {other}"
        ))),
    }
}

//! CREATE AGGREGATE. An aggregate is stored as a function without a body.

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    AclKind, ArgMode, Catalog, FunctionArg, FunctionDef, Language, Meta, Privileges, Returns,
    RoutineKind, Support, UserAggregate,
};
use kernel_sql_engine::functions::{Volatility, is_function, resolve_function, unknown_function};
use kernel_sql_syntax::ddl::types::Aggregate;
use kernel_sql_syntax::object_name;
use kernel_sql_types::DataType;
use kernel_sql_types::cast::{CastContext, Session, cast_in};
use sqlparser::ast::ObjectName;

use crate::change::Change;

fn invalid(message: &str) -> Error {
    Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message)
}

fn arguments(change: &Change<'_>, create: &Aggregate) -> Result<Vec<FunctionArg>> {
    let mut args = Vec::new();
    for sql in create.target.args.iter().flatten() {
        let own = change.catalog.column_of_type("", sql)?;
        args.push(FunctionArg {
            name: own.name,
            data_type: own.data_type,
            domain: own.domain,
            mode: ArgMode::In,
            default: None,
        });
    }
    Ok(args)
}

pub(super) fn create(change: &mut Change<'_>, create: &Aggregate) -> Result<()> {
    let args = arguments(change, create)?;
    let (aggregate, data_type) = definition(change, create, &args)?;
    let schema = change
        .catalog
        .creation_schema(create.target.parts.iter().rev().nth(1).map(String::as_str))?;
    let (oid, name) = (change.catalog.take_id(), create.target.name());
    let meta = change
        .catalog
        .new_meta(oid, schema.meta.oid, AclKind::Function);
    let returns = Returns {
        data_type,
        declared: None,
        set: false,
        columns: Vec::new(),
    };
    let mut def = FunctionDef::new(
        meta,
        name.into(),
        args,
        returns,
        Language::Sql,
        String::new(),
        false,
    );
    if let Some(old) = change
        .catalog
        .functions_in(Some(&schema.name), name)
        .iter()
        .find(|own| own.arg_types() == def.arg_types())
    {
        if !create.or_replace {
            return Err(Error::new(
                sqlstate::DUPLICATE_FUNCTION,
                format!("function \"{name}\" already exists with same argument types"),
            ));
        }
        change.catalog.require_owner(old.secured())?;
        crate::function::require_kind(old, RoutineKind::Aggregate)?;
        if old.returns != def.returns {
            return Err(invalid("cannot change return type of existing function"));
        }
        (def.id, def.meta) = (old.id, Meta::clone(&old.meta));
    }
    let functions = aggregate
        .finish
        .iter()
        .chain([&aggregate.step])
        .filter_map(|own| match own {
            Support::Stored(id) => Some(*id),
            Support::BuiltIn(_) => None,
        });
    let types = def
        .args
        .iter()
        .map(FunctionArg::declared_type)
        .chain([aggregate.state])
        .filter_map(|own| change.catalog.type_dependency(own));
    def.meta.depends = std::collections::BTreeSet::from_iter(functions.chain(types))
        .into_iter()
        .collect();
    (def.options.aggregate, def.options.volatility) = (Some(aggregate), Volatility::Immutable);
    change.catalog.put(def);
    Ok(())
}

/// Also returns the type of the aggregate's result.
fn definition(
    change: &mut Change<'_>,
    create: &Aggregate,
    args: &[FunctionArg],
) -> Result<(UserAggregate, DataType)> {
    let (Some(step), Some(state)) = (&create.step, &create.state) else {
        return Err(invalid("aggregate sfunc and stype must be specified"));
    };
    let state = change.catalog.data_type(state)?.0;
    let types = Vec::from_iter(
        [state]
            .into_iter()
            .chain(args.iter().map(|arg| arg.data_type)),
    );
    let (step, next, is_strict) = support(&change.catalog, step, &types)?;
    if next != state {
        let message = format!(
            "return type of transition function is not {}",
            change.catalog.type_name(state)
        );
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let initial = create.initial.clone();
    if is_strict && initial.is_none() && types.get(1) != Some(&state) {
        return Err(invalid(
            "a strict transition function needs an initial value, or a first argument of the state's type",
        ));
    }
    let session = Session {
        catalog: &change.catalog,
        now: Some(change.env.wall_us),
    };
    cast_in(
        &initial.as_deref().into(),
        state,
        CastContext::Assignment,
        Some(session),
    )?;
    let finish = create
        .finish
        .as_ref()
        .map(|name| support(&change.catalog, name, &[state]))
        .transpose()?;
    let result = finish.as_ref().map_or(state, |own| own.1);
    Ok((
        UserAggregate {
            step,
            finish: finish.map(|own| own.0),
            state,
            initial,
        },
        result,
    ))
}

/// The function for these arguments, the type of its result, and whether it is strict.
fn support(
    catalog: &Catalog,
    name: &ObjectName,
    types: &[DataType],
) -> Result<(Support, DataType, bool)> {
    let (schema, name) = object_name(name)?;
    let named = catalog.functions_in(schema.as_deref(), &name);
    if let Some(def) = named.iter().find(|def| {
        def.arg_types() == types && def.kind() == RoutineKind::Function && !def.returns.set
    }) {
        catalog.require(def.secured(), Privileges::EXECUTE)?;
        return Ok((
            Support::Stored(def.id),
            catalog.base_type(def.returns.declared_type()),
            def.strict,
        ));
    } else if !is_function(&name) {
        return Err(unknown_function(&name, types));
    }
    let function = resolve_function(&name, types)?;
    Ok((Support::BuiltIn(name), function.ret, function.strict))
}

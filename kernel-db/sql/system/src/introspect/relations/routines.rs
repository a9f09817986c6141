//! Functions: `pg_proc` and `pg_language`.

use super::super::built_in;
use super::super::definitions::{is_variadic, variadic};
use super::super::model::namespace;
use super::super::oid;
use super::super::rows::{Rows, row, set};
use kernel_sql_engine::catalog::{
    ArgMode, Catalog, FunctionArg, FunctionDef, Language, RoutineKind,
};

pub(super) fn functions(rows: &mut Rows<'_>, catalog: &Catalog) {
    built_in::functions(rows);
    for def in rows.selection().functions() {
        let options = &def.options;
        let settings: Vec<String> = options.settings.iter().map(|s| setting(s)).collect();
        row!(rows;
            oid = oid::object(&def.meta),
            proname = &def.name,
            pronamespace = namespace(catalog, &def.meta),
            proowner = oid::role(def.meta.owner),
            proacl = super::super::privileges::acl_of(catalog, Some(def.secured())),
            prolang = match def.language {
                Language::Sql => oid::SQL,
                Language::Plpgsql => oid::PLPGSQL,
            },
            procost = options.cost(),
            prorows = if def.returns.set { options.rows() } else { 0.0 },
            provariadic = variadic(def).map_or(0, |arg| arg.data_type.variadic_element().oid()),
            prokind = match def.kind() {
                RoutineKind::Function => "f",
                RoutineKind::Aggregate => "a",
                RoutineKind::Procedure => "p",
            },
            prosecdef = options.security_definer,
            proisstrict = def.strict,
            proretset = def.returns.set,
            provolatile = options.volatility_code(),
            proparallel = options.parallel_code(),
            prorettype = result_oid(def),
            prosrc = &def.body,
            proconfig = Some(settings).filter(|settings| !settings.is_empty()),
        );
        arguments(rows, def);
    }
}

fn result_oid(def: &FunctionDef) -> u32 {
    if def.options.is_trigger {
        oid::TRIGGER
    } else if def.options.is_procedure && !def.returns.columns.is_empty() {
        kernel_sql_types::DataType::Record.oid()
    } else {
        def.returns.declared_type().oid()
    }
}

/// Turns `search_path TO 'a', 'b'` into `search_path=a, b`.
fn setting(clause: &str) -> String {
    let (name, value) = clause.split_once(" TO ").unwrap_or((clause, ""));
    let item = |item: &str| {
        let inner = item.strip_prefix('\'').and_then(|i| i.strip_suffix('\''));
        match inner.map_or_else(|| item.to_string(), |inner| inner.replace("''", "'")) {
            text if name == "search_path" => kernel_sql_types::quote::quoted_identifier(&text),
            text => text,
        }
    };
    let items: Vec<String> = value.split(", ").map(item).collect();
    format!("{name}={}", items.join(", "))
}

fn arguments(rows: &mut Rows<'_>, def: &FunctionDef) {
    let type_oid = |arg: &FunctionArg| arg.declared_type().oid();
    let defaults = def.inputs().filter_map(|arg| arg.default.as_deref());
    let defaults: Vec<&str> = defaults.collect();
    set!(rows;
        pronargs = def.inputs().count(),
        pronargdefaults = defaults.len(),
        proargtypes = def.inputs().map(type_oid).collect::<Vec<_>>(),
        proargdefaults = Some(defaults.join(", ")).filter(|text| !text.is_empty()),
    );
    if def.args.iter().any(|arg| !arg.name.is_empty()) {
        set!(rows; proargnames = def.args.iter().map(|arg| &arg.name).collect::<Vec<_>>());
    }
    if def.options.variadic || def.args.iter().any(|arg| arg.mode != ArgMode::In) {
        let mode = |arg: &FunctionArg| match arg.mode {
            _ if is_variadic(def, arg) => "v",
            ArgMode::In => "i",
            ArgMode::Out => "o",
            ArgMode::InOut => "b",
            ArgMode::Table => "t",
        };
        set!(rows;
            proallargtypes = def.args.iter().map(type_oid).collect::<Vec<_>>(),
            proargmodes = def.args.iter().map(mode).collect::<Vec<_>>(),
        );
    }
}

pub(super) fn languages(rows: &mut Rows<'_>, _: &Catalog) {
    for (oid, name) in [
        (built_in::LANGUAGE, "internal"),
        (oid::SQL, "sql"),
        (oid::PLPGSQL, "plpgsql"),
    ] {
        row!(rows;
            oid = oid,
            lanname = name,
            lanowner = oid::OWNER,
            lanispl = oid == oid::PLPGSQL,
            lanpltrusted = oid != built_in::LANGUAGE,
        );
    }
}

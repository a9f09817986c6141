//! The SQL that would create an index, a constraint or a function again.

use super::model::{
    Class, Constraint, ConstraintKind, action_names, column_name, condition, index_or_primary,
};
use super::{deparse, reg};
use kernel_sql_engine::catalog::{
    ArgMode, Catalog, Deferral, ForeignKey, FunctionArg, FunctionDef, Index, IndexColumn, Language,
    ReferentialAction, Relation, Table,
};
use kernel_sql_types::quote::{qualified, quoted_identifier};

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

fn column_list(table: &Table, numbers: &[u16]) -> String {
    list(
        numbers
            .iter()
            .map(|number| quoted_identifier(column_name(table, *number))),
    )
}

pub(super) fn table_name(catalog: &Catalog, table: &Table) -> String {
    let relation = match catalog.object(table.meta.oid).and_then(|own| own.as_view()) {
        Some(view) => Some(Relation::View(view)),
        None => catalog.table_by_oid(table.meta.oid).map(Relation::Table),
    };
    let class = relation.map(|relation| Class::of(catalog, relation));
    class.map_or_else(|| quoted_identifier(&table.name), |c| c.shown_name(catalog))
}

fn key(catalog: &Catalog, table: &Table, key: &IndexColumn, pretty: bool) -> String {
    match &key.expression {
        Some(text) => deparse::index_key(catalog, table, text, pretty),
        None => quoted_identifier(&table.columns[key.column].name),
    }
}

/// The key or the INCLUDE column with this number, from 1. Empty if there is none.
pub(super) fn index_column(
    catalog: &Catalog,
    table: &Table,
    index: Option<&Index>,
    number: usize,
    pretty: bool,
) -> String {
    let index = index_or_primary(table, index);
    let included = index.include.iter().copied().map(IndexColumn::of);
    let mut columns = index.columns.iter().cloned().chain(included);
    let found = number.checked_sub(1).and_then(|at| columns.nth(at));
    found.map_or_else(String::new, |found| key(catalog, table, &found, pretty))
}

fn include(table: &Table, index: &Index) -> String {
    if index.include.is_empty() {
        return String::new();
    }
    let names = index.include.iter().map(|at| &table.columns[*at].name);
    format!(" INCLUDE ({})", list(names.map(|n| quoted_identifier(n))))
}

fn nulls(index: &Index) -> &'static str {
    match index.nulls_not_distinct {
        true => " NULLS NOT DISTINCT",
        false => "",
    }
}

/// A key with its operator class and its order.
fn ordered_key(catalog: &Catalog, table: &Table, column: &IndexColumn, pretty: bool) -> String {
    let class = column.operator_class.as_ref();
    let class = class.map_or_else(String::new, |class| {
        let options = options(" ", &column.class_options);
        format!(" {}{options}", super::gin_classes::shown(catalog, class))
    });
    let order = match (column.desc, column.nulls_reversed) {
        (false, false) => "",
        (false, true) => " NULLS FIRST",
        (true, false) => " DESC",
        (true, true) => " DESC NULLS LAST",
    };
    format!("{}{class}{order}", key(catalog, table, column, pretty))
}

fn storage_options(index: &Index) -> String {
    options(" WITH ", &index.options)
}

/// `before` and the list in parentheses, unless that is empty.
fn options(before: &str, options: &[String]) -> String {
    if options.is_empty() {
        return String::new();
    }
    let quote = |option: &String| match option.split_once('=') {
        Some((name, value)) if quoted_identifier(value) != value => format!("{name}='{value}'"),
        _ => option.clone(),
    };
    format!("{before}({})", list(options.iter().map(quote)))
}

/// What follows the word EXCLUDE.
fn exclusion(catalog: &Catalog, table: &Table, index: &Index, pretty: bool) -> String {
    let keys = index.columns.iter();
    let keys = list(keys.map(|key| ordered_key(catalog, table, key, pretty) + " WITH ="));
    let mut text = format!(" USING {} ({keys})", index.method.name());
    text += &(include(table, index) + &storage_options(index));
    if let Some(predicate) = &index.predicate {
        let predicate = deparse::expression(catalog, Some(table), predicate, pretty);
        text += &format!(" WHERE ({predicate})");
    }
    text
}

pub(super) fn index(
    catalog: &Catalog,
    table: &Table,
    index: Option<&Index>,
    pretty: bool,
) -> String {
    let index = index_or_primary(table, index);
    let keys = list(
        index
            .columns
            .iter()
            .map(|column| ordered_key(catalog, table, column, pretty)),
    );
    let on = match pretty {
        true => table_name(catalog, table),
        false => qualified(catalog.schema_name(&table.meta), &table.name),
    };
    let mut text = format!(
        "CREATE {}INDEX {} ON {on} USING {} ({keys}){}{}",
        if index.is_declared_unique() {
            "UNIQUE "
        } else {
            ""
        },
        quoted_identifier(&index.name),
        index.method.name(),
        include(table, &index),
        nulls(&index),
    );
    text += &storage_options(&index);
    if let Some(predicate) = &index.predicate {
        text += " WHERE ";
        text += &deparse::expression(catalog, Some(table), predicate, pretty);
    }
    text
}

pub(super) fn constraint(catalog: &Catalog, constraint: Constraint<'_>, pretty: bool) -> String {
    let table = constraint.table;
    let columns = || column_list(table, &constraint.columns());
    let body = match constraint.kind {
        ConstraintKind::Key(Some(index)) if index.is_exclusion => {
            exclusion(catalog, table, index, pretty)
        }
        ConstraintKind::Key(index) => {
            let index = index_or_primary(table, index);
            format!(
                "{} ({}){}",
                nulls(&index),
                columns(),
                include(table, &index)
            )
        }
        ConstraintKind::Check(check) => {
            let text = deparse::expression(catalog, Some(table), &condition(table, check), pretty);
            format!(" ({text})")
        }
        ConstraintKind::Foreign(key) => {
            format!(" ({}){}", columns(), references(catalog, table, key))
        }
    };
    let deferral = match constraint.deferral() {
        Deferral::NotDeferrable => "",
        Deferral::InitiallyImmediate => " DEFERRABLE",
        Deferral::InitiallyDeferred => " DEFERRABLE INITIALLY DEFERRED",
    };
    let validity = match constraint.is_validated() {
        true => "",
        false => " NOT VALID",
    };
    format!("{}{body}{deferral}{validity}", constraint.kind_names().1)
}

fn references(catalog: &Catalog, table: &Table, key: &ForeignKey) -> String {
    let Some(parent) = catalog.table_by_oid(key.parent) else {
        return String::new();
    };
    let columns = column_list(parent, &key.parent_columns);
    let mut text = format!(" REFERENCES {}({columns})", table_name(catalog, parent));
    if key.match_full {
        text += " MATCH FULL";
    }
    for (event, action) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
        if action != ReferentialAction::NoAction {
            text += &format!(" ON {event} {}", action_names(action).1);
        }
    }
    if !key.delete_sets.is_empty() {
        text += &format!(" ({})", column_list(table, &key.delete_sets));
    }
    text
}

pub(super) fn language(def: &FunctionDef) -> &'static str {
    match def.language {
        Language::Sql => "sql",
        Language::Plpgsql => "plpgsql",
    }
}

pub(super) fn argument_default(catalog: &Catalog, arg: &FunctionArg) -> Option<String> {
    let text = deparse::typed(catalog, arg.default.as_ref()?, arg.data_type);
    Some(deparse::expression(catalog, None, &text, false))
}

/// The input that collects the remaining arguments of a call into an array.
pub(super) fn variadic(def: &FunctionDef) -> Option<&FunctionArg> {
    def.inputs().last().filter(|_| def.options.variadic)
}

pub(super) fn is_variadic(def: &FunctionDef, arg: &FunctionArg) -> bool {
    variadic(def).is_some_and(|last| std::ptr::eq(last, arg))
}

fn argument(catalog: &Catalog, def: &FunctionDef, arg: &FunctionArg) -> String {
    let mode = match arg.mode {
        _ if is_variadic(def, arg) => "VARIADIC ",
        ArgMode::Out => "OUT ",
        ArgMode::InOut => "INOUT ",
        ArgMode::In if def.options.is_procedure => "IN ",
        ArgMode::In | ArgMode::Table => "",
    };
    let name = match arg.name.as_str() {
        "" => String::new(),
        name => quoted_identifier(name) + " ",
    };
    format!(
        "{mode}{name}{}",
        reg::type_name(catalog, arg.declared_type())
    )
}

pub(super) fn arguments(catalog: &Catalog, def: &FunctionDef, with_defaults: bool) -> String {
    let declared = def.args.iter().filter(|arg| arg.mode != ArgMode::Table);
    list(declared.map(
        |arg| match argument_default(catalog, arg).filter(|_| with_defaults) {
            Some(default) => format!("{} DEFAULT {default}", argument(catalog, def, arg)),
            None => argument(catalog, def, arg),
        },
    ))
}

/// An older function stores only the columns that it returns. Any table with them stands for its type.
pub(super) fn returned_table<'a>(catalog: &'a Catalog, def: &FunctionDef) -> Option<&'a Table> {
    if !def.has_row_type() || def.returns.declared.is_some() {
        return None;
    }
    let found = catalog.tables().find(|table| def.returns_columns_of(table));
    found.map(|table| &**table)
}

pub(super) fn result(catalog: &Catalog, def: &FunctionDef) -> String {
    if def.options.is_trigger {
        return "trigger".to_string();
    }
    let columns = def.args.iter().filter(|arg| arg.mode == ArgMode::Table);
    let columns = list(columns.map(|arg| argument(catalog, def, arg)));
    if !columns.is_empty() {
        return format!("TABLE({columns})");
    }
    let set = if def.returns.set { "SETOF " } else { "" };
    if let Some(table) = returned_table(catalog, def) {
        return format!("{set}{}", table_name(catalog, table));
    }
    if def.has_row_type() && def.returns.declared.is_none() {
        // The table has changed since, and the function still returns its earlier columns.
        let columns = def.returns.columns.iter().map(|(name, data_type)| {
            let type_name = reg::type_name(catalog, data_type.0);
            format!("{} {type_name}", quoted_identifier(name))
        });
        return format!("TABLE({})", list(columns));
    }
    format!(
        "{set}{}",
        reg::type_name(catalog, def.returns.declared_type())
    )
}

pub(super) fn function(catalog: &Catalog, def: &FunctionDef) -> String {
    let (kind, returns) = if def.options.is_procedure {
        ("procedure", String::new())
    } else {
        ("function", format!(" RETURNS {}\n", result(catalog, def)))
    };
    let mut quote = format!("${kind}");
    while def.body.contains(&quote) {
        quote.push('x');
    }
    format!(
        "CREATE OR REPLACE {} {}({})\n{returns} LANGUAGE {}\n{}AS {quote}${}{quote}$\n",
        kind.to_uppercase(),
        qualified(catalog.schema_name(&def.meta), &def.name),
        arguments(catalog, def, true),
        language(def),
        def.options.definition(def.strict),
        def.body,
    )
}

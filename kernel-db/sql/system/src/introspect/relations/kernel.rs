//! The relations of the schema `dbos` that describe the catalogue.

use super::super::rows::{Rows, row};
use super::Source;
use kernel_sql_engine::catalog::{
    Catalog, FunctionArg, IndexColumn, IndexMethod, IndexState, Table,
};

pub(super) fn source(name: &str) -> Option<Source> {
    Some(match name {
        "tables" => tables,
        "indexes" => indexes,
        "functions" => functions,
        _ => return None,
    })
}

fn tables(rows: &mut Rows<'_>, catalog: &Catalog) {
    for table in catalog.tables() {
        let key = table.primary_key.iter();
        let key: Vec<&str> = key.map(|at| table.columns[*at].name.as_str()).collect();
        let key = (!table.hidden_row_id).then_some(key);
        let partition_key = key.as_ref().and_then(|key| key.first().copied());
        row!(rows;
            table_id = table.id,
            table_schema = catalog.schema_name(&table.meta),
            table_name = &table.name,
            partition_key = partition_key.filter(|_| table.home.is_none()),
            primary_key = key.map(|key| key.join(", ")),
            layout = table.home.map_or("spread", |_| "home"),
        );
    }
}

fn key_text(table: &Table, key: &IndexColumn) -> String {
    let column = || &table.columns[key.column].name;
    let text = key.expression.as_ref().unwrap_or_else(column);
    format!("{text}{}", if key.desc { " DESC" } else { "" })
}

fn indexes(rows: &mut Rows<'_>, catalog: &Catalog) {
    for table in catalog.tables() {
        for index in &table.indexes {
            let keys: Vec<String> = index.columns.iter().map(|k| key_text(table, k)).collect();
            row!(rows;
                            table_name = &table.name,
                            index_name = &index.name,
                            columns = keys.join(", "),
                            is_unique = index.unique,
                            state = match index.state {
                                IndexState::WriteOnly => "being filled",
                                IndexState::Ready if index.method == IndexMethod::Gin && !index.is_written() => "needs REINDEX",
            IndexState::Ready => "ready",
                            },
                        );
        }
    }
}

fn functions(rows: &mut Rows<'_>, catalog: &Catalog) {
    let handle = std::sync::Arc::new(catalog.clone());
    let type_name = |data_type| super::super::reg::type_name(catalog, data_type);
    let argument = |arg: &FunctionArg| {
        let text = format!("{} {}", arg.name, type_name(arg.data_type));
        text.trim().to_string()
    };
    for def in catalog.functions() {
        let callable = handle.callable(def);
        let compiled = callable.compiled(&handle).ok();
        let routing = compiled.and_then(|code| def.inputs().nth(code.partition_param()?));
        let set = if def.returns.set { "SETOF " } else { "" };
        row!(rows;
            function_name = &def.name,
            arguments = def.inputs().map(argument).collect::<Vec<_>>().join(", "),
            returns = format!("{set}{}", type_name(def.returns.data_type)),
            language = super::super::definitions::language(def),
            partition_parameter = routing.map(|arg| &arg.name),
        );
    }
}

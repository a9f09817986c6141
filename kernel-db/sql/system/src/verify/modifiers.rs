//! Finds the values that the type modifier of their column forbids, and names the statement that
//! mends them.

use kernel_sql_engine::catalog::{Catalog, Table};
use kernel_sql_types::admin::{Problem, ProblemKind};
use kernel_sql_types::cast::{CastContext, fit, is_fitted};
use kernel_sql_types::quote::{plain_literal, qualified, quoted_identifier};
use kernel_sql_types::{Value, text};

use super::report::problem;

pub(super) fn problems(catalog: &Catalog, table: &Table, row: &[Value]) -> Vec<Problem> {
    let mut found = Vec::new();
    for (at, (column, value)) in table.columns.iter().zip(row).enumerate() {
        let Some(modifier) = column
            .max_len
            .filter(|modifier| !is_fitted(value, *modifier))
        else {
            continue;
        };
        let type_name = column.data_type.name_with(Some(modifier));
        let relation = qualified(catalog.schema_name(&table.meta), &table.name);
        let name = quoted_identifier(&column.name);
        let repair = if table.materialized.is_some() {
            format!("Mend its source, and run: REFRESH MATERIALIZED VIEW {relation};")
        } else if fit(value.clone(), modifier, CastContext::Explicit).is_ok() {
            // Unlike a cast to text, `format` shows the padding of a `char(n)`.
            format!(
                "To round or cut all such values, run: UPDATE {relation} SET {name} = {name}::{type_name} \
                 WHERE format('%s', {name}) <> format('%s', {name}::{type_name});"
            )
        } else {
            let condition = condition(table, row, at);
            format!(
                "Choose a smaller value, and run: UPDATE {relation} SET {name} = VALUE WHERE {condition};"
            )
        };
        let detail = format!("The value does not fit the type {type_name}. {repair}");
        found.push(problem(ProblemKind::ForbiddenValue, &column.name, &detail));
    }
    found
}

/// Selects the row by its primary key, or else by its value in the column at `position`.
fn condition(table: &Table, row: &[Value], position: usize) -> String {
    let equality = |at: &usize| {
        let value = text::to_text(&row[*at]).unwrap_or_default();
        let name = quoted_identifier(&table.columns[*at].name);
        format!("{name} = {}", plain_literal(&value))
    };
    if table.hidden_row_id {
        return equality(&position);
    }
    Vec::from_iter(table.primary_key.iter().map(equality)).join(" AND ")
}

//! Access paths and their conditions as text.

use crate::catalog::Table;
use crate::plan::{Access, Each, Expr, RangeAccess, Source, Step};

pub(super) fn access_text(table: &Table, alias: &str, access: &Access) -> String {
    let shown = if alias == table.name {
        table.name.clone()
    } else {
        format!("{} {alias}", table.name)
    };
    match access {
        Access::Point { .. } => format!("Point Get on {shown} using {}", table.primary_key_name),
        Access::Nothing => format!("Nothing from {shown}"),
        Access::Range(range) => {
            let bounded = !range.equal.is_empty() || range.lower.is_some() || range.upper.is_some();
            let backward = if range.reverse { " Backward" } else { "" };
            let tests = || range.search.iter().flat_map(|search| &search.tests);
            let searched = table
                .indexes
                .iter()
                .filter(|own| tests().any(|test| test.key.0 == own.id));
            let mut names = Vec::from_iter(searched.map(|index| index.name.as_str()));
            if !names.is_empty() {
                let own = range.index.map(|i| &table.indexes[i].name);
                names.extend(
                    own.or(bounded.then_some(&table.primary_key_name))
                        .map(String::as_str),
                );
                return format!(
                    "Index Search{backward} on {shown} using {}",
                    names.join(", ")
                );
            }
            match range.index {
                Some(i) => format!(
                    "Index Scan{backward} on {shown} using {}",
                    table.indexes[i].name
                ),
                None if bounded => format!(
                    "Index Scan{backward} on {shown} using {}",
                    table.primary_key_name
                ),
                None => format!("Full Scan{backward} on {shown}"),
            }
        }
    }
}

/// The conditions that the step's access path serves.
pub(super) fn key_conditions(step: &Step) -> Option<String> {
    let Source::Table { table, access, .. } = &step.source else {
        return None;
    };
    let mut parts = Vec::new();
    let name = |column: usize| table.columns[column].name.as_str();
    match access {
        Access::Point { key } => {
            for (column, part) in table.primary_key.iter().zip(key) {
                parts.push(equality(name(*column), &part.expr, step));
            }
        }
        Access::Range(range) => range_parts(table, step, range, &mut parts),
        Access::Nothing => {}
    }
    (!parts.is_empty()).then(|| format!("Index Cond: {}", parts.join(" AND ")))
}

/// `column = value`, or the list that the step goes through.
fn equality(name: &str, value: &Expr, step: &Step) -> String {
    match (value, &step.each) {
        (Expr::Column(place), Some(Each::List(list))) if *place == step.offset => {
            let shown: Vec<String> = list.iter().map(expr_text).collect();
            format!("{name} IN ({})", shown.join(", "))
        }
        (Expr::Column(place), Some(Each::Elements(array))) if *place == step.offset => {
            format!("{name} = ANY ({})", expr_text(array))
        }
        (Expr::Column(place), Some(Each::Rows(_))) if *place >= step.offset => {
            format!("{name} IN (subquery)")
        }
        (Expr::Column(place), Some(Each::Joined { .. })) if *place == step.offset => {
            format!("{name} IN (joined rows)")
        }
        _ => format!("{name} = {}", expr_text(value)),
    }
}

fn range_parts(table: &Table, step: &Step, range: &RangeAccess, parts: &mut Vec<String>) {
    let column = |position: usize| table.columns[position].name.as_str();
    let keys = range.index.iter().flat_map(|i| &table.indexes[*i].columns);
    let keys = keys.map(|key| {
        key.expression
            .as_deref()
            .unwrap_or_else(|| column(key.column))
    });
    let names: Vec<&str> = keys
        .chain(table.primary_key.iter().map(|c| column(*c)))
        .collect();
    let name = |i: usize| names.get(i).copied().unwrap_or("?");
    for (i, part) in range.equal.iter().enumerate() {
        parts.push(equality(name(i), &part.expr, step));
    }
    let next = name(range.equal.len());
    if let Some(bound) = &range.lower {
        let op = if bound.inclusive { ">=" } else { ">" };
        parts.push(format!("{next} {op} {}", expr_text(&bound.part.expr)));
    }
    if let Some(bound) = &range.upper {
        let op = if bound.inclusive { "<=" } else { "<" };
        parts.push(format!("{next} {op} {}", expr_text(&bound.part.expr)));
    }
}

pub(super) fn expr_text(e: &Expr) -> String {
    match e {
        Expr::Const(value) => {
            crate::text::to_text(value).map_or_else(|| "NULL".to_string(), |t| t.to_string())
        }
        Expr::Param(i) => format!("${}", i + 1),
        Expr::Cast { expr, .. } => expr_text(expr),
        Expr::Array { items, .. } => {
            let items: Vec<String> = items.iter().map(expr_text).collect();
            format!("[{}]", items.join(", "))
        }
        Expr::Routine(call) => call.def.name.clone(),
        Expr::Column(_) | Expr::Outer { .. } => "(column)".to_string(),
        Expr::Subquery { .. } => "(subquery)".to_string(),
        _ => "(expression)".to_string(),
    }
}

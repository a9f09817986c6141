//! Verifies the generated columns and CHECK constraints whose regular expressions an earlier release
//! has matched otherwise. Its rows may hold values that today's rules would not store.

use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind;
use kernel_sql_engine::catalog::upgrade::has_rematched_pattern;
use kernel_sql_engine::catalog::{Catalog, Dependencies};
use kernel_sql_engine::exec::eval::eval;
use kernel_sql_engine::exec::truth::truth;
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::plan::{Assignment, Expr, RowRules};
use kernel_sql_types::admin::{Problem, ProblemKind};
use kernel_sql_types::quote::{qualified, quoted_identifier};
use kernel_sql_types::{Value, text};

use super::is_data_error;
use super::report::problem;

/// The affected rules of one table.
pub(super) struct Suspects<'r> {
    rules: &'r RowRules,
    generated: Vec<&'r Assignment>,
    /// The checks of the columns' domains have no name.
    checks: Vec<&'r (String, Expr)>,
}

impl<'r> Suspects<'r> {
    pub fn of(catalog: &Arc<Catalog>, rules: &'r RowRules) -> Self {
        let table = &*rules.table;
        let is_affected = |text: &String| {
            let bind = || bind::bind_definition(catalog, table, text, None, "");
            has_rematched_pattern(&Dependencies::record(catalog, bind).1)
        };
        let (_, of_domains) = Dependencies::record(catalog, || bind::domain_rules(catalog, table));
        let generated = rules.generated.iter().filter(|generated| {
            let column = &table.columns[generated.column];
            column.generated.as_ref().is_some_and(is_affected)
        });
        let checks = rules.checks.iter().filter(|(name, _)| {
            match table.checks.iter().find(|check| check.name == *name) {
                Some(check) => !check.not_valid && is_affected(&check.expr),
                None => has_rematched_pattern(&of_domains),
            }
        });
        Self {
            rules,
            generated: generated.collect(),
            checks: checks.collect(),
        }
    }

    pub fn problems(&self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Vec<Problem>> {
        let table = &*self.rules.table;
        let frame = Frame::new(&[]).with_row(row);
        let mut found = Vec::new();
        for generated in &self.generated {
            let column = &table.columns[generated.column].name;
            let detail = match eval(&generated.value, &frame, ctx) {
                Ok(value) if text::to_text(&value) == text::to_text(&row[generated.column]) => {
                    continue;
                }
                Ok(_) => format!(
                    "An earlier release has computed the value otherwise. Run: UPDATE {} SET {} = DEFAULT;",
                    qualified(ctx.catalog().schema_name(&table.meta), &table.name),
                    quoted_identifier(column)
                ),
                Err(error) => failure(error)?,
            };
            let name = format!("column {column}");
            found.push(problem(ProblemKind::OutdatedValue, &name, &detail));
        }
        for (name, check) in &self.checks {
            let detail = match truth(check, &frame, ctx) {
                Ok(Some(false)) => {
                    "The row no longer passes it. Correct the row or the check.".into()
                }
                Ok(_) => continue,
                Err(error) => failure(error)?,
            };
            let name = if name.is_empty() { "of a domain" } else { name };
            let name = format!("check {name}");
            found.push(problem(ProblemKind::OutdatedValue, &name, &detail));
        }
        Ok(found)
    }
}

/// The detail for an expression that fails on a row's values. Other errors end the step.
fn failure(error: Error) -> Result<String> {
    if !is_data_error(&error) && !matches!(error.sqlstate().get(..2), Some("23" | "0A")) {
        return Err(error);
    }
    Ok(format!(
        "It now fails: {}. Correct the row or the definition.",
        error.message()
    ))
}

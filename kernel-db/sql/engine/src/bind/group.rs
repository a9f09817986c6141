//! GROUP BY: expressions over the input row become expressions over the group's row (keys, then aggregates).

use std::collections::HashMap;
use std::ops::ControlFlow;

use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::Binder;
use super::aggregate::AGGREGATE_PLACES;
use super::set_call::SET_PLACES;
use crate::plan::{Expr, Source, Step, SubqueryKind};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::{ident, walk};

impl Binder<'_> {
    /// Places that are decided by the keys because they contain their table's whole primary key.
    pub(super) fn dependent_columns(
        &mut self,
        steps: &[Step],
        keys: &[Expr],
    ) -> Result<Vec<usize>> {
        let mut found = Vec::new();
        for step in steps {
            let primary_key = match &step.source {
                Source::Table { table, .. } => &table.primary_key[..],
                Source::Query(query) => query.table_key.as_deref().unwrap_or_default(),
                _ => continue,
            };
            let is_key = |c: &usize| {
                keys.iter()
                    .any(|k| matches!(k, Expr::Column(p) if *p == step.offset + c))
            };
            if !primary_key.is_empty() && primary_key.iter().all(is_key) {
                found.extend(step.offset..step.offset + step.width);
            }
        }
        Ok(found)
    }

    /// Points at the column that is not grouped, which the error names.
    pub(super) fn at_ungrouped(&self, error: Error, select: &ast::Select) -> Error {
        if error.sqlstate() != sqlstate::GROUPING_ERROR {
            return error;
        }
        let mut span = Span::empty();
        let _ = walk::expressions(&select.projection, |e| {
            let last = match e {
                ast::Expr::Identifier(id) => Some(id),
                ast::Expr::CompoundIdentifier(parts) => parts.last(),
                _ => None,
            };
            let named = last.filter(|id| error.message().contains(&format!(".{}\"", ident(id))));
            match named {
                Some(_) => {
                    span = ast::Spanned::span(e);
                    ControlFlow::Break(())
                }
                None => ControlFlow::Continue(()),
            }
        });
        self.at(error, span)
    }
}

/// Rewrites `exprs`; may add keys that are decided by the others.
pub fn regroup(
    exprs: &mut [&mut Expr],
    keys: &mut Vec<Expr>,
    dependent: &[usize],
    name: impl Fn(usize) -> String,
) -> Result<()> {
    for expr in exprs.iter() {
        expr.columns(&mut |c| {
            if dependent.contains(&c)
                && !keys.iter().any(|k| matches!(k, Expr::Column(p) if *p == c))
            {
                keys.push(Expr::Column(c));
            }
        });
    }
    let keys = Keys {
        // Of equal keys, the first one counts.
        places: (0..keys.len()).rev().map(|at| (&keys[at], at)).collect(),
        count: keys.len(),
    };
    for expr in exprs {
        rewrite(expr, &keys, &name)?;
    }
    Ok(())
}

/// The keys of GROUP BY, with their places in the group's row.
struct Keys<'k> {
    places: HashMap<&'k Expr, usize>,
    count: usize,
}

fn rewrite(expr: &mut Expr, keys: &Keys<'_>, name: &dyn Fn(usize) -> String) -> Result<()> {
    if !matches!(expr, Expr::Const(_) | Expr::Param(_))
        && let Some(&place) = keys.places.get(expr)
    {
        *expr = Expr::Column(place);
        return Ok(());
    }
    match expr {
        Expr::Aggregate(i) => *expr = Expr::Column(keys.count + *i),
        // The result of a set-returning function or of GROUPING gets its place later.
        Expr::Column(SET_PLACES..) => {}
        Expr::Column(c) => return Err(not_grouped(&name(*c))),
        Expr::Subquery { query, kind, .. } => {
            if let SubqueryKind::In { expr, .. } = kind {
                rewrite(expr, keys, name)?;
            }
            let mut failed = None;
            query.map_outer(1, &mut |e| {
                if let Expr::Outer { column, .. } = e {
                    match keys.places.get(&Expr::Column(*column)) {
                        Some(&place) => *column = place,
                        None if *column >= AGGREGATE_PLACES => {
                            *column = keys.count + (*column - AGGREGATE_PLACES);
                        }
                        None => failed = Some(*column),
                    }
                }
            });
            if let Some(column) = failed {
                return Err(Error::new(
                    sqlstate::GROUPING_ERROR,
                    format!(
                        "subquery uses ungrouped column \"{}\" from outer query",
                        name(column)
                    ),
                ));
            }
        }
        _ => {
            let mut result = Ok(());
            expr.children_mut(&mut |e| {
                if result.is_ok() {
                    result = rewrite(e, keys, name);
                }
            });
            return result;
        }
    }
    Ok(())
}

fn not_grouped(name: &str) -> Error {
    Error::new(
        sqlstate::GROUPING_ERROR,
        format!(
            "column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function"
        ),
    )
}

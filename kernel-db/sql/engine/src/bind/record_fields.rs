//! The fields of a record value. The type `record` does not name them, so they are traced to the function
//! that made the record.

use sqlparser::ast;

use super::rows::{field_of, unnested};
use super::{Binder, Typed};
use crate::DataType;
use crate::Value;
use crate::functions::NAMED_RECORD;
use crate::functions::records::POPULATE_EACH;
use crate::functions::set::Columns;
use crate::plan::{Expr, Query, QueryBody, Source, Step};
use crate::record::{RowKind, RowType};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::is_all_fields;

/// The record of the select item `(record).*`.
pub(super) fn expanded_record(e: &ast::Expr) -> Option<&ast::Expr> {
    let ast::Expr::CompoundFieldAccess { root, access_chain } = e else {
        return None;
    };
    match access_chain.as_slice() {
        [ast::AccessExpr::Dot(ast::Expr::Identifier(all))] if is_all_fields(all) => {
            Some(unnested(root))
        }
        _ => None,
    }
}

impl Binder<'_> {
    /// 0A000 if the fields are not known.
    pub(super) fn fields_of(&self, record: &Typed) -> Result<Columns> {
        if record.data_type.is_composite() {
            return self.columns_of(record.data_type);
        }
        self.traced_fields(&record.expr).ok_or_else(|| {
            Error::unsupported("selecting a field of this record")
                .hint("select the fields as columns in a subquery of FROM")
        })
    }

    /// The fields of a record, or of the records in an array.
    pub(super) fn traced_fields(&self, record: &Expr) -> Option<Columns> {
        let in_scope = |depth: usize, place: usize| {
            let scope = self.scopes.iter().rev().nth(depth)?;
            let found = scope.records.iter().find(|(at, _)| *at == place);
            found.map(|(_, fields)| fields.clone())
        };
        match record {
            Expr::Element { array, .. } => self.traced_fields(array),
            Expr::Aggregate(index) => {
                self.traced_fields(self.aggregates.last()?.calls.get(*index)?.args.first()?)
            }
            Expr::Column(place) => {
                let call = self.aggregates.last().and_then(|l| l.set_calls.at(*place));
                let fields = call.and_then(|call| {
                    if call.as_record {
                        Some(call.columns.clone())
                    } else {
                        self.traced_fields(call.args.first()?)
                    }
                });
                fields.or_else(|| in_scope(0, *place))
            }
            Expr::Outer { depth, column } => in_scope(*depth, *column),
            other => of_routine(other),
        }
    }

    /// The columns of `(record).*`.
    pub(super) fn all_fields(&mut self, record: &ast::Expr) -> Result<Vec<(String, Typed)>> {
        let record = self.expr(record)?;
        if !record.data_type.is_row() {
            let message = format!("type {} is not composite", record.data_type);
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        let fields = self.fields_of(&record)?.into_iter().enumerate();
        let field = |(index, (name, t))| (name, field_of(record.expr.clone(), index, t));
        Ok(fields.map(field).collect())
    }
}

/// The description of the whole row of a table or of a variable.
fn description(expr: &Expr) -> Option<&RowType> {
    let Expr::Function { function, args } = expr else {
        return None;
    };
    match args.get(1)? {
        Expr::Const(Value::Record(names)) if function.name == NAMED_RECORD => names.row_type(),
        _ => None,
    }
}

/// The id of the table whose whole row `expr` is.
pub(super) fn table_of(expr: &Expr) -> Option<u32> {
    match description(expr)?.kind {
        RowKind::Record(table) => table,
        RowKind::Composite(_) => None,
    }
}

fn of_routine(expr: &Expr) -> Option<Columns> {
    match expr {
        Expr::Routine(call) if call.def.returns.data_type == DataType::Record => {
            Some(call.def.result_columns())
        }
        Expr::Function { function, args }
            if function.name.ends_with("_populate_record") || function.name == POPULATE_EACH =>
        {
            of_routine(&args[0])
        }
        Expr::Domain(checked) => of_routine(&checked.value),
        Expr::Subquery { query, .. } => of_query(query, 0),
        Expr::Function { .. } => Some(
            description(expr)?
                .fields
                .iter()
                .map(|own| (own.name.clone(), own.data_type))
                .collect(),
        ),
        _ => None,
    }
}

/// The fields of the record in column `index` of a step.
pub(super) fn of_step(step: &Step, index: usize) -> Option<Columns> {
    match &step.source {
        Source::Query(query) => of_query(query, index),
        Source::Functions { calls, .. } => {
            let call = calls.get(index).filter(|call| call.as_record);
            call.map(|call| call.columns.clone())
        }
        _ => None,
    }
}

fn of_query(query: &Query, index: usize) -> Option<Columns> {
    let QueryBody::Select {
        steps,
        grouping,
        project,
        ..
    } = &query.body
    else {
        return None;
    };
    let in_steps = |steps: &[Step], expr: &Expr| match expr {
        Expr::Column(place) => {
            let step = steps
                .iter()
                .find(|step| *place < step.offset + step.width)?;
            of_step(step, place.checked_sub(step.offset)?)
        }
        other => of_routine(other),
    };
    let expr = project.get(index)?;
    in_steps(&query.sets, expr).or_else(|| match (grouping, expr) {
        (Some(grouping), Expr::Column(place)) => {
            let collected = || {
                grouping
                    .calls
                    .get(place - grouping.keys.len())?
                    .args
                    .first()
            };
            in_steps(steps, grouping.keys.get(*place).or_else(collected)?)
        }
        _ => in_steps(steps, expr),
    })
}

impl Query {
    /// Whether the records in a result column have known fields, as the rows of a table do.
    pub fn has_named_fields(&self, index: usize) -> bool {
        of_query(self, index).is_some()
    }
}

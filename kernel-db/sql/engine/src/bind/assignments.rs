//! The SET list of UPDATE and of ON CONFLICT DO UPDATE.

use sqlparser::ast;

use super::rows::{row_fields, unnested};
use super::write::is_default;
use super::{Binder, Typed};
use crate::catalog::{ColumnDef, Identity, Table};
use crate::plan::{Assignment, Expr, SubqueryKind};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::assigned_element;
use kernel_sql_syntax::{name_span, object_name};
use kernel_sql_types::errors::no_column_in;

impl Binder<'_> {
    pub(super) fn assignments(
        &mut self,
        table: &Table,
        list: &[ast::Assignment],
    ) -> Result<Vec<Assignment>> {
        let mut made: Vec<Assignment> = Vec::with_capacity(list.len());
        // The columns assigned so far, and those of them that have had only elements assigned.
        let (mut seen, mut by_element) = (Vec::new(), Vec::new());
        for assignment in list {
            let names = match &assignment.target {
                ast::AssignmentTarget::ColumnName(name) => std::slice::from_ref(name),
                ast::AssignmentTarget::Tuple(names) => names,
            };
            if let [name] = names
                && let Some((position, path)) = field_path(table, name)
            {
                refuse_default(&assignment.value, "a subfield")?;
                check_assignable(&table.columns[position])?;
                if seen.contains(&position) && !by_element.contains(&position) {
                    return Err(assigned_twice(&table.columns[position]));
                }
                let earlier = made.extract_if(.., |made| made.column == position).next();
                let old = earlier.map_or(Expr::Column(position), |earlier| earlier.value);
                made.push(Assignment::new(
                    position,
                    self.with_field(old, &table.columns[position], &path, &assignment.value)?,
                ));
                seen.push(position);
                by_element.push(position);
                continue;
            }
            let element = assigned_element(&assignment.value);
            let first = seen.len();
            for name in names {
                let position = self.written_column(table, name)?;
                if seen.contains(&position)
                    && !(element.is_some() && by_element.contains(&position))
                {
                    return Err(assigned_twice(&table.columns[position]));
                }
                seen.push(position);
            }
            let (columns, value) = (&seen[first..], &assignment.value);
            if let (Some(element), &[position]) = (element, columns) {
                refuse_default(element.1, "an array element")?;
                check_assignable(&table.columns[position])?;
                let earlier = made.extract_if(.., |made| made.column == position).next();
                let array = earlier.map_or(Expr::Column(position), |earlier| earlier.value);
                let value = self.with_element(array, &table.columns[position], element)?;
                made.push(Assignment::new(position, value));
                by_element.push(position);
                continue;
            }
            let is_list = matches!(assignment.target, ast::AssignmentTarget::Tuple(_));
            made.extend(self.whole_columns(table, columns, value, is_list)?);
        }
        Ok(made)
    }

    fn whole_columns(
        &mut self,
        table: &Table,
        columns: &[usize],
        value: &ast::Expr,
        is_list: bool,
    ) -> Result<Vec<Assignment>> {
        let values = match (row_fields(value), unnested(value)) {
            (Some(values), _) if is_list => values,
            (_, ast::Expr::Subquery(query)) if columns.len() > 1 => {
                return Ok(vec![self.row_assignment(table, columns, query)?]);
            }
            _ if columns.len() == 1 => vec![value],
            _ => {
                let message = "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
        };
        check_width(columns.len(), values.len())?;
        let assign = |(at, value): (&usize, _)| {
            Ok(Assignment::new(
                *at,
                self.assigned_value(table, &table.columns[*at], value)?,
            ))
        };
        columns.iter().zip(values).map(assign).collect()
    }

    /// The position of a column that INSERT or UPDATE names.
    pub(super) fn written_column(&self, table: &Table, name: &ast::ObjectName) -> Result<usize> {
        if field_path(table, name).is_some() {
            return Err(
                Error::unsupported("a field of a column in a list of columns")
                    .hint("assign the whole column"),
            );
        }
        let (_, column) = object_name(name)?;
        let position = table.visible_column(&column);
        position.ok_or_else(|| self.at(no_column_in(&column, &table.name), name_span(name)))
    }

    fn assigned_value(
        &mut self,
        table: &Table,
        column: &ColumnDef,
        value: &ast::Expr,
    ) -> Result<Expr> {
        if is_default(value) {
            return self.column_default(column);
        }
        check_assignable(column)?;
        let bound = self.expr_for(value, column.data_type)?;
        let assigned = self.assign_given(bound, table, column);
        assigned.map_err(|e| self.at(e, ast::Spanned::span(value)))
    }

    /// `(a, b) = (SELECT ...)`.
    fn row_assignment(
        &mut self,
        table: &Table,
        columns: &[usize],
        query: &ast::Query,
    ) -> Result<Assignment> {
        self.target_types = columns
            .iter()
            .map(|c| (table.columns[*c].data_type, table.columns[*c].max_len))
            .collect();
        let query = self.subquery(query)?;
        check_width(columns.len(), query.columns.len())?;
        let mut fields = Vec::with_capacity(columns.len());
        for (i, (position, source)) in columns.iter().zip(&query.columns).enumerate() {
            let column = &table.columns[*position];
            check_assignable(column)?;
            let value =
                self.assign_column(Typed::new(Expr::Column(i), source.data_type), column)?;
            fields.push(Assignment::new(*position, value));
        }
        Ok(Assignment {
            fields,
            ..Assignment::new(columns[0], Expr::subquery(SubqueryKind::Scalar, query))
        })
    }
}

/// For `column.field`, the position of the composite column and the names after it.
fn field_path(table: &Table, name: &ast::ObjectName) -> Option<(usize, Vec<String>)> {
    name.0.get(1)?;
    let mut parts = name
        .0
        .iter()
        .filter_map(|part| part.as_ident().map(kernel_sql_syntax::ident));
    let position = table.visible_column(&parts.next()?)?;
    table.columns[position]
        .data_type
        .is_composite()
        .then(|| (position, parts.collect()))
}

/// Only a whole column has a default.
pub(super) fn refuse_default(value: &ast::Expr, part: &str) -> Result<()> {
    if !is_default(value) {
        return Ok(());
    }
    let message = format!("cannot set {part} to DEFAULT");
    Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
}

fn assigned_twice(column: &ColumnDef) -> Error {
    Error::syntax(format!(
        "multiple assignments to same column \"{}\"",
        column.name
    ))
}

fn check_width(columns: usize, values: usize) -> Result<()> {
    match columns == values {
        true => Ok(()),
        false => Err(Error::syntax(
            "number of columns does not match number of values",
        )),
    }
}

fn check_assignable(column: &ColumnDef) -> Result<()> {
    if column.generated.is_none() && column.identity != Some(Identity::Always) {
        return Ok(());
    }
    let message = format!("column \"{}\" can only be updated to DEFAULT", column.name);
    Err(generated_always(column, message))
}

/// 428C9 for a value that a statement gives to a column that is GENERATED ALWAYS.
pub(super) fn generated_always(column: &ColumnDef, message: String) -> Error {
    let kind = match column.generated {
        Some(_) => "a generated column",
        None => "an identity column defined as GENERATED ALWAYS",
    };
    Error::new(sqlstate::GENERATED_ALWAYS, message)
        .detail(format!("Column \"{}\" is {kind}.", column.name))
}

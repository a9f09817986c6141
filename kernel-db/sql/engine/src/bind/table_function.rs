//! Functions in FROM: one call, `unnest` of several arrays, or ROWS FROM; with ORDINALITY and
//! column definition lists.

use std::sync::Arc;

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr};

use super::Binder;
use super::from::Factor;
use crate::DataType;
use crate::catalog::ColumnDef;
use crate::functions::set::Columns;
use crate::plan::{Declaration, Expr, RowsCall, RowsFunction, Source};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::{alias_name, is_rows_from};
use kernel_sql_syntax::{ident, object_name};

impl Binder<'_> {
    pub(super) fn table_function(
        &mut self,
        name: &ast::ObjectName,
        args: &[FunctionArg],
        ordinality: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<Factor> {
        let mut calls = self.calls_in_from(name, args)?;
        let mut is_row = false;
        for call in &mut calls {
            if let (RowsFunction::Expression, [Expr::Routine(routine)]) =
                (&call.function, &call.args[..])
            {
                let fields = routine.def.result_fields(self.catalog)?;
                call.declarations = fields.iter().map(Declaration::of).collect();
            }
            is_row |= self.spread_call(call)? || call.has_row_type();
        }
        let definitions = alias.map_or(&[][..], |alias| &alias.columns);
        if definitions.iter().any(|column| column.data_type.is_some()) {
            let columns = self.column_definitions(definitions)?;
            define_columns(&mut calls, &columns, ordinality)?;
        }
        for call in calls.iter_mut().filter(|call| call.columns.is_empty()) {
            let fields = call.args.first().and_then(|row| self.traced_fields(row));
            if let (RowsFunction::Expression, Some(fields)) = (&call.function, fields) {
                call.columns = fields;
                is_row = true;
            }
        }
        if calls.iter().any(|call| call.columns.is_empty()) {
            let message = "a column definition list is required for functions returning \"record\"";
            return Err(Error::syntax(message));
        }
        let Some(first) = calls.first() else {
            return Err(Error::syntax("ROWS FROM takes function calls"));
        };
        let alias_name = alias.and_then(alias_name);
        let alias_name = alias_name.unwrap_or_else(|| first.name.clone());
        let mut columns: Columns = calls.iter().flat_map(|c| c.columns.clone()).collect();
        if matches!(columns.as_slice(), [(only, _)] if *only == first.name) && !is_row {
            columns[0].0.clone_from(&alias_name);
        }
        let is_scalar = columns.len() == 1 && !ordinality && !is_row;
        let is_defined = definitions.iter().any(|column| column.data_type.is_some());
        if ordinality {
            columns.push(("ordinality".to_string(), DataType::Int8));
        }
        let is_typed = !ordinality && matches!(&calls[..], [only] if only.has_row_type());
        let source = Source::Functions { calls, ordinality };
        let mut factor = Factor::new(source, String::new(), columns);
        if is_typed {
            factor.rename_typed(alias)?;
        } else {
            factor.rename(alias)?;
        }
        factor.alias = alias_name;
        factor.is_scalar = is_scalar && !is_defined;
        Ok(factor)
    }

    fn calls_in_from(
        &mut self,
        name: &ast::ObjectName,
        args: &[FunctionArg],
    ) -> Result<Vec<RowsCall>> {
        let mut calls = Vec::new();
        if is_rows_from(name) {
            for arg in args {
                let FunctionArg::Unnamed(FunctionArgExpr::Expr(ast::Expr::Function(call))) = arg
                else {
                    return Err(Error::syntax("ROWS FROM takes function calls"));
                };
                self.table_calls(call.clone(), &mut calls)?;
            }
        } else {
            let bound = self.table_calls(plain_call(name, args), &mut calls);
            // The parser keeps no position for the word `unnest`.
            bound.map_err(|error| match args.first() {
                Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(first))) => {
                    self.at_operator(error, "unnest", first)
                }
                _ => error,
            })?;
        }
        Ok(calls)
    }

    /// Appends the call to `calls`. `unnest` of several arrays is one call for each.
    fn table_calls(&mut self, call: ast::Function, calls: &mut Vec<RowsCall>) -> Result<()> {
        let (_, name) = object_name(&call.name)?;
        match &call.args {
            ast::FunctionArguments::List(list)
                if name == "unnest" && list.args.len() > 1 && list.clauses.is_empty() =>
            {
                for array in list.args.chunks(1) {
                    calls.push(self.table_call(&plain_call(&call.name, array), &name)?);
                }
            }
            _ => calls.push(self.table_call(&call, &name)?),
        }
        Ok(())
    }

    /// The rows of a set-returning function, or the one row of any other.
    fn table_call(&mut self, call: &ast::Function, name: &str) -> Result<RowsCall> {
        let (bound, set_call) = self.only_set_call(|binder| binder.function(call))?;
        if let Some(set_call) = set_call {
            return Ok(RowsCall {
                as_record: false,
                ..set_call
            });
        }
        let bound = self.settle(bound)?;
        Ok(expression_call(name, bound.expr, bound.data_type))
    }

    fn column_definitions(&mut self, list: &[ast::TableAliasColumnDef]) -> Result<Vec<ColumnDef>> {
        let mut columns: Vec<ColumnDef> = Vec::with_capacity(list.len());
        for definition in list {
            let name = ident(&definition.name);
            let Some(data_type) = &definition.data_type else {
                let error = Error::syntax(format!("column \"{name}\" has no type"));
                return Err(self.at(error, definition.name.span));
            };
            if columns.iter().any(|other| other.name == name) {
                let message = format!("column name \"{name}\" specified more than once");
                return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
            }
            let column = self.catalog.column_of_type(&name, data_type)?;
            if !super::domain_check(self.catalog, column.declared_type())?.is_empty() {
                return Err(
                    Error::unsupported("a constrained domain in a column definition list")
                        .hint("cast the column in the select list"),
                );
            }
            columns.push(column);
        }
        Ok(columns)
    }
}

/// The rows of `expr`, which is a call of the function `name`. A record of unknown fields has no
/// columns yet.
pub(super) fn expression_call(name: &str, expr: Expr, data_type: DataType) -> RowsCall {
    let columns = match &expr {
        Expr::Routine(call) if !call.def.returns.columns.is_empty() => call.def.result_columns(),
        _ if data_type == DataType::Record => Vec::new(),
        _ => vec![(name.to_string(), data_type)],
    };
    RowsCall {
        name: name.to_string(),
        function: RowsFunction::Expression,
        args: vec![expr],
        columns,
        declarations: Vec::new(),
        as_record: false,
    }
}

fn define_columns(calls: &mut [RowsCall], defined: &[ColumnDef], ordinality: bool) -> Result<()> {
    let columns = Columns::from_iter(defined.iter().map(|def| (def.name.clone(), def.data_type)));
    let message = match calls {
        _ if ordinality => "WITH ORDINALITY cannot be used with a column definition list",
        [call] if call.columns.is_empty() => {
            if let RowsFunction::BuiltIn(function) = &mut call.function {
                Arc::make_mut(function).columns.clone_from(&columns);
            }
            if call.name.contains("_to_record") && defined.iter().any(|def| def.max_len.is_some()) {
                let modifiers = defined.iter().map(|def| def.max_len.map(i64::from).into());
                let modifiers = crate::array::value(DataType::Int8, modifiers.collect())?;
                call.args.push(Expr::Const(modifiers));
                call.declarations = defined.iter().map(Declaration::of).collect();
            }
            call.columns = columns;
            return Ok(());
        }
        [call] if matches!(call.columns[..], [(_, DataType::Record)]) => {
            return Err(Error::unsupported(format!(
                "a column definition list for {}",
                call.name
            )));
        }
        [_] => "a column definition list is only allowed for functions returning \"record\"",
        _ => "several functions cannot have a column definition list",
    };
    Err(Error::syntax(message))
}

fn plain_call(name: &ast::ObjectName, args: &[FunctionArg]) -> ast::Function {
    ast::Function {
        name: name.clone(),
        uses_odbc_syntax: false,
        parameters: ast::FunctionArguments::None,
        args: ast::FunctionArguments::List(ast::FunctionArgumentList {
            duplicate_treatment: None,
            args: args.to_vec(),
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    }
}

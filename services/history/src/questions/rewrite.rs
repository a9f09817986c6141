//! Turns each use of a question into a call of a table function with all of its arguments.
//! DataFusion's table functions have no schema, no named arguments and no defaults.

use std::ops::ControlFlow;

use datafusion::error::{DataFusionError, Result};
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName, Select, SelectItem,
    SetExpr, Statement, TableAlias, TableFactor, TableFunctionArgs, VisitMut, VisitorMut,
};
use datafusion::sql::sqlparser::{dialect::PostgreSqlDialect, parser::Parser};

use super::arguments::default_of;
use super::catalog::{Form, Question};
use crate::error::{SqlError, SqlState, external};

/// Must run before the statement is planned.
pub fn rewrite(statement: &mut Statement) -> Result<()> {
    statement
        .visit(&mut Rewriter)
        .break_value()
        .map_or(Ok(()), Err)
}

struct Rewriter;

impl VisitorMut for Rewriter {
    type Break = DataFusionError;

    /// A column keeps the name of its function.
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Self::Break> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(Expr::Function(call)) = item
                && let Some(question) = question(&call.name)
            {
                let (expr, alias) = (Expr::Function(call.clone()), question.name.into());
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Self::Break> {
        rewrite_table(table).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        rewrite_scalar(expr).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

fn folded(name: &Ident) -> String {
    match name.quote_style {
        Some(_) => name.value.clone(),
        None => name.value.to_ascii_lowercase(),
    }
}

fn question(name: &ObjectName) -> Option<&'static Question> {
    match name.0.as_slice() {
        [schema, name] if folded(schema.as_ident()?) == "provenance" => {
            Question::named(&folded(name.as_ident()?))
        }
        _ => None,
    }
}

pub(super) fn misuse(question: &Question, problem: &str) -> DataFusionError {
    let message = format!("{} {problem}", question.signature());
    external(SqlError::new(SqlState::UNDEFINED_FUNCTION, message))
}

fn rewrite_table(table: &mut TableFactor) -> Result<()> {
    if let TableFactor::Table {
        name, alias, args, ..
    } = table
        && let Some(question) = question(name)
    {
        if args.is_none() && question.form != Form::View {
            return Err(misuse(question, "is a function, and needs parentheses"));
        }
        let given = args.take().map(|list| list.args).unwrap_or_default();
        *args = Some(TableFunctionArgs {
            args: positional(question, given)?,
            settings: None,
        });
        *name = vec![Ident::new(question.function())].into();
        alias.get_or_insert(TableAlias {
            explicit: true,
            name: question.name.into(),
            columns: Vec::new(),
            at: None,
        });
    }
    Ok(())
}

/// Makes a subquery, whose table the visitor rewrites next.
fn rewrite_scalar(expr: &mut Expr) -> Result<()> {
    if let Expr::Function(call) = expr
        && let Some(question) = question(&call.name)
        && let FunctionArguments::List(list) = &mut call.args
    {
        if question.form != Form::Scalar {
            return Err(misuse(question, "returns a table, and belongs in FROM"));
        }
        let text = format!("SELECT {0} FROM provenance.{0}()", question.name);
        let mut query = Parser::new(&PostgreSqlDialect {})
            .try_with_sql(&text)?
            .parse_query()?;
        if let SetExpr::Select(select) = &mut *query.body
            && let TableFactor::Table {
                args: Some(empty), ..
            } = &mut select.from[0].relation
        {
            empty.args = std::mem::take(&mut list.args);
        }
        *expr = Expr::Subquery(query);
    }
    Ok(())
}

fn positional(question: &Question, given: Vec<FunctionArg>) -> Result<Vec<FunctionArg>> {
    let mut slots = vec![None; question.parameters.len()];
    for (index, argument) in given.into_iter().enumerate() {
        let shown = argument.to_string();
        let (index, value) = match argument {
            FunctionArg::Unnamed(value) => (Some(index), value),
            FunctionArg::Named { name, arg, .. }
            | FunctionArg::ExprNamed {
                name: Expr::Identifier(name),
                arg,
                ..
            } => (
                question
                    .parameters
                    .iter()
                    .position(|own| *own == folded(&name)),
                arg,
            ),
            FunctionArg::ExprNamed { arg, .. } => (None, arg),
        };
        match index.and_then(|index| slots.get_mut(index)) {
            Some(slot @ None) => *slot = Some(value),
            _ => return Err(misuse(question, &format!("has no parameter for {shown}"))),
        }
    }
    let filled = slots
        .into_iter()
        .zip(question.parameters)
        .map(|(slot, name)| {
            let default =
                || default_of(name).map(|value| FunctionArgExpr::Expr(Expr::value(value)));
            let missing = || misuse(question, &format!("needs the argument {name}"));
            slot.or_else(default)
                .map(FunctionArg::Unnamed)
                .ok_or_else(missing)
        });
    filled.collect()
}

//! SQL fragments: parsing, preparing, and putting errors where the body has them.

use sqlparser::ast;

use super::Compiler;
use crate::code::{Place, Value1};
use crate::field::{Field, result_fields};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::spelled_out;
use kernel_sql_engine::prepare::{self, Kind, Prepared, PreparedExpr};
use kernel_sql_syntax::parser;
use kernel_sql_syntax::plpgsql::ast::Fragment;
use kernel_sql_types::DataType;

impl Compiler<'_> {
    /// A SELECT, INSERT, UPDATE, DELETE or DDL statement.
    pub(super) fn prepare(&mut self, fragment: &Fragment) -> Result<Prepared> {
        Ok(self.prepare_rows(fragment)?.0)
    }

    /// As `prepare`, with the columns of the result.
    pub(super) fn prepare_rows(&mut self, fragment: &Fragment) -> Result<(Prepared, Vec<Field>)> {
        self.read_records(fragment)?;
        let located = |error| self.locate(error, fragment);
        let statements = parser::parse_many(&fragment.text).map_err(located)?;
        let [(statement, text)] = statements.as_slice() else {
            return Err(located(Error::syntax("one SQL statement is expected")));
        };
        let prepared =
            prepare::prepare_syntax(self.catalog, statement, text, &self.scopes.params())
                .map_err(located);
        self.deferred = prepared.is_err();
        let prepared = prepared?;
        if matches!(
            prepared.kind,
            Kind::Session(_) | Kind::Explain | Kind::Empty
        ) {
            let what = "EXPLAIN or a session command in a function";
            return Err(Error::unsupported(what));
        }
        self.note(prepared.routing(), prepared.writes());
        let variable = |slot: usize| self.scopes.slots.get(slot).map(|slot| slot.of);
        let columns = result_fields(&prepared, statement, &variable);
        Ok((prepared, columns))
    }

    /// An expression of any type.
    pub(super) fn expr(
        &mut self,
        fragment: &Fragment,
        want: Option<DataType>,
    ) -> Result<PreparedExpr> {
        let expr = parse_expression(&fragment.text).map_err(|e| self.locate(e, fragment))?;
        self.expr_of(&expr, fragment, want)
    }

    pub(super) fn expr_of(
        &mut self,
        expr: &ast::Expr,
        fragment: &Fragment,
        want: Option<DataType>,
    ) -> Result<PreparedExpr> {
        self.read_records(fragment)?;
        let prepared = prepare::prepare_expr(self.catalog, expr, &self.scopes.params(), want);
        self.deferred = prepared.is_err();
        let prepared = prepared.map_err(|e| self.locate(e, fragment))?;
        self.note(prepared.routing(), prepared.writes());
        Ok(prepared)
    }

    /// An expression whose value is stored as `want`: by an assignment cast, else through its text.
    pub(super) fn value(&mut self, fragment: &Fragment, want: DataType) -> Result<Value1> {
        match self.expr(fragment, Some(want)) {
            Ok(expr) => Ok(Value1 {
                expr,
                convert: None,
            }),
            Err(error)
                if self.deferred
                    && matches!(
                        error.sqlstate(),
                        sqlstate::DATATYPE_MISMATCH | sqlstate::CANNOT_COERCE
                    ) =>
            {
                let expr = self.expr(fragment, None)?;
                Ok(Value1 {
                    expr,
                    convert: Some(want),
                })
            }
            Err(error) => Err(error),
        }
    }

    /// As [`Self::value`], for a variable whose type has a modifier.
    pub(super) fn fitted_value(
        &mut self,
        fragment: &Fragment,
        want: DataType,
        modifier: Option<u32>,
    ) -> Result<Value1> {
        let parsed = (want == DataType::Interval).then(|| parse_expression(&fragment.text).ok());
        let literal = parsed.flatten();
        let Some(text) = literal.and_then(|expr| spelled_out(&expr, want, modifier)) else {
            return self.value(fragment, want);
        };
        let at = fragment.at;
        self.value(&Fragment { text, at }, want)
    }

    /// Where a value of type `from` goes in `slot`.
    pub(super) fn place(&self, slot: usize, from: DataType) -> Place {
        self.scopes.place(slot, from)
    }

    /// As `error`, with its position moved from the fragment to the body.
    pub(super) fn locate(&self, error: Error, fragment: &Fragment) -> Error {
        let Some(position) = error.position() else {
            return error;
        };
        let before = self
            .def
            .body
            .get(..fragment.at)
            .unwrap_or("")
            .chars()
            .count();
        error.moved(u32::try_from(before).unwrap_or(u32::MAX - position) + position)
    }
}

/// An expression alone, or what may follow SELECT: `count(*) FROM t`.
pub(super) fn parse_expression(text: &str) -> Result<ast::Expr> {
    let error = match parser::parse_expression(text) {
        Ok(expr) => return Ok(expr),
        Err(error) => error,
    };
    match parser::parse_many(&format!("SELECT {text}")) {
        Ok(mut statements) if statements.len() == 1 => {
            let query = statements.pop().and_then(|(parsed, _)| parsed.into_query());
            query.map(ast::Expr::Subquery).ok_or(error)
        }
        Err(refusal) if refusal.sqlstate() == sqlstate::FEATURE_NOT_SUPPORTED => {
            Err(parser::without_position(refusal))
        }
        _ => Err(error),
    }
}

//! Replaces `$1`, `$2` and so on by literals in the syntax tree, never in the SQL text.
//!
//! DataFusion can bind values to a finished plan, but a table function needs its arguments earlier.

use std::ops::ControlFlow;

use anyhow::{Result, bail};
use datafusion::sql::sqlparser::ast::{
    self, Expr, Ident, SelectItem, Value, Visit, VisitMut, VisitorMut,
};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::parser::Parser;
use tokio_postgres::types::Type;

use super::values::interval_with_units;
use crate::error::{SqlError, SqlState};

/// A value counts once for each of its uses.
const BOUND_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Debug)]
pub struct Parameter {
    pub ty: Type,
    /// The value in PostgreSQL's text format.
    pub text: Option<String>,
}

impl Parameter {
    pub fn null(ty: Type) -> Self {
        Self { ty, text: None }
    }

    fn literal(&self) -> Result<Expr> {
        let cast = match self.ty {
            Type::BOOL => "NULL::boolean",
            Type::INT2 => "NULL::smallint",
            Type::INT4 => "NULL::integer",
            Type::INT8 | Type::OID => "NULL::bigint",
            Type::FLOAT4 => "NULL::real",
            Type::FLOAT8 => "NULL::double precision",
            Type::NUMERIC => "NULL::numeric",
            Type::BYTEA => "NULL::bytea",
            Type::DATE => "NULL::date",
            Type::TIME => "NULL::time",
            Type::TIMESTAMP => "NULL::timestamp(6)",
            Type::TIMESTAMPTZ => "NULL::timestamptz(6)",
            Type::INTERVAL => "NULL::interval",
            Type::TEXT
            | Type::VARCHAR
            | Type::BPCHAR
            | Type::NAME
            | Type::UUID
            | Type::JSON
            | Type::JSONB => "NULL::text",
            _ => bail!(SqlError::unsupported(format!(
                "parameters of type {} are not supported",
                self.ty
            ))),
        };
        let mut literal = Parser::new(&PostgreSqlDialect {})
            .try_with_sql(cast)?
            .parse_expr()?;
        if let (Expr::Cast { expr, .. }, Some(text)) = (&mut literal, &self.text) {
            **expr = Expr::value(match text.strip_prefix(r"\x") {
                Some(digits) if self.ty == Type::BYTEA => {
                    Value::HexStringLiteral(digits.to_owned())
                }
                _ if self.ty == Type::INTERVAL => {
                    Value::SingleQuotedString(interval_with_units(text))
                }
                _ => Value::SingleQuotedString(text.clone()),
            });
        }
        Ok(literal)
    }
}

/// 1 for `$1`.
fn number(expr: &Expr) -> Option<usize> {
    let Expr::Value(ast::ValueWithSpan {
        value: Value::Placeholder(name),
        ..
    }) = expr
    else {
        return None;
    };
    let number: u16 = name.strip_prefix('$')?.parse().ok()?;
    (number > 0).then_some(number.into())
}

/// The highest number of a parameter.
fn count(node: &impl Visit) -> usize {
    let mut highest = 0;
    let _ = ast::visit_expressions(node, |expr| {
        highest = highest.max(number(expr).unwrap_or(0));
        ControlFlow::<()>::Continue(())
    });
    highest
}

/// Gives each parameter an entry in `types`. One that is `unknown` takes the type of its cast.
pub fn declare(statement: &ast::Statement, types: &mut Vec<Type>) {
    types.resize(count(statement).max(types.len()), Type::UNKNOWN);
    let _ = ast::visit_expressions(statement, |expr| {
        if let Expr::Cast {
            expr, data_type, ..
        } = expr
            && let Some(number) = number(expr)
            && types[number - 1] == Type::UNKNOWN
        {
            types[number - 1] = cast_type(data_type);
        }
        ControlFlow::<()>::Continue(())
    });
}

fn cast_type(data_type: &ast::DataType) -> Type {
    use ast::DataType as Sql;
    use ast::TimezoneInfo::{Tz, WithTimeZone};
    match data_type {
        Sql::Bool | Sql::Boolean => Type::BOOL,
        Sql::Int2(_) | Sql::SmallInt(_) => Type::INT2,
        Sql::Int4(_) | Sql::Int(_) | Sql::Integer(_) => Type::INT4,
        Sql::Int8(_) | Sql::BigInt(_) => Type::INT8,
        Sql::Float4 | Sql::Real => Type::FLOAT4,
        Sql::Float8 | Sql::Float(_) | Sql::Double(_) | Sql::DoublePrecision => Type::FLOAT8,
        Sql::Numeric(_) | Sql::Decimal(_) => Type::NUMERIC,
        Sql::Bytea => Type::BYTEA,
        Sql::Date => Type::DATE,
        Sql::Time(..) => Type::TIME,
        Sql::Timestamp(_, Tz | WithTimeZone) => Type::TIMESTAMPTZ,
        Sql::Timestamp(..) => Type::TIMESTAMP,
        Sql::Interval { .. } => Type::INTERVAL,
        _ => Type::TEXT,
    }
}

/// A parameter of the type `unknown` stays in place, so that DataFusion can infer its type.
pub fn bind(statement: &ast::Statement, parameters: &[Parameter]) -> Result<ast::Statement> {
    let mut bound = statement.clone();
    match VisitMut::visit(
        &mut bound,
        &mut Binder {
            parameters,
            bytes: 0,
        },
    ) {
        ControlFlow::Continue(()) => Ok(bound),
        ControlFlow::Break(error) => Err(error),
    }
}

struct Binder<'a> {
    parameters: &'a [Parameter],
    bytes: usize,
}

impl Binder<'_> {
    fn replace(&mut self, expr: &mut Expr) -> Result<()> {
        let Some(number) = number(expr) else {
            return Ok(());
        };
        let Some(parameter) = self.parameters.get(number - 1) else {
            bail!(SqlError::new(
                SqlState::UNDEFINED_PARAMETER,
                format!("there is no parameter ${number}")
            ));
        };
        self.bytes += parameter.text.as_ref().map_or(0, String::len);
        if self.bytes > BOUND_BYTES_MAX {
            let message = format!("the uses of parameters exceed {BOUND_BYTES_MAX} bytes");
            bail!(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        if parameter.ty != Type::UNKNOWN {
            *expr = parameter.literal()?;
        }
        Ok(())
    }
}

impl VisitorMut for Binder<'_> {
    type Break = anyhow::Error;

    /// DataFusion names a column after its expression. That name must not depend on the values.
    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<Self::Break> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr) = item
                && count(expr) > 0
            {
                let (expr, alias) = (expr.clone(), Ident::with_quote('"', expr.to_string()));
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        self.replace(expr)
            .map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
}

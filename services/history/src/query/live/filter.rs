//! Translates the filters that mean the same in the kernel as in DataFusion.
//!
//! Floating-point numbers differ in NaN and negative zero, and `numeric` in NaN. DataFusion
//! filters those itself, and the enums.

use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use postgres_protocol::escape::escape_literal;
use tokio_postgres::types::Type;

use super::column::LiveColumn;
use crate::query::Column;

/// Both are well below the kernel's limits.
const DEPTH_MAX: usize = 16;
const LIST_MAX: usize = 10_000;

pub fn to_sql(filter: &Expr, columns: &[LiveColumn]) -> Option<String> {
    translate(filter, columns, DEPTH_MAX)
}

fn translate(filter: &Expr, columns: &[LiveColumn], depth_left: usize) -> Option<String> {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
    let nested = |expr: &Expr| translate(expr, columns, depth_left.checked_sub(1)?);
    let column = |expr: &Expr| {
        let name = &expr.try_as_col()?.name;
        columns.iter().find(|column| column.field.name() == name)
    };
    Some(match filter {
        Expr::Column(_) => column(filter)?.sql.clone(),
        Expr::Not(inner) => format!("NOT ({})", nested(inner)?),
        Expr::IsNull(inner) => format!("{} IS NULL", column(inner)?.sql),
        Expr::IsNotNull(inner) => format!("{} IS NOT NULL", column(inner)?.sql),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            And | Or => format!("({} {op} {})", nested(left)?, nested(right)?),
            Eq | NotEq | Lt | LtEq | Gt | GtEq => {
                let column = column(left)?;
                format!("{} {op} {}", column.sql, literal(right, column)?)
            }
            _ => return None,
        },
        Expr::InList(test) if (1..=LIST_MAX).contains(&test.list.len()) => {
            let column = column(&test.expr)?;
            let items: Option<Vec<_>> =
                test.list.iter().map(|item| literal(item, column)).collect();
            let operator = if test.negated { "NOT IN" } else { "IN" };
            format!("{} {operator} ({})", column.sql, items?.join(", "))
        }
        _ => return None,
    })
}

fn literal(expr: &Expr, column: &LiveColumn) -> Option<String> {
    let value = expr
        .as_literal()
        .filter(|value| value.data_type() == *column.field.data_type())?;
    let text = Column::new(&value.to_array().ok()?).ok()?.text(0).ok()??;
    let is_safe = match column.ty {
        Type::BOOL | Type::INT2 | Type::INT4 | Type::INT8 | Type::BYTEA => true,
        Type::TEXT | Type::VARCHAR => !text.contains('\0'),
        Type::UUID => text
            .parse()
            .is_ok_and(|id: uuid::Uuid| id.to_string() == text),
        // Arrow writes the years before 1 and after 9999 differently.
        Type::DATE | Type::TIMESTAMP | Type::TIMESTAMPTZ => {
            ("0001".."9999-13").contains(&text.as_str())
        }
        _ => false,
    };
    is_safe.then(|| escape_literal(&text))
}

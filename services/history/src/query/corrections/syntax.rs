//! The corrections that need the statement's text, because the plan has lost the difference.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{self, CastKind, DataType, Expr, Statement};

use crate::error::SqlError;

/// They can return the type that marks a value as [not text](crate::query::textual::OPAQUE).
const RETURNING_TEXT: [&str; 2] = ["string_agg", "concat"];

pub fn correct_statement(statement: &mut Statement) -> Result<(), SqlError> {
    let flow = ast::visit_expressions_mut(statement, |expr| {
        match expr {
            Expr::Cast { data_type, .. } if shortens(data_type) => {
                let message = format!("a cast to {data_type} is not supported");
                let hint = "use left() for a text, and date_trunc() for a time";
                return ControlFlow::Break(SqlError::unsupported(message).hint(hint));
            }
            Expr::Function(call)
                if RETURNING_TEXT.contains(&call.name.to_string().to_lowercase().as_str()) =>
            {
                *expr = cast_to_text(expr.clone());
            }
            _ => {}
        }
        ControlFlow::Continue(())
    });
    flow.break_value().map_or(Ok(()), Err)
}

/// DataFusion would ignore the length, and cut the time that the kernel rounds.
fn shortens(to: &DataType) -> bool {
    matches!(
        to,
        DataType::Char(_) | DataType::Varchar(Some(_)) | DataType::Timestamp(Some(..6), _)
    )
}

fn cast_to_text(value: Expr) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(value),
        data_type: DataType::Text,
        format: None,
    }
}

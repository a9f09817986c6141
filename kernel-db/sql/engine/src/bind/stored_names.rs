//! Columns of type `regclass`.
//!
//! A `regclass` value holds an oid and the name that it prints as. The stored name is that of the
//! writer's time and search path, so a reference to a column looks it up again. Comparisons and
//! groups need only the oid. They use the column itself, and therefore its index.

use crate::plan::Expr;
use crate::{DataType, functions};

/// The value of a column or a field, with the name that its relation has now.
pub(super) fn with_current_name(column: Expr, data_type: DataType) -> Expr {
    if data_type.scalar() != DataType::Regclass {
        return column;
    }
    Expr::call(functions::current_name(data_type), vec![column])
}

pub(super) fn has_current_name(expr: &Expr) -> bool {
    matches!(expr, Expr::Function { function, .. } if function.name == functions::CURRENT_NAME)
}

/// The inverse of [`with_current_name`].
pub(super) fn without_current_name(expr: Expr) -> Expr {
    let is_looked_up = has_current_name(&expr);
    match expr {
        Expr::Function { mut args, .. } if is_looked_up => args.remove(0),
        other => other,
    }
}

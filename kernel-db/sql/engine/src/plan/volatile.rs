//! Whether an expression or a query calls a function that is volatile, as PostgreSQL defines it.
//!
//! Such a call runs once for each time that it is written and reached. The planner must not merge,
//! repeat or drop it.

use super::{Expr, Query};
use crate::functions::Volatility;

impl Expr {
    /// True if it, or a subquery in it, calls a volatile function. Unlike [`Expr::is_volatile`], it
    /// trusts the declaration of a user's function.
    pub fn calls_volatile(&self) -> bool {
        let mut found = false;
        self.walk(&mut |node| {
            found |= match node {
                Self::Subquery { query, .. } => query.calls_volatile(),
                other => is_volatile_call(other),
            };
        });
        found
    }
}

impl Query {
    /// True if it, or a query inside it, calls a volatile function or locks rows.
    pub fn calls_volatile(&self) -> bool {
        let mut found = false;
        self.walk(&mut |query| {
            found |= !query.locks.is_empty();
            query.expressions(&mut |expr| expr.walk(&mut |node| found |= is_volatile_call(node)));
        });
        found
    }
}

fn is_volatile_call(expr: &Expr) -> bool {
    match expr {
        Expr::Routine(call) => call.def.options.volatility == Volatility::Volatile,
        Expr::Function { function, .. } => function.volatility == Volatility::Volatile,
        Expr::NextVal(_) | Expr::CurrVal(_) | Expr::Lookup { .. } => true,
        _ => false,
    }
}

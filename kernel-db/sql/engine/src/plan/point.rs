//! Recognizes a query that reads one row by its primary key, and nothing else.

use super::{Access, Expr, Plan, QueryBody, Source};
use crate::catalog::Table;

impl Plan {
    /// True for a query with `LIMIT 1`.
    #[inline]
    pub fn has_limit_of_one(&self) -> bool {
        let Self::Query(query) = self else {
            return false;
        };
        let is_one =
            matches!(&query.limit, Some(super::Expr::Const(limit)) if limit.as_int() == Some(1));
        is_one && !query.with_ties
    }

    /// The table of such a query. None also if a policy applies, or if it calls a stored function.
    pub fn point_table(&self) -> Option<&Table> {
        let Self::Query(query) = self else {
            return None;
        };
        let QueryBody::Select { steps, .. } = &query.body else {
            return None;
        };
        let [step] = &steps[..] else {
            return None;
        };
        let Source::Table {
            table,
            access: Access::Point { .. },
            guard: None,
            ..
        } = &step.source
        else {
            return None;
        };
        let mut reads_more = step.each.is_some() || !query.sets.is_empty();
        query.expressions(&mut |expr| {
            expr.walk(&mut |part| {
                reads_more |= matches!(
                    part,
                    Expr::Subquery { .. }
                        | Expr::Routine(_)
                        | Expr::Lookup { .. }
                        | Expr::NextVal(_)
                        | Expr::CurrVal(_)
                );
            });
        });
        (!reads_more).then_some(table)
    }
}

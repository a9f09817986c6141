//! Whether an expression or a query calls a function that is volatile, as PostgreSQL defines it.
//!
//! Such a call runs once for each time that it is written and reached. The planner must not merge,
//! repeat or drop it.

use super::{Access, Expr, Plan, Query, QueryBody, Source, Step};
use crate::functions::Volatility;
use kernel_sql_types::stream::Effects;

/// Volatile built-in functions whose calls leave no trace.
const WITHOUT_EFFECT: [&str; 3] = ["random", "gen_random_uuid", "clock_timestamp"];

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

    /// True if it, or a subquery in it, locks rows or makes a call that others could notice.
    pub fn has_effects(&self) -> bool {
        let mut found = false;
        self.walk(&mut |node| {
            found |= match node {
                Self::Subquery { query, .. } => query.has_effects(),
                other => is_effect(other),
            };
        });
        found
    }
}

impl Plan {
    pub fn effects(&self) -> Effects {
        let Self::Query(query) = self else {
            return Effects::None;
        };
        if !query.has_effects() {
            return Effects::None;
        }
        if query.has_one_row_at_most() {
            return Effects::AtStart;
        }
        let (mut has_locks, mut may_vary, mut calls) = (false, false, 0);
        query.walk(&mut |query| {
            has_locks |= !query.locks.is_empty();
            query.expressions(&mut |expr| {
                may_vary |= expr.is_volatile();
                calls += count_effects(expr);
            });
        });
        if calls > query.calls_at_start() || has_locks && may_vary {
            Effects::Calls
        } else if has_locks {
            Effects::Locks
        } else {
            Effects::AtStart
        }
    }
}

impl Query {
    /// As [`Expr::has_effects`].
    pub fn has_effects(&self) -> bool {
        let mut found = false;
        self.walk(&mut |query| {
            found |= !query.locks.is_empty();
            query.expressions(&mut |expr| expr.walk(&mut |node| found |= is_effect(node)));
        });
        found
    }

    /// A function in the first place of FROM runs once and to its end.
    fn calls_at_start(&self) -> usize {
        let mut calls = 0;
        if let QueryBody::Select { steps, .. } = &self.body
            && let Some(first) = steps.first()
        {
            first.source_expressions(&mut |expr| calls += count_effects(expr));
        }
        calls
    }

    pub fn has_one_row_at_most(&self) -> bool {
        let QueryBody::Select {
            steps, grouping, ..
        } = &self.body
        else {
            return false;
        };
        let is_point = |step: &Step| {
            matches!(&step.source, Source::Table { access, .. } if matches!(access, Access::Point { .. }))
                && step.each.is_none()
                && !step.kind.keeps_right()
        };
        let has_one_input = match grouping {
            Some(grouping) => grouping.keys.is_empty() && grouping.sets.len() == 1,
            None => steps.iter().all(is_point),
        };
        let has_limit =
            matches!(&self.limit, Some(Expr::Const(limit)) if limit.as_int() == Some(1));
        has_one_input && self.sets.is_empty() || has_limit && !self.with_ties
    }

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

fn is_effect(expr: &Expr) -> bool {
    is_volatile_call(expr)
        && !matches!(expr, Expr::Function { function, .. } if WITHOUT_EFFECT.contains(&function.name))
}

/// Without those in subqueries.
fn count_effects(expr: &Expr) -> usize {
    let mut count = 0;
    expr.walk(&mut |node| count += usize::from(is_effect(node)));
    count
}

//! Replaces an expression by a constant if a constant operand alone decides its value: NULL in a
//! comparison or a strict function, false in AND, true in OR.
//!
//! PostgreSQL's planner does the same. It matters because the other operands are then never
//! evaluated, so they cannot fail or have effects. An expression with a constant part that fails
//! is left as it is: PostgreSQL reports that failure.

use super::{ConflictAction, Expr, Insert, InsertSource, Plan, Query, QueryBody, Source, Step};
use crate::Value;
use crate::exec::eval_pure;

impl Plan {
    /// Folds all expressions. Runs after binding, whose checks must see what was written.
    pub fn fold(&mut self) {
        let (steps, filter, returning) = match self {
            Plan::Query(query) | Plan::Do(query, _) => return query.fold(),
            Plan::With(with) => return with.parts.iter_mut().for_each(|p| p.plan.fold()),
            Plan::Insert(insert) => return insert.fold(),
            Plan::Explain(_) | Plan::Nothing => return,
            Plan::Update(update) => {
                update.assignments.iter_mut().for_each(|a| a.value.fold());
                (&mut update.steps, &mut update.filter, &mut update.returning)
            }
            Plan::Delete(delete) => (&mut delete.steps, &mut delete.filter, &mut delete.returning),
        };
        fold_derived_tables(steps);
        for step in steps {
            step.expressions_mut(&mut Expr::fold);
        }
        let returning = returning.iter_mut().flatten();
        filter.iter_mut().chain(returning).for_each(Expr::fold);
    }
}

impl Insert {
    fn fold(&mut self) {
        match &mut self.source {
            InsertSource::Values(rows) => rows.iter_mut().flatten().for_each(Expr::fold),
            InsertSource::Query { query, .. } => query.fold(),
        }
        if let Some(ConflictAction::Update {
            assignments,
            filter,
        }) = self.conflict.as_mut().map(|conflict| &mut conflict.action)
        {
            assignments.iter_mut().for_each(|a| a.value.fold());
            filter.iter_mut().for_each(Expr::fold);
        }
        self.returning.iter_mut().flatten().for_each(Expr::fold);
    }
}

impl Query {
    fn fold(&mut self) {
        match &mut self.body {
            QueryBody::SetOperation { left, right, .. } => {
                left.fold();
                right.fold();
            }
            QueryBody::Recursive(recursive) => {
                recursive.base.fold();
                recursive.step.fold();
            }
            QueryBody::Select { steps, .. } => fold_derived_tables(steps),
            QueryBody::Values(_) => {}
        }
        self.expressions_mut(&mut Expr::fold);
    }
}

fn fold_derived_tables(steps: &mut [Step]) {
    for step in steps {
        if let Source::Query(query) = &mut step.source {
            query.fold();
        }
    }
}

impl Expr {
    /// Folds this expression and its subqueries.
    pub fn fold(&mut self) {
        if let Expr::Subquery { query, .. } = self {
            query.fold();
        }
        self.children_mut(&mut Expr::fold);
        if let Some(value) = decided(self)
            && !has_failing_constant(self)
        {
            *self = Expr::Const(value);
        }
    }

    /// Whether this condition folds to false or NULL.
    pub(super) fn never_holds(&self) -> bool {
        let mut condition = self.clone();
        condition.fold();
        matches!(constant(&condition), Some(Value::Null | Value::Bool(false)))
    }
}

/// The value of an expression that one of its constant operands decides.
fn decided(expr: &Expr) -> Option<Value> {
    let is_null = |e: &Expr| constant(e) == Some(Value::Null);
    let decisive = match expr {
        Expr::And(_) => Value::Bool(false),
        Expr::Or(_) => Value::Bool(true),
        Expr::Compare { .. } | Expr::Like { .. } => Value::Null,
        Expr::Function { function, .. } if function.strict => Value::Null,
        Expr::Routine(call) if call.def.strict && !call.def.returns.set => Value::Null,
        Expr::In(list) if !list.list.is_empty() => {
            return (is_null(&list.expr) || list.list.iter().all(is_null)).then_some(Value::Null);
        }
        _ => return None,
    };
    // A wholly constant expression is evaluated once, as an operand of the expression around it.
    if is_constant(expr) {
        return None;
    }
    let mut found = false;
    expr.children(&mut |operand| found = found || constant(operand).as_ref() == Some(&decisive));
    found.then_some(decisive)
}

fn is_constant(expr: &Expr) -> bool {
    let mut constant = expr.is_pure();
    if constant {
        expr.walk(&mut |e| constant &= !matches!(e, Expr::Param(_) | Expr::Operand));
    }
    constant
}

/// The value of a constant expression, unless its evaluation fails.
fn constant(expr: &Expr) -> Option<Value> {
    match expr {
        Expr::Const(value) => Some(value.clone()),
        _ if is_constant(expr) => eval_pure(expr, &[]).ok(),
        _ => None,
    }
}

fn has_failing_constant(expr: &Expr) -> bool {
    if is_constant(expr) {
        return constant(expr).is_none();
    }
    let mut fails = false;
    expr.children(&mut |operand| fails = fails || has_failing_constant(operand));
    fails
}

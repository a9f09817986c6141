//! Columns of a subquery or a view that nothing reads become NULL.
//!
//! PostgreSQL does not compute them either, so they cannot fail. A column stays if computing it may
//! have an effect, or if the subquery sorts by it or compares it.

use std::collections::BTreeSet;

use super::{Each, Expr, InsertSource, Plan, Query, QueryBody, SetKind, Source, Step};
use crate::Value;

/// Places of a row.
type Places = BTreeSet<usize>;

impl Plan {
    /// Runs after binding, when all readers of each column are known.
    pub fn skip_unused_columns(&mut self) {
        // The triggers of a view get all of its columns.
        let written = self.rules().map_or(0, |rules| rules.types.len());
        let (steps, readers): (_, Vec<&mut Expr>) = match self {
            Plan::Query(query) | Plan::Do(query, _) => return query.skip_unused_inputs(),
            Plan::With(with) => {
                let parts = with.parts.iter_mut();
                return parts.for_each(|part| part.plan.skip_unused_columns());
            }
            Plan::Insert(insert) => {
                return match &mut insert.source {
                    InsertSource::Values(rows) => rows.iter_mut().flatten().for_each(skip_in),
                    InsertSource::Query { query, .. } => query.skip_unused_inputs(),
                };
            }
            Plan::Explain(_) | Plan::Nothing => return,
            Plan::Update(update) => {
                let values = update.assignments.iter_mut().map(|a| &mut a.value);
                let returned = update.returning.iter_mut().flatten();
                let readers = values.chain(returned).chain(&mut update.filter);
                (&mut update.steps, readers.collect())
            }
            Plan::Delete(delete) => {
                let returned = delete.returning.iter_mut().flatten();
                (
                    &mut delete.steps,
                    returned.chain(&mut delete.filter).collect(),
                )
            }
        };
        let mut read: Places = (0..written).collect();
        let mut note = |e: &mut Expr| {
            skip_in(e);
            e.columns(&mut |place| read.extend([place]));
        };
        readers.into_iter().for_each(&mut note);
        for step in &mut *steps {
            step.expressions_mut(&mut note);
        }
        skip_in_steps(steps, read);
    }
}

impl Query {
    fn skip_unused_inputs(&mut self) {
        self.expressions_mut(&mut skip_in);
        match &mut self.body {
            QueryBody::SetOperation { left, right, .. } => {
                left.skip_unused_inputs();
                right.skip_unused_inputs();
            }
            QueryBody::Recursive(recursive) => {
                recursive.base.skip_unused_inputs();
                recursive.step.skip_unused_inputs();
            }
            QueryBody::Values(_) => {}
            QueryBody::Select { .. } => {
                let read = self.places_read();
                if let QueryBody::Select { steps, .. } = &mut self.body {
                    skip_in_steps(steps, read);
                }
            }
        }
    }

    /// Computes only the result columns in `read`, and those that the query needs itself.
    fn keep_columns(&mut self, mut read: Places) {
        if self.distinct || self.shared.is_some() {
            return;
        }
        read.extend(
            self.sort
                .iter()
                .chain(&self.presorted)
                .map(|key| key.column),
        );
        read.extend(&self.distinct_on);
        match &mut self.body {
            QueryBody::Select { project, .. } => {
                for (place, e) in project.iter_mut().enumerate().take(self.columns.len()) {
                    if !read.contains(&place) && !e.calls_volatile() {
                        *e = Expr::Const(Value::Null);
                    }
                }
                self.skip_unused_aggregates();
            }
            QueryBody::SetOperation {
                left,
                right,
                kind: SetKind::Union,
                all: true,
            } => {
                left.keep_columns(read.clone());
                right.keep_columns(read);
            }
            _ => {}
        }
    }

    /// An aggregate whose result nothing reads keeps its place in the row, and gets no input.
    fn skip_unused_aggregates(&mut self) {
        let mut read = Places::new();
        self.expressions_above(&mut |e| e.columns(&mut |place| read.extend([place])));
        let QueryBody::Select {
            grouping: Some(grouping),
            ..
        } = &mut self.body
        else {
            return;
        };
        for (call, place) in grouping.calls.iter_mut().zip(grouping.keys.len()..) {
            let (mut may_fail, mut is_needed) = (false, read.contains(&place));
            call.expressions_mut(&mut |e| {
                may_fail |= !matches!(e, Expr::Column(_));
                is_needed |= e.calls_volatile();
            });
            if may_fail && !is_needed && !grouping.first_rows {
                call.filter = Some(Expr::Const(Value::Bool(false)));
            }
        }
    }
}

/// `read` has the places that expressions read. The steps may read more of each other.
fn skip_in_steps(steps: &mut [Step], mut read: Places) {
    for step in &*steps {
        if let Source::Query(query) = &step.source {
            query.outer_columns(&mut |place| read.extend([place]));
        }
        if let Some(Each::Joined { step, column, .. }) = &step.each {
            read.insert(steps[*step].offset + column);
        }
    }
    for step in steps {
        let offset = step.offset;
        if let Source::Query(query) = &mut step.source {
            let own = read.range(offset..offset + step.width);
            query.keep_columns(own.map(|place| place - offset).collect());
            query.skip_unused_inputs();
        }
    }
}

fn skip_in(expr: &mut Expr) {
    if let Expr::Subquery { query, .. } = expr {
        query.skip_unused_inputs();
    }
    expr.children_mut(&mut skip_in);
}

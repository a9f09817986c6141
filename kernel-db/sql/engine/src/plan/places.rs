//! Rewrites the readers of a SELECT's row when its FROM is rearranged, before it is planned.

use super::{Expr, Query, QueryBody, Source, Unplanned};

/// What stands for a place of the row. For a place that a subquery reads, that must be a column.
pub(super) type Replacement<'r> = &'r dyn Fn(usize) -> Expr;

/// A SELECT whose access paths are not chosen yet.
#[derive(Clone)]
pub struct Select {
    pub from: Unplanned,
    /// The other clauses. Its only steps are the set-returning functions that follow those of FROM.
    pub query: Query,
}

impl Select {
    /// Calls `f` on each expression over the row of FROM.
    pub(super) fn expressions_mut(&mut self, f: &mut dyn FnMut(&mut Expr)) {
        for step in &mut self.from.steps {
            step.expressions_mut(f);
        }
        self.from.conditions.iter_mut().for_each(&mut *f);
        let QueryBody::Select {
            steps,
            grouping: Some(grouping),
            ..
        } = &mut self.query.body
        else {
            return self.query.expressions_mut(f);
        };
        steps.iter_mut().for_each(|step| step.expressions_mut(f));
        grouping.keys.iter_mut().for_each(&mut *f);
        for call in &mut grouping.calls {
            call.expressions_mut(f);
        }
    }

    pub(super) fn replace_places(&mut self, value: Replacement<'_>) {
        self.expressions_mut(&mut |expr| replace_places(expr, value));
        for step in &mut self.from.steps {
            if let Source::Query(query) = &mut step.source {
                replace_outer_places(query, value);
            }
        }
    }

    /// Gives each step that extends the row of FROM the offset behind the step before it.
    pub(super) fn renumber_steps(&mut self) {
        let QueryBody::Select {
            steps,
            grouping,
            windows,
            ..
        } = &mut self.query.body
        else {
            return;
        };
        let mut offset = 0;
        for step in self.from.steps.iter_mut().chain(steps) {
            step.offset = offset;
            offset += step.width;
        }
        offset += windows.len();
        if grouping.is_none() {
            for step in &mut self.query.sets {
                step.offset = offset;
                offset += step.width;
            }
        }
    }
}

pub(super) fn replace_places(expr: &mut Expr, value: Replacement<'_>) {
    if let Expr::Column(place) = expr {
        *expr = value(*place);
        return;
    }
    if let Expr::Subquery { query, .. } = expr {
        replace_outer_places(query, value);
    }
    expr.children_mut(&mut |child| replace_places(child, value));
}

fn replace_outer_places(query: &mut Query, value: Replacement<'_>) {
    let replace = |place: &mut usize| {
        if let Expr::Column(new) = value(*place) {
            *place = new;
        }
    };
    if let Some(matches) = &mut query.matches {
        replace(&mut matches.place);
    }
    query.map_outer(1, &mut |expr| {
        if let Expr::Outer { column, .. } = expr {
            replace(column);
        }
    });
}

//! Which columns of its tables a query reads: the others are not decoded, and are NULL in its rows.

use std::collections::BTreeSet;

use super::expr::Expr;
use super::{Insert, InsertSource, Plan, Query, QueryBody, Source};

impl Plan {
    pub fn note_wanted(&mut self) {
        match self {
            Plan::Query(query) | Plan::Do(query, _) => query.note_wanted(),
            Plan::Insert(Insert {
                source: InsertSource::Query { query, .. },
                ..
            }) => query.note_wanted(),
            Plan::Update(update) => update.note_wanted(),
            Plan::Delete(delete) => delete.note_wanted(),
            Plan::With(with) => with.parts.iter_mut().for_each(|p| p.plan.note_wanted()),
            _ => {}
        }
    }
}

impl Query {
    /// Notes the columns that are read, here and in all queries inside. Last of all: nothing may read more behind it.
    pub fn note_wanted(&mut self) {
        match &mut self.body {
            QueryBody::SetOperation { left, right, .. } => {
                left.note_wanted();
                right.note_wanted();
            }
            QueryBody::Recursive(recursive) => {
                recursive.base.note_wanted();
                recursive.step.note_wanted();
            }
            QueryBody::Values(_) | QueryBody::Select { .. } => {}
        }
        self.matches = None;
        self.unplanned = None;
        self.expressions_mut(&mut |e| note_in(e));
        let read = self.places_read();
        let QueryBody::Select { steps, windows, .. } = &mut self.body else {
            return;
        };
        for step in &mut *steps {
            let offset = step.offset;
            match &mut step.source {
                Source::Query(query) => query.note_wanted(),
                Source::Table { table, wanted, .. } => {
                    let is_read =
                        |i: usize| read.contains(&(offset + i)) || table.captures_read_of(i);
                    let types = table.types().into_iter().enumerate();
                    *wanted = types.map(|(i, t)| is_read(i).then_some(t)).collect();
                }
                _ => {}
            }
        }
        // Nothing stands behind the last step's columns but results of windows: its rows may end with what is read.
        if let Some(Source::Table { wanted, .. }) = steps.last_mut().map(|step| &mut step.source)
            && windows.is_empty()
            && self.sets.is_empty()
        {
            let last = wanted.iter().rposition(Option::is_some);
            wanted.truncate(last.map_or(0, |last| last + 1));
        }
    }

    /// Places of the row of FROM that anything reads.
    pub(super) fn places_read(&self) -> BTreeSet<usize> {
        let mut read = BTreeSet::new();
        let mut note = |e: &Expr| e.columns(&mut |place| read.extend([place]));
        self.expressions_below(&mut note);
        if let QueryBody::Select { grouping: None, .. } = &self.body {
            self.expressions_above(&mut note);
        }
        if let QueryBody::Select { steps, .. } = &self.body {
            for step in steps {
                if let Source::Query(query) = &step.source {
                    query.outer_columns(&mut |place| read.extend([place]));
                }
            }
        }
        read.extend(self.locks.iter().flat_map(|lock| &lock.key));
        read
    }
}

fn note_in(expr: &mut Expr) {
    if let Expr::Subquery { query, .. } = expr {
        query.note_wanted();
    }
    expr.children_mut(&mut note_in);
}

//! Merges a view or a subquery that only filters and projects into the SELECT that reads it.
//!
//! Its tables take its place in FROM, its conditions come before the reader's, and its select list
//! replaces its columns. Access paths are then chosen as if the reader had named the tables.
//!
//! * Names, privileges and GROUP BY were checked before, against the view. Each table keeps its
//!   reading role and its guard.
//! * Merging shows no function and no failing cast a row that the view leaves out. See
//!   [`Plain::keeps_rows_hidden`].
//! * A view that is not merged still gets the conditions on its columns (`pushdown.rs`).

use std::sync::Arc;

use super::join::Reads;
use super::places::{Select, replace_places};
use super::{Expr, JoinKind, Query, QueryBody, Source, Step, TABLES_MAX, Unplanned};

/// The largest computed column that is merged. Nested views would otherwise add up their depths.
const COLUMN_NODES_MAX: usize = 64;
/// The nodes of all copies of one view's computed columns.
const COPIED_NODES_MAX: usize = 4_096;

/// A view or a subquery that only filters and projects, with the places that it gets in its reader.
struct Plain {
    /// The index of its step in the reader's FROM, and that step's first place.
    at: usize,
    offset: usize,
    from: Unplanned,
    columns: Vec<Expr>,
}

impl Select {
    /// The caller must make sure that no locking clause covers this SELECT: such a clause names
    /// views, and needs privileges on them.
    pub fn merge_subqueries(&mut self) {
        if self.from.steps.iter().any(|step| step.kind.keeps_right()) {
            return;
        }
        for at in (0..self.from.steps.len()).rev() {
            if let Some(plain) = Plain::of(&self.from.steps, at)
                && plain.keeps_rows_hidden(&self.from)
                && plain.can_replace_columns(self)
            {
                plain.merge_into(self);
            }
        }
    }

    /// True if it has an ORDER BY, and its FROM is a single view.
    pub fn sorts_one_view(&self) -> bool {
        let is_view = |source: &Source| matches!(source, Source::Query(own) if own.view.is_some());
        !self.query.sort.is_empty()
            && matches!(&self.from.steps[..], [only] if is_view(&only.source))
    }

    /// True if `merged`, this SELECT after merging, still sorts, and computes a column of the view for
    /// each sorted row. Over the unmerged view, a batch plan computes it only for the rows within LIMIT.
    pub fn sorts_better_than(&self, merged: &Query) -> bool {
        let (
            QueryBody::Select {
                project: written, ..
            },
            QueryBody::Select { project, .. },
        ) = (&self.query.body, &merged.body)
        else {
            return false;
        };
        let is_computed = |at: usize| {
            matches!(written[at], Expr::Column(_))
                && !matches!(project[at], Expr::Column(_))
                && merged.sort.iter().all(|key| key.column != at)
        };
        !merged.sort.is_empty() && (0..project.len()).any(is_computed)
    }
}

impl Plain {
    fn of(steps: &[Step], at: usize) -> Option<Self> {
        let Source::Query(query) = &steps[at].source else {
            return None;
        };
        let QueryBody::Select { project, .. } = &query.body else {
            return None;
        };
        let from = query.plain_from()?;
        let is_open = at == 0 && query.view.is_none() && expands_system_relation(&from);
        if !(fits(&from, steps, at) || is_open && steps.len() + from.steps.len() <= TABLES_MAX) {
            return None;
        }
        let mut is_correlated = false;
        query.outside(1, &mut |_, _| is_correlated = true);
        if is_correlated || query.distinct || query.calls_volatile() {
            return None;
        }
        let offset = steps[at].offset;
        let mut from = Arc::unwrap_or_clone(from);
        let mut columns = project.clone();
        // The steps need no change: a single table reads no place, and several have the offset 0.
        for expr in columns.iter_mut().chain(&mut from.conditions) {
            replace_places(expr, &|place| Expr::Column(offset + place));
        }
        Some(Self {
            at,
            offset,
            from,
            columns,
        })
    }

    /// The value of a place of the reader's row, if that is a column of the view.
    fn column(&self, place: usize) -> Option<&Expr> {
        self.columns.get(place.checked_sub(self.offset)?)
    }

    /// True if each condition of the reader either runs after the view's, or only compares.
    ///
    /// The planner keeps the order of the conditions on one table, except that comparisons come
    /// first. It may run a condition before a join, and compute a hash key before a condition that
    /// has a subquery or a call.
    fn keeps_rows_hidden(&self, reader: &Unplanned) -> bool {
        let is_own = |condition: &Expr| Reads::of(condition, self.offset).is_own();
        let is_one_table = self.from.steps.len() == 1 && self.from.conditions.iter().all(is_own);
        if is_one_table || expands_system_relation(&self.from) {
            return true;
        }
        let value = |place| self.column(place).cloned();
        let mut conditions = reader.conditions.iter().chain(&reader.steps[self.at].on);
        conditions.all(|condition| only_compares(condition, &value))
    }

    /// True if a copy of each computed column can stand wherever the reader names that column.
    fn can_replace_columns(&self, reader: &mut Select) -> bool {
        let mut read = Vec::new();
        // The places that must remain columns.
        let mut fixed = Vec::new();
        reader.expressions_mut(&mut |expr| {
            expr.walk(&mut |node| match node {
                Expr::Column(place) => read.push(*place),
                Expr::Subquery { query, .. } => query.outer_columns(&mut |place| fixed.push(place)),
                _ => {}
            });
        });
        for step in &reader.from.steps {
            if let Source::Query(query) = &step.source {
                query.outer_columns(&mut |place| fixed.push(place));
            }
        }
        // An earlier table can take its keys from a column, but not from an expression.
        for condition in &reader.from.conditions {
            if Reads::of(condition, self.offset).prefix {
                condition.columns(&mut |place| fixed.push(place));
            }
        }
        // An expression over the NULLs of a left join need not be NULL.
        if reader.from.steps[self.at].kind == JoinKind::Left {
            fixed.extend(&read);
        }
        let computed = |place| self.column(place).filter(|e| !matches!(e, Expr::Column(_)));
        if fixed.into_iter().any(|place| computed(place).is_some()) {
            return false;
        }
        read.sort_unstable();
        let mut copied = 0;
        for uses in read.chunk_by(|a, b| a == b) {
            let Some(column) = computed(uses[0]) else {
                continue;
            };
            let mut nodes = 0;
            column.walk(&mut |_| nodes += 1);
            if nodes > COLUMN_NODES_MAX || uses.len() > 1 && Reads::of(column, 0).unrepeatable {
                return false;
            }
            copied += nodes * uses.len();
        }
        copied <= COPIED_NODES_MAX
    }

    fn merge_into(self, reader: &mut Select) {
        let old_end = self.offset + self.columns.len();
        let new_end = self.offset + self.from.types.len();
        reader.replace_places(&|place| match self.column(place) {
            Some(column) => column.clone(),
            None if place < self.offset => Expr::Column(place),
            None => Expr::Column(place - old_end + new_end),
        });
        let Unplanned {
            mut steps,
            mut conditions,
            types,
        } = self.from;
        let from = &mut reader.from;
        let view = from.steps.remove(self.at);
        if view.kind == JoinKind::Left {
            conditions.extend(view.on.into_iter().flat_map(Expr::conjuncts));
            steps[0].kind = JoinKind::Left;
            steps[0].on = Expr::all(conditions);
        } else {
            from.conditions.splice(..0, conditions);
        }
        from.steps.splice(self.at..self.at, steps);
        from.types.splice(self.offset..old_end, types);
        reader.renumber_steps();
    }
}

/// True if the steps of `inner` can take the place of `steps[at]`.
///
/// A view that joins is merged only as the first step. Behind other tables, its own order of joins
/// could give a cross product. One that expands is left for another table to drive (`expansion.rs`).
fn fits(inner: &Unplanned, steps: &[Step], at: usize) -> bool {
    let Some((first, later)) = inner.steps.split_first() else {
        return false;
    };
    let is_chained = |step: &Step| {
        !step.kind.keeps_right() && (steps.len() == 1 || !Reads::of_source(step).prefix)
    };
    matches!(first.source, Source::Table { .. })
        && (at == 0 || later.is_empty())
        && later.iter().all(is_chained)
        && steps.len() + later.len() <= TABLES_MAX
}

/// True for a FROM such as `pg_index, unnest(indkey)` without conditions. Once it is merged, the
/// reader's joins can give the relation its keys.
fn expands_system_relation(from: &Unplanned) -> bool {
    let is_call = |step: &Step| {
        matches!(step.source, Source::Functions { .. }) && step.kind == JoinKind::Inner
    };
    from.conditions.is_empty()
        && matches!(&from.steps[..], [first, calls @ ..]
            if matches!(first.source, Source::System { .. }) && calls.iter().all(is_call))
}

/// True if it passes no value of the row to anything but a comparison. `value` gives the expression
/// that a place stands for, if there is one.
pub(super) fn only_compares(expr: &Expr, value: &dyn Fn(usize) -> Option<Expr>) -> bool {
    match expr {
        Expr::Column(place) => value(*place).is_none_or(|own| only_compares(&own, &|_| None)),
        Expr::Compare { .. }
        | Expr::Distinct { .. }
        | Expr::In(_)
        | Expr::Any(_)
        | Expr::IsNull { .. }
        | Expr::IsBool { .. }
        | Expr::And(_)
        | Expr::Or(_)
        | Expr::Not(_)
        | Expr::Cast {
            explicit: false,
            keeps_slot: true,
            ..
        }
        | Expr::Subquery { once: true, .. } => {
            let mut all = true;
            expr.children(&mut |child| all = all && only_compares(child, value));
            all
        }
        Expr::Like { expr, pattern, .. } => {
            pattern.max_column().is_none() && only_compares(expr, value)
        }
        other => other.max_column().is_none() && !other.is_volatile(),
    }
}

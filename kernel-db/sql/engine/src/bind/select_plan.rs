//! From a bound SELECT to its plan. Grouping, windows and set-returning functions each extend or
//! replace the row as it is written. Then FROM is rearranged, and gets its access paths.

use std::sync::Arc;

use super::aggregate::has_aggregate;
use super::calls::separate_volatile;
use super::from::From;
use super::group::regroup;
use super::grouping_sets::{GROUPING_PLACES, GroupBy};
use super::select::Selected;
use super::set_call::{Places, SET_PLACES, SetCalls, misplaced};
use super::{Aggregates, Binder};
use crate::plan::choose::{self, Order};
use crate::plan::{
    Expr, Grouping, Matches, Query, QueryBody, Select, SortKey, Step, Unplanned, WindowCall,
    common_conditions, join_order, min_max,
};
use kernel_base::error::{Error, Result};

/// A bound SELECT before its access paths are chosen.
pub(super) struct Bound {
    pub from: From,
    pub selected: Selected,
    pub group_by: GroupBy,
    pub having: Option<Expr>,
    pub distinct: bool,
    pub distinct_on: Vec<usize>,
    pub sort: Vec<SortKey>,
}

impl Bound {
    /// The select list with its hidden keys, and HAVING.
    fn results(&mut self) -> Vec<&mut Expr> {
        let project = self.selected.project.iter_mut();
        project.chain(&mut self.having).collect()
    }
}

impl Binder<'_> {
    pub(super) fn plan_select(&mut self, bound: Bound, limited: bool) -> Result<Query> {
        let mut select = self.unplanned_select(bound)?;
        if self.is_under_locks {
            return Ok(self.planned(select, limited));
        }
        let written = (limited && select.sorts_one_view()).then(|| select.clone());
        select.merge_subqueries();
        let merged = self.planned(select, limited);
        Ok(match written {
            Some(written) if written.sorts_better_than(&merged) => self.planned(written, limited),
            _ => merged,
        })
    }

    /// Chooses the order of the joins and the access paths.
    fn planned(&self, mut select: Select, limited: bool) -> Query {
        select.from.conditions = common_conditions(std::mem::take(&mut select.from.conditions));
        join_order::reorder(&mut select);
        let Select { from, mut query } = select;
        if self.locks_rows {
            query.as_written = Some(Arc::new(from.clone()));
        }
        if only_projects(&query) {
            query.matches = Matches::of(&from.steps, &from.conditions, &from.types);
            let is_inner = self.in_view || self.scopes.len() > 1;
            if is_inner && query.sort.is_empty() {
                query.unplanned = Some(Arc::new(from.clone()));
            }
        }
        plan_from(&mut query, from, limited);
        query.late = late_places(&query);
        query
    }

    /// Plans all that follows FROM and WHERE.
    fn unplanned_select(&mut self, mut bound: Bound) -> Result<Select> {
        let level = self.aggregates.last_mut().map(std::mem::take);
        let mut level = level.ok_or_else(|| Error::internal("no query level"))?;
        separate_volatile(&mut level, bound.results());
        let From { steps, conditions } = std::mem::take(&mut bound.from);
        let types = self.row_types()?;
        let has_calls = !level.calls.is_empty() || !level.groupings.is_empty();
        let grouped = has_calls || !bound.group_by.is_empty() || bound.having.is_some();
        let expands_late = expands_late(&bound, &level.set_calls);
        let all_early = !grouped && level.windows.is_empty() && !expands_late;
        let early = early_sets(&mut bound, &mut level, all_early, grouped, types.len())?;
        let mut width = early.last().map_or(types.len(), |s| s.offset + s.width);
        let mut grouping = None;
        if grouped {
            let made = self.grouping(&steps, &mut bound, &mut level)?;
            width = made.keys.len() + made.calls.len() + level.groupings.len();
            grouping = Some(made);
        }
        let mut project = bound.selected.project;
        for expr in project.iter_mut().chain(level.set_calls.arguments()) {
            window_places(expr, width);
        }
        width += level.windows.len();
        let remaining = level.set_calls.remaining();
        let (sets, places) = level.set_calls.take_steps(remaining, width)?;
        project.iter_mut().for_each(|expr| places.apply(expr));
        let body = QueryBody::Select {
            steps: early,
            filter: None,
            grouping,
            windows: level.windows,
            project,
            known: Vec::new(),
        };
        let query = Query {
            distinct: bound.distinct,
            distinct_on: bound.distinct_on,
            sort: bound.sort,
            sets,
            expands_late,
            ..Query::new(body, bound.selected.columns)
        };
        let from = Unplanned {
            steps,
            conditions,
            types,
        };
        Ok(Select { from, query })
    }

    /// Plans the grouping, and rewrites what stands above it to read the group's row.
    fn grouping(
        &mut self,
        steps: &[Step],
        bound: &mut Bound,
        level: &mut Aggregates,
    ) -> Result<Grouping> {
        let mut group_by = std::mem::take(&mut bound.group_by);
        let dependent = self.dependent_columns(steps, &group_by.common_keys())?;
        let mut having = bound.having.take();
        let mut all: Vec<&mut Expr> = bound.selected.project.iter_mut().collect();
        all.extend(having.iter_mut().chain(&mut level.defined));
        all.extend(level.set_calls.arguments());
        for window in &mut level.windows {
            window.row_expressions(&mut |e| all.push(e));
        }
        let written = group_by.keys.len();
        let name = |place| self.column_name(place);
        regroup(&mut all, &mut group_by.keys, &dependent, name)?;
        let first = group_by.keys.len() + level.calls.len();
        let masks = (GROUPING_PLACES..).zip(first..).take(level.groupings.len());
        let places = Places(masks.collect());
        all.into_iter().for_each(|expr| places.apply(expr));
        for (entry, key) in group_by.fixed_entries() {
            bound.selected.project[entry] = Expr::Column(key);
        }
        Ok(Grouping {
            sets: group_by.planned_sets(written, &level.groupings)?,
            keys: group_by.keys,
            calls: std::mem::take(&mut level.calls),
            having,
            first_rows: false,
        })
    }

    fn column_name(&self, place: usize) -> String {
        let tables = self.scopes.last().map_or(&[][..], |s| s.tables.as_slice());
        let found = tables
            .iter()
            .find(|t| (t.offset..t.offset + t.columns.len()).contains(&place));
        found.map_or_else(String::new, |t| {
            format!("{}.{}", t.alias, t.columns[place - t.offset].0)
        })
    }
}

/// True if the query has no grouping, window or set-returning function. FROM is not a part of it yet.
fn only_projects(query: &Query) -> bool {
    query.sets.is_empty()
        && matches!(&query.body, QueryBody::Select { steps, grouping: None, windows, .. }
            if steps.is_empty() && windows.is_empty())
}

/// Chooses access paths, and puts the steps of `from` before those of the query. ORDER BY and LIMIT
/// count only in a query that has neither grouping nor windows.
fn plan_from(query: &mut Query, mut from: Unplanned, limited: bool) {
    let QueryBody::Select {
        steps,
        filter,
        grouping,
        windows,
        project,
        known,
    } = &mut query.body
    else {
        return;
    };
    let plain = grouping.is_none() && windows.is_empty();
    let planned = if let Some(all) = grouping
        && all.keys.is_empty()
        && all.sets.len() == 1
        && let Some((scans, planned)) =
            min_max::plan(&from.steps, &from.conditions, &all.calls, &from.types)
    {
        all.first_rows = true;
        from.steps = scans;
        planned
    } else {
        let order = wanted_order(&query.sort, project).filter(|_| plain);
        let limited = limited && plain;
        choose::plan(
            &mut from.steps,
            from.conditions,
            order.as_ref(),
            limited,
            &from.types,
        )
    };
    steps.splice(..0, from.steps);
    *filter = planned.filter;
    *known = planned.known;
    if planned.sorted && plain {
        query.presorted = std::mem::take(&mut query.sort);
    }
}

/// Steps for the set-returning functions that run as a part of FROM: `all`, or those that keys of
/// GROUP BY and of windows read.
fn early_sets(
    bound: &mut Bound,
    level: &mut Aggregates,
    all: bool,
    grouped: bool,
    offset: usize,
) -> Result<Vec<Step>> {
    let calls = &mut level.set_calls;
    let of_keys = bound.group_by.keys.iter();
    let mut wanted: Vec<usize> = of_keys.flat_map(|key| calls.read_by(key)).collect();
    for window in &level.windows {
        let mut read = Vec::new();
        window.expressions(&mut |e| read.extend(calls.read_by(e)));
        let in_args = window.args.iter().any(|arg| !calls.read_by(arg).is_empty());
        if in_args || grouped && read.iter().any(|call| !wanted.contains(call)) {
            return Err(misplaced());
        }
        wanted.extend(read);
    }
    if all {
        wanted = calls.remaining();
    }
    let (steps, places) = calls.take_steps(wanted, offset)?;
    let mut too_early = false;
    for step in &steps {
        step.expressions(&mut |arg| {
            too_early |= has_aggregate(arg);
            arg.walk(&mut |e| too_early |= matches!(e, Expr::Window(_)));
            too_early |= arg.max_column() >= Some(SET_PLACES);
        });
    }
    if too_early {
        return Err(misplaced());
    }
    let keys = bound.group_by.keys.iter_mut();
    let readers = keys.chain(level.groupings.iter_mut().flatten());
    let readers = readers.chain(&mut bound.selected.project);
    readers.for_each(|expr| places.apply(expr));
    let place = |window: &mut WindowCall| window.expressions_mut(&mut |e| places.apply(e));
    level.windows.iter_mut().for_each(place);
    Ok(steps)
}

/// Whether the set-returning functions run after DISTINCT ON. PostgreSQL postpones them past
/// ORDER BY unless the rows are sorted, grouped or made distinct by a result.
fn expands_late(bound: &Bound, calls: &SetCalls) -> bool {
    let sorted = bound.sort.iter().map(|key| &key.column);
    let keys = sorted.chain(&bound.distinct_on);
    let keys = keys.map(|place| &bound.selected.project[*place]);
    let mut keys = keys.chain(&bound.group_by.keys);
    !(calls.is_empty() || bound.distinct_on.is_empty() || bound.sort.is_empty())
        && keys.all(|key| calls.read_by(key).is_empty())
}

/// Results of window calls become places behind the row of `width` places.
fn window_places(expr: &mut Expr, width: usize) {
    match expr {
        Expr::Window(i) => *expr = Expr::Column(width + *i),
        other => other.children_mut(&mut |e| window_places(e, width)),
    }
}

/// Columns that are computed after sorting: volatile ones that nothing is sorted by, and those
/// that read a postponed set-returning function.
fn late_places(query: &Query) -> Vec<usize> {
    let QueryBody::Select { project, .. } = &query.body else {
        return Vec::new();
    };
    let postponed = query.sets.first().filter(|_| query.expands_late);
    let sets_from = postponed.map(|step| step.offset);
    if (query.sort.is_empty() || query.distinct) && sets_from.is_none() {
        return Vec::new();
    }
    let is_late = |e: &Expr| e.is_volatile() || sets_from.is_some() && e.max_column() >= sets_from;
    let sorted = |place: &usize| query.sort.iter().any(|key| key.column == *place);
    let places = (0..project.len()).filter(|place| is_late(&project[*place]));
    places
        .filter(|place| !sorted(place) && !query.distinct_on.contains(place))
        .collect()
}

/// The order as places of the row, if an index could give it. None if there is no ORDER BY.
fn wanted_order(sort: &[SortKey], project: &[Expr]) -> Option<Order> {
    if sort.is_empty() {
        return None;
    }
    let place = |key: &SortKey| match project[key.column] {
        Expr::Column(place) if key.nulls_first == key.desc => Some((place, key.desc)),
        _ => None,
    };
    sort.iter().map(place).collect()
}

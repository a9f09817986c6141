//! From a bound SELECT to its plan: access paths, then grouping, windows and set-returning
//! functions, each of which extends or replaces the row.

use super::aggregate::has_aggregate;
use super::calls::separate_volatile;
use super::from::From;
use super::group::regroup;
use super::grouping_sets::{GROUPING_PLACES, GroupBy};
use super::select::Selected;
use super::set_call::{Places, SET_PLACES, SetCalls, misplaced};
use super::{Aggregates, Binder};
use crate::DataType;
use crate::plan::choose::{self, Order, Planned};
use crate::plan::{
    Expr, Grouping, Matches, Query, QueryBody, SortKey, Step, Unplanned, WindowCall,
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
    pub(super) fn plan_select(&mut self, mut bound: Bound, limited: bool) -> Result<Query> {
        let level = self.aggregates.last_mut().map(std::mem::take);
        let mut level = level.ok_or_else(|| Error::internal("no query level"))?;
        separate_volatile(&mut level, bound.results());
        let types = self.ordered_joins(&mut bound, &mut level)?;
        let has_calls = !level.calls.is_empty() || !level.groupings.is_empty();
        let grouped = has_calls || !bound.group_by.is_empty() || bound.having.is_some();
        let plain = !grouped && level.windows.is_empty();
        let expands_late = expands_late(&bound, &level.set_calls);
        let From { steps, conditions } = &bound.from;
        let matches = (plain && level.set_calls.is_empty())
            .then(|| Matches::of(steps, conditions, &types))
            .flatten();
        let is_view = self.in_view && self.scopes.len() == 1;
        let mergeable = is_view && plain && level.set_calls.is_empty() && bound.sort.is_empty();
        let as_written = self.locks_rows.then(|| unplanned(&bound.from, &types));
        let unplanned = mergeable.then(|| unplanned(&bound.from, &types));
        let ends = (grouped && bound.group_by.is_empty())
            .then(|| min_max::plan(steps, conditions, &level.calls, &types))
            .flatten();
        let first_rows = ends.is_some();
        let (mut steps, planned) = match ends {
            Some(ends) => ends,
            None => plan_from(&mut bound, plain, limited, &types),
        };
        let all_early = plain && !expands_late;
        let early = early_sets(&mut bound, &mut level, all_early, grouped, types.len())?;
        let mut width = early.last().map_or(types.len(), |s| s.offset + s.width);
        steps.extend(early);
        let mut grouping = None;
        if grouped {
            let made = self.grouping(&steps, &mut bound, &mut level, first_rows)?;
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
        let (sort, presorted) = match planned.sorted && plain {
            true => (Vec::new(), bound.sort),
            false => (bound.sort, Vec::new()),
        };
        let late_from = expands_late.then_some(width);
        let (distinct, distinct_on) = (bound.distinct, bound.distinct_on);
        let late = late_places(&project, &sort, distinct, &distinct_on, late_from);
        let body = QueryBody::Select {
            steps,
            filter: planned.filter,
            grouping,
            windows: level.windows,
            project,
            known: planned.known,
        };
        Ok(Query {
            distinct,
            distinct_on,
            sort,
            presorted,
            late,
            sets,
            expands_late,
            matches,
            unplanned,
            as_written,
            ..Query::new(body, bound.selected.columns)
        })
    }

    /// Chooses the order of the joins, and returns the types of the row of FROM in that order.
    fn ordered_joins(
        &mut self,
        bound: &mut Bound,
        level: &mut Aggregates,
    ) -> Result<Vec<DataType>> {
        let written = self.row_types()?;
        let From { steps, conditions } = &mut bound.from;
        *conditions = common_conditions(std::mem::take(conditions));
        let Some(moves) = join_order::reorder(steps, conditions) else {
            return Ok(written);
        };
        let mut apply = |expr: &mut Expr| moves.apply(expr);
        let keys = bound.group_by.keys.iter_mut().chain(&mut bound.having);
        keys.chain(&mut bound.selected.project).for_each(&mut apply);
        let arguments = level
            .groupings
            .iter_mut()
            .flatten()
            .chain(&mut level.defined);
        arguments
            .chain(level.set_calls.arguments())
            .for_each(&mut apply);
        level
            .calls
            .iter_mut()
            .for_each(|call| call.expressions_mut(&mut apply));
        level
            .windows
            .iter_mut()
            .for_each(|call| call.expressions_mut(&mut apply));
        for table in &mut self.scope()?.tables {
            table.offset = moves.place(table.offset);
        }
        let mut types = written.clone();
        for (place, data_type) in written.into_iter().enumerate() {
            types[moves.place(place)] = data_type;
        }
        Ok(types)
    }

    /// Plans the grouping, and rewrites what stands above it to read the group's row.
    fn grouping(
        &mut self,
        steps: &[Step],
        bound: &mut Bound,
        level: &mut Aggregates,
        first_rows: bool,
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
            first_rows,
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

/// Chooses access paths. ORDER BY and LIMIT count only in a `plain` query, which has neither
/// grouping nor windows.
fn plan_from(
    bound: &mut Bound,
    plain: bool,
    limited: bool,
    types: &[DataType],
) -> (Vec<Step>, Planned) {
    let From {
        mut steps,
        conditions,
    } = std::mem::take(&mut bound.from);
    let order = wanted_order(&bound.sort, &bound.selected.project).filter(|_| plain);
    let limited = limited && plain;
    let planned = choose::plan(&mut steps, conditions, order.as_ref(), limited, types);
    (steps, planned)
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
/// that read a postponed set-returning function, whose places begin at `sets_from`.
fn late_places(
    project: &[Expr],
    sort: &[SortKey],
    distinct: bool,
    distinct_on: &[usize],
    sets_from: Option<usize>,
) -> Vec<usize> {
    if (sort.is_empty() || distinct) && sets_from.is_none() {
        return Vec::new();
    }
    let is_late = |e: &Expr| e.is_volatile() || sets_from.is_some() && e.max_column() >= sets_from;
    let sorted = |place: &usize| sort.iter().any(|key| key.column == *place);
    let places = (0..project.len()).filter(|place| is_late(&project[*place]));
    places
        .filter(|place| !sorted(place) && !distinct_on.contains(place))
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

/// A view's FROM and WHERE before planning, which a query that uses the view can merge with its own.
fn unplanned(from: &From, types: &[DataType]) -> std::sync::Arc<Unplanned> {
    std::sync::Arc::new(Unplanned {
        steps: from.steps.clone(),
        conditions: from.conditions.clone(),
        types: types.to_vec(),
    })
}

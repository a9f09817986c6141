//! The aggregate and window calls of one query level.
//!
//! Equal calls get one position while the level is bound, so that ORDER BY and DISTINCT ON find
//! their expressions in the select list. Afterwards, each further use of a call with a volatile
//! argument gets a copy: `sum(random()) = sum(random())` runs two aggregates.

use std::collections::HashMap;
use std::hash::Hash;

use super::Aggregates;
use super::aggregate::AGGREGATE_PLACES;
use crate::plan::{AggregateCall, Expr};

/// The position of each distinct call in the level's list.
pub(super) struct Positions<Call>(HashMap<Call, usize>);

impl<Call> Default for Positions<Call> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<Call: Clone + Eq + Hash> Positions<Call> {
    /// Adds `call` to `calls` unless an equal one is there, and returns its position.
    pub fn add(&mut self, calls: &mut Vec<Call>, call: Call) -> usize {
        *self.0.entry(call).or_insert_with_key(|call| {
            calls.push(call.clone());
            calls.len() - 1
        })
    }
}

/// Gives out each volatile call once, and then copies of it.
struct Copies<'l, Call> {
    calls: &'l mut Vec<Call>,
    /// For each volatile call, whether an expression reads it already.
    is_taken: HashMap<usize, bool>,
}

impl<'l, Call: Clone> Copies<'l, Call> {
    /// None if no call is volatile.
    fn of(calls: &'l mut Vec<Call>, is_volatile: impl Fn(&Call) -> bool) -> Option<Self> {
        let volatile = (0..calls.len()).filter(|position| is_volatile(&calls[*position]));
        let is_taken: HashMap<_, _> = volatile.map(|position| (position, false)).collect();
        (!is_taken.is_empty()).then_some(Self { calls, is_taken })
    }

    fn take(&mut self, position: usize) -> usize {
        let is_taken = self.is_taken.get_mut(&position);
        if !is_taken.is_some_and(|is_taken| std::mem::replace(is_taken, true)) {
            return position;
        }
        self.calls.push(self.calls[position].clone());
        self.calls.len() - 1
    }
}

/// Gives each use of a volatile call in `results`, the select list and HAVING, a call of its own.
pub(super) fn separate_volatile<'e>(level: &'e mut Aggregates, mut results: Vec<&'e mut Expr>) {
    results.extend(level.set_calls.arguments());
    let is_volatile = |expr: &Expr| {
        let mut found = expr.calls_volatile();
        expr.walk(&mut |node| {
            found |= matches!(node, Expr::Aggregate(at) if has_volatile_input(&level.calls[*at]));
        });
        found
    };
    let windows = Copies::of(&mut level.windows, |call| {
        (call.args.iter().chain(&call.filter)).any(is_volatile)
    });
    if let Some(mut copies) = windows {
        for expr in &mut results {
            separate_windows(expr, &mut copies);
        }
    }
    let Some(mut copies) = Copies::of(&mut level.calls, has_volatile_input) else {
        return;
    };
    // As in PostgreSQL, a window's keys are entries of the select list, and run no call again.
    for call in &mut level.windows {
        results.extend(call.args.iter_mut().chain(&mut call.filter));
    }
    for expr in results {
        separate_aggregates(expr, &mut copies);
    }
}

fn has_volatile_input(call: &AggregateCall) -> bool {
    let keys = call.order.iter().map(|(key, ..)| key);
    (call.args.iter().chain(&call.filter).chain(keys)).any(Expr::calls_volatile)
}

fn separate_windows<Call: Clone>(expr: &mut Expr, copies: &mut Copies<'_, Call>) {
    if let Expr::Window(position) = expr {
        *position = copies.take(*position);
    }
    expr.children_mut(&mut |child| separate_windows(child, copies));
}

fn separate_aggregates<Call: Clone>(expr: &mut Expr, copies: &mut Copies<'_, Call>) {
    match expr {
        Expr::Aggregate(position) => *position = copies.take(*position),
        Expr::Subquery { query, .. } => {
            // The planned subquery may hold a reference more than once.
            let mut taken = HashMap::new();
            query.map_outer(1, &mut |outer| {
                if let Expr::Outer { column, .. } = outer
                    && let Some(position) = column.checked_sub(AGGREGATE_PLACES)
                {
                    let copy = taken.entry(position);
                    *column = AGGREGATE_PLACES + *copy.or_insert_with(|| copies.take(position));
                }
            });
        }
        _ => {}
    }
    expr.children_mut(&mut |child| separate_aggregates(child, copies));
}

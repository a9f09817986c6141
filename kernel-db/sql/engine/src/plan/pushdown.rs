//! Moves conditions on a view that is not merged (`merge.rs`) into the view's query, where they can
//! select a key and a partition.
//!
//! The query is planned again with the added conditions. They also stay where they were, so the
//! result does not depend on which of them are moved.

use std::collections::HashSet;
use std::sync::Arc;

use super::choose;
use super::expr::{CompareOp, Expr};
use super::join::Reads;
use super::merge::only_compares;
use super::{Query, QueryBody, Source, Step};
use crate::DataType;

/// The FROM and WHERE of a SELECT before planning.
#[derive(Clone)]
pub struct Unplanned {
    pub steps: Vec<Step>,
    pub conditions: Vec<Expr>,
    pub types: Vec<DataType>,
}

/// It repeats the planned query, so printing it would double the text with each nested view.
impl std::fmt::Debug for Unplanned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Unplanned")
    }
}

/// The planned query decides whether two queries are equal.
impl PartialEq for Unplanned {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// `step.on` holds the step's conditions. `known` are the places with a known value. `links`
/// pair places of the step with equal places of the prefix, for whose rows the query is to run.
#[allow(clippy::mutable_key_type, reason = "a hash reads no compiled function")]
pub(super) fn push_conditions(step: &mut Step, known: &[(usize, Expr)], links: &[(usize, usize)]) {
    let Source::Query(query) = &mut step.source else {
        return;
    };
    let Some(unplanned) = unplanned_of(query).filter(|_| !step.kind.keeps_right()) else {
        return;
    };
    // Any other condition could meet a row before the view leaves it out, and show its values.
    let is_own = |condition: &Expr| Reads::of(condition, 0).is_own();
    let takes_any = query.view.is_none()
        || (unplanned.steps.len() == 1 && unplanned.conditions.iter().all(is_own));
    let QueryBody::Select {
        steps,
        filter,
        project,
        known: inner_known,
        ..
    } = &mut query.body
    else {
        return;
    };
    let own = step.offset..step.offset + step.width;
    let equalities = known.iter().filter(|(place, _)| own.contains(place));
    let equalities = equalities.map(|(place, value)| Expr::Compare {
        op: CompareOp::Eq,
        left: Box::new(Expr::Column(*place)),
        right: Box::new(value.clone()),
    });
    let written = step.on.clone().map(Expr::conjuncts).unwrap_or_default();
    let (mut pushed, mut seen) = (Vec::new(), HashSet::new());
    for mut condition in written.into_iter().chain(equalities) {
        let reads = Reads::of(&condition, own.start);
        if !reads.own || reads.prefix || reads.unrepeatable {
            continue;
        }
        // A computed column would be computed twice, and nested views would multiply that.
        let mut is_plain = true;
        condition.columns(&mut |place| {
            is_plain &= matches!(project.get(place - own.start), Some(Expr::Column(_)));
        });
        if is_plain && (takes_any || only_compares(&condition, &|_| None)) {
            move_inside(&mut condition, own.start, project);
            if seen.insert(condition.clone()) {
                pushed.push(condition);
            }
        }
    }
    // A known value is the better condition, because it also gives the partition.
    for &(place, column) in links
        .iter()
        .filter(|own| known.iter().all(|(at, _)| *at != own.0))
    {
        pushed.push(Expr::Compare {
            op: CompareOp::Eq,
            left: Box::new(project[place - own.start].clone()),
            right: Box::new(Expr::Outer { depth: 1, column }),
        });
    }
    if pushed.is_empty() {
        return;
    }
    let mut inner = Arc::unwrap_or_clone(unplanned);
    inner.conditions.extend(pushed);
    let planned = choose::plan(
        &mut inner.steps,
        inner.conditions,
        None,
        false,
        &inner.types,
    );
    (*steps, *filter, *inner_known) = (inner.steps, planned.filter, planned.known);
}

/// Some if the query is a view that takes conditions.
pub(super) fn unplanned_of(query: &Query) -> Option<Arc<Unplanned>> {
    let is_view = query.view.is_some() || query.table_key.is_some();
    query.plain_from().filter(|_| is_view)
}

impl Query {
    /// Some if a condition on the query's result may be applied to the rows of its FROM.
    pub(super) fn plain_from(&self) -> Option<Arc<Unplanned>> {
        let is_whole = self.limit.is_none() && self.offset.is_none() && self.distinct_on.is_empty();
        let is_plain = self.sort.is_empty() && self.locks.is_empty() && self.shared.is_none();
        self.unplanned.clone().filter(|_| is_whole && is_plain)
    }
}

/// Rewrites an expression over the enclosing row into one over the row of the query's FROM.
fn move_inside(expr: &mut Expr, offset: usize, project: &[Expr]) {
    match expr {
        Expr::Column(place) => *expr = project[*place - offset].clone(),
        Expr::Outer { depth, .. } => *depth += 1,
        other => other.children_mut(&mut |e| move_inside(e, offset, project)),
    }
}

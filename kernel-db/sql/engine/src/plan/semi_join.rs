//! Key values that come from another relation: from the subquery of an EXISTS, or from a later step
//! of an inner join. They replace a scan of the table by lookups.

use super::access::Access;
use super::candidates::Candidate;
use super::choose::{self, compatible};
use super::expr::{CompareOp, Expr, SubqueryKind};
use super::join::{Reads, equality_sides, is_repeatable};
use super::{Each, JoinKind, Query, QueryBody, Source, Step};
use crate::DataType;
use crate::prepare::Column;

/// For a subquery whose only reference to the outer row is `column = outer column`: the values of
/// the outer column for which it has rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Matches {
    /// The outer column's place.
    pub(super) place: usize,
    values: Query,
}

impl Matches {
    /// `steps` are not planned yet. None unless the values can be found without a full scan.
    pub fn of(steps: &[Step], conditions: &[Expr], types: &[DataType]) -> Option<Box<Self>> {
        let (at, inner, place) = conditions.iter().enumerate().find_map(|(at, condition)| {
            let mut sides = equality_sides(condition).into_iter();
            sides.find_map(|sides| match sides {
                (Expr::Column(inner), Expr::Outer { depth: 1, column }) => {
                    Some((at, *inner, *column))
                }
                _ => None,
            })
        })?;
        // A copy of nested queries would double the plan with each level.
        if conditions.iter().any(Expr::has_subquery) || !steps.iter().all(is_flat) {
            return None;
        }
        let (mut steps, mut conditions) = (steps.to_vec(), conditions.to_vec());
        conditions.remove(at);
        let planned = choose::plan(&mut steps, conditions, None, false, types);
        if let Source::Table { access, .. } = &steps.first()?.source
            && !access.has_equality()
        {
            return None;
        }
        let body = QueryBody::Select {
            steps,
            filter: planned.filter,
            grouping: None,
            windows: Vec::new(),
            project: vec![Expr::Column(inner)],
            known: planned.known,
        };
        let (name, data_type) = (String::new(), types[inner]);
        let values = Query::new(body, vec![Column { name, data_type }]);
        let mut alone = is_repeatable(&values);
        values.outside(1, &mut |_, _| alone = false);
        alone.then(|| Box::new(Self { place, values }))
    }
}

fn is_flat(step: &Step) -> bool {
    let mut flat = step.early.iter().all(|e| !e.has_subquery());
    step.expressions(&mut |e| flat &= !e.has_subquery());
    if let Source::Query(query) = &step.source {
        let mut queries = 0;
        query.walk(&mut |_| queries += 1);
        flat &= queries == 1;
    }
    flat
}

/// Reads each `EXISTS (... WHERE x = own column)` as `own column IN (SELECT x ...)`.
pub(super) fn of_exists(step: &Step, conditions: &[Expr]) -> Vec<Candidate> {
    let candidate = |(at, condition): (usize, &Expr)| {
        let Expr::Subquery {
            kind: SubqueryKind::Exists,
            query,
            ..
        } = condition
        else {
            return None;
        };
        let whole = query.limit.is_none() && query.offset.is_none() && query.locks.is_empty();
        let matches = query.matches.as_ref().filter(|_| whole)?;
        let values = Expr::subquery(SubqueryKind::Rows, matches.values.clone());
        Some(Candidate {
            column: matches.place.checked_sub(step.offset)?,
            op: CompareOp::Eq,
            value: Expr::Column(step.offset),
            condition: Some(at),
            each: Some(Each::Rows(values)),
        })
    };
    conditions
        .iter()
        .enumerate()
        .filter_map(candidate)
        .collect()
}

/// Columns of the first step that equal a column of a later step with few rows: a subquery, a
/// function, or a table with conditions of its own. `steps` are not planned yet.
pub(super) fn of_joins(
    steps: &[Step],
    known: &[(usize, Expr)],
    types: &[DataType],
) -> Vec<Candidate> {
    let mut found = Vec::new();
    if steps.iter().any(|step| step.kind.keeps_right()) {
        return found;
    }
    for (index, step) in steps.iter().enumerate().skip(1) {
        let conditions = match (&step.on, step.kind) {
            (Some(Expr::And(list)), JoinKind::Inner) => list.as_slice(),
            (Some(one), JoinKind::Inner) => std::slice::from_ref(one),
            _ => continue,
        };
        let own = step.offset..step.offset + step.width;
        let restricted = !matches!(step.source, Source::Table { .. })
            || known.iter().any(|(place, _)| own.contains(place))
            || conditions
                .iter()
                .any(|c| Reads::of(c, step.offset).is_own());
        if !restricted || Reads::of_source(step).prefix {
            continue;
        }
        for sides in conditions.iter().flat_map(equality_sides) {
            let (first, tid_key) = match (sides.0, sides.0.ctid_key()) {
                (Expr::Column(first), _) => (*first, None),
                (_, Some(key)) => (key[0].0, Some(key[0].1)),
                _ => continue,
            };
            if let Expr::Column(later) = sides.1
                && first < steps[0].width
                && own.contains(later)
                && (tid_key.is_some() || compatible(types[first], types[*later]))
            {
                found.push(Candidate {
                    column: first,
                    op: CompareOp::Eq,
                    value: Expr::Column(0),
                    condition: None,
                    each: Some(Each::Joined {
                        step: index,
                        column: later - step.offset,
                        scan: Box::new(Access::full()),
                        tid_key,
                    }),
                });
            }
        }
    }
    found
}

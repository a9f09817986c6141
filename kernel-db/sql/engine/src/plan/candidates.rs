//! Conditions that a key can serve: `column = value`, bounds, and lists of values.

use super::expr::{CompareOp, Expr, InList, SubqueryKind};
use super::join::{Reads, is_repeatable};
use super::{Each, JoinKind, Step};

/// An equality or range condition on one own column of a step.
#[derive(Clone)]
pub(super) struct Candidate {
    pub(super) column: usize,
    pub(super) op: CompareOp,
    pub(super) value: Expr,
    /// Position among the step's conditions; none if it only follows from others.
    pub(super) condition: Option<usize>,
    /// `value` is each of these, one after another.
    pub(super) each: Option<Each>,
}

impl Candidate {
    /// The index of the later step that its values come from.
    pub(super) fn joined_step(&self) -> Option<usize> {
        match &self.each {
            Some(Each::Joined { step, .. }) => Some(*step),
            _ => None,
        }
    }

    /// What its values depend on. `offset` is the step's first place.
    pub(super) fn reads(&self, offset: usize) -> Reads {
        let mut reads = Reads::default();
        match &self.each {
            None => reads.add(&self.value, offset),
            Some(each) => each.expressions(&mut |e| reads.add(e, offset)),
        }
        reads
    }
}

/// The column of `column IN (...)` or `column = ANY (array)`, and the values.
pub(super) fn list_condition(condition: &Expr) -> Option<(usize, Each)> {
    let (side, each) = match condition {
        Expr::In(list) if !list.negated => (&list.expr, Each::List(list.list.clone())),
        Expr::Any(any) if any.op == CompareOp::Eq && !any.all => {
            (&any.expr, Each::Elements(any.array.clone()))
        }
        _ => return None,
    };
    match side {
        Expr::Column(c) => Some((*c, each)),
        // Integers of other widths are fitted to the column's when the key is made.
        Expr::Cast {
            expr,
            keeps_slot: true,
            ..
        } => match expr.as_ref() {
            Expr::Column(c) => Some((*c, each)),
            _ => None,
        },
        _ => None,
    }
}

pub(super) fn candidates(
    step: &Step,
    conditions: &[Expr],
    known: &[(usize, Expr)],
) -> Vec<Candidate> {
    let own = step.offset..step.offset + step.width;
    let mut found = Vec::new();
    for (i, condition) in conditions.iter().enumerate() {
        if let Some((place, each)) = list_condition(condition).filter(|(c, _)| own.contains(c)) {
            let mut fine = true;
            each.expressions(&mut |e| fine &= reads_prefix_only(e, step.offset));
            if fine {
                found.push(Candidate {
                    column: place - step.offset,
                    op: CompareOp::Eq,
                    value: Expr::Column(step.offset),
                    condition: Some(i),
                    each: Some(each),
                });
            }
        }
        found.extend(of_subquery(step, condition, i).into_iter().flatten());
        let Expr::Compare { op, left, right } = condition else {
            continue;
        };
        for (side, other, op) in [(left, right, *op), (right, left, op.flip())] {
            if let Expr::Column(c) = side.as_ref()
                && own.contains(c)
                && op != CompareOp::Ne
                && reads_prefix_only(other, step.offset)
            {
                found.push(Candidate {
                    column: c - step.offset,
                    op,
                    value: other.as_ref().clone(),
                    condition: Some(i),
                    each: None,
                });
            }
        }
    }
    if step.kind == JoinKind::Inner {
        for (place, value) in known.iter().filter(|(c, _)| own.contains(c)) {
            let column = place - step.offset;
            if !found
                .iter()
                .any(|f| f.column == column && f.op == CompareOp::Eq && f.each.is_none())
            {
                found.push(Candidate {
                    column,
                    op: CompareOp::Eq,
                    value: value.clone(),
                    condition: None,
                    each: None,
                });
            }
        }
    }
    // A constant beats a column of another table: it makes the partition known.
    found.sort_by_key(|c| {
        let reads = c.reads(step.offset);
        (reads.unrepeatable, reads.prefix, c.each.is_some())
    });
    found
}

/// For `column IN (subquery)` and `(a, b) IN (subquery)`, a candidate for each column.
fn of_subquery(step: &Step, condition: &Expr, at: usize) -> Option<Vec<Candidate>> {
    let Expr::Subquery {
        kind: SubqueryKind::In {
            expr,
            negated: false,
        },
        query,
        once,
    } = condition
    else {
        return None;
    };
    let fields = match expr.as_ref() {
        Expr::Row(fields) if fields.len() == query.columns.len() => fields.as_slice(),
        one => std::slice::from_ref(one),
    };
    let own = |field: &Expr| match field {
        Expr::Column(place) => place.checked_sub(step.offset),
        _ => None,
    };
    let columns: Vec<usize> = fields.iter().map(own).collect::<Option<_>>()?;
    let rows = Expr::Subquery {
        kind: SubqueryKind::Rows,
        query: query.clone(),
        once: *once,
    };
    let candidate = |(index, column)| Candidate {
        column,
        op: CompareOp::Eq,
        value: Expr::Column(step.offset + index),
        condition: Some(at),
        each: Some(Each::Rows(rows.clone())),
    };
    let candidates = columns.into_iter().enumerate().map(candidate);
    reads_prefix_only(&rows, step.offset).then(|| candidates.collect())
}

/// Whether one evaluation before the step's rows are read does for all of them.
pub(super) fn reads_prefix_only(expr: &Expr, offset: usize) -> bool {
    let mut fine = expr.max_column().is_none_or(|c| c < offset) && !expr.is_volatile();
    expr.walk(&mut |e| {
        fine &= match e {
            Expr::Subquery { query, once, .. } => *once || is_repeatable(query),
            Expr::Aggregate(_) | Expr::Window(_) => false,
            _ => true,
        };
    });
    fine
}

/// `a IN (x)` is `a = x`, which other columns that equal `a` can share.
pub(super) fn single_value_as_equality(condition: Expr) -> Expr {
    match condition {
        Expr::In(mut list) if !list.negated && list.list.len() == 1 => Expr::Compare {
            op: CompareOp::Eq,
            right: Box::new(list.list.swap_remove(0)),
            left: Box::new(match list.expr {
                Expr::Cast {
                    expr,
                    keeps_slot: true,
                    explicit: false,
                    ..
                } => *expr,
                other => other,
            }),
        },
        other => other,
    }
}

/// `a = 1 OR a = 2` is `a IN (1, 2)`.
pub(super) fn equalities_as_list(condition: Expr) -> Expr {
    let Expr::Or(list) = &condition else {
        return condition;
    };
    let equal = |e: &Expr| match e {
        Expr::Compare {
            op: CompareOp::Eq,
            left,
            right,
        } => match (left.as_ref(), right.as_ref()) {
            (Expr::Column(c), value) | (value, Expr::Column(c)) if from_outside(value) => {
                Some((*c, value.clone()))
            }
            _ => None,
        },
        _ => None,
    };
    let found: Option<Vec<(usize, Expr)>> = list.iter().map(equal).collect();
    match found {
        Some(found) if found.iter().all(|(c, _)| *c == found[0].0) => Expr::In(Box::new(InList {
            expr: Expr::Column(found[0].0),
            list: found.into_iter().map(|(_, v)| v).collect(),
            negated: false,
        })),
        _ => condition,
    }
}

/// Does not depend on this level's row, and is cheap and free of effects.
pub(super) fn from_outside(expr: &Expr) -> bool {
    matches!(expr, Expr::Outer { .. }) || expr.is_pure()
}

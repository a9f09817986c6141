//! Moves the conditions that every branch of an OR has out of it, where they can select a key or a join method.
//!
//! For example, `(a.k = b.k AND a.x < 9) OR (a.k = b.k AND b.x > 99)` becomes
//! `a.k = b.k AND (a.x < 9 OR b.x > 99)`. Both forms are equal in three-valued logic.

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use super::expr::{CompareOp, Expr};

/// The conjuncts, each OR among them with its common conditions before it.
pub fn common_conditions(conjuncts: Vec<Expr>) -> Vec<Expr> {
    conjuncts.into_iter().flat_map(factor).collect()
}

/// The same for conditions that always have the same value.
#[derive(PartialEq, Eq, Hash)]
enum Signature<'e> {
    /// The sides of an equality, in the order of their hashes.
    Equality([&'e Expr; 2]),
    Other(&'e Expr),
}

/// None if another evaluation may differ.
fn signature(condition: &Expr) -> Option<Signature<'_>> {
    if condition.is_volatile() || condition.has_subquery() {
        return None;
    }
    Some(match condition {
        Expr::Compare {
            op: CompareOp::Eq,
            left,
            right,
        } => {
            let mut sides = [&**left, &**right];
            sides.sort_by_key(|side| BuildHasherDefault::<DefaultHasher>::new().hash_one(side));
            Signature::Equality(sides)
        }
        other => Signature::Other(other),
    })
}

fn add_branches<'e>(condition: &'e Expr, branches: &mut Vec<Vec<&'e Expr>>) {
    fn add_parts<'e>(condition: &'e Expr, parts: &mut Vec<&'e Expr>) {
        match condition {
            Expr::And(list) => list.iter().for_each(|part| add_parts(part, parts)),
            other => parts.push(other),
        }
    }
    if let Expr::Or(list) = condition {
        return list.iter().for_each(|own| add_branches(own, branches));
    }
    let mut parts = Vec::new();
    add_parts(condition, &mut parts);
    branches.push(parts);
}

/// True for a comparison of columns, parameters and constants. Another condition may fail for the rows that
/// an earlier one of its branch keeps from it.
pub(super) fn cannot_fail(condition: &Expr) -> bool {
    let mut is_safe = true;
    condition.walk(&mut |e| {
        is_safe &= e.is_pure() && e.max_column().is_none()
            || matches!(
                e,
                Expr::Column(_)
                    | Expr::Outer { .. }
                    | Expr::Compare { .. }
                    | Expr::In(_)
                    | Expr::IsNull { .. }
                    | Expr::Cast {
                        explicit: false,
                        ..
                    }
            );
    });
    is_safe
}

#[allow(clippy::mutable_key_type, reason = "a hash reads no compiled function")]
fn factor(condition: Expr) -> Vec<Expr> {
    let mut branches = Vec::new();
    if matches!(condition, Expr::Or(_)) {
        add_branches(&condition, &mut branches);
    }
    let Some((first, others)) = branches.split_first() else {
        return vec![condition];
    };
    // A first condition runs for all rows anyway.
    let may_move = |(at, part): &(usize, &&Expr)| *at == 0 || cannot_fail(part);
    let movable = first.iter().enumerate().filter(may_move);
    let mut common =
        Vec::from_iter(movable.filter_map(|(_, part)| Some((signature(part)?, *part))));
    for branch in others {
        if !common.is_empty() {
            let in_branch: HashSet<Signature<'_>> =
                branch.iter().filter_map(|part| signature(part)).collect();
            common.retain(|(signature, _)| in_branch.contains(signature));
        }
    }
    if common.is_empty() {
        return vec![condition];
    }
    let (moved, common): (HashSet<Signature<'_>>, Vec<&Expr>) = common.into_iter().unzip();
    let rest = |branch: &Vec<&Expr>| {
        let stays = |part: &&Expr| signature(part).is_none_or(|own| !moved.contains(&own));
        Expr::all(branch.iter().copied().filter(stays).cloned().collect())
    };
    // A branch without other conditions makes the rest true.
    let rest = branches.iter().map(rest).collect::<Option<_>>();
    common
        .into_iter()
        .cloned()
        .chain(rest.map(Expr::Or))
        .collect()
}

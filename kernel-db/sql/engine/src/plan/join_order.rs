//! The order of inner joins. Tables are joined as they are written, except that a table which no
//! condition connects to the earlier ones waits for one that is connected. A view that expands
//! waits for the table that can drive it (`expansion.rs`). A table waits for the function that
//! computes what it is searched for (`search.rs`).

use super::expansion;
use super::expr::Expr;
use super::join::{Reads, equality_sides};
use super::{JoinKind, Select, Step, Unplanned};

/// Reorders the leading inner joins to avoid cross products.
pub fn reorder(select: &mut Select) {
    let Unplanned {
        steps,
        conditions,
        types,
    } = &mut select.from;
    let movable = |s: &&Step| s.kind == JoinKind::Inner && !Reads::of_source(s).prefix;
    if steps.len() < 2 || steps.iter().any(|step| step.kind.keeps_right()) {
        return;
    }
    let count = steps.iter().take_while(movable).count();
    let order = connected_order(steps, count, conditions);
    if order.is_sorted() {
        return;
    }
    let mut old: Vec<Option<Step>> = steps.drain(..count).map(Some).collect();
    steps.splice(..0, order.iter().filter_map(|index| old[*index].take()));
    let written = types.clone();
    let mut moves = vec![0; written.len()];
    let old_places = steps.iter().flat_map(|s| s.offset..s.offset + s.width);
    for (new, old) in old_places.enumerate() {
        moves[old] = new;
        types[new] = written[old];
    }
    select.replace_places(&|old| Expr::Column(moves.get(old).copied().unwrap_or(old)));
    select.renumber_steps();
}

fn connected_order(steps: &[Step], count: usize, conditions: &[Expr]) -> Vec<usize> {
    // A bit for each step that the expression reads. FROM has at most 64 tables.
    let read = |e: &Expr| {
        let mut bits = 0_u128;
        e.columns(&mut |place| {
            let index = steps.iter().position(|s| place < s.offset + s.width);
            bits |= 1 << index.unwrap_or(steps.len());
        });
        bits
    };
    let sides = conditions.iter().flat_map(equality_sides);
    let equalities: Vec<(u128, u128)> = sides.map(|(a, b)| (read(a), read(b))).collect();
    let others: Vec<u128> = conditions.iter().map(read).collect();
    let drives = |i: &usize| {
        !expansion::links(&steps[*i], &steps[0], conditions).is_empty()
            || super::search::supplies(&steps[*i], &steps[0], conditions)
    };
    let mut order = Vec::from_iter((1..count).find(drives).into_iter().chain([0]));
    let mut joined: u128 = order.iter().map(|i| 1 << i).sum();
    while order.len() < count {
        let within = |bits: u128| bits != 0 && bits & !joined == 0;
        let equal = |i: &usize| equalities.iter().any(|(a, b)| *a == 1 << i && within(*b));
        let related = |i: &usize| others.iter().any(|b| b >> i & 1 == 1 && within(b ^ 1 << i));
        let left = || (1..count).filter(|i| joined >> i & 1 == 0);
        let next = left().find(equal).or_else(|| left().find(related));
        let Some(next) = next.or_else(|| left().next()) else {
            break;
        };
        order.push(next);
        joined |= 1 << next;
    }
    order
}

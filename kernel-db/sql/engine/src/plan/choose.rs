//! Choice of access paths and join methods.
//!
//! Conditions go to the first step at which everything they read is there. A table is then reached by the key with the
//! longest prefix of known columns; next count a range on the column after it, and an order that makes a sort needless
//! (the other way round under LIMIT, which then stops early). A later table that no key reaches is hashed.
//! A table that its own conditions do not narrow may get its keys from another relation (`semi_join`).

use super::access::Access;
use super::candidates::{
    Candidate, candidates, equalities_as_list, from_outside, list_condition,
    single_value_as_equality,
};
use super::computed::Usable;
use super::expr::{CompareOp, Expr};
use super::join::{Reads, hash_keys, is_lasting};
use super::key_path::{Path, best_path};
use super::{Each, JoinKind, SiteKeys, Source, Step, common_conditions, semi_join};
use crate::catalog::Table;
use crate::{DataType, Value};

/// What the planner found out about a FROM.
#[derive(Debug, Default)]
pub struct Planned {
    /// Conditions that read no row of this level.
    pub filter: Option<Expr>,
    /// Places equal to an expression that does not depend on this level's rows.
    pub known: Vec<(usize, Expr)>,
    /// Rows come in the wanted order.
    pub sorted: bool,
}

/// A wanted order: (place, descending), with PostgreSQL's default place of nulls.
pub type Order = Vec<(usize, bool)>;

/// Plans `steps` under the conjuncts of WHERE and of inner joins. `types` are those of the whole row.
pub fn plan(
    steps: &mut [Step],
    conditions: Vec<Expr>,
    order: Option<&Order>,
    limited: bool,
    types: &[DataType],
) -> Planned {
    let conditions: Vec<Expr> = common_conditions(conditions)
        .into_iter()
        .map(equalities_as_list)
        .map(single_value_as_equality)
        .collect();
    let mut planned = Planned {
        known: known_places(steps, &conditions, types),
        ..Planned::default()
    };
    for i in 0..steps.len() {
        for condition in std::mem::take(&mut steps[i].early) {
            give_place(&mut steps[..i], condition);
        }
    }
    // What is volatile is asked for each row, even if it reads none.
    let each_row = |c: &Expr| c.max_column().is_some() || !steps.is_empty() && c.is_volatile();
    let (mut with_row, mut without_row): (Vec<Expr>, Vec<Expr>) =
        conditions.into_iter().partition(each_row);
    if with_row.iter().any(Expr::never_holds) {
        without_row.push(Expr::Const(Value::Bool(false)));
    }
    // PostgreSQL tests cheap conditions first, so `10 / v > 1 AND v <> 0` does not fail there.
    with_row.sort_by_cached_key(|condition| !super::factor::cannot_fail(condition));
    for condition in with_row {
        give_place(steps, condition);
    }
    planned.filter = Expr::all(without_row);
    push_into_views(steps, &planned.known);
    // Rows of a right join without a match come last, whatever the order of the others.
    let order = order.filter(|_| !steps.iter().any(|s| s.kind.keeps_right()));
    let mut joined = joined_keys(steps, &planned.known, limited, types);
    let (mut prefix, mut driver) = (Before::Empty, None);
    for (i, step) in steps.iter_mut().enumerate() {
        let given = Given {
            prefix: if driver == Some(i) {
                Before::Waiting
            } else {
                prefix
            },
            known: &planned.known,
            order: order.filter(|_| i == 0),
            limited,
        };
        let sorted = plan_step(step, std::mem::take(&mut joined), &given);
        if let Some(Each::Joined { step, .. }) = &step.each {
            driver = Some(*step);
        }
        if i == 0 {
            planned.sorted =
                order.is_some_and(|order| settle_order(step, order, sorted, &planned.known));
        }
        prefix = if is_wide(step) || prefix == Before::Wide {
            Before::Wide
        } else {
            Before::Narrow
        };
    }
    planned
}

fn push_into_views(steps: &mut [Step], known: &[(usize, Expr)]) {
    let mut links = Vec::new();
    if let [table, view, ..] = &*steps
        && matches!(view.source, Source::Query(_))
    {
        let conditions = table.on.iter().chain(&view.on).cloned();
        let conditions = Vec::from_iter(conditions.flat_map(Expr::conjuncts));
        links = super::expansion::links(table, view, &conditions);
    }
    for (i, step) in steps.iter_mut().enumerate() {
        super::pushdown::push_conditions(step, known, if i == 1 { &links } else { &[] });
    }
}

/// Returns true if the first step delivers all rows in `order`. `is_sorted`: its own rows are.
fn settle_order(step: &mut Step, order: &Order, is_sorted: bool, known: &[(usize, Expr)]) -> bool {
    // The only row of a table, which a whole key names, says nothing of the order of what is joined to it.
    let own = step.offset..step.offset + step.width;
    let settled = |(place, _): &(usize, bool)| {
        own.contains(place) || known.iter().any(|(known, _)| known == place)
    };
    let is_sorted = is_sorted && order.iter().all(settled);
    if !is_sorted && !order.is_empty() {
        break_ties_by_stamp(step);
    }
    is_sorted
}

/// PostgreSQL finds equal index keys in the order of insertion, and queues in tables rely on that.
fn break_ties_by_stamp(step: &mut Step) {
    if let Source::Table {
        table,
        access: Access::Range(range),
        ..
    } = &mut step.source
        && let Some(index) = range.index.map(|i| &table.indexes[i])
    {
        range.by_stamp =
            table.is_stamped(index) && !range.equal.is_empty() && range.search.is_none();
    }
}

/// Whether a step may read many rows of several partitions.
fn is_wide(step: &Step) -> bool {
    let Source::Table { access, .. } = &step.source else {
        return false;
    };
    let one_row = matches!(access, Access::Point { .. }) && step.each.is_none();
    !one_row && step.site.is_none()
}

/// Puts a condition where everything it reads is there, and behind every join that makes those columns null.
fn give_place(steps: &mut [Step], condition: Expr) {
    let place = condition.max_column();
    let there = place.and_then(|p| steps.iter().position(|s| p < s.offset + s.width));
    let outer = steps.iter().rposition(|s| s.kind.keeps_right());
    let last = steps.len() - 1;
    let at = there.unwrap_or(last).max(outer.unwrap_or(0));
    let step = &mut steps[at];
    let target = match step.kind {
        JoinKind::Inner => &mut step.on,
        _ => &mut step.after,
    };
    let mut list = target.take().map(Expr::conjuncts).unwrap_or_default();
    list.push(condition);
    *target = Expr::all(list);
}

/// Places bound by equality to something from outside of the row, through chains of equal columns.
fn known_places(steps: &[Step], conditions: &[Expr], types: &[DataType]) -> Vec<(usize, Expr)> {
    let left_places = |c: usize| {
        steps.iter().any(|s| {
            let own = (s.offset..s.offset + s.width).contains(&c);
            s.kind.keeps_left() && own || s.kind.keeps_right() && c < s.offset
        })
    };
    let mut known: Vec<(usize, Expr)> = Vec::new();
    let mut pairs: Vec<(usize, usize)> = Vec::new();
    for condition in conditions {
        let Expr::Compare {
            op: CompareOp::Eq,
            left,
            right,
        } = condition
        else {
            continue;
        };
        match (left.as_ref(), right.as_ref()) {
            (Expr::Column(a), Expr::Column(b)) if compatible(types[*a], types[*b]) => {
                pairs.push((*a, *b))
            }
            (Expr::Column(a), other) | (other, Expr::Column(a)) if from_outside(other) => {
                known.push((*a, other.clone()))
            }
            _ => {}
        }
    }
    known.retain(|(c, _)| !left_places(*c));
    pairs.retain(|(a, b)| !left_places(*a) && !left_places(*b));
    loop {
        let before = known.len();
        for (a, b) in &pairs {
            for (from, to) in [(a, b), (b, a)] {
                if !known.iter().any(|(c, _)| c == to)
                    && let Some((_, value)) = known.iter().find(|(c, _)| c == from)
                {
                    known.push((*to, value.clone()));
                }
            }
        }
        if known.len() == before {
            return known;
        }
    }
}

/// Equal values of the two types have equal slots and compare without a cast.
pub(super) fn compatible(a: DataType, b: DataType) -> bool {
    a == b || (a.is_int() && b.is_int()) || (a.is_string() && b.is_string())
}

/// The steps before one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Before {
    Empty,
    /// Every table is read at known partition keys.
    Narrow,
    /// A table is read in every partition: a look-up for each of its rows would be a call to another node each.
    Wide,
    /// The first step takes its keys from this step's rows, which are therefore read before it.
    Waiting,
}

/// What the plan of one step depends on.
struct Given<'g> {
    prefix: Before,
    known: &'g [(usize, Expr)],
    order: Option<&'g Order>,
    limited: bool,
}

/// Returns whether the rows come in the wanted order. `joined` are keys from later steps.
fn plan_step(step: &mut Step, mut joined: Vec<Candidate>, given: &Given<'_>) -> bool {
    let conditions = step.on.take().map(Expr::conjuncts).unwrap_or_default();
    let mut conditions: Vec<Expr> = common_conditions(conditions)
        .into_iter()
        .map(single_value_as_equality)
        .collect();
    let mut hash = hash_keys(step, &conditions);
    let mut sorted = given.order.is_some_and(Vec::is_empty);
    step.stops_early = given.limited;
    // All rows of a right join are wanted: conditions decide only what matches.
    if !step.kind.keeps_right() {
        if hash.is_some() {
            joined.clear();
        }
        let may_hash = hash.is_some() && matches!(given.prefix, Before::Wide | Before::Empty);
        if let Some((mut path, scan)) = table_path(step, &conditions, joined, may_hash, given) {
            sorted |= path.sorted;
            hash.iter_mut().for_each(|hash| hash.scan.clone_from(&scan));
            path.used.sort_unstable();
            path.used.dedup();
            for i in path.used.into_iter().rev() {
                conditions.remove(i);
            }
            step.each = path.each;
            if let Source::Table { access, .. } = &mut step.source {
                *access = path.access;
            }
            let has_prefix = given.prefix != Before::Waiting;
            super::search::attach(step, hash.as_mut(), &conditions, has_prefix);
        }
    }
    step.on = Expr::all(conditions);
    let switches = hash.as_ref().is_some_and(|hash| hash.scan.is_some());
    if switches || !Reads::of_source(step).prefix {
        step.hash = hash;
        step.lasting = is_lasting(step);
        let is_catalogue = matches!(step.source, Source::System { .. });
        if given.prefix == Before::Empty && !step.lasting {
            step.hash = None;
        }
        step.keep = step.hash.is_none() && (given.prefix != Before::Empty || is_catalogue);
    }
    sorted
}

/// The access path of a table. With `may_hash`, a lookup by the prefix comes with the way to all
/// rows, for hashing them instead.
fn table_path(
    step: &mut Step,
    conditions: &[Expr],
    joined: Vec<Candidate>,
    may_hash: bool,
    given: &Given<'_>,
) -> Option<(Path, Option<Access>)> {
    let Source::Table {
        table, computed, ..
    } = &step.source
    else {
        return None;
    };
    let (offset, mut found) = (step.offset, candidates(step, conditions, given.known));
    let mut usable = Usable::new(table, computed, offset, conditions);
    found.append(&mut usable.candidates);
    if given.prefix == Before::Waiting {
        found.retain(|c| !c.reads(offset).prefix);
    }
    step.site = site(table, offset, &found, conditions, given.known);
    let everywhere = step.site.is_none();
    let path = |found: &[Candidate]| {
        let (order, limited) = (given.order, given.limited);
        best_path(table, offset, found, order, limited, everywhere, &usable)
    };
    let mut best = path(&found);
    let reads = best.reads(offset);
    let is_plain = best.each.is_none() && !reads.unrepeatable;
    // A path with an alternative leaves all conditions to the filter, which serves both.
    // The first step of a subquery may look in every partition for each outer row.
    let is_repeated = reads.outer && given.prefix == Before::Empty && everywhere;
    let is_repeated = is_repeated && given.order.is_none() && best.access.has_equality();
    if may_hash && (reads.prefix || is_repeated) && is_plain {
        let is_constant = |r: Reads| !(r.prefix || r.unrepeatable || is_repeated && r.outer);
        found.retain(|c| c.each.is_none() && is_constant(c.reads(offset)));
        best.used.clear();
        return Some((best, Some(path(&found).access)));
    }
    if !is_plain || matches!(best.access, Access::Point { .. }) {
        return Some((best, None));
    }
    let own = found.len();
    if !best.access.has_equality() {
        found.extend(semi_join::of_exists(step, conditions));
    }
    found.extend(joined);
    if found.len() == own {
        return Some((best, None));
    }
    let mut other = path(&found);
    let is_better = !best.access.has_equality() || matches!(other.access, Access::Point { .. });
    match &mut other.each {
        Some(Each::Joined { scan, .. }) if is_better && !has_subquery(&other.access) => {
            **scan = best.access;
            other.used.clear();
        }
        Some(Each::Rows(_)) => {}
        _ => other = best,
    }
    Some((other, None))
}

fn has_subquery(access: &Access) -> bool {
    let mut found = false;
    access.expressions(&mut |e| found |= e.has_subquery());
    found
}

/// The keys from later steps that the first step may use.
fn joined_keys(
    steps: &[Step],
    known: &[(usize, Expr)],
    limited: bool,
    types: &[DataType],
) -> Vec<Candidate> {
    let mut joined = semi_join::of_joins(steps, known, types);
    joined.retain(|candidate| {
        let later = candidate.joined_step().map(|index| &steps[index]);
        let Some(table) = later.filter(|step| matches!(step.source, Source::Table { .. })) else {
            return true;
        };
        // Reading all of the later table first must not replace lookups in it, nor a scan that
        // stops early.
        !is_narrow(&steps[0], known) && (!limited || is_narrow(table, known))
    });
    joined
}

/// Whether a step that is not planned yet can be read without scanning a table.
fn is_narrow(step: &Step, known: &[(usize, Expr)]) -> bool {
    let Source::Table {
        table, computed, ..
    } = &step.source
    else {
        return true;
    };
    let conditions = step.on.clone().map(Expr::conjuncts).unwrap_or_default();
    let mut found = candidates(step, &conditions, known);
    let mut usable = Usable::new(table, computed, step.offset, &conditions);
    found.append(&mut usable.candidates);
    found.retain(|c| !c.reads(step.offset).prefix);
    let path = best_path(table, step.offset, &found, None, false, true, &usable);
    path.access.has_equality()
}

/// Possible partition keys of the rows this step reads.
fn site(
    table: &Table,
    offset: usize,
    found: &[Candidate],
    conditions: &[Expr],
    known: &[(usize, Expr)],
) -> Option<SiteKeys> {
    // A table with a home gets the plan that it would have if it were spread.
    let column = table.first_key_column().filter(|_| !table.is_audit())?;
    let resolve = |e: &Expr| match e {
        Expr::Column(c) => known.iter().find(|(k, _)| k == c).map(|(_, v)| v.clone()),
        other if from_outside(other) => Some(other.clone()),
        _ => None,
    };
    let equal = found
        .iter()
        .filter(|c| c.column == column && c.op == CompareOp::Eq && c.each.is_none());
    if let Some(value) = equal.filter_map(|c| resolve(&c.value)).next() {
        return Some(SiteKeys::AnyOf(vec![value]));
    }
    let lists = conditions.iter().filter_map(list_condition);
    lists
        .filter(|(place, _)| *place == offset + column)
        .find_map(|(_, each)| match each {
            Each::List(list) => {
                let keys: Option<Vec<Expr>> = list.iter().map(resolve).collect();
                keys.map(SiteKeys::AnyOf)
            }
            Each::Elements(array) => resolve(&array).map(SiteKeys::Elements),
            Each::Rows(_) | Each::Joined { .. } => None,
        })
}

//! UNION ALL in FROM, as a node with an input for each branch.
//!
//! All inputs put their columns at the same places. A condition or a join's filter on keys therefore
//! applies to each input, and reaches its scans.

use kernel_sql_engine::plan::{Expr, Query, QueryBody, SetKind};
use kernel_sql_types::Value;

use super::tables::Ordered;
use super::{Node, Operator, Planner, RowSource, Spread};

/// Each branch adds its own places to the order of all rows. The row executor runs a longer union.
const BRANCHES_MAX: usize = 16;

/// The two sides of a UNION ALL that returns all their rows as they come.
fn sides(query: &Query) -> Option<[&Query; 2]> {
    let QueryBody::SetOperation {
        left,
        right,
        kind: SetKind::Union,
        all: true,
    } = &query.body
    else {
        return None;
    };
    let is_whole = query.limit.is_none() && query.offset.is_none() && !query.distinct;
    (is_whole && query.sort.is_empty() && query.shared.is_none()).then_some([left, right])
}

/// In their written order.
fn branches(query: &Query) -> Option<Vec<&Query>> {
    let (mut all, mut at) = (sides(query)?.to_vec(), 0);
    while at < all.len() && all.len() <= BRANCHES_MAX {
        match sides(all[at]) {
            Some(two) => drop(all.splice(at..=at, two)),
            None => at += 1,
        }
    }
    (all.len() <= BRANCHES_MAX).then_some(all)
}

impl Planner<'_, '_> {
    /// The union's columns get the places from `base` on. It must read no outer row.
    pub(super) fn union<'q>(&mut self, query: &'q Query, base: usize) -> Option<Ordered<'q>> {
        let branches = Vec::from_iter(branches(query)?.into_iter().map(|own| self.branch(own)));
        let rows = branches.iter().map(|(own, _)| own.node.rows).sum();
        let columns = base..base + query.columns.len();
        for (at, place) in columns.clone().enumerate() {
            let spreads = branches
                .iter()
                .map(|(own, all)| self.spread(&all[at..=at], own.node.rows));
            let distinct = spreads.map(|own| own.distinct).fold(1.0, f64::max);
            let rows = distinct.max(rows);
            self.spreads.insert(place, Spread { distinct, rows });
        }
        // Rows are ordered by the number of their branch, and then by that branch's places.
        let mut order = vec![self.allocate(1)];
        order.extend(branches.iter().flat_map(|(own, _)| &own.order));
        let mut inputs = Vec::new();
        for ((own, project), number) in branches.into_iter().zip(0..) {
            let mut exprs = Vec::from_iter(columns.clone().zip(project));
            exprs.push((order[0], Expr::Const(Value::Int4(number))));
            let others = order[1..].iter().filter(|place| !own.order.contains(place));
            exprs.extend(others.map(|place| (*place, Expr::Const(Value::Null))));
            inputs.push(own.node.project(exprs));
        }
        let places = columns.chain(order.iter().copied()).collect();
        let is_reduced = inputs.iter().any(|input| input.is_reduced);
        let node = Node::new(Operator::Append(inputs), places, rows, is_reduced);
        Some(Ordered { node, order })
    }

    /// Also returns its select list.
    fn branch<'q>(&mut self, query: &'q Query) -> (Ordered<'q>, Vec<Expr>) {
        if let Some(selected) = self.query(query, None, false) {
            let (node, order) = (selected.node, selected.order);
            return (Ordered { node, order }, selected.project);
        }
        let (node, first) = self.rows(RowSource::Query(query), query.columns.len());
        let project = (first..first + query.columns.len()).map(Expr::Column);
        let order = vec![first - 1];
        (Ordered { node, order }, project.collect())
    }
}

//! Gives each condition its place among the joins, and estimates how many rows these match.

use kernel_sql_columns::Places;
use kernel_sql_engine::plan::{CompareOp, Expr};

use super::node::SELECTIVITY_GUESS;
use super::order::{self, Edge, Tree};
use super::subqueries::Condition;
use super::{Join, Node, Operator, Planner, Spread};
use crate::evaluate::places_of;
use crate::hash_join::JoinType;

/// The conditions of a join: the keys of both sides, and all others.
#[derive(Default)]
pub(super) struct Equalities {
    pub probe: Vec<Expr>,
    pub build: Vec<Expr>,
    pub others: Vec<Expr>,
}

impl Equalities {
    /// `built` are the places of the built side.
    pub fn of(conditions: Vec<Expr>, built: &Places) -> Self {
        let is_built = |side: &Expr| {
            let places = places_of([side]);
            !places.is_empty() && places.is_subset(built)
        };
        let is_probing = |side: &Expr| {
            let places = places_of([side]);
            !places.is_empty() && places.is_disjoint(built)
        };
        let mut all = Self::default();
        for condition in conditions {
            let (probe, build) = match condition {
                Expr::Compare {
                    op: CompareOp::Eq,
                    left,
                    right,
                } if is_probing(&left) && is_built(&right) => (left, right),
                Expr::Compare {
                    op: CompareOp::Eq,
                    left,
                    right,
                } if is_built(&left) && is_probing(&right) => (right, left),
                other => {
                    all.others.push(other);
                    continue;
                }
            };
            all.probe.push(*probe);
            all.build.push(*build);
        }
        all
    }

    pub fn condition(left: Expr, right: Expr) -> Expr {
        let (op, left, right) = (CompareOp::Eq, Box::new(left), Box::new(right));
        Expr::Compare { op, left, right }
    }
}

/// What an OR over several nodes says about one of them. For example, `a.x = 1 AND b.y = 2 OR a.x = 3`
/// gives `a.x = 1 OR a.x = 3`.
fn implied(condition: &Expr, places: &Places) -> Option<Expr> {
    let Expr::Or(branches) = condition else {
        return None;
    };
    let own = |branch: &Expr| {
        let mut parts = branch.clone().conjuncts();
        parts.retain(|part| places_of([part]).is_subset(places));
        Expr::all(parts)
    };
    branches
        .iter()
        .map(own)
        .collect::<Option<_>>()
        .map(Expr::Or)
}

/// A bit for each node that has some of the places.
fn nodes_with(nodes: &[Node<'_>], places: &Places) -> u64 {
    let bit = |(at, node): (usize, &Node<'_>)| u64::from(!node.places.is_disjoint(places)) << at;
    nodes.iter().enumerate().map(bit).sum()
}

impl Planner<'_, '_> {
    /// The combinations of the expressions' values, among `rows` rows if nothing is known of a place.
    pub(super) fn spread(&self, exprs: &[Expr], rows: f64) -> Spread {
        let (mut distinct, mut most) = (1.0, 1.0_f64);
        for place in places_of(exprs) {
            let unknown = Spread {
                distinct: rows,
                rows,
            };
            let own = self.spreads.get(&place).unwrap_or(&unknown);
            (distinct, most) = (distinct * own.distinct.max(1.0), most.max(own.rows));
        }
        let (distinct, rows) = (f64::min(distinct, most), most);
        Spread { distinct, rows }
    }

    /// The share of all pairs that match, for sides with these rows.
    pub(super) fn selectivity(&self, on: &Equalities, (probe, build): (f64, f64)) -> f64 {
        let sides = [self.spread(&on.probe, probe), self.spread(&on.build, build)];
        let [a, b] = sides.map(|side| side.distinct);
        // The columns of a composite key depend on each other, so the product of their values is too high.
        let keys = if on.probe.len() > 1 {
            a.min(b)
        } else {
            a.max(b)
        };
        SELECTIVITY_GUESS.powi(on.others.len().min(1) as i32) / keys
    }

    /// The inner join of all nodes. The conditions that read an outer row go to `correlated`.
    pub(super) fn join_all<'q>(
        &mut self,
        (mut nodes, conditions): (Vec<Node<'q>>, Vec<Condition<'q>>),
        correlated: &mut Vec<Expr>,
    ) -> Option<Node<'q>> {
        (1..=64).contains(&nodes.len()).then_some(())?;
        let all: Places = nodes
            .iter()
            .flat_map(|node| &node.places)
            .copied()
            .collect();
        let mut own: Vec<Vec<Condition<'q>>> = nodes.iter().map(|_| Vec::new()).collect();
        let (mut between, mut last) = (Vec::new(), Vec::new());
        for condition in conditions {
            let places = condition.places();
            let read = nodes_with(&nodes, &places);
            if !places.is_subset(&all) {
                condition.joins.is_empty().then_some(())?;
                correlated.push(condition.expr);
            } else if condition.joins.iter().any(|join| join.is_correlated) {
                last.push(condition);
            } else if read.count_ones() <= 1 {
                own[read.trailing_zeros() as usize % 64].push(condition);
            } else if condition.joins.is_empty() {
                for (node, own) in nodes.iter().zip(&mut own) {
                    own.extend(implied(&condition.expr, &node.places).map(Condition::of));
                }
                between.push((read, condition.expr));
            } else {
                last.push(condition);
            }
        }
        let restricted = nodes.drain(..).zip(own);
        nodes = Vec::from_iter(restricted.map(|(node, own)| self.restrict(node, own)));
        let rows = Vec::from_iter(nodes.iter().map(|node| node.rows));
        let tree = order::best(&rows, &self.edges(&nodes, &between));
        let mut nodes = Vec::from_iter(nodes.into_iter().map(Some));
        let (_, joined) = self.build(&tree, &mut nodes, &mut between)?;
        Some(
            last.into_iter()
                .fold(joined, |node, own| self.apply(node, own)),
        )
    }

    /// Applies the conditions that read only one node.
    fn restrict<'q>(&mut self, mut node: Node<'q>, conditions: Vec<Condition<'q>>) -> Node<'q> {
        let (plain, joining): (Vec<_>, Vec<_>) =
            conditions.into_iter().partition(|own| own.joins.is_empty());
        let plain = plain.into_iter().map(|condition| condition.expr);
        match &mut node.operator {
            Operator::Scan(scan) => scan.conditions.extend(plain),
            _ => node = node.filter(plain.collect()),
        }
        self.estimate(&mut node);
        joining
            .into_iter()
            .fold(node, |node, own| self.apply(node, own))
    }

    /// One for each set of nodes that conditions connect.
    fn edges(&self, nodes: &[Node<'_>], conditions: &[(u64, Expr)]) -> Vec<Edge> {
        let mut sets = Vec::from_iter(conditions.iter().map(|(read, _)| *read));
        sets.sort_unstable();
        sets.dedup();
        let edge = |set: u64| {
            let (first, last) = (
                &nodes[set.trailing_zeros() as usize],
                &nodes[set.ilog2() as usize],
            );
            let own = conditions.iter().filter(|(read, _)| *read == set);
            let on = Equalities::of(own.map(|(_, expr)| expr.clone()).collect(), &last.places);
            Edge {
                nodes: set,
                selectivity: self.selectivity(&on, (first.rows, last.rows)),
                has_key: !on.probe.is_empty(),
            }
        };
        sets.into_iter().map(edge).collect()
    }

    /// Also returns the set of the tree's nodes. It takes the conditions that it can apply.
    fn build<'q>(
        &self,
        tree: &Tree,
        nodes: &mut [Option<Node<'q>>],
        conditions: &mut Vec<(u64, Expr)>,
    ) -> Option<(u64, Node<'q>)> {
        let (sides, rows) = match tree {
            Tree::Leaf(at) => return Some((1 << at, nodes[*at].take()?)),
            Tree::Join(sides, rows) => (sides, *rows),
        };
        let (left, mut probe) = self.build(&sides[0], nodes, conditions)?;
        let (right, mut build) = self.build(&sides[1], nodes, conditions)?;
        if probe.rows < build.rows {
            std::mem::swap(&mut probe, &mut build);
        }
        let own = conditions.extract_if(.., |(read, _)| *read & !(left | right) == 0);
        let on = Equalities::of(own.map(|(_, expr)| expr).collect(), &build.places);
        let selectivity = rows / (probe.rows * build.rows);
        Some((
            left | right,
            joined(JoinType::Inner, (probe, build), on, selectivity),
        ))
    }

    pub(super) fn left_join<'q>(
        &mut self,
        left: Node<'q>,
        right: Node<'q>,
        conditions: Vec<Condition<'q>>,
    ) -> Option<Node<'q>> {
        let (mut own, mut between) = (Vec::new(), Vec::new());
        for condition in conditions {
            let places = condition.places();
            let is_inside = |place| left.places.contains(place) || right.places.contains(place);
            if places.is_subset(&right.places) {
                own.push(condition);
            } else if condition.joins.is_empty() && places.iter().all(is_inside) {
                between.push(condition.expr);
            } else {
                return None;
            }
        }
        let right = self.restrict(right, own);
        let on = Equalities::of(between, &right.places);
        let selectivity = self.selectivity(&on, (left.rows, right.rows));
        Some(joined(JoinType::Left, (left, right), on, selectivity))
    }
}

fn joined<'q>(
    kind: JoinType,
    (probe, build): (Node<'q>, Node<'q>),
    on: Equalities,
    selectivity: f64,
) -> Node<'q> {
    let join = Join {
        kind,
        probe,
        build,
        probe_keys: on.probe,
        build_keys: on.build,
        conditions: on.others,
    };
    Node::join(join, selectivity)
}

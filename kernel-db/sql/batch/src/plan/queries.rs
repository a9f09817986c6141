//! A SELECT as a node: its FROM and WHERE, its grouping, its windows and its select list.

use kernel_sql_columns::KEY;
use kernel_sql_engine::aggregate::AggregateKind;
use kernel_sql_engine::plan::{Expr, Grouping, JoinKind, Query, QueryBody};
use kernel_sql_types::Value;

use super::joins::Equalities;
use super::subqueries::{Attached, Condition};
use super::tables::Ordered;
use super::{Group, Node, Operator, Planner, Scope, width_of};
use crate::accumulator::is_mergeable;
use crate::groups::{Call, inputs};
use crate::ordered_set::Within;

/// The rows of a query's FROM, or of its groups.
pub(super) struct Selected<'q> {
    pub node: Node<'q>,
    /// See [`Ordered`].
    pub order: Vec<usize>,
    pub project: Vec<Expr>,
    /// The conditions that read the outer row. They have not been applied.
    pub correlated: Vec<Expr>,
    /// It aggregates the rows of each outer row. `project` is also right if the node's places are NULL, for
    /// an outer row that has none.
    pub is_total: bool,
}

pub(super) struct Aggregation<'q> {
    keys: Vec<Expr>,
    calls: Vec<Call>,
    joins: Vec<Attached<'q>>,
    /// See [`Group::order`].
    order: Option<Vec<usize>>,
}

impl Aggregation<'_> {
    pub fn of_keys(keys: Vec<Expr>) -> Self {
        let (calls, joins, order) = (Vec::new(), Vec::new(), None);
        Self {
            keys,
            calls,
            joins,
            order,
        }
    }

    pub fn has_joins(&self) -> bool {
        !self.joins.is_empty()
    }
}

fn conjuncts(condition: &Option<Expr>) -> &[Expr] {
    match condition {
        Some(Expr::And(list)) => list,
        other => other.as_slice(),
    }
}

impl Planner<'_, '_> {
    /// The conditions of WHERE and of inner joins that cannot be expressed go to `left_over`, if there is one.
    pub(super) fn from<'q>(
        &mut self,
        query: &'q Query,
        outer: Option<usize>,
        mut left_over: Option<&mut Vec<&'q Expr>>,
    ) -> Option<(Selected<'q>, Scope)> {
        let QueryBody::Select { steps, filter, .. } = &query.body else {
            return None;
        };
        self.ctx.step().ok()?;
        let base = self.allocate(width_of(steps));
        let scope = Scope { base, outer };
        let (mut nodes, mut conditions) = (Vec::new(), Vec::new());
        let (mut order, mut correlated) = (Vec::new(), Vec::new());
        let mut add = |planner: &mut Self, written: &'q [Expr], all: &mut Vec<Condition<'q>>| {
            for expr in written {
                match planner.condition(expr, scope) {
                    Some(condition) => all.push(condition),
                    None => left_over.as_mut()?.push(expr),
                }
            }
            Some(())
        };
        add(self, conjuncts(filter), &mut conditions)?;
        for step in steps {
            let mut own = Vec::new();
            let Ordered { node, order: keys } = self.source(step, scope, &mut own)?;
            order.extend(keys);
            match step.kind {
                JoinKind::Inner => {
                    nodes.push(node);
                    conditions.append(&mut own);
                    add(self, conjuncts(&step.on), &mut conditions)?;
                }
                JoinKind::Left => {
                    for expr in conjuncts(&step.on) {
                        own.push(self.condition(expr, scope)?);
                    }
                    let before = (std::mem::take(&mut nodes), std::mem::take(&mut conditions));
                    let left = self.join_all(before, &mut correlated)?;
                    nodes.push(self.left_join(left, node, own)?);
                }
                JoinKind::Right | JoinKind::Full => return None,
            }
            add(self, conjuncts(&step.after), &mut conditions)?;
        }
        let selected = Selected {
            node: self.join_all((nodes, conditions), &mut correlated)?,
            order,
            project: Vec::new(),
            correlated,
            is_total: false,
        };
        Some((selected, scope))
    }

    /// A query inside another one. `outer` is the base of the row that it may read. A query that
    /// `ignores_order` may have an ORDER BY and a DISTINCT.
    pub(super) fn query<'q>(
        &mut self,
        query: &'q Query,
        outer: Option<usize>,
        ignores_order: bool,
    ) -> Option<Selected<'q>> {
        let QueryBody::Select {
            steps,
            grouping,
            windows,
            project,
            ..
        } = &query.body
        else {
            return None;
        };
        let is_unordered = ignores_order || query.sort.is_empty() && query.presorted.is_empty();
        let is_whole = query.limit.is_none() && query.offset.is_none() && query.shared.is_none();
        let is_plain = !query.distinct && query.distinct_on.is_empty() && query.sets.is_empty();
        (is_unordered && is_whole && is_plain).then_some(())?;
        let (mut selected, mut scope) = self.from(query, outer, None)?;
        if let Some(grouping) = grouping {
            (selected, scope) = self.groups(selected, grouping, scope)?;
        }
        if !windows.is_empty() {
            // A window would also see the rows of other outer rows.
            selected.correlated.is_empty().then_some(())?;
            let of_groups = grouping
                .as_ref()
                .map(|own| own.keys.len() + own.calls.len());
            let input = (&selected.node, of_groups.unwrap_or(width_of(steps)));
            let windowing = self.windowing(windows, input, scope)?;
            scope.base = windowing.base;
            let input = (selected.node, selected.order);
            (selected.node, selected.order) = self.window(input, windowing);
        }
        for expr in &project[..query.columns.len()] {
            let Condition { mut expr, joins } = self.value(expr, scope)?;
            if let Some(grouping) = grouping.as_ref().filter(|_| selected.is_total) {
                joins.is_empty().then_some(())?;
                count_nothing(&mut expr, grouping, scope.base);
            }
            let condition = Condition { expr, joins };
            if !condition.joins.is_empty() {
                condition
                    .places()
                    .is_subset(&selected.node.places)
                    .then_some(())?;
            }
            selected.node = self.attach(selected.node, condition.joins);
            selected.project.push(condition.expr);
        }
        Some(selected)
    }

    /// Also returns the scope of the groups' rows.
    fn groups<'q>(
        &mut self,
        mut selected: Selected<'q>,
        grouping: &'q Grouping,
        scope: Scope,
    ) -> Option<(Selected<'q>, Scope)> {
        let mut aggregation = self.aggregation(grouping, &selected.order, scope)?;
        let joins = std::mem::take(&mut aggregation.joins);
        let attached = Condition {
            expr: Expr::Row(Vec::from_iter(
                inputs(&aggregation.keys, &aggregation.calls)
                    .into_iter()
                    .map(Expr::Column),
            )),
            joins,
        };
        attached
            .places()
            .is_subset(&selected.node.places)
            .then_some(())?;
        aggregation.joins = attached.joins;
        let on = Equalities::of(
            std::mem::take(&mut selected.correlated),
            &selected.node.places,
        );
        selected.is_total = !on.probe.is_empty();
        let is_simple = grouping.keys.is_empty() && grouping.having.is_none();
        (on.others.is_empty() && (is_simple || !selected.is_total)).then_some(())?;
        aggregation.keys.extend(on.build);
        let (count, first) = (aggregation.keys.len(), self.next_place);
        (selected.node, _) = self.group(selected.node, aggregation);
        selected.order = (first..first + count).collect();
        let equal = |(outer, own)| Equalities::condition(outer, Expr::Column(own));
        selected.correlated = on.probe.into_iter().zip(first..).map(equal).collect();
        // The query itself has no keys before its results, if those of the outer row were added.
        let base = first + count - grouping.keys.len();
        let scope = Scope { base, ..scope };
        if let Some(having) = &grouping.having {
            let having = self.condition(having, scope)?;
            having
                .places()
                .is_subset(&selected.node.places)
                .then_some(())?;
            selected.node = self.apply(selected.node, having);
        }
        Some((selected, scope))
    }

    /// None for grouping sets, and for aggregates that need their rows in an order, other than
    /// `mode` and the percentiles. `order` is that of the rows, as in [`Ordered`].
    pub(super) fn aggregation<'q>(
        &mut self,
        grouping: &'q Grouping,
        order: &[usize],
        scope: Scope,
    ) -> Option<Aggregation<'q>> {
        let [set] = &grouping.sets[..] else {
            return None;
        };
        (!set.has_key.contains(&false) && set.masks.is_empty() && !grouping.first_rows)
            .then_some(())?;
        let mut joins = Vec::new();
        let mut values = |exprs: &'q [Expr]| -> Option<Vec<Expr>> {
            let one = |expr| {
                let mut value = self.value(expr, scope)?;
                joins.append(&mut value.joins);
                Some(value.expr)
            };
            exprs.iter().map(one).collect()
        };
        let (keys, mut calls) = (values(&grouping.keys)?, Vec::new());
        for call in &grouping.calls {
            let is_sum = matches!(call.aggregate.kind, AggregateKind::Sum | AggregateKind::Avg);
            let is_plain = (is_sum || is_mergeable(&call.aggregate)) && call.order.is_empty();
            (is_plain || call.aggregate.ordered_set.is_some()).then_some(())?;
            let mut args = values(&call.args)?;
            let mut own = Call {
                aggregate: call.aggregate.clone(),
                arg: args.pop(),
                filter: values(call.filter.as_slice())?.pop(),
                distinct: call.distinct,
                within: None,
            };
            if let (Some(set), [(_, desc, _)]) = (call.aggregate.ordered_set, &call.order[..]) {
                own.within = Some(Within::new((set, args.pop(), *desc), &own, &calls)?);
            }
            (is_plain || own.within.is_some()).then_some(())?;
            calls.push(own);
        }
        let is_ordered = |call: &Call| !is_mergeable(&call.aggregate) && call.within.is_none();
        let is_ordered = calls.iter().any(is_ordered);
        let order = is_ordered.then(|| order.to_vec());
        Some(Aggregation {
            keys,
            calls,
            joins,
            order,
        })
    }

    /// Also returns the place of the first key.
    pub(super) fn group<'q>(&mut self, input: Node<'q>, by: Aggregation<'q>) -> (Node<'q>, usize) {
        let Aggregation {
            keys,
            calls,
            joins,
            order,
        } = by;
        let (input, width) = (self.attach(input, joins), keys.len() + calls.len());
        let base = self.allocate(width);
        let rows = self.spread(&keys, input.rows).distinct.min(input.rows);
        for (key, place) in keys.chunks(1).zip(base..) {
            let spread = self.spread(key, input.rows);
            self.spreads.insert(place, spread);
        }
        let places = (base..base + width)
            .chain(input.places.get(&KEY).copied())
            .collect();
        let is_reduced = input.is_reduced;
        let group = Box::new(Group {
            input,
            base,
            keys,
            calls,
            order,
        });
        (
            Node::new(Operator::Group(group), places, rows, is_reduced),
            base,
        )
    }
}

/// Makes each count 0 for an outer row that the join finds no group for. Other results are NULL then.
fn count_nothing(expr: &mut Expr, grouping: &Grouping, base: usize) {
    let Expr::Column(place) = *expr else {
        return expr.children_mut(&mut |child| count_nothing(child, grouping, base));
    };
    let call = place
        .checked_sub(base)
        .and_then(|at| grouping.calls.get(at));
    let kind = call.map(|call| call.aggregate.kind);
    if matches!(kind, Some(AggregateKind::Count | AggregateKind::CountStar)) {
        *expr = Expr::Coalesce(vec![Expr::Column(place), Expr::Const(Value::Int8(0))]);
    }
}

//! Expressions of a batch plan, and their subqueries as joins.
//!
//! A part of an expression that is the same for all rows becomes its value. Any other subquery becomes a join
//! that adds a place to the row, and the expression reads that place. For example,
//! `price > (SELECT avg(price) FROM t WHERE t.kind = outer.kind)` joins the averages of all kinds.

use kernel_sql_columns::Places;
use kernel_sql_engine::exec::eval::eval;
use kernel_sql_engine::exec::spill::has_record;
use kernel_sql_engine::plan::{CompareOp, Expr, Query, SubqueryKind};

use super::joins::Equalities;
use super::{Join, Node, Planner, RowSource, Scope};
use crate::evaluate::places_of;
use crate::hash_join::JoinType;
use crate::pushdown::expr::{is_constant, is_portable, with_children};

/// A join that must run before an expression can be evaluated.
pub(super) struct Attached<'q> {
    kind: JoinType,
    build: Node<'q>,
    on: Equalities,
    pub is_correlated: bool,
}

/// An expression over the places of the tree, with the joins that it needs.
pub(super) struct Condition<'q> {
    pub expr: Expr,
    pub joins: Vec<Attached<'q>>,
}

impl Condition<'_> {
    pub fn of(expr: Expr) -> Self {
        let joins = Vec::new();
        Self { expr, joins }
    }

    /// The places that it reads, apart from those that its joins add.
    pub fn places(&self) -> Places {
        let mut places = places_of([&self.expr]);
        for Attached { on, .. } in &self.joins {
            places.append(&mut places_of(on.probe.iter().chain(&on.others)));
        }
        for join in &self.joins {
            places.retain(|place| !join.build.places.contains(place));
            if let JoinType::Exists(place) | JoinType::In(place) = join.kind {
                places.remove(&place);
            }
        }
        places
    }
}

/// The rows of a subquery for all outer rows, and the conditions that give an outer row its own.
struct Decorrelated<'q> {
    node: Node<'q>,
    project: Vec<Expr>,
    conditions: Vec<Expr>,
    /// Each outer row has one row, even if the join finds none.
    is_total: bool,
}

impl Planner<'_, '_> {
    /// An expression that needs no join.
    pub(super) fn plain(&mut self, expr: &Expr, scope: Scope) -> Option<Expr> {
        let value = self.value(expr, scope)?;
        value.joins.is_empty().then_some(value.expr)
    }

    pub(super) fn value<'q>(&mut self, expr: &'q Expr, scope: Scope) -> Option<Condition<'q>> {
        let mut joins = Vec::new();
        let expr = self.translate(expr, scope, &mut joins)?;
        is_portable(&expr).then_some(Condition { expr, joins })
    }

    /// As `value`, where false and unknown both drop the row.
    pub(super) fn condition<'q>(&mut self, expr: &'q Expr, scope: Scope) -> Option<Condition<'q>> {
        let Expr::Subquery {
            kind:
                SubqueryKind::In {
                    expr: wanted,
                    negated: false,
                },
            query,
            ..
        } = expr
        else {
            let mut condition = self.value(expr, scope)?;
            if let (Expr::Column(read), [join]) = (&condition.expr, &mut condition.joins[..])
                && join.kind == JoinType::Exists(*read)
            {
                (join.kind, condition.expr) = (JoinType::Semi, Expr::TRUE);
            }
            return Some(condition);
        };
        let fields = match &**wanted {
            Expr::Row(fields) if query.columns.len() > 1 => &fields[..],
            one => std::slice::from_ref(one),
        };
        let fields = fields.iter().map(|field| self.plain(field, scope));
        let fields = fields.collect::<Option<_>>()?;
        self.semi_join(fields, query, scope)
    }

    /// The condition that the subquery has a row which equals `fields`.
    pub(super) fn semi_join<'q>(
        &mut self,
        fields: Vec<Expr>,
        query: &'q Query,
        scope: Scope,
    ) -> Option<Condition<'q>> {
        let inner = self.decorrelate(query, scope).filter(|own| !own.is_total)?;
        (fields.len() == query.columns.len()).then_some(())?;
        let join = attached(JoinType::Semi, inner, fields)?;
        let (expr, joins) = (Expr::TRUE, vec![join]);
        Some(Condition { expr, joins })
    }

    fn translate<'q>(
        &mut self,
        expr: &'q Expr,
        scope: Scope,
        joins: &mut Vec<Attached<'q>>,
    ) -> Option<Expr> {
        match expr {
            Expr::Column(place) => Some(Expr::Column(scope.base + place)),
            Expr::Outer { depth: 1, column } => Some(Expr::Column(scope.outer? + column)),
            Expr::Subquery {
                kind: SubqueryKind::In { expr, negated },
                query,
                once: true,
            } if query.columns.len() == 1 => {
                let (wanted, place) = (self.translate(expr, scope, joins)?, self.allocate(1));
                is_portable(&wanted).then_some(())?;
                let inner = self.decorrelate(query, scope)?;
                joins.push(attached(JoinType::In(place), inner, vec![wanted])?);
                let found = Expr::Column(place);
                Some(if *negated {
                    Expr::Not(Box::new(found))
                } else {
                    found
                })
            }
            Expr::Subquery {
                kind: SubqueryKind::In { .. },
                ..
            } => None,
            // The estimates take a parameter without a value for an unknown condition.
            Expr::Subquery { once: true, .. } if self.only_explains => Some(Expr::Param(0)),
            Expr::Subquery { once: true, .. } => self.constant(expr),
            Expr::Subquery { kind, query, .. } => self.correlated(kind, query, scope, joins),
            _ if is_constant(expr) => self.constant(expr),
            _ => {
                let mut children = Vec::new();
                expr.children(&mut |child| children.push(child));
                let children = children
                    .into_iter()
                    .map(|child| self.translate(child, scope, joins));
                with_children(expr, children.collect::<Option<_>>()?)
            }
        }
    }

    /// None if it fails: the row executor then fails only if a row needs the value.
    fn constant(&mut self, expr: &Expr) -> Option<Expr> {
        let value = eval(expr, self.frame, self.ctx).ok();
        value.filter(|value| !has_record(value)).map(Expr::Const)
    }

    fn correlated<'q>(
        &mut self,
        kind: &SubqueryKind,
        query: &'q Query,
        scope: Scope,
        joins: &mut Vec<Attached<'q>>,
    ) -> Option<Expr> {
        let mut inner = self.decorrelate(query, scope)?;
        let place = self.allocate(1);
        let (kind, value) = match (kind, inner.project.len()) {
            (SubqueryKind::Exists, _) if !inner.is_total => {
                (JoinType::Exists(place), Expr::Column(place))
            }
            (SubqueryKind::Scalar, 1) if inner.is_total => (JoinType::Single, inner.project.pop()?),
            (SubqueryKind::Scalar, 1) => {
                // It is computed before the join, so that it is NULL without a match.
                let value = inner.project.pop()?;
                places_of([&value])
                    .is_subset(&inner.node.places)
                    .then_some(())?;
                inner.node = inner.node.project(vec![(place, value)]);
                (JoinType::Single, Expr::Column(place))
            }
            _ => return None,
        };
        joins.push(attached(kind, inner, Vec::new())?);
        Some(value)
    }

    fn decorrelate<'q>(&mut self, query: &'q Query, scope: Scope) -> Option<Decorrelated<'q>> {
        if let Some(inner) = self.query(query, Some(scope.base), true) {
            return Some(Decorrelated {
                node: inner.node,
                project: inner.project,
                conditions: inner.correlated,
                is_total: inner.is_total,
            });
        }
        let mut is_alone = true;
        query.outside(1, &mut |_, _| is_alone = false);
        let (node, base) = self.rows(RowSource::Query(query), query.columns.len());
        is_alone.then(|| Decorrelated {
            node,
            project: (base..base + query.columns.len())
                .map(Expr::Column)
                .collect(),
            conditions: Vec::new(),
            is_total: false,
        })
    }

    /// Adds the joins to a node.
    pub(super) fn attach<'q>(&self, node: Node<'q>, joins: Vec<Attached<'q>>) -> Node<'q> {
        joins.into_iter().fold(node, |probe, join| {
            let selectivity = self.selectivity(&join.on, (probe.rows, join.build.rows));
            let join = Join {
                kind: join.kind,
                probe,
                build: join.build,
                probe_keys: join.on.probe,
                build_keys: join.on.build,
                conditions: join.on.others,
            };
            Node::join(join, selectivity)
        })
    }

    pub(super) fn apply<'q>(&self, node: Node<'q>, condition: Condition<'q>) -> Node<'q> {
        (self.attach(node, condition.joins)).filter(condition.expr.conjuncts())
    }
}

/// The join with a subquery whose first columns must equal `fields`.
fn attached(kind: JoinType, inner: Decorrelated<'_>, fields: Vec<Expr>) -> Option<Attached<'_>> {
    let is_correlated = !inner.conditions.is_empty();
    let mut on = Equalities::of(inner.conditions, &inner.node.places);
    for (field, own) in fields.into_iter().zip(inner.project) {
        if places_of([&own]).is_subset(&inner.node.places) {
            on.probe.push(field);
            on.build.push(own);
        } else {
            let (op, left, right) = (CompareOp::Eq, Box::new(field), Box::new(own));
            on.others.push(Expr::Compare { op, left, right });
        }
    }
    // Without a key, the row executor can at least use a range of an index.
    (!on.probe.is_empty()).then_some(Attached {
        kind,
        build: inner.node,
        on,
        is_correlated,
    })
}

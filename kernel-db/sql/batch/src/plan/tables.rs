//! The sources of FROM as nodes, and the estimates of tables.

use std::sync::{Arc, LazyLock};

use kernel_sql_columns::{Batch, BooleanBuffer, Places};
use kernel_sql_engine::catalog::Table;
use kernel_sql_engine::plan::{
    Access, AnyOf, CompareOp, Each, Expr, InList, KeyPart, Source, Step,
};

use super::node::SELECTIVITY_GUESS;
use super::subqueries::Condition;
use super::{Node, Operator, Planner, RowSource, Scan, Scope, Spread};
use crate::choice::size;
use crate::evaluate::{passing, places_of};
use crate::pushdown::{columns_of, is_constant_access};
use crate::statistics::{Statistics, is_small};
use crate::threads::Surroundings;
use kernel_base::transaction::Property;

/// Of a function, a system table or a subquery that the row executor runs.
const ROWS_GUESS: f64 = 1000.0;
/// A lookup costs about as much as scanning this many cached rows.
const LOOKUP_ROWS: f64 = 128.0;
const LOOKUPS_MIN: f64 = 256.0;

static WHOLE_TABLE: LazyLock<Access> = LazyLock::new(Access::full);

/// A node, and the places that give its rows the order in which the row executor finds them.
pub(super) struct Ordered<'q> {
    pub node: Node<'q>,
    pub order: Vec<usize>,
}

/// The narrowest range of the primary key that does not depend on other rows.
fn constant_range(step: &Step) -> &Access {
    let own = match (&step.source, &step.each) {
        (_, Some(Each::Joined { scan, .. })) => Some(&**scan),
        (Source::Table { access, .. }, None) => Some(access),
        _ => None,
    };
    let hashed = step.hash.as_ref().and_then(|hash| hash.scan.as_ref());
    let is_range = |access: &&Access| {
        matches!(access, Access::Range(range) if range.index.is_none())
            && is_constant_access(access)
    };
    (own.into_iter().chain(hashed).find(is_range)).unwrap_or(&WHOLE_TABLE)
}

/// Each part of the key that the access path uses: its column, and how that compares with its value. None
/// for an index with expressions or a predicate.
fn key_conditions<'q>(
    table: &Table,
    access: &'q Access,
) -> Option<Vec<(usize, CompareOp, &'q KeyPart)>> {
    let mut columns = Vec::new();
    let (equal, bounds) = match access {
        Access::Nothing => return None,
        Access::Point { key } => (key, [None, None]),
        Access::Range(range) => {
            if let Some(index) = range.index.map(|at| &table.indexes[at]) {
                index.is_plain().then_some(())?;
                columns.extend(index.columns.iter().map(|key| key.column));
            }
            (&range.equal, [range.lower.as_ref(), range.upper.as_ref()])
        }
    };
    columns.extend(&table.primary_key);
    let equalities = columns.iter().zip(equal);
    let mut all = Vec::from_iter(equalities.map(|(at, part)| (*at, CompareOp::Eq, part)));
    let operators = [
        [CompareOp::Gt, CompareOp::Ge],
        [CompareOp::Lt, CompareOp::Le],
    ];
    for (bound, operators) in bounds.into_iter().zip(operators) {
        if let Some(bound) = bound {
            let op = operators[usize::from(bound.inclusive)];
            all.push((*columns.get(equal.len())?, op, &bound.part));
        }
    }
    Some(all)
}

impl Planner<'_, '_> {
    /// Adds the conditions that the step's access path stands for to `conditions`.
    pub(super) fn source<'q>(
        &mut self,
        step: &'q Step,
        scope: Scope,
        conditions: &mut Vec<Condition<'q>>,
    ) -> Option<Ordered<'q>> {
        let base = scope.base + step.offset;
        if let Source::Table { table, access, .. } = &step.source
            && !(access.has_search() && step.is_independent())
            && let Some(parts) = key_conditions(table, access)
        {
            if step.has_computed_keys() {
                self.ctx.leave_partition().ok()?;
            }
            // A path that has an alternative leaves all conditions in the step.
            let is_hashed = step.hash.as_ref().is_some_and(|hash| hash.scan.is_some());
            // The scan reads only this range, so nothing but an estimate needs its conditions.
            let is_enforced = !self.needs_statistics
                && scope.outer.is_none()
                && std::ptr::eq(access, constant_range(step));
            if !is_hashed && !is_enforced && !matches!(step.each, Some(Each::Joined { .. })) {
                conditions.extend(self.path_conditions(step, &parts, scope)?);
            }
            return Some(self.scan(step, table, base));
        }
        step.is_independent().then_some(())?;
        if let Source::Query(query) = &step.source
            && let Some(inner) = self.query(query, None, false)
        {
            let exprs = Vec::from_iter((base..base + step.width).zip(inner.project));
            for (place, expr) in &exprs {
                let spread = self.spread(std::slice::from_ref(expr), inner.node.rows);
                self.spreads.insert(*place, spread);
            }
            let (node, order) = (inner.node.project(exprs), inner.order);
            return Some(Ordered { node, order });
        }
        if let Source::Query(query) = &step.source
            && let Some(union) = self.union(query, base)
        {
            return Some(union);
        }
        let (node, first) = self.rows(RowSource::Step(step), step.width);
        let copies = (base..base + step.width).zip((first..).map(Expr::Column));
        let (node, order) = (node.project(copies.collect()), vec![first - 1]);
        Some(Ordered { node, order })
    }

    /// Also returns the place of the first column.
    pub(super) fn rows<'q>(&mut self, source: RowSource<'q>, width: usize) -> (Node<'q>, usize) {
        let base = self.allocate(width + 1) + 1;
        let places = (base - 1..base + width).collect();
        let node = Node::new(Operator::Rows { source, base }, places, ROWS_GUESS, true);
        (node, base)
    }

    fn scan<'q>(&mut self, step: &'q Step, table: &'q Table, base: usize) -> Ordered<'q> {
        let may_push_down = self.ctx.store.has(Property::MayPushDown(table.id));
        let has_pushdown = may_push_down && self.ctx.store.pushdown().is_some();
        let guard = step.guard().map(|guard| self.guard(guard, base));
        let scan = Scan {
            step,
            table,
            base,
            access: constant_range(step),
            is_by_rows: matches!(guard, Some(None)) || !has_pushdown,
            conditions: guard.flatten().into_iter().collect(),
            lookups_max: None,
            skipped: Arc::default(),
        };
        let order = table.primary_key.iter().map(|at| base + at);
        let (order, places) = (
            order.collect(),
            (base..base + table.columns.len()).collect(),
        );
        let node = Node::new(Operator::Scan(Box::new(scan)), places, ROWS_GUESS, false);
        Ordered { node, order }
    }

    /// The policies as the scan's first condition, so that no other one sees a hidden row. None if
    /// they read tables: a read of the past must then also check the present, as the row executor does.
    fn guard(&mut self, guard: &Expr, base: usize) -> Option<Expr> {
        let mut reads_tables = false;
        guard.walk(&mut |e| reads_tables |= matches!(e, Expr::Subquery { .. } | Expr::Routine(_)));
        (!reads_tables).then_some(())?;
        self.plain(guard, Scope { base, outer: None })
    }

    fn path_conditions<'q>(
        &mut self,
        step: &'q Step,
        parts: &[(usize, CompareOp, &'q KeyPart)],
        scope: Scope,
    ) -> Option<Vec<Condition<'q>>> {
        let (mut all, mut listed) = (Vec::new(), Vec::new());
        for (column, op, part) in parts {
            let column = Expr::Column(scope.base + step.offset + column);
            match &part.expr {
                Expr::Column(place) if *place >= step.offset => listed.push((*place, column)),
                value => {
                    let mut condition = self.value(value, scope)?;
                    let (op, left, right) = (*op, Box::new(column), Box::new(condition.expr));
                    condition.expr = Expr::Compare { op, left, right };
                    all.push(condition);
                }
            }
        }
        listed.sort_by_key(|(place, _)| *place);
        let mut columns = Vec::from_iter(listed.into_iter().map(|(_, column)| column));
        all.push(match &step.each {
            None => return Some(all),
            Some(Each::List(list)) => {
                let list = list.iter().map(|item| self.plain(item, scope));
                Condition::of(Expr::In(Box::new(InList {
                    list: list.collect::<Option<_>>()?,
                    expr: columns.pop()?,
                    negated: false,
                })))
            }
            Some(Each::Elements(array)) => Condition::of(Expr::Any(Box::new(AnyOf {
                op: CompareOp::Eq,
                expr: columns.pop()?,
                array: self.plain(array, scope)?,
                all: false,
            }))),
            Some(Each::Rows(Expr::Subquery { query, .. })) => {
                self.semi_join(columns, query, scope)?
            }
            Some(_) => return None,
        });
        Some(all)
    }

    /// Estimates the rows of a scan that has got its conditions, and chooses between it and lookups.
    pub(super) fn estimate(&mut self, node: &mut Node<'_>) {
        let Operator::Scan(scan) = &mut node.operator else {
            return;
        };
        node.is_reduced = !scan.conditions.is_empty() || scan.step.guard().is_some();
        if !self.needs_statistics {
            return;
        }
        let guess = SELECTIVITY_GUESS.powi(scan.conditions.len().min(4) as i32);
        let sampled = self.sampled(scan);
        let (rows, share) = sampled.unwrap_or_else(|| (size(scan.table, self.ctx).0 as f64, guess));
        for place in &node.places {
            let distinct = rows;
            self.spreads
                .entry(*place)
                .or_insert(Spread { distinct, rows });
        }
        node.rows = (rows * share).max(1.0);
        let Source::Table { access, .. } = &scan.step.source else {
            return;
        };
        let mut is_list = matches!(
            scan.step.each,
            None | Some(Each::List(_) | Each::Elements(_))
        );
        // The lookups run on a copy of the step, and the results of subqueries are kept by their addresses.
        access.expressions(&mut |e| is_list &= !e.has_subquery());
        scan.step
            .each
            .iter()
            .for_each(|each| each.expressions(&mut |e| is_list &= !e.has_subquery()));
        let has_path = is_list && !std::ptr::eq(access, scan.access) && scan.step.is_independent();
        if has_path && (sampled.is_none() || node.rows * LOOKUP_ROWS < rows) {
            scan.lookups_max = Some((rows / LOOKUP_ROWS).max(LOOKUPS_MIN) as u64);
        }
    }

    /// The rows of the table, and the share of its sample that meets the conditions. A policy hides rows
    /// from the estimates too.
    fn sampled(&mut self, scan: &Scan<'_>) -> Option<(f64, f64)> {
        let (
            Source::Table {
                wanted,
                guard: None,
                ..
            },
            false,
        ) = (&scan.step.source, scan.is_by_rows)
        else {
            return None;
        };
        let read = places_of(&scan.conditions);
        let is_sampled = |place: usize| {
            let at = place - scan.base;
            let is_read = read.contains(&place) || wanted.get(at).is_some_and(Option::is_some);
            // The row plan does not read the columns that only its access path compares.
            let is_key = scan.table.primary_key.contains(&at) || is_indexed(scan.table, at);
            (is_read || is_key) && is_small(scan.table.columns[at].data_type)
        };
        let columns = columns_of(scan.table, scan.base, is_sampled).ok()?;
        let statistics = Statistics::get(scan.table, &columns, self.ctx).ok()??;
        let (mut sample, rows) = (Batch::default(), statistics.rows);
        sample.rows = statistics.sampled;
        for column in &columns {
            let (own, place) = (statistics.of(column)?, column.place);
            sample.columns.push((place, own.sample.clone()));
            let distinct = own.distinct;
            self.spreads.insert(place, Spread { distinct, rows });
        }
        let known: Places = columns.iter().map(|column| column.place).collect();
        let (mut open, mut share) = (BooleanBuffer::new_set(sample.rows), 1.0);
        Surroundings::of(self.ctx).enter(|ctx| {
            for condition in scan.conditions.chunks(1) {
                let is_known = places_of(condition).is_subset(&known);
                match is_known.then(|| passing(condition, &sample, open.clone(), ctx)) {
                    Some(Ok(passed)) => open = passed,
                    _ => share *= SELECTIVITY_GUESS,
                }
            }
        });
        let matches = (open.count_set_bits() as f64).max(0.5);
        Some((rows, share * matches / sample.rows.max(1) as f64))
    }
}

fn is_indexed(table: &Table, column: usize) -> bool {
    let mut keys = table.indexes.iter().flat_map(|index| &index.columns);
    keys.any(|key| key.column == column)
}

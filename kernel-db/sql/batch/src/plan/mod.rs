//! Plans the FROM, WHERE, GROUP BY and windows of a query as a tree of batch operators.
//!
//! The planner runs with the statement, so it knows the parameters and the present statistics. It starts from
//! the row plan, and turns its access paths back into conditions (`tables.rs`). Subqueries become joins
//! (`subqueries.rs`), and estimates choose the order of all inner joins (`joins.rs`, `order.rs`).
//!
//! The places of the outermost query's row keep their numbers. Each inner query and each computed column
//! gets places behind them, so that a place means the same in the whole tree. The planner returns None for
//! whatever it cannot express, and the row executor then runs that part.

mod joins;
mod node;
mod order;
mod queries;
mod subqueries;
mod tables;
mod unions;
mod windows;

use std::collections::HashMap;

use kernel_sql_columns::{KEY, Places};
use kernel_sql_engine::exec::{ExecCtx, Frame};
use kernel_sql_engine::plan::{Expr, Grouping, Query, QueryBody, Step, WindowCall};

use super::evaluate::places_of;
use super::top::OrderKey;
pub use node::{Group, Join, Node, Operator, RowSource, Scan};

pub struct BatchPlan<'q> {
    pub root: Node<'q>,
    /// The row that the row executor continues with has `width` places, which are those from `base` on.
    pub base: usize,
    pub width: usize,
    /// Those of its places that anything reads.
    pub needed: Places,
    /// The keys of ORDER BY, if they can be computed here.
    pub sort: Vec<OrderKey>,
    /// The places that order the rows otherwise.
    pub order: Vec<usize>,
    /// What is left to the row executor: conditions on that row, a grouping, and then windows.
    pub conditions: Vec<&'q Expr>,
    pub grouping: Option<&'q Grouping>,
    pub windows: &'q [WindowCall],
}

/// Where the rows that an expression can see have their places.
#[derive(Clone, Copy)]
struct Scope {
    base: usize,
    outer: Option<usize>,
}

/// What the estimates know of a place.
#[derive(Clone, Copy)]
struct Spread {
    distinct: f64,
    /// The rows of its table, before any condition.
    rows: f64,
}

pub struct Planner<'p, 'c> {
    frame: &'p Frame<'p>,
    ctx: &'p mut ExecCtx<'c>,
    /// For EXPLAIN, which must not run subqueries.
    only_explains: bool,
    /// A single table has no order to choose.
    needs_statistics: bool,
    next_place: usize,
    spreads: HashMap<usize, Spread>,
}

fn width_of(steps: &[Step]) -> usize {
    steps.last().map_or(0, |last| last.offset + last.width)
}

impl<'p, 'c> Planner<'p, 'c> {
    pub fn new(frame: &'p Frame<'p>, ctx: &'p mut ExecCtx<'c>, only_explains: bool) -> Self {
        Self {
            frame,
            ctx,
            only_explains,
            needs_statistics: only_explains,
            next_place: 0,
            spreads: HashMap::new(),
        }
    }

    /// Returns the first of `count` new places.
    fn allocate(&mut self, count: usize) -> usize {
        self.next_place += count;
        self.next_place - count
    }

    pub fn plan<'q>(mut self, query: &'q Query) -> Option<BatchPlan<'q>> {
        let QueryBody::Select {
            steps,
            grouping,
            windows,
            ..
        } = &query.body
        else {
            return None;
        };
        let mut sources = 0;
        query.walk(&mut |query| {
            if let QueryBody::Select { steps, .. } = &query.body {
                sources += steps.len();
            }
        });
        self.needs_statistics |= sources > 1;
        let mut conditions = Vec::new();
        let (from, scope) = self.from(query, None, Some(&mut conditions))?;
        let mut needed = places_of(conditions.iter().copied());
        let mut note = |e: &Expr| needed.append(&mut places_of([e]));
        match grouping {
            Some(grouping) => grouping.expressions(&mut note),
            None => query.expressions_above(&mut note),
        }
        needed.retain(|place| *place < width_of(steps));
        let mut plan = BatchPlan {
            root: from.node,
            base: scope.base,
            width: width_of(steps),
            needed,
            sort: Vec::new(),
            order: from.order,
            conditions,
            grouping: grouping.as_ref(),
            windows,
        };
        if let Some(grouping) = grouping.as_ref().filter(|_| plan.conditions.is_empty()) {
            plan = self.grouped(plan, grouping, scope);
        } else if grouping.is_none() && windows.is_empty() {
            plan = self.distinct(plan, query);
        }
        if !windows.is_empty() && plan.grouping.is_none() && plan.conditions.is_empty() {
            plan = self.windowed(plan, query);
        }
        self.add_sort(&mut plan, query)?;
        Some(plan)
    }

    /// Moves the grouping into the tree, if its aggregates have a batch form.
    fn grouped<'q>(
        &mut self,
        mut plan: BatchPlan<'q>,
        grouping: &'q Grouping,
        scope: Scope,
    ) -> BatchPlan<'q> {
        let Some(aggregation) = self.aggregation(grouping, &plan.order, scope) else {
            return plan;
        };
        let is_one_table = matches!(&plan.root.operator, Operator::Scan(scan) if scan.has_keys());
        let orders_by_rows = is_one_table && !grouping.keys.is_empty() && !aggregation.has_joins();
        if orders_by_rows {
            plan.root.places.insert(KEY);
        }
        (plan.root, plan.base) = self.group(plan.root, aggregation);
        plan.width = grouping.keys.len() + grouping.calls.len();
        plan.needed = (plan.base..plan.base + plan.width).collect();
        plan.order = (plan.base..plan.base + grouping.keys.len()).collect();
        if orders_by_rows {
            plan.order = vec![KEY];
        }
        plan.grouping = None;
        if let Some(having) = &grouping.having {
            let (base, outer) = (plan.base, None);
            match self.condition(having, Scope { base, outer }) {
                Some(having) => plan.root = self.apply(plan.root, having),
                None => plan.conditions.push(having),
            }
        }
        plan
    }

    /// Moves the windows into the tree, if their expressions have a batch form.
    fn windowed<'q>(&mut self, mut plan: BatchPlan<'q>, query: &Query) -> BatchPlan<'q> {
        let (base, outer) = (plan.base, None);
        let windowing = self.windowing(
            plan.windows,
            (&plan.root, plan.width),
            Scope { base, outer },
        );
        let (Some(windowing), QueryBody::Select { project, .. }) = (windowing, &query.body) else {
            return plan;
        };
        let mut read = places_of(project);
        for set in &query.sets {
            set.expressions(&mut |e| read.append(&mut places_of([e])));
        }
        (plan.base, plan.width) = (windowing.base, plan.width + plan.windows.len());
        plan.needed = read.range(..plan.width).map(|at| plan.base + at).collect();
        (plan.root, plan.order) = self.window((plan.root, plan.order), windowing);
        plan.windows = &[];
        plan
    }

    /// Removes the duplicates of a `SELECT DISTINCT` of plain columns of one table.
    fn distinct<'q>(&mut self, mut plan: BatchPlan<'q>, query: &Query) -> BatchPlan<'q> {
        let mut is_plain = query.distinct && query.sets.is_empty() && query.presorted.is_empty();
        query.expressions_above(&mut |e| {
            is_plain &=
                matches!(e, Expr::Column(place) if *place < plan.width) || e.max_column().is_none();
        });
        let is_one_table = matches!(&plan.root.operator, Operator::Scan(scan) if scan.has_keys());
        if !is_plain || !is_one_table || !plan.conditions.is_empty() || plan.needed.is_empty() {
            return plan;
        }
        plan.root.places.insert(KEY);
        let keys = plan.needed.iter().map(|place| Expr::Column(*place));
        let (groups, base) = self.group(plan.root, queries::Aggregation::of_keys(keys.collect()));
        let copies = plan.needed.iter().copied().zip((base..).map(Expr::Column));
        (plan.root, plan.order) = (groups.project(copies.collect()), vec![KEY]);
        plan
    }

    /// None if the row plan relies on the order of an index, and this plan cannot sort so.
    fn add_sort(&mut self, plan: &mut BatchPlan<'_>, query: &Query) -> Option<()> {
        let QueryBody::Select { project, .. } = &query.body else {
            return None;
        };
        let (base, outer) = (plan.base, None);
        let keys = query.sort.iter().chain(&query.presorted).map(|key| {
            let expr = self.plain(&project[key.column], Scope { base, outer })?;
            Some((expr, key.desc, key.nulls_first))
        });
        // Otherwise the row executor makes other rows of these before it sorts.
        let is_final = plan.grouping.is_none() && plan.windows.is_empty() && query.sets.is_empty();
        let is_whole = plan.conditions.is_empty() && !query.distinct;
        if is_final && (is_whole || !query.presorted.is_empty()) {
            plan.sort = keys.collect::<Option<_>>().unwrap_or_default();
        }
        (query.presorted.is_empty() || !plan.sort.is_empty()).then_some(())
    }
}

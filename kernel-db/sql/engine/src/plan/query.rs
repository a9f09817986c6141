//! Planned queries.

use std::sync::Arc;

use super::expr::{AggregateCall, Expr, SubqueryKind};
use super::semi_join::Matches;
use super::step::{SiteKeys, Source, Step};
use super::window::WindowCall;
use crate::catalog::Table;
use crate::prepare::Column;
use kernel_base::transaction::RowLock;

#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub body: QueryBody,
    /// What the caller sees; rows may carry hidden sort keys behind these while they are made.
    pub columns: Vec<Column>,
    pub distinct: bool,
    /// DISTINCT ON: places of the projected row, of whose values only the first row is kept.
    pub distinct_on: Vec<usize>,
    pub sort: Vec<SortKey>,
    /// ORDER BY, where the access path delivers it and `sort` is empty.
    pub presorted: Vec<SortKey>,
    /// Places of the projected row that are evaluated for sorted rows only, up to LIMIT: they are volatile.
    pub late: Vec<usize>,
    /// Set-returning functions that extend the row behind the results of windows.
    pub sets: Vec<Step>,
    /// `sets` run after ORDER BY and DISTINCT ON, and only `late` columns read their results.
    pub expands_late: bool,
    pub limit: Option<Expr>,
    /// Rows that sort as the last one within the limit are returned too.
    pub with_ties: bool,
    pub offset: Option<Expr>,
    /// FOR UPDATE and the like.
    pub locks: Vec<TableLock>,
    /// Of a WITH query that is run once for all its uses: where its rows are kept, as in `Source::Working`.
    pub shared: Option<usize>,
    /// Of a WITH query with effects that is used once: its `shared`, should that use be repeated.
    pub single_run: Option<usize>,
    /// Another way to answer EXISTS, which the planner of the outer query may take.
    pub matches: Option<Box<Matches>>,
    /// Of a subquery, view or join in FROM: its name there, for FOR UPDATE OF. It is empty for a
    /// join whose tables keep their names. A WITH query has none, and is never locked from outside.
    pub locked_as: Option<String>,
    /// Of a view or a subquery without grouping, windows and ORDER BY, for its reader to plan again.
    /// It is not kept up to date if the query reads an outer row.
    pub unplanned: Option<Arc<super::Unplanned>>,
    /// Of a query with a locking clause: the conditions that a row must still meet if it has
    /// changed before its lock.
    pub as_written: Option<Arc<super::Unplanned>>,
    /// Of a view: its oid, and the role that reads it.
    pub view: Option<(u32, u32)>,
    /// Of a query that stands for a table: the positions of that table's primary key, if it has one.
    pub table_key: Option<Vec<usize>>,
    /// The columns with the collation `C`. None if they follow from the sources.
    pub c_columns: Option<Vec<usize>>,
}

/// A table of FROM whose rows are locked before they are shown.
#[derive(Clone, Debug, PartialEq)]
pub struct TableLock {
    pub table: Arc<Table>,
    /// The place in the row of each column of its primary key.
    pub key: Vec<usize>,
    pub lock: RowLock,
}

#[derive(Clone, Debug, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "the largest variant is the usual one"
)]
pub enum QueryBody {
    Select {
        steps: Vec<Step>,
        /// Conditions that read no row.
        filter: Option<Expr>,
        grouping: Option<Grouping>,
        /// Their results stand behind the row of FROM, or the group's.
        windows: Vec<WindowCall>,
        /// Visible columns, then hidden sort keys.
        project: Vec<Expr>,
        /// Places of the row that are always equal to an expression over constants, parameters and outer rows.
        known: Vec<(usize, Expr)>,
    },
    Values(Vec<Vec<Expr>>),
    SetOperation {
        left: Box<Query>,
        right: Box<Query>,
        kind: SetKind,
        all: bool,
    },
    Recursive(Box<Recursive>),
}

/// A query of WITH RECURSIVE that refers to itself.
#[derive(Clone, Debug, PartialEq)]
pub struct Recursive {
    /// Of its rows in `Source::Working`; unique in the statement.
    pub id: usize,
    pub name: String,
    pub base: Query,
    /// Reads the rows of the round before.
    pub step: Query,
    /// UNION ALL: rows that were there before come again.
    pub all: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetKind {
    Union,
    Except,
    Intersect,
}

/// GROUP BY. Rows after it are the keys, the aggregates' results, and those of GROUPING.
#[derive(Clone, Debug, PartialEq)]
pub struct Grouping {
    pub keys: Vec<Expr>,
    pub calls: Vec<AggregateCall>,
    pub having: Option<Expr>,
    /// At least one.
    pub sets: Vec<GroupingSet>,
    /// The steps are not joined. Each is a scan of the same table, of which one row is read.
    pub first_rows: bool,
}

impl Grouping {
    /// Calls `f` on the expressions that see the rows which are grouped.
    pub fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        self.keys.iter().for_each(&mut *f);
        for call in &self.calls {
            call.args.iter().chain(&call.filter).for_each(&mut *f);
            call.order.iter().for_each(|(e, ..)| f(e));
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct GroupingSet {
    /// For each key, whether the set groups by it. The other keys are NULL in its rows.
    pub has_key: Vec<bool>,
    /// The results of the query's GROUPING calls.
    pub masks: Vec<i32>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct SortKey {
    /// Place in the projected row.
    pub column: usize,
    pub desc: bool,
    pub nulls_first: bool,
}

impl Query {
    /// True if the rows after LIMIT and OFFSET are among the first so many of the sort.
    pub fn is_top(&self) -> bool {
        let is_plain = !self.with_ties && self.distinct_on.is_empty() && !self.expands_late;
        is_plain && self.limit.is_some()
    }

    /// The rows of `body` as they come.
    pub fn new(body: QueryBody, columns: Vec<Column>) -> Self {
        Self {
            body,
            columns,
            distinct: false,
            distinct_on: Vec::new(),
            sort: Vec::new(),
            presorted: Vec::new(),
            late: Vec::new(),
            sets: Vec::new(),
            expands_late: false,
            limit: None,
            with_ties: false,
            offset: None,
            locks: Vec::new(),
            shared: None,
            single_run: None,
            matches: None,
            view: None,
            table_key: None,
            c_columns: None,
            locked_as: None,
            unplanned: None,
            as_written: None,
        }
    }

    /// True if the query may end before it has read all rows of its FROM. `is_stopped`: its reader may want
    /// only its first rows.
    pub fn may_stop(&self, is_stopped: bool) -> bool {
        let is_blocking = !self.sort.is_empty()
            || matches!(&self.body, QueryBody::Select { grouping, windows, .. }
                if grouping.is_some() || !windows.is_empty());
        // EXISTS has no columns.
        !is_blocking && (is_stopped || self.limit.is_some() || self.columns.is_empty())
    }

    /// Calls `f` on this query and then on all queries inside it.
    pub fn walk(&self, f: &mut dyn FnMut(&Query)) {
        f(self);
        self.inner_queries(&mut |query| query.walk(f));
        let sides = match &self.body {
            QueryBody::SetOperation { left, right, .. } => [&**left, &**right],
            QueryBody::Recursive(recursive) => [&recursive.base, &recursive.step],
            QueryBody::Select { .. } | QueryBody::Values(_) => return,
        };
        sides.into_iter().for_each(|side| side.walk(f));
    }

    /// As [`Query::walk`], mutable.
    pub fn walk_mut(&mut self, f: &mut dyn FnMut(&mut Query)) {
        fn in_expr(expr: &mut Expr, f: &mut dyn FnMut(&mut Query)) {
            if let Expr::Subquery { query, .. } = expr {
                query.walk_mut(f);
            }
            expr.children_mut(&mut |child| in_expr(child, f));
        }
        f(self);
        self.expressions_mut(&mut |expr| in_expr(expr, f));
        match &mut self.body {
            QueryBody::Select { steps, .. } => {
                for step in steps {
                    if let Source::Query(query) = &mut step.source {
                        query.walk_mut(f);
                    }
                }
            }
            QueryBody::SetOperation { left, right, .. } => {
                left.walk_mut(f);
                right.walk_mut(f);
            }
            QueryBody::Recursive(recursive) => {
                recursive.base.walk_mut(f);
                recursive.step.walk_mut(f);
            }
            QueryBody::Values(_) => {}
        }
    }

    /// Calls `f` on every expression evaluated in this query's own row context.
    pub fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        self.expressions_below(f);
        self.expressions_above(f);
    }

    /// Those that see the row of FROM even if there is a grouping.
    pub fn expressions_below(&self, f: &mut dyn FnMut(&Expr)) {
        if let QueryBody::Select {
            steps,
            filter,
            grouping,
            ..
        } = &self.body
        {
            steps.iter().for_each(|s| s.expressions(f));
            filter.iter().for_each(&mut *f);
            grouping.iter().for_each(|g| g.expressions(f));
        }
    }

    /// Those that see the group's row if there is a grouping.
    pub fn expressions_above(&self, f: &mut dyn FnMut(&Expr)) {
        if let QueryBody::Select {
            grouping,
            windows,
            project,
            ..
        } = &self.body
        {
            let having = grouping.iter().flat_map(|g| &g.having);
            having.for_each(&mut *f);
            windows.iter().for_each(|w| w.expressions(f));
            project.iter().for_each(&mut *f);
        }
        if let QueryBody::Values(rows) = &self.body {
            rows.iter().flatten().for_each(&mut *f);
        }
        self.sets.iter().for_each(|s| s.expressions(f));
        self.limit.iter().for_each(&mut *f);
        self.offset.iter().for_each(&mut *f);
    }

    /// What is known of the places of the row of FROM.
    pub fn known_below(&self) -> Vec<(usize, Expr)> {
        match &self.body {
            QueryBody::Select { known, .. } => known.clone(),
            _ => Vec::new(),
        }
    }

    /// What is known of the places that the select list sees: those of a group are its keys.
    pub fn known_above(&self) -> Vec<(usize, Expr)> {
        let QueryBody::Select {
            known,
            grouping: Some(grouping),
            ..
        } = &self.body
        else {
            return self.known_below();
        };
        let of_key = |(place, key): (usize, &Expr)| match key {
            Expr::Column(c) if grouping.sets.iter().all(|set| set.has_key[place]) => {
                let found = known.iter().find(|(k, _)| k == c);
                found.map(|(_, value)| (place, value.clone()))
            }
            _ => None,
        };
        grouping
            .keys
            .iter()
            .enumerate()
            .filter_map(of_key)
            .collect()
    }

    /// Queries evaluated inside this one's row context: subqueries of expressions and derived tables.
    pub fn inner_queries(&self, f: &mut dyn FnMut(&Query)) {
        self.expressions(&mut |e| {
            e.walk(&mut |e| {
                if let Expr::Subquery { query, .. } = e {
                    f(query);
                }
            });
        });
        if let QueryBody::Select { steps, .. } = &self.body {
            for step in steps {
                if let Source::Query(query) = &step.source {
                    f(query);
                }
            }
        }
    }

    /// Calls `f` with the columns it reads of the row just outside of it.
    pub fn outer_columns(&self, f: &mut dyn FnMut(usize)) {
        self.outside(1, &mut |further, column| {
            if further == 0 {
                f(column);
            }
        });
    }

    /// Calls `f` with what it reads of the rows at least `depth` queries further out: how many more, and the column.
    pub fn outside(&self, depth: usize, f: &mut dyn FnMut(usize, usize)) {
        self.expressions(&mut |e| {
            e.walk(&mut |e| {
                if let Expr::Outer { depth: d, column } = e
                    && *d >= depth
                {
                    f(*d - depth, *column);
                }
            });
        });
        self.inner_queries(&mut |q| q.outside(depth + 1, f));
        if let QueryBody::SetOperation { left, right, .. } = &self.body {
            left.outside(depth, f);
            right.outside(depth, f);
        }
        if let QueryBody::Recursive(recursive) = &self.body {
            recursive.base.outside(depth, f);
            recursive.step.outside(depth, f);
        }
    }

    /// Rewrites what it reads of the row `depth` queries further out.
    pub fn map_outer(&mut self, depth: usize, f: &mut dyn FnMut(&mut Expr)) {
        if let QueryBody::SetOperation { left, right, .. } = &mut self.body {
            left.map_outer(depth, f);
            right.map_outer(depth, f);
        }
        if let QueryBody::Recursive(recursive) = &mut self.body {
            recursive.base.map_outer(depth, f);
            recursive.step.map_outer(depth, f);
        }
        if let QueryBody::Select { steps, known, .. } = &mut self.body {
            for step in steps {
                if let Source::Query(query) = &mut step.source {
                    query.map_outer(depth + 1, f);
                }
                match &mut step.site {
                    Some(SiteKeys::AnyOf(keys)) => {
                        keys.iter_mut().for_each(|key| map_outer(key, depth, f));
                    }
                    Some(SiteKeys::Elements(array)) => map_outer(array, depth, f),
                    None => {}
                }
            }
            for (_, value) in known {
                map_outer(value, depth, f);
            }
        }
        self.expressions_mut(&mut |e| map_outer(e, depth, f));
    }

    pub(super) fn expressions_mut(&mut self, f: &mut dyn FnMut(&mut Expr)) {
        if let QueryBody::Select {
            steps,
            filter,
            grouping,
            windows,
            project,
            ..
        } = &mut self.body
        {
            steps.iter_mut().for_each(|s| s.expressions_mut(f));
            filter.iter_mut().for_each(&mut *f);
            if let Some(g) = grouping {
                g.keys.iter_mut().for_each(&mut *f);
                g.calls.iter_mut().for_each(|call| call.expressions_mut(f));
                g.having.iter_mut().for_each(&mut *f);
            }
            windows.iter_mut().for_each(|w| w.expressions_mut(f));
            project.iter_mut().for_each(&mut *f);
        }
        if let QueryBody::Values(rows) = &mut self.body {
            rows.iter_mut().flatten().for_each(&mut *f);
        }
        self.sets.iter_mut().for_each(|s| s.expressions_mut(f));
        self.limit.iter_mut().for_each(&mut *f);
        self.offset.iter_mut().for_each(&mut *f);
    }
}

fn map_outer(expr: &mut Expr, depth: usize, f: &mut dyn FnMut(&mut Expr)) {
    match expr {
        Expr::Outer { depth: d, .. } if *d == depth => return f(expr),
        Expr::Subquery { query, kind, .. } => {
            query.map_outer(depth + 1, f);
            if let SubqueryKind::In { expr, .. } = kind {
                map_outer(expr, depth, f);
            }
            return;
        }
        _ => {}
    }
    expr.children_mut(&mut |e| map_outer(e, depth, f));
}

//! Makes a WITH query run at most once if a second run could be noticed.
//!
//! The binder copies a WITH query at each use. All copies of a *shared* one read the rows that the first
//! has stored. Sharing runs the query to its end, so a query that is used once is shared only if
//! the query around that use may run again: a correlated subquery, or the term of a recursion.

use sqlparser::ast;

use super::Binder;
use crate::plan::{Expr, Query, QueryBody, Source, sites};
use kernel_base::error::{Error, Result};

/// How the statement uses a WITH query.
#[derive(Clone, Copy)]
pub struct Usage {
    /// Where its rows can be stored.
    pub place: usize,
    pub is_named_twice: bool,
}

fn reads_outer_row(query: &Query) -> bool {
    let mut found = false;
    query.outside(1, &mut |_, _| found = true);
    found
}

/// True if its rows depend on an outer row, or on the round of a recursion around it.
fn is_dependent(query: &Query) -> bool {
    let mut recursions = Vec::new();
    let mut found = reads_outer_row(query);
    query.walk(&mut |query| match &query.body {
        QueryBody::Recursive(recursive) => recursions.push(recursive.id),
        QueryBody::Select { steps, .. } => {
            found |= steps.iter().any(|step| {
                matches!(&step.source, Source::Working { id, recursive: true, .. } if !recursions.contains(id))
            });
        }
        QueryBody::Values(_) | QueryBody::SetOperation { .. } => {}
    });
    found
}

fn repeated_with_outer_row() -> Error {
    let what = "repeated use of a WITH query that calls functions and refers to an outer query";
    Error::unsupported(what).hint("use it once, in a subquery of FROM")
}

impl Binder<'_> {
    /// Shares a copy of the WITH query `cte`, or marks it for [`share_marked`].
    pub(super) fn run_once(&self, cte: &ast::Cte, usage: Usage, mut query: Query) -> Result<Query> {
        let is_materialized = cte.materialized == Some(ast::CteAsMaterialized::Materialized);
        let is_fenced = is_materialized || usage.is_named_twice;
        if is_fenced {
            query.unplanned = None;
        }
        let has_effects = query.calls_volatile() || is_fenced && self.calls_or_writes(&query);
        if !has_effects {
            return Ok(query);
        }
        if !usage.is_named_twice {
            query.single_run = Some(usage.place);
        } else if reads_outer_row(&query) {
            return Err(repeated_with_outer_row());
        } else {
            query.shared = Some(usage.place);
        }
        Ok(query)
    }

    fn calls_or_writes(&self, query: &Query) -> bool {
        let mut found = sites::Found::new(self.catalog);
        found.query(query);
        found.calls || found.finish().1
    }

    /// Binds a subquery that runs for each outer row if it reads that row.
    pub(super) fn subquery(&mut self, query: &ast::Query) -> Result<Query> {
        let first_inner = self.next_working;
        let mut query = self.query(query)?;
        if self.next_working > 0 && reads_outer_row(&query) {
            share_marked(&mut query, first_inner)?;
        }
        Ok(query)
    }
}

/// Shares the marked WITH queries inside `repeated`. Those that it defines itself have the places
/// from `first_inner` on. If such a query reads the outer row, it rightly runs for each.
pub(super) fn share_marked(repeated: &mut Query, first_inner: usize) -> Result<()> {
    let mut result = Ok(());
    repeated.walk_mut(&mut |query| match query.single_run {
        Some(place) if !is_dependent(query) => query.shared = Some(place),
        Some(place) if place < first_inner => result = Err(repeated_with_outer_row()),
        _ => {}
    });
    result
}

/// As [`share_marked`], for an expression that has several copies of its subqueries.
pub(super) fn share_marked_in(expr: &mut Expr, first_inner: usize) -> Result<()> {
    let mut result = match expr {
        Expr::Subquery { query, .. } => share_marked(query, first_inner),
        _ => Ok(()),
    };
    expr.children_mut(&mut |child| {
        if result.is_ok() {
            result = share_marked_in(child, first_inner);
        }
    });
    result
}

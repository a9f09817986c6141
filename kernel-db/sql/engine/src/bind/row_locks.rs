//! FOR UPDATE, FOR NO KEY UPDATE, FOR SHARE, FOR KEY SHARE.

use sqlparser::ast;

use super::Binder;
use crate::plan::{Expr, Query, QueryBody, Source, Step, TableLock};
use kernel_base::error::{Error, Result};
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::transaction::RowLock;
use kernel_sql_syntax::clauses::lock_strength;

impl Binder<'_> {
    /// Puts the query's locking clauses into its plan.
    pub(super) fn row_locks(&mut self, query: &ast::Query, bound: &mut Query) -> Result<()> {
        for clause in &query.locks {
            let (mode, of) = lock_strength(clause);
            if let Some(obstacle) = obstacle_to_locks(bound) {
                return Err(not_allowed(mode, obstacle));
            }
            let wait = match clause.nonblock {
                None => WaitPolicy::Wait,
                Some(ast::NonBlock::Nowait) => WaitPolicy::NoWait,
                Some(ast::NonBlock::SkipLocked) => WaitPolicy::SkipLocked,
            };
            let lock = RowLock { mode, wait };
            self.authorize_locks(bound, of.as_deref())?;
            if !add_locks(bound, of.as_deref(), lock, false)?
                && let Some(of) = of
            {
                let what = clause_name(mode);
                let message =
                    format!("relation \"{of}\" in {what} clause not found in FROM clause");
                return Err(Error::new(sqlstate::UNDEFINED_TABLE, message));
            }
        }
        Ok(())
    }
}

fn clause_name(mode: LockMode) -> &'static str {
    match mode {
        LockMode::Update => "FOR UPDATE",
        LockMode::NoKeyUpdate => "FOR NO KEY UPDATE",
        LockMode::Share => "FOR SHARE",
        LockMode::KeyShare => "FOR KEY SHARE",
    }
}

/// The part of the query that makes its rows differ from those of its tables.
fn obstacle_to_locks(query: &Query) -> Option<&'static str> {
    if query.distinct || !query.distinct_on.is_empty() {
        return Some("DISTINCT clause");
    }
    let QueryBody::Select {
        grouping, windows, ..
    } = &query.body
    else {
        return Some("UNION/INTERSECT/EXCEPT or VALUES");
    };
    if grouping.is_some() {
        return Some("GROUP BY clause or aggregate functions");
    }
    (!windows.is_empty()).then_some("window functions")
}

fn not_allowed(mode: LockMode, obstacle: &str) -> Error {
    let message = format!("{} is not allowed with {obstacle}", clause_name(mode));
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
        .hint("lock the rows in a plain subquery, or name the tables to lock with OF")
}

/// Locks the rows of the relation `of`, or of all relations in the query's FROM. Returns whether
/// there is such a relation.
fn add_locks(query: &mut Query, of: Option<&str>, lock: RowLock, in_view: bool) -> Result<bool> {
    let QueryBody::Select { steps, .. } = &mut query.body else {
        return Ok(false);
    };
    let mut found = false;
    for step in steps {
        let locks = step_locks(step, of, lock, in_view)?;
        found |= locks.is_some();
        query.locks.extend(locks.into_iter().flatten());
    }
    Ok(found)
}

/// The locks that the step's query takes for it; none if the clause does not mean this step.
fn step_locks(
    step: &mut Step,
    of: Option<&str>,
    lock: RowLock,
    in_view: bool,
) -> Result<Option<Vec<TableLock>>> {
    let offset = step.offset;
    let inner = match &mut step.source {
        Source::Table { table, alias, .. } if of.is_none_or(|of| of == alias) => {
            let key = table.primary_key.iter().map(|c| offset + c).collect();
            let table = table.clone();
            return Ok(Some(vec![TableLock { table, key, lock }]));
        }
        Source::Query(inner) => inner,
        _ => return Ok(None),
    };
    let of = match inner.locked_as.as_deref() {
        Some("") => of,
        Some(name) if of.is_none_or(|of| of == name) => super::purpose::locked_part(inner),
        _ => return Ok(None),
    };
    let in_view = in_view || inner.view.is_some();
    let project = match (&inner.body, obstacle_to_locks(inner)) {
        (QueryBody::Select { project, .. }, None) => project[..inner.columns.len()].to_vec(),
        (QueryBody::Select { .. }, Some(obstacle)) => return Err(not_allowed(lock.mode, obstacle)),
        // PostgreSQL accepts a set operation in a view, and locks none of its rows.
        (QueryBody::SetOperation { .. }, Some(obstacle)) if !in_view => {
            return Err(not_allowed(lock.mode, obstacle));
        }
        _ => return Ok(Some(Vec::new())),
    };
    let before = inner.locks.len();
    if !add_locks(inner, of, lock, in_view)? && of.is_some() {
        return Ok(None);
    }
    // Where the subquery returns a table's key, only the rows that reach the result are locked.
    // Otherwise it locks all rows that it returns.
    let shown = |place: &usize| {
        let found = project
            .iter()
            .position(|e| matches!(e, Expr::Column(c) if c == place));
        found.map(|column| offset + column)
    };
    let mut lifted = Vec::new();
    for own in inner.locks.split_off(before) {
        match own.key.iter().map(shown).collect() {
            Some(key) => lifted.push(TableLock { key, ..own }),
            None => inner.locks.push(own),
        }
    }
    Ok(Some(lifted))
}

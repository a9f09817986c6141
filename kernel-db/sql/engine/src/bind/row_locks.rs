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
            let what = match mode {
                LockMode::Update => "FOR UPDATE",
                LockMode::NoKeyUpdate => "FOR NO KEY UPDATE",
                LockMode::Share => "FOR SHARE",
                LockMode::KeyShare => "FOR KEY SHARE",
            };
            let refused = |with: &str| {
                Err(Error::new(
                    sqlstate::FEATURE_NOT_SUPPORTED,
                    format!("{what} is not allowed with {with}"),
                ))
            };
            if bound.distinct || !bound.distinct_on.is_empty() {
                return refused("DISTINCT clause");
            }
            let QueryBody::Select {
                grouping, windows, ..
            } = &bound.body
            else {
                return refused("UNION/INTERSECT/EXCEPT or VALUES");
            };
            if grouping.is_some() {
                return refused("GROUP BY clause or aggregate functions");
            }
            if !windows.is_empty() {
                return refused("window functions");
            }
            let wait = match clause.nonblock {
                None => WaitPolicy::Wait,
                Some(ast::NonBlock::Nowait) => WaitPolicy::NoWait,
                Some(ast::NonBlock::SkipLocked) => WaitPolicy::SkipLocked,
            };
            let lock = RowLock { mode, wait };
            self.authorize_locks(bound, of.as_deref())?;
            if !add_locks(bound, of.as_deref(), lock)
                && let Some(of) = of
            {
                let message =
                    format!("relation \"{of}\" in {what} clause not found in FROM clause");
                return Err(Error::new(sqlstate::UNDEFINED_TABLE, message));
            }
        }
        Ok(())
    }
}

/// Locks the rows of the relation `of`, or of all relations in the query's FROM. Returns whether
/// there is such a relation.
fn add_locks(query: &mut Query, of: Option<&str>, lock: RowLock) -> bool {
    let QueryBody::Select { steps, .. } = &mut query.body else {
        return false;
    };
    let mut found = false;
    for step in steps {
        let locks = step_locks(step, of, lock);
        found |= locks.is_some();
        query.locks.extend(locks.into_iter().flatten());
    }
    found
}

/// The locks that the step's query takes for it; none if the clause does not mean this step.
fn step_locks(step: &mut Step, of: Option<&str>, lock: RowLock) -> Option<Vec<TableLock>> {
    let offset = step.offset;
    let inner = match &mut step.source {
        Source::Table { table, alias, .. } if of.is_none_or(|of| of == alias) => {
            let key = table.primary_key.iter().map(|c| offset + c).collect();
            let table = table.clone();
            return Some(vec![TableLock { table, key, lock }]);
        }
        Source::Query(inner) => inner,
        _ => return None,
    };
    let of = match inner.locked_as.as_deref()? {
        "" => of,
        name if of.is_none_or(|of| of == name) => super::purpose::locked_part(inner),
        _ => return None,
    };
    // The rows of a subquery that groups are not those of its tables.
    let project = match &inner.body {
        QueryBody::Select {
            grouping: None,
            windows,
            project,
            ..
        } if windows.is_empty() && !inner.distinct && inner.distinct_on.is_empty() => {
            project[..inner.columns.len()].to_vec()
        }
        _ => return Some(Vec::new()),
    };
    let before = inner.locks.len();
    if !add_locks(inner, of, lock) && of.is_some() {
        return None;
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
    Some(lifted)
}

//! What the executor keeps for the duration of one statement. A function that the statement calls
//! starts with a state of its own.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use super::ExecCtx;
use super::hashed::Cached;
use super::policies::PresentCaches;
use super::spill::{DiskTable, RowList};
use crate::explain::{Actuals, Operator};

#[derive(Default)]
pub struct StatementState {
    /// The rows of lasting steps, by the step's address.
    pub(super) steps: HashMap<usize, Cached>,
    /// The spilled rows of IN subqueries, by the query's address.
    pub(super) in_sets: HashMap<usize, Rc<DiskTable>>,
    /// The spilled keys that subqueries give to access paths, by the query's address.
    pub(super) key_lists: HashMap<usize, Rc<RowList>>,
    /// The addresses of the inner queries that have no batch plan.
    pub by_rows: HashSet<usize>,
    /// Present under EXPLAIN ANALYZE.
    pub actuals: Option<Actuals>,
    pub(super) present: PresentCaches,
}

impl ExecCtx<'_> {
    /// Allocated at the first use: most statements need none.
    pub fn statement_state(&mut self) -> &mut StatementState {
        self.statement.get_or_insert_default()
    }

    /// Counts runs and rows of an operator of the plan node `node` for EXPLAIN ANALYZE.
    #[inline]
    pub fn count<T>(&mut self, node: &T, operator: Operator, loops: u64, rows: u64) {
        if let Some(state) = &mut self.statement
            && let Some(actuals) = &mut state.actuals
        {
            actuals.add(node, operator, loops, rows);
        }
    }
}

//! The row executor's side of batch plans and pushdown, which `kernel-sql-batch` implements.

use std::ops::ControlFlow;

use super::query::Sink;
use super::source::Consumer;
use super::steps::RowSink;
use super::{ExecCtx, Frame};
use crate::catalog::Table;
use crate::explain::Actuals;
use crate::plan::{Access, Grouping, Query, Step};
use crate::settings::BATCHES;
use kernel_base::error::{Error, Result};

/// The parts of a query that can run over batches. A method that returns false or None has passed
/// on no row, and the row executor then runs that part.
pub trait BatchExtension: Sync {
    /// Passes the rows of the query's FROM, or of its groups, to `sink`. Each is followed by the
    /// results of the window functions.
    fn input_rows(
        &self,
        query: &Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut RowSink<'_>,
    ) -> Result<bool>;

    /// Scans the step's table inside the partitions. With `filters`, the rows that fail the step's
    /// conditions may be missing.
    fn table_rows(
        &self,
        path: (&Step, &Access),
        filters: bool,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        f: &mut Consumer<'_>,
    ) -> Result<Option<ControlFlow<()>>>;

    /// Passes projected rows of a sorted query to `sink`, among which are its first `count`.
    fn top_rows(
        &self,
        query: &Query,
        count: usize,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<bool>;

    /// Aggregates the only step inside the partitions, and passes the groups to `sink`.
    fn groups(
        &self,
        steps: &[Step],
        grouping: &Grouping,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<bool>;

    /// About how many rows the table has. None if this node has no replica to ask.
    fn rows_guess(&self, table: &Table, ctx: &mut ExecCtx<'_>) -> Option<u64>;

    /// Gathers the statistics of a table from the replicas on this node.
    fn refresh_statistics(&self, table: &Table, ctx: &mut ExecCtx<'_>) -> Result<()>;

    /// For EXPLAIN: adds the batch plans of a query that has not run.
    fn expected_plans(
        &self,
        query: &Query,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
        plans: &mut Actuals,
    );

    /// For EXPLAIN: what the partitions do for each step of the query. `allows` says of a table's
    /// storage id whether a read can scan the table inside the partitions.
    fn pushed_down(&self, query: &Query, allows: &dyn Fn(u32) -> bool) -> Vec<Option<String>>;
}

#[derive(Clone, Copy, Default)]
pub struct State {
    pub trial: Option<Trial>,
    /// The reader of the running query may want only its first rows.
    pub may_stop: bool,
    /// For the join that starts next: its query ends after so many rows. 0 if it does not.
    pub rows_wanted: usize,
    /// The running scan acts as one under a LIMIT, although its plan has none.
    pub is_sparing: bool,
    /// The statement aggregates one range of keys, which had many rows in its last run.
    pub expects_many: bool,
}

/// A bounded run of a row plan.
#[derive(Clone, Copy)]
pub struct Trial {
    /// The call depth of its query.
    depth: u32,
    /// The steps that one lookup on another node counts as.
    lookup_steps: u32,
    /// It ends when the statement has used so many steps.
    end: u64,
}

impl ExecCtx<'_> {
    #[inline]
    fn batches_setting(&self) -> Option<&str> {
        self.env.context.as_ref()?.setting(BATCHES)
    }

    /// True if every query that can have a batch plan gets one.
    pub fn forces_batches(&self) -> bool {
        self.batches_setting() == Some("on")
    }

    /// True if the setting and the store permit batch plans.
    #[inline]
    pub fn allows_batches(&mut self) -> bool {
        match self.batches_setting() {
            Some("off") => false,
            Some("on") => true,
            _ => self.store.pushdown().is_some(),
        }
    }

    /// Bounds the running query to `steps`, until `batch.trial` is cleared.
    pub fn begin_trial(&mut self, steps: u64, lookup_steps: u32) {
        self.batch.trial = Some(Trial {
            depth: self.depth,
            lookup_steps,
            end: self.steps_with_lookups(lookup_steps) + steps,
        });
    }

    fn steps_with_lookups(&mut self, lookup_steps: u32) -> u64 {
        let lookups = self
            .store
            .pushdown()
            .map_or(0, |own| own.quota().remote_lookups());
        self.env.budget.used() + lookups * u64::from(lookup_steps)
    }

    /// Ends a trial that has used its steps. A function that it calls could catch the error, and so runs on.
    #[inline]
    pub fn check_trial(&mut self) -> Result<()> {
        if let Some(trial) = self.batch.trial
            && trial.depth == self.depth
            && self.steps_with_lookups(trial.lookup_steps) > trial.end
        {
            return Err(Error::internal("the trial of a row plan has ended"));
        }
        Ok(())
    }
}

//! Queries that run in parts, for loops, cursors and portals.
//!
//! A row that nobody fetches is neither locked nor passed to a volatile function. The executor
//! pushes its rows and cannot pause, so a cursor splits its query ([`stage`]). The *input* has no
//! effects, and may run ahead. The calls, the locks and the LIMIT follow for each row that is
//! fetched ([`reader`]). If the input must have effects, as below a sort, it runs whole.
//!
//! A cursor does not see the later writes of its transaction. Its snapshot is a part of the
//! transaction's state ([`open`]), so a rollback removes the writes that it undoes.

mod ahead;
mod open;
mod reader;
mod recheck;
mod stage;

use std::sync::Arc;

use super::{ExecCtx, Frame, as_statement, with_events};
use crate::Value;
use crate::plan::Plan;
use crate::prepare::Prepared;
pub use ahead::ReadAhead;
pub(super) use ahead::WrittenRows;
use kernel_base::error::{Error, Result};
pub use open::Fetch;
pub(super) use open::OpenCursors;
use reader::Reader;
use stage::Span;

/// A query that is under way. A clone is cheap, because a statement may run again.
#[derive(Clone)]
pub struct QueryCursor {
    /// Names its snapshot among the [`OpenCursors`].
    id: u64,
    params: Arc<[Value]>,
    reader: Reader,
    /// As `ExecCtx::subqueries`, between two fetches.
    subqueries: Vec<(usize, Value)>,
}

impl QueryCursor {
    /// Opens a cursor that ends within the running statement. `plan` must be a plain query.
    pub fn open(plan: &Prepared, params: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Self> {
        Self::open_for(Span::Statement, plan, params, ctx)
    }

    fn open_for(
        span: Span,
        plan: &Prepared,
        params: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Self> {
        let Plan::Query(query) = &plan.plan else {
            return Err(Error::internal("a cursor without a query"));
        };
        let tables = plan.plan.tables_read(plan.catalog());
        let reads_tables = !tables.is_empty();
        let snapshot = ctx.cursor_snapshot(tables);
        let id = ctx.state.open_cursor(snapshot);
        let mut subqueries = Vec::new();
        // A later statement would show the input what others have committed meanwhile.
        let is_urgent = span == Span::Transaction && reads_tables;
        let reader = resume(id, &mut subqueries, ctx, |ctx| {
            let frame = Frame::new(params);
            let mut reader = Reader::new(query, span, &frame, ctx)?;
            reader.start(is_urgent, &frame, ctx)?;
            Ok(reader)
        })?;
        Ok(Self {
            id,
            params: params.into(),
            reader,
            subqueries,
        })
    }

    /// The next rows. Fewer than `count` mean that the query has ended.
    pub fn fetch(&mut self, count: usize, ctx: &mut ExecCtx<'_>) -> Result<Vec<Vec<Value>>> {
        let frame = Frame::new(&self.params);
        resume(self.id, &mut self.subqueries, ctx, |ctx| {
            self.reader.fetch(count, &frame, ctx)
        })
    }

    /// Reads the input that later statements will need.
    fn read_ahead(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let frame = Frame::new(&self.params);
        resume(self.id, &mut self.subqueries, ctx, |ctx| {
            self.reader.read_ahead(&frame, ctx)
        })
    }

    pub fn close(self, ctx: &mut ExecCtx<'_>) {
        ctx.state.close_cursor(self.id);
    }
}

/// Runs a part of the query of cursor `id` as a statement.
fn resume<'c, T>(
    id: u64,
    subqueries: &mut Vec<(usize, Value)>,
    ctx: &mut ExecCtx<'c>,
    run: impl FnOnce(&mut ExecCtx<'c>) -> Result<T>,
) -> Result<T> {
    let snapshot = ctx.state.snapshot_of_cursor(id)?;
    let intent = ctx.store.will_lock(None);
    let batch = ctx.batch;
    let statement = |ctx: &mut ExecCtx<'c>| {
        ctx.subqueries.append(subqueries);
        let result = run(ctx);
        subqueries.append(&mut ctx.subqueries);
        result
    };
    let result = ctx.in_cursor_snapshot(snapshot, |ctx| {
        with_events(ctx, |ctx| as_statement(ctx, statement))
    });
    ctx.batch = batch;
    ctx.store.will_lock(intent);
    result
}

/// True for an error that a row's values have caused, or the number of rows. A reader who stops
/// before that row must not get it.
pub fn is_error_of_row(error: &Error) -> bool {
    let class = error.sqlstate().get(..2);
    matches!(class, Some("21" | "22" | "P0" | "54"))
}

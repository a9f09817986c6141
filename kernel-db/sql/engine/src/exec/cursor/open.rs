//! The open cursors of a transaction, and the statements that fetch for a client.

use std::fmt;
use std::sync::{Arc, Weak};

use super::QueryCursor;
use super::stage::Span;
use crate::Value;
use crate::catalog::Dependencies;
use crate::exec::snapshot::Snapshot;
use crate::exec::{Done, ExecCtx, TxnState};
use crate::prepare::Prepared;
use kernel_base::error::{Error, Result};

#[derive(Clone, Default)]
pub(in crate::exec) struct OpenCursors(Vec<OpenCursor>);

#[derive(Clone)]
struct OpenCursor {
    id: u64,
    snapshot: Snapshot,
    /// None for a cursor of a function, whose call has its position.
    client: Option<Arc<ClientCursor>>,
}

struct ClientCursor {
    handle: Weak<()>,
    /// Of the plan that it was opened with, as the last fetch has left them.
    dependencies: Dependencies,
    position: QueryCursor,
}

impl OpenCursor {
    fn is_named_by(&self, handle: &Weak<()>) -> bool {
        let client = self.client.as_ref();
        client.is_some_and(|client| client.handle.ptr_eq(handle))
    }
}

impl OpenCursors {
    pub fn snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        self.0.iter().map(|cursor| &cursor.snapshot)
    }

    pub fn snapshots_mut(&mut self) -> impl Iterator<Item = &mut Snapshot> {
        self.0.iter_mut().map(|cursor| &mut cursor.snapshot)
    }
}

impl fmt::Debug for OpenCursors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} cursors", self.0.len())
    }
}

impl TxnState {
    fn open_cursors(&self) -> &[OpenCursor] {
        self.cursors.as_ref().map_or(&[], |all| &all.0)
    }

    fn retain_cursors(&mut self, stays: impl Fn(&OpenCursor) -> bool) {
        self.cursors.take_if(|all| {
            all.0.retain(stays);
            all.0.is_empty()
        });
    }

    /// Returns the cursor's id.
    pub(super) fn open_cursor(&mut self, snapshot: Snapshot) -> u64 {
        let all = &mut self.cursors.get_or_insert_default().0;
        let id = all.iter().map(|cursor| cursor.id + 1).max().unwrap_or(0);
        all.push(OpenCursor {
            id,
            snapshot,
            client: None,
        });
        id
    }

    pub(super) fn snapshot_of_cursor(&self, id: u64) -> Result<Snapshot> {
        let found = self.open_cursors().iter().find(|cursor| cursor.id == id);
        let found = found.ok_or_else(|| Error::internal("a cursor has lost its snapshot"))?;
        Ok(found.snapshot.clone())
    }

    pub(super) fn close_cursor(&mut self, id: u64) {
        self.retain_cursors(|cursor| cursor.id != id);
    }

    /// Closes the cursors of the call at this depth, which is ending.
    pub fn close_cursors_of_call(&mut self, depth: u32) {
        self.retain_cursors(|cursor| cursor.snapshot.depth() < depth);
    }

    /// Closes the cursors whose handles the client has dropped.
    pub fn close_dropped_cursors(&mut self) {
        self.retain_cursors(|cursor| {
            let client = cursor.client.as_ref();
            client.is_some_and(|client| client.handle.strong_count() > 0)
        });
    }

    /// Returns to an earlier state. As in PostgreSQL, the client's cursors keep their positions.
    pub fn return_to(&mut self, earlier: &Self) {
        let later = std::mem::replace(self, earlier.clone());
        self.close_dropped_cursors();
        for cursor in later.cursors.into_iter().flat_map(|all| all.0) {
            let all = &mut self.cursors.get_or_insert_default().0;
            match all.iter_mut().find(|then| then.id == cursor.id) {
                Some(then) => then.client = cursor.client,
                None => all.push(cursor),
            }
        }
    }

    /// Bytes that the client's cursors keep between statements, roughly.
    pub fn memory_of_cursors(&self) -> usize {
        let bytes = |cursor: &OpenCursor| {
            let client = cursor.client.as_ref();
            cursor.snapshot.bytes() + client.map_or(0, |client| client.position.reader.bytes())
        };
        self.open_cursors().iter().map(bytes).sum::<u64>() as usize
    }
}

/// A statement that returns the next rows of a client's cursor. The first one opens the cursor.
#[derive(Clone)]
pub struct Fetch {
    /// Names the cursor, which is open until the client drops the handle.
    pub handle: Weak<()>,
    pub count: usize,
}

impl Fetch {
    pub(crate) fn run(
        &self,
        plan: &Prepared,
        params: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Done> {
        if plan.is_large {
            ctx.env.budget.leave_event_loop()?;
        }
        let mut all = ctx.state.open_cursors().iter();
        let known = all.find(|cursor| cursor.is_named_by(&self.handle));
        let known = known.and_then(|cursor| cursor.client.clone());
        let mut position = match &known {
            None => QueryCursor::open_for(Span::Transaction, plan, params, ctx)?,
            Some(known) if known.dependencies.hold_in(ctx.catalog()) => known.position.clone(),
            Some(_) if ctx.state.schema.is_none() => return Err(changed_under_cursor()),
            Some(_) => return Err(changed_by_own_transaction()),
        };
        let rows = position.fetch(self.count, ctx)?;
        if known.is_none() {
            position.read_ahead(ctx)?;
        }
        // The query's own functions may have changed the schema, as they may in any query.
        let dependencies = plan.dependencies.stamped_by(ctx.catalog());
        let mut all = ctx.state.cursors.iter_mut().flat_map(|all| &mut all.0);
        if let Some(cursor) = all.find(|cursor| cursor.id == position.id) {
            cursor.client = Some(Arc::new(ClientCursor {
                handle: Weak::clone(&self.handle),
                dependencies,
                position,
            }));
        }
        Ok(Done::new("SELECT", rows.len() as u64, rows))
    }
}

fn changed_under_cursor() -> Error {
    let message = "could not serialize access: an object that the cursor uses was changed";
    Error::retry(sqlstate::SERIALIZATION_FAILURE, message).hint("run the transaction again")
}

/// A retry of the transaction would fail in the same way.
fn changed_by_own_transaction() -> Error {
    let message = "cannot fetch: the transaction has changed an object that the cursor uses";
    Error::new(sqlstate::OBJECT_IN_USE, message)
        .hint("change the schema before DECLARE, or declare the cursor WITH HOLD")
}

//! The row executor: runs plans against a [`Store`], row by row, without hopping threads or planning anew.
//!
//! Rows are pushed: a source calls back for each row and is told whether to go on, so that LIMIT stops a scan early. Every
//! row visited or written is a step of the budget, and large values take more (`cost.rs`). Nothing here reads a clock or a random source: the environment brings
//! both, so that the same transaction on the same state does the same.

pub mod advisory;
mod analyze;
pub mod arena;
pub mod backfill;
pub mod batches;
pub mod branch;
pub mod capture;
mod checked_call;
pub mod compiled;
pub mod cost;
mod counters;
pub mod cursor;
mod deferrable_keys;
mod deferred;
mod effects;
pub mod encoded;
pub mod entries;
pub mod eval;
mod events;
mod foreign_keys;
pub mod group;
mod hashed;
mod heads;
mod in_query;
mod insert;
pub mod kept;
pub mod keys;
mod late_checks;
pub mod limit;
pub(super) mod notify;
mod past;
mod policies;
pub mod query;
pub mod rebuild;
mod recursive;
pub mod refresh;
pub mod replay;
pub(super) mod reply;
mod routine;
mod row_locks;
mod rows_call;
pub mod scan;
mod search;
pub mod sequences;
mod snapshot;
pub mod source;
pub mod spill;
mod spool;
mod state;
pub mod statement;
pub mod steps;
mod stream;
mod transition;
mod triggers;
pub mod truth;
mod user_aggregate;

mod violations;
pub mod window;
mod window_frame;
mod with;
mod write;
pub mod writer;

use std::rc::Rc;
use std::sync::Arc;

use super::Value;
use super::catalog::{Catalog, FunctionDef};
use super::functions::FnCtx;
use super::plan::{Expr, Plan};
use super::run::Time;
use super::schema::SchemaAccess;
pub use crate::cluster::SystemTables;
pub(crate) use checked_call::compile_function;
pub use counters::rollback_to;
pub use deferred::{ConstraintId, Deferred, set_constraints};
pub use foreign_keys::{orphans, validate_foreign_key};
pub use kernel_base::error::Notice;
use kernel_base::error::{Error, Result};
use kernel_base::seldom::Seldom;
use kernel_base::transaction::{Store, StoreKind, TxnEnv};
pub use kernel_sql_types::reply::{StatementResult, row_bytes};
pub use keys::NoStore;
pub use scan::rows_within;
pub use state::{TxnCounters, TxnState};
pub use stream::Stream;
pub use triggers::{fire_truncate, set_copying};
pub use violations::parent_missing;

/// Calls of functions within functions.
pub const CALL_DEPTH_MAX: u32 = 64;
/// A notice is copied several times on its way: one of a megabyte is two thousand steps.
const NOTICE_BYTES_PER_STEP: u64 = 512;

/// What a transaction's statements share while they run.
pub struct ExecCtx<'a> {
    pub store: &'a mut dyn Store,
    pub env: &'a mut TxnEnv,
    /// The committed catalogue. Statements use [`ExecCtx::catalog`].
    committed: &'a Arc<Catalog>,
    pub state: TxnState,
    /// None where no DDL can run.
    pub schema_access: Option<&'a mut SchemaAccess>,
    pub system: Option<&'a dyn SystemTables>,
    pub notices: Vec<Notice>,
    /// True if the store is a `StoreKind::Overlay`.
    pub(super) is_overlay: bool,
    /// True if the store records a call's reads, or replays them.
    pub is_taped: bool,
    pub(super) time: Time,
    /// Applies the session's time zone and styles to this thread.
    _style: crate::time::style::Scope,
    /// Bytes of the notices of all statements so far.
    notice_bytes: u64,
    /// Functions being called.
    depth: u32,
    /// So many of the outermost of them are procedures and DO blocks.
    procedure_depth: u32,
    /// The innermost SECURITY DEFINER function being called.
    definer: Option<Arc<FunctionDef>>,
    /// The error that is propagating comes from a RAISE statement, not from the kernel.
    pub raised: bool,
    sequences: sequences::Touched,
    /// Results of the statement's subqueries, and its long lists, that are the same for all rows, by their place in memory.
    subqueries: Seldom<(usize, Value)>,
    /// Of each CASE whose conditions are being evaluated.
    operands: Seldom<Value>,
    /// Writes that foreign keys must react to when their statement ends.
    events: Seldom<events::Event>,
    /// AFTER triggers that run when their statement ends.
    queued: Seldom<triggers::Queued>,
    pub answers: Option<Box<advisory::Answers>>,
    /// Rows of the last round of each recursive query under way, and of the statement's queries that are run once.
    working: Seldom<(usize, Rc<spill::RowList>)>,
    pub statement: Option<Box<statement::StatementState>>,
    snapshots: snapshot::Snapshots,
    pub batch: batches::State,
    /// The `Meta::oid` of the outermost function being called, or 0.
    procedure: u32,
    /// A function is being called whose writes pass a full journal.
    is_essential: bool,
    captured: Option<Box<capture::Pending>>,
    /// Present while a call is replayed.
    pub trace: Option<Box<replay::Trace>>,
    /// Takes the rows of the next statement, which must be a query, in the general executor.
    pub stream: Option<Box<Stream>>,
}

impl<'a> ExecCtx<'a> {
    #[inline]
    pub fn new(
        store: &'a mut dyn Store,
        env: &'a mut TxnEnv,
        catalog: &'a Arc<Catalog>,
        system: Option<&'a dyn SystemTables>,
    ) -> Self {
        if let Some(layout) = catalog.layout() {
            env.partitions = layout.partitions;
        }
        Self {
            _style: crate::time::style::enter_shared(env.context.as_ref()),
            is_overlay: store.kind() == StoreKind::Overlay,
            is_taped: false,
            time: Time::Present,
            store,
            env,
            committed: catalog,
            state: TxnState::default(),
            schema_access: None,
            system,
            notices: Vec::new(),
            notice_bytes: 0,
            depth: 0,
            procedure_depth: 0,
            definer: None,
            raised: false,
            sequences: sequences::Touched::default(),
            subqueries: Seldom::default(),
            operands: Seldom::default(),
            events: Seldom::default(),
            queued: Seldom::default(),
            answers: None,
            working: Seldom::default(),
            statement: None,
            snapshots: snapshot::Snapshots::default(),
            batch: batches::State::default(),
            procedure: 0,
            is_essential: false,
            captured: None,
            trace: None,
            stream: None,
        }
    }

    /// The catalogue with the transaction's own changes.
    #[inline]
    pub fn catalog(&self) -> &Arc<Catalog> {
        self.state.catalog(self.committed)
    }

    /// True if FOR UPDATE has nothing to wait for, and no branch records it.
    #[inline]
    fn may_skip_row_locks(&self) -> bool {
        let property = kernel_base::transaction::Property::MayBeLocked;
        self.committed.branch.is_none() && !self.store.has(property)
    }

    /// True if the statement runs under the setting `dbos.as_of`.
    fn reads_past(&self) -> bool {
        self.time == Time::OfSession
    }

    fn actor(&self) -> crate::catalog::Actor {
        let (definer, context) = (self.definer.as_deref(), self.env.context.as_deref());
        crate::functions::running_actor(definer, self.catalog(), context)
    }

    /// The role whose privileges count for what is decided only at run time.
    pub fn role(&self) -> u32 {
        self.catalog().role_of(&self.actor())
    }

    /// The catalogue for planning at run time, on behalf of that role.
    pub fn acting_catalog(&self) -> Arc<Catalog> {
        self.catalog().acting_as(self.actor())
    }

    /// Functions being called.
    pub fn depth(&self) -> u32 {
        self.depth
    }

    /// True in a procedure or a DO block that PostgreSQL would allow to commit: it runs outside of
    /// any function and of any explicit transaction.
    pub fn is_non_atomic(&self) -> bool {
        self.procedure_depth == self.depth && self.env.clock.statement_us.is_none()
    }

    pub fn set_depth(&mut self, depth: u32) {
        self.depth = depth;
    }

    /// Surroundings of the built-in functions.
    #[inline]
    pub fn functions(&mut self) -> FnCtx<'_> {
        FnCtx {
            catalog: &**self.state.catalog(self.committed),
            ret: crate::DataType::Unknown,
            wall_us: self.env.wall_us,
            random: &mut self.env.random,
            wait: self.env.wait.as_mut(),
            lease: self.env.lease.as_mut(),
            clock: &mut self.env.clock,
            budget: &mut self.env.budget,
            context: &mut self.env.context,
            definer: self.definer.as_deref().map(|def| def as _),
            is_nested: self.depth > 0,
            takes_locks: self.store.kind().takes_locks(),
        }
    }

    /// Keeps a notice until the client is answered. All of a transaction's notices may have as many bytes as a result.
    pub fn notify(&mut self, notice: Notice) -> Result<()> {
        let texts = [&notice.detail, &notice.hint].into_iter().flatten();
        let text = notice.message.len() + texts.map(String::len).sum::<usize>();
        let bytes = (size_of::<Notice>() + text) as u64;
        self.env.budget.step(1 + bytes / NOTICE_BYTES_PER_STEP)?;
        let most = self.env.budget.result_bytes_max();
        if self.notice_bytes + bytes > most {
            let message = format!("the transaction's notices exceed {most} bytes");
            return Err(Error::limit_exceeded(message).hint(
                "emit fewer notices, or raise result_bytes_max in the node's configuration",
            ));
        }
        self.notice_bytes += bytes;
        self.notices.push(notice);
        Ok(())
    }

    /// Called before an access that the statement's route does not cover. A partition's leader
    /// returns the statement to the gateway, which can reach all partitions.
    pub fn leave_partition(&mut self) -> Result<()> {
        if self.env.partitions > 1 && self.system.is_none() && !self.store.kind().takes_locks() {
            self.env.budget.leave_event_loop()?;
        }
        Ok(())
    }

    /// Rows kept under this number.
    fn working(&self, id: usize) -> Option<Rc<spill::RowList>> {
        let found = self.working.iter().find(|(of, _)| *of == id);
        found.map(|(_, rows)| Rc::clone(rows))
    }

    /// Keeps other rows under this number, or none.
    fn set_working(&mut self, id: usize, rows: Option<Rc<spill::RowList>>) {
        self.working.retain(|(of, _)| *of != id);
        self.working.extend(rows.map(|rows| (id, rows)));
    }

    /// One step of the budget.
    #[inline]
    pub fn step(&mut self) -> Result<()> {
        self.steps(1)
    }

    /// So many steps of the budget.
    #[inline]
    pub fn steps(&mut self, steps: u64) -> Result<()> {
        self.env.budget.step(steps)
    }
}

/// The rows that an expression can see.
#[derive(Clone, Copy)]
pub struct Frame<'f> {
    pub params: &'f [Value],
    row: &'f [Value],
    pub outer: Option<&'f Frame<'f>>,
}

impl<'f> Frame<'f> {
    pub fn new(params: &'f [Value]) -> Self {
        Self {
            params,
            row: &[],
            outer: None,
        }
    }

    /// The frame of a subquery, for which this one is the outer row.
    pub fn inner(&'f self) -> Self {
        Self {
            params: self.params,
            row: &[],
            outer: Some(self),
        }
    }

    pub fn with_row<'g>(&self, row: &'g [Value]) -> Frame<'g>
    where
        'f: 'g,
    {
        Frame {
            params: self.params,
            row,
            outer: self.outer,
        }
    }
}

/// Runs a plan in the general executor. Notices stay in `ctx`. A query ends after `rows_max` rows.
pub fn run_plan(
    plan: &Plan,
    ctx: &mut ExecCtx<'_>,
    params: &[Value],
    rows_max: usize,
) -> Result<Done> {
    let outer = std::mem::replace(&mut ctx.batch.may_stop, rows_max < usize::MAX);
    let run = |ctx: &mut ExecCtx<'_>| run_statement(plan, ctx, params, rows_max);
    let done = with_events(ctx, |ctx| as_statement(ctx, run));
    ctx.batch.may_stop = outer;
    done
}

/// Runs a statement, and then the foreign key actions and the AFTER triggers that it has queued.
#[inline]
fn with_events<'c, T>(
    ctx: &mut ExecCtx<'c>,
    run: impl FnOnce(&mut ExecCtx<'c>) -> Result<T>,
) -> Result<T> {
    let before = (ctx.events.len(), ctx.queued.len());
    let mut done = run(ctx);
    if (ctx.events.len(), ctx.queued.len()) != before
        && let Err(error) = end_events(ctx, before, done.is_ok())
    {
        done = Err(error);
    }
    done
}

/// Removes what was queued behind the given lengths. If it `fires`, it runs that first.
#[inline(never)]
fn end_events(ctx: &mut ExecCtx<'_>, (events, queued): (usize, usize), fires: bool) -> Result<()> {
    let fire = |ctx: &mut ExecCtx<'_>| {
        // PostgreSQL runs referential actions as triggers.
        triggers::nested(None, ctx, |ctx| events::fire(events, ctx))?;
        triggers::fire(queued, ctx)
    };
    let fired = if fires {
        as_statement(ctx, fire)
    } else {
        Ok(())
    };
    ctx.events.truncate(events);
    ctx.queued.truncate(queued);
    fired
}

/// Ends an implicit transaction: runs its deferred checks, and writes its notifications.
#[inline]
pub fn before_commit(ctx: &mut ExecCtx<'_>) -> Result<()> {
    let checked = deferred::check_deferred(ctx);
    capture::finish(checked, ctx)?;
    notify::append(ctx)
}

/// Runs a statement with subqueries and queries of WITH of its own: the one that called it goes on with its results later.
fn as_statement<'c, T>(
    ctx: &mut ExecCtx<'c>,
    run: impl FnOnce(&mut ExecCtx<'c>) -> Result<T>,
) -> Result<T> {
    let before = (
        std::mem::take(&mut ctx.subqueries),
        std::mem::take(&mut ctx.working),
        ctx.statement.take(),
    );
    let result = run(ctx);
    (ctx.subqueries, ctx.working, ctx.statement) = before;
    result
}

fn run_statement(
    plan: &Plan,
    ctx: &mut ExecCtx<'_>,
    params: &[Value],
    rows_max: usize,
) -> Result<Done> {
    match plan {
        Plan::Query(query) => {
            if let Some(stream) = ctx.stream.take() {
                return stream::run(query, params, *stream, ctx);
            }
            let (mut rows, mut bytes) = (Vec::new(), 0);
            query::run(query, &Frame::new(params), ctx, &mut |ctx, row| {
                bytes += row_bytes(&row);
                ctx.env.budget.check_result(bytes)?;
                rows.push(row);
                Ok(rows.len() < rows_max)
            })?;
            Ok(Done::new("SELECT", rows.len() as u64, rows))
        }
        Plan::Do(call, verb) => {
            let mut outputs = Vec::new();
            let outer = ctx.procedure_depth;
            ctx.procedure_depth += u32::from(outer == ctx.depth);
            let called = query::run(call, &Frame::new(params), ctx, &mut |_, row| {
                outputs.extend((*verb == CALL && !row.is_empty()).then_some(row));
                Ok(true)
            });
            ctx.procedure_depth = outer;
            called?;
            Ok(Done::new(verb, 0, outputs))
        }
        Plan::Insert(_) | Plan::Update(_) | Plan::Delete(_) if ctx.reads_past() => {
            Err(crate::settings::write_in_the_past("change rows"))
        }
        Plan::Insert(insert) => insert::insert(insert, ctx, params),
        Plan::Update(update) => write::update(update, ctx, params),
        Plan::Delete(delete) => write::delete(delete, ctx, params),
        Plan::With(with) => with::run(with, ctx, params, rows_max),
        Plan::Explain(explain) => analyze::run(explain, ctx, params),
        Plan::Nothing => Err(Error::internal(
            "a statement without a plan reached a partition",
        )),
    }
}

/// What a statement did.
pub struct Done {
    pub rows: Vec<Vec<Value>>,
    /// Rows returned or changed.
    pub count: u64,
    verb: &'static str,
}

/// The commands whose tags have no count.
const EXPLAIN: &str = "EXPLAIN";
pub(crate) const CALL: &str = "CALL";
pub(crate) const DO: &str = "DO";
pub(crate) const NOTIFY: &str = "NOTIFY";

impl Done {
    fn new(verb: &'static str, count: u64, rows: Vec<Vec<Value>>) -> Self {
        Self { rows, count, verb }
    }

    /// Of a DDL statement. Only CREATE TABLE AS has a count in its tag.
    pub(crate) fn of_ddl(tag: &str) -> Self {
        let count = tag.strip_prefix("SELECT ").and_then(|n| n.parse().ok());
        Self::new("", count.unwrap_or(0), Vec::new())
    }

    /// The outcome, without notices.
    pub(crate) fn into_outcome(self) -> StatementResult {
        let mut tag = Vec::with_capacity(self.verb.len() + 4);
        put_tag(&mut tag, self.verb, self.count);
        StatementResult {
            tag: String::from_utf8(tag).unwrap_or_default(),
            rows: self.rows,
            count: self.count,
            notices: Vec::new(),
        }
    }
}

/// Appends a command tag, such as `INSERT 0 1`.
#[inline]
fn put_tag(out: &mut Vec<u8>, verb: &str, count: u64) {
    out.extend_from_slice(verb.as_bytes());
    match u8::try_from(count) {
        _ if matches!(verb, EXPLAIN | CALL | DO | NOTIFY) => {}
        Ok(digit @ 0..=9) => out.extend_from_slice(&[b' ', b'0' + digit]),
        _ => out.extend_from_slice(format!(" {count}").as_bytes()),
    }
}

/// Evaluates an expression that reads no row.
pub fn eval_expr(expr: &Expr, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Value> {
    as_statement(ctx, |ctx| eval::eval(expr, &Frame::new(params), ctx))
}

/// The surroundings of short work outside of any transaction.
pub fn detached_env() -> TxnEnv {
    TxnEnv {
        wall_us: 0,
        random: 0.into(),
        partition: 0,
        partitions: 1,
        budget: kernel_base::transaction::Budget::new(1_000),
        wait: None,
        lease: None,
        clock: Default::default(),
        context: None,
    }
}

/// Evaluates an expression over constants and parameters alone, without a store: routing.
pub fn eval_pure(expr: &Expr, params: &[Value]) -> Result<Value> {
    let mut store = keys::NoStore;
    let mut env = detached_env();
    let catalog = Arc::new(Catalog::default());
    let mut ctx = ExecCtx::new(&mut store, &mut env, &catalog, None);
    eval_expr(expr, &mut ctx, params)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_base::transaction::Budget;

    /// SQLSTATE of the first notice of `bytes` that is refused, and how many there were before it.
    fn refused(budget: Budget, bytes: usize) -> (String, usize) {
        let mut env = TxnEnv {
            wall_us: 0,
            random: 0.into(),
            partition: 0,
            partitions: 1,
            budget,
            wait: None,
            lease: None,
            clock: Default::default(),
            context: None,
        };
        let (mut store, catalog) = (keys::NoStore, Arc::new(Catalog::default()));
        let mut ctx = ExecCtx::new(&mut store, &mut env, &catalog, None);
        loop {
            let notice = Notice {
                severity: "NOTICE".to_string(),
                sqlstate: "00000".to_string(),
                message: "x".repeat(bytes),
                detail: None,
                hint: None,
            };
            if let Err(error) = ctx.notify(notice) {
                return (error.sqlstate().to_string(), ctx.notices.len());
            }
        }
    }

    #[test]
    fn notices_are_bounded_by_their_bytes_and_by_steps() {
        let results = Budget::new(1_000_000).with_results(10_000);
        assert_eq!(refused(results, 4_000), ("54000".to_string(), 2));
        // Ten steps for each.
        assert_eq!(refused(Budget::new(45), 4_700), ("DB003".to_string(), 4));
    }
}

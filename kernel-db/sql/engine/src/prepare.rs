//! From text to something that can be executed again and again: parse, bind, plan, route.
//!
//! A [`Prepared`] is valid in every catalogue in which its dependencies hold. It knows its
//! parameters' types, its result's columns, whether it may write, and, given parameters, which slots
//! it touches.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use sqlparser::ast;

use super::bind::Binder;
use super::catalog::{Catalog, Dependencies, Flag, Key};
use super::exec::compiled::{self, Rows};
use super::exec::{self, Done, ExecCtx, StatementResult};
use super::extensions::{DdlPlan, SchemaChange};
use super::plan::{Expr, Origin, Plan, Routing, Tables};
use super::{DataType, Value};
use crate::run_cost::RunCost;
use crate::settings::Moment;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Slot, Store, TxnEnv};
use kernel_sql_syntax::parser::Syntax;
use kernel_sql_types::stream::Effects;

pub use crate::param_scope::{Name, ParamScope, RowFields};

/// A column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub data_type: DataType,
}

/// What sort of statement it is, for the gateway and the wire.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    Select,
    Insert,
    Update,
    Delete,
    Explain,
    /// A block of plpgsql without a name, NOTIFY or CALL.
    Do,
    /// Changes the catalogue: with its text.
    Ddl(String),
    /// Concerns the connection only.
    Session(SessionCommand),
    /// An empty statement.
    Empty,
}

/// A statement that only a connection can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionCommand {
    Begin,
    Commit,
    Other,
}

/// Where a statement has to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// Touches no key in particular: any partition (through its log if `writes()`: sequences, rows without primary key).
    Anywhere,
    /// One slot.
    Slot(Slot),
    /// Several known slots: one partition if the slot map says so. Ascending, distinct, more than one.
    Slots(Vec<Slot>),
    /// Reads, in every partition.
    AllRead,
    /// May write, in any partition.
    AllWrite,
    /// Changes the catalogue.
    Ddl,
    /// For the connection itself.
    Session,
}

/// A statement ready to run.
#[derive(Debug)]
pub struct Prepared {
    /// Types of the parameters, inferred where the caller left them open.
    pub params: Vec<DataType>,
    /// Empty for a statement without result rows, and for one whose rows have no columns.
    pub columns: Vec<Column>,
    pub kind: Kind,
    /// Schema version this was planned for.
    pub version: u64,
    pub(super) catalog: Arc<Catalog>,
    /// What planning looked up in the catalogue.
    pub dependencies: Dependencies,
    /// The system relations that it names itself, and not through a view or a function.
    pub system_relations: Vec<Arc<crate::catalog::Table>>,
    pub(super) ddl: Option<Box<DdlPlan>>,
    pub plan: Plan,
    pub effects: Effects,
    /// Made at the first run. None if `plan` has no compiled form.
    pub(super) code: OnceLock<Option<Box<compiled::Statement>>>,
    /// Its form in a call that is recorded or replayed.
    pub(super) taped_code: OnceLock<Option<Box<compiled::Statement>>>,
    /// The tables that it may read after a write to them. None if it needs no snapshot.
    pub(super) snapshot: Option<Tables>,
    pub(super) variants: Option<Box<crate::variants::Variants>>,
    pub(super) routing: Routing,
    /// It uses a table with a home.
    pub(super) has_home: bool,
    pub(super) writes: bool,
    /// The time of AS OF SYSTEM TIME.
    pub(super) as_of: Option<Expr>,
    /// A run of it has waited for a change: the next ones probably do.
    pub(super) has_waited: AtomicBool,
    /// The function of its outermost call, if the plan holds the body instead of the call.
    pub(super) inlined_call: Option<u32>,
    /// In a CALL: the index of the argument of each output parameter. None if it has its default.
    pub(super) output_positions: Vec<Option<usize>>,
    /// It may write rows that its role cannot read, so an error must not show them.
    pub(super) hides_rows: bool,
    /// It reads, and calls nothing that may wait, lease or write: any snapshot will do.
    pub is_plain_read: bool,
    /// It changes rows itself, and calls no function or trigger that may use a table.
    pub is_plain_write: bool,
    /// See [`Prepared::mark_large`].
    pub is_large: bool,
    pub cost: RunCost,
}

/// An expression ready to be evaluated: procedures' conditions and assignments.
#[derive(Debug)]
pub struct PreparedExpr {
    pub data_type: DataType,
    pub expr: Expr,
    /// Made at the first evaluation.
    pub(super) code: OnceLock<compiled::Expression>,
    pub(super) routing: Routing,
    pub(super) writes: bool,
}

/// Prepares the one statement in `text`. `param_types` may be shorter than the number of parameters.
pub fn prepare(
    catalog: &Arc<Catalog>,
    text: &str,
    param_types: &[Option<DataType>],
) -> Result<Prepared> {
    let mut prepared = recorded(catalog, || {
        super::bind::prepare_text(catalog, text, param_types)
    })?;
    if prepared.dependencies.has(Flag::LARGE) {
        prepared.mark_large();
    }
    Ok(prepared)
}

/// Prepares a parsed statement, other than DDL, whose parameters are `scope`'s slots.
pub fn prepare_ast(
    catalog: &Arc<Catalog>,
    statement: &ast::Statement,
    scope: &ParamScope,
) -> Result<Prepared> {
    let text = statement.to_string();
    recorded(catalog, || {
        Binder::over(catalog, scope).statement(statement, &text)
    })
}

/// As `prepare_ast`, for one of the statements of `parse_many` with its text.
pub fn prepare_syntax(
    catalog: &Arc<Catalog>,
    statement: &Syntax,
    text: &str,
    scope: &ParamScope,
) -> Result<Prepared> {
    recorded(catalog, || {
        Binder::over(catalog, scope).syntax(statement, text)
    })
}

/// Prepares a schema change that has no SQL syntax. `text` describes it.
pub fn prepare_schema_change(
    catalog: &Arc<Catalog>,
    change: Box<dyn SchemaChange>,
    text: &str,
) -> Result<Prepared> {
    recorded(catalog, || {
        Binder::over(catalog, &ParamScope::default()).ddl(change, None, text)
    })
}

fn recorded(catalog: &Catalog, plan: impl FnOnce() -> Result<Prepared>) -> Result<Prepared> {
    let (prepared, dependencies) = Dependencies::record(catalog, plan);
    let mut prepared = prepared?;
    prepared.dependencies = dependencies;
    Ok(prepared)
}

/// Prepares an expression over `scope`'s slots; with `want`, its value is cast to that type as in an assignment.
pub fn prepare_expr(
    catalog: &Arc<Catalog>,
    expr: &ast::Expr,
    scope: &ParamScope,
    want: Option<DataType>,
) -> Result<PreparedExpr> {
    super::bind::prepare_expression(catalog, expr, scope, want)
}

impl Prepared {
    /// Keeps a plan of very many nodes from the event loops, and makes its routing cheap.
    pub fn mark_large(&mut self) {
        self.is_large = true;
        self.routing.drop_repeated_slots();
    }

    /// True if running it may write.
    pub fn writes(&self) -> bool {
        self.writes
    }

    /// True if it is DDL, or calls a function that runs DDL or EXECUTE. It needs a
    /// [`crate::schema::SchemaAccess`].
    pub fn is_dynamic(&self) -> bool {
        self.dependencies.has(Flag::DYNAMIC)
    }

    /// False for DDL without a query: it reads only what it has locked.
    pub fn takes_snapshot(&self) -> bool {
        self.ddl.as_ref().is_none_or(|ddl| ddl.takes_snapshot)
    }

    /// True if it may change a setting, or ask for the id or the modes of its transaction.
    pub fn uses_session(&self) -> bool {
        self.is_dynamic() || self.dependencies.has(Flag::SESSION)
    }

    /// True if running it may read or write a table: such statements are numbered under a session.
    pub fn touches_tables(&self) -> bool {
        !matches!(self.routing, Routing::Nothing) || self.writes
    }

    /// The slots it touches under these parameters.
    pub fn route(&self, params: &[Value]) -> Result<Route> {
        match self.kind {
            Kind::Ddl(_) => Ok(Route::Ddl),
            Kind::Session(_) | Kind::Empty => Ok(Route::Session),
            _ => self.routing.route(params, self.writes),
        }
    }

    /// True for an INSERT that fires a trigger or has a snapshot. The batches of a COPY share both.
    pub fn inserts_with_triggers(&self) -> bool {
        matches!(&self.plan, Plan::Insert(insert)
            if !insert.rules.triggers.is_empty() || self.snapshot.is_some())
    }

    /// True if a run may find that it needs a partition beyond its route.
    pub fn may_leave_route(&self) -> bool {
        self.routing.may_leave()
    }

    /// The moment that AS OF SYSTEM TIME means when it is `wall_us`; none if the statement
    /// reads what is current. Errors: no time (22023, 22007).
    pub fn read_time(&self, params: &[Value], wall_us: i64) -> Result<Option<Moment>> {
        let as_of = self.as_of.as_ref();
        as_of
            .map(|e| super::bind::stamp(e, params, wall_us))
            .transpose()
    }

    /// True if the plan has a form for the compiled executor.
    pub fn has_compiled_form(&self) -> bool {
        compiled::Statement::compile(&self.plan, false).is_some()
    }

    /// True for an EXPLAIN of a query of all partitions that may get a batch plan. That plan needs statistics.
    pub fn explains_with_statistics(&self) -> bool {
        matches!(&self.plan, Plan::Explain(explain) if explain.needs_statistics() && !self.is_timed())
    }

    /// True if its rows can go to [`ExecCtx::stream`]. The gateway repeats other statements often.
    pub fn can_stream(&self) -> bool {
        matches!(self.plan, Plan::Query(_)) && !self.writes && !self.is_dynamic()
    }

    /// True if its result is rows.
    pub fn returns_rows(&self) -> bool {
        self.kind == Kind::Select || !self.columns.is_empty()
    }

    /// The table column behind each result column, where there is one.
    pub fn origins(&self) -> impl Iterator<Item = Option<Origin>> {
        let columns = self.columns.iter().enumerate();
        columns.map(|(index, column)| self.plan.origin(index, column))
    }

    /// True if it has an AS OF SYSTEM TIME.
    pub fn is_timed(&self) -> bool {
        self.as_of.is_some()
    }

    /// How it finds its partition, for the analysis of procedures.
    pub fn routing(&self) -> &Routing {
        &self.routing
    }

    /// What it was planned against.
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Runs outside of any connection's transaction and branch.
    pub fn execute(
        &self,
        store: &mut dyn Store,
        env: &mut TxnEnv,
        params: &[Value],
    ) -> Result<StatementResult> {
        self.run(&mut ExecCtx::new(store, env, &self.catalog, None), params)
    }

    /// Runs inside a transaction or procedure that is under way; notices are left in `ctx`.
    pub fn run(&self, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<StatementResult> {
        // A store of the present must not pass for one of the past.
        if self.as_of.is_some() && self.kind != Kind::Explain {
            return Err(Error::unsupported(
                "AS OF SYSTEM TIME inside of a transaction that may write",
            )
            .hint("send the SELECT on its own, or BEGIN READ ONLY"));
        }
        if let Some(ddl) = &self.ddl {
            exec::capture::store_writes(ctx)?;
            let tag = ddl.run(ctx, params)?;
            return Ok(StatementResult {
                count: Done::of_ddl(&tag).count,
                tag,
                ..StatementResult::default()
            });
        }
        let outcome = self.run_plan(ctx, params)?;
        self.check_target(ctx).map(|()| outcome)
    }

    /// True if `run_first` gives the result of `run`.
    #[inline]
    pub(super) fn can_run_first(&self) -> bool {
        self.as_of.is_none() && self.ddl.is_none() && self.variants.is_none()
    }

    /// As `run`, for a query or a write. The store must show the moment of `read_time`.
    pub(super) fn run_plan(
        &self,
        ctx: &mut ExecCtx<'_>,
        params: &[Value],
    ) -> Result<StatementResult> {
        if self.is_large {
            ctx.env.budget.leave_event_loop()?;
        }
        let variant = self
            .variants
            .as_ref()
            .and_then(|all| all.plan(self, params));
        let done = match variant {
            Some(plan) => {
                let run = |ctx: &mut ExecCtx<'_>| exec::run_plan(&plan, ctx, params, usize::MAX);
                let done = ctx.with_snapshot(self.snapshot.as_ref(), plan.changes_rows(), run);
                self.without_closed_values(done, ctx)
            }
            None => self.run_either(usize::MAX, ctx, params),
        };
        done.map(Done::into_outcome)
    }

    /// As `run`, without a command tag: statements inside of functions.
    pub fn run_quiet(&self, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
        self.run_first(usize::MAX, ctx, params)
    }

    /// As `run_quiet`, for a caller who looks at the first `rows_max` rows of a query only. `T` is
    /// the form in which it wants them.
    #[inline]
    pub fn run_first<T: From<Rows> + From<Done>>(
        &self,
        rows_max: usize,
        ctx: &mut ExecCtx<'_>,
        params: &[Value],
    ) -> Result<T> {
        if let Some(ddl) = &self.ddl {
            exec::capture::store_writes(ctx)?;
            return ddl.run(ctx, params).map(|tag| Done::of_ddl(&tag).into());
        }
        if ctx.trace.is_some() || self.is_dynamic() {
            return self.run_checked(rows_max, ctx, params).map(T::from);
        }
        self.run_either(rows_max, ctx, params)
    }

    /// Runs a statement that is traced, or that may change the table which it writes.
    #[cold]
    fn run_checked(
        &self,
        rows_max: usize,
        ctx: &mut ExecCtx<'_>,
        params: &[Value],
    ) -> Result<Done> {
        let done = self.run_either(rows_max, ctx, params)?;
        if let Some(trace) = &mut ctx.trace {
            trace.set_rows(&done);
        }
        self.check_target(ctx).map(|()| done)
    }

    /// As `run_code`, with the snapshot that the statement needs.
    #[inline(always)]
    fn run_either<T: From<Rows> + From<Done>>(
        &self,
        rows_max: usize,
        ctx: &mut ExecCtx<'_>,
        params: &[Value],
    ) -> Result<T> {
        if self.snapshot.is_none() && !ctx.has_snapshots() {
            return self.run_code(rows_max, ctx, params);
        }
        self.run_in_snapshot(rows_max, ctx, params)
    }

    #[inline(never)]
    fn run_in_snapshot<T: From<Rows> + From<Done>>(
        &self,
        rows_max: usize,
        ctx: &mut ExecCtx<'_>,
        params: &[Value],
    ) -> Result<T> {
        let run = |ctx: &mut ExecCtx<'_>| self.run_code(rows_max, ctx, params);
        ctx.with_snapshot(self.snapshot.as_ref(), self.plan.changes_rows(), run)
    }

    /// Runs the compiled form if it can run here, and otherwise the plan.
    #[inline(always)]
    fn run_code<T: From<Rows> + From<Done>>(
        &self,
        rows_max: usize,
        ctx: &mut ExecCtx<'_>,
        params: &[Value],
    ) -> Result<T> {
        let compile = || compiled::Statement::compile(&self.plan, ctx.is_taped).map(Box::new);
        let code = match ctx.is_taped {
            true => &self.taped_code,
            false => &self.code,
        };
        let done =
            match compiled::Statement::suits(&self.plan, ctx).then(|| code.get_or_init(compile)) {
                Some(Some(code)) if code.can_run(ctx) => {
                    code.run(&self.plan, ctx, params, rows_max).map(T::from)
                }
                _ => exec::run_plan(&self.plan, ctx, params, rows_max).map(T::from),
            };
        self.without_closed_values(done, ctx)
    }

    /// The detail of a violated constraint quotes a row, now or in a deferred check.
    #[inline(always)]
    fn without_closed_values<T>(&self, done: Result<T>, ctx: &mut ExecCtx<'_>) -> Result<T> {
        if !self.hides_rows {
            return done;
        }
        ctx.state.deferred.hide_rows();
        done.map_err(|error| match error.subject() {
            Some(_) => error.without_detail(),
            None => error,
        })
    }

    /// 55006 if a function that the statement called has changed the table that it writes.
    #[inline]
    fn check_target(&self, ctx: &ExecCtx<'_>) -> Result<()> {
        let table = match &self.plan {
            _ if !self.is_dynamic() => return Ok(()),
            Plan::Insert(insert) => &insert.rules.table,
            Plan::Update(update) => &update.rules.table,
            Plan::Delete(delete) => &delete.rules.table,
            _ => return Ok(()),
        };
        if !self
            .catalog
            .differs(ctx.catalog(), Key::object(table.meta.oid))
        {
            return Ok(());
        }
        let name = &table.name;
        let message = format!("cannot change \"{name}\" because an active query is writing it");
        Err(Error::new(sqlstate::OBJECT_IN_USE, message))
    }
}

impl PreparedExpr {
    #[inline]
    pub fn eval(&self, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Value> {
        self.code().eval(ctx, params)
    }

    /// True only for true: NULL counts as false.
    #[inline]
    pub fn holds(&self, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<bool> {
        self.code().holds(ctx, params)
    }

    #[inline]
    fn code(&self) -> &compiled::Expression {
        self.code
            .get_or_init(|| compiled::Expression::compile(&self.expr))
    }

    pub fn routing(&self) -> &Routing {
        &self.routing
    }

    pub fn writes(&self) -> bool {
        self.writes
    }
}

//! The one way to run a client's statements.
//!
//! A partition's leader, a transaction at the gateway and a snapshot read differ in their
//! [`Store`]. Each passes its store to a [`Run`], which enters the connection's branch, sets up the
//! executor, records each statement's cost, and ends an implicit transaction.
//!
//! A plan must be valid for the rows that it reads. At a leader, the run checks that first. Other
//! stores span partitions, so their gateway checks after the run. A stream cannot take rows back,
//! and checks before its first batch.

use std::sync::Arc;

use bytes::Bytes;

use crate::Value;
use crate::catalog::Catalog;
use crate::exec::advisory::Answers;
use crate::exec::cursor::Fetch;
use crate::exec::encoded::EncodedRows;
use crate::exec::{self, Done, ExecCtx, StatementResult, Stream, SystemTables, TxnState, branch};
use crate::prepare::Prepared;
use crate::schema::SchemaAccess;
use crate::transaction::{Outcomes, after_notices, check_version};
use kernel_base::context::SettingChange;
use kernel_base::error::{Notice, Result};
use kernel_base::transaction::{SHORT_STEPS_MAX, Store, TxnEnv};

/// A plan with its parameters.
pub type BoundPlan = (Arc<Prepared>, Vec<Value>);

/// The moment that the store of a run shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Time {
    /// The present. A statement with AS OF SYSTEM TIME is refused.
    Present,
    /// The moment that the statement's AS OF SYSTEM TIME names, or the present without that clause.
    OfStatement,
    /// The moment of the setting `dbos.as_of`. The executor refuses a write when it meets one.
    OfSession,
}

/// What one statement of an open transaction gets beside its plan.
#[derive(Clone, Copy)]
pub enum Input<'a> {
    Params(&'a [Value]),
    /// The rows of an INSERT.
    Rows(&'a EncodedRows),
    /// The parameters of a cursor's query, and the part of it that runs now.
    Fetch(&'a [Value], &'a Fetch),
}

/// What a statement of an open transaction passes on to the next one.
#[derive(Clone, Default)]
pub struct Progress {
    pub state: TxnState,
    pub answers: Answers,
}

/// Everything that statements run with. Callers override the defaults of [`Run::new`] by field.
pub struct Run<'a> {
    pub store: &'a mut dyn Store,
    /// It has the budget and the connection's context.
    pub env: &'a mut TxnEnv,
    /// A committed catalogue in which all plans are valid.
    pub catalog: &'a Arc<Catalog>,
    /// A partition that `store` can read. None if the statements touch no table: they then also run
    /// in a branch that has ended.
    pub partition: Option<u32>,
    /// None at a partition's leader.
    pub system: Option<&'a dyn SystemTables>,
    pub time: Time,
    /// Takes the rows of the first statement, which must be a query.
    pub stream: Option<Stream>,
    /// None where no DDL can run.
    pub schema_access: Option<&'a mut SchemaAccess>,
}

impl<'a> Run<'a> {
    /// A run on the present rows of the partition that `env` names.
    #[inline]
    pub fn new(store: &'a mut dyn Store, env: &'a mut TxnEnv, catalog: &'a Arc<Catalog>) -> Self {
        Self {
            store,
            partition: Some(env.partition),
            env,
            catalog,
            system: None,
            time: Time::Present,
            stream: None,
            schema_access: None,
        }
    }

    /// Runs a whole implicit transaction. An error carries the results of the earlier statements.
    pub fn transaction(self, statements: &[BoundPlan]) -> Result<Vec<StatementResult>> {
        self.enter(|ctx| run_all(statements, ctx))
    }

    /// As [`Self::transaction`], with encoded results. DB001 if a schema change after version
    /// `planned` concerns a plan.
    #[inline]
    pub(crate) fn at_leader(self, statements: &[BoundPlan], planned: u64) -> Result<Bytes> {
        check_version(self.store, planned, |key| {
            let mut plans = statements.iter();
            plans.any(|(plan, _)| plan.dependencies.contains(key))
        })?;
        if statements.iter().any(|(plan, _)| plan.has_home) {
            // A holder takes a lease's partition from the row's key, so it would miss the recall.
            self.env.lease = None;
            if statements.iter().all(|(plan, _)| plan.reads_home()) {
                self.env.budget.shorten(SHORT_STEPS_MAX);
            }
        }
        self.enter(|ctx| match statements {
            [(plan, params)] if plan.can_run_first() => run_to_reply(plan, params, ctx),
            _ => run_all(statements, ctx).map(|results| Outcomes::encode(&results)),
        })
    }

    /// Runs one statement of a transaction that stays open.
    pub fn statement(
        self,
        plan: &Prepared,
        input: Input<'_>,
        earlier: Progress,
    ) -> Result<(StatementResult, Progress)> {
        let catalog = self.catalog;
        self.enter(|ctx| {
            ctx.state = earlier.state;
            if !earlier.answers.given.is_empty() {
                ctx.answers = Some(Box::new(earlier.answers));
            }
            if let Some(schema) = &mut ctx.state.schema {
                schema.use_handle(catalog);
            }
            let result = run_one(plan, input, ctx)?;
            let progress = Progress {
                state: std::mem::take(&mut ctx.state),
                answers: ctx
                    .answers
                    .take()
                    .map_or_else(Answers::default, |boxed| *boxed),
            };
            Ok((result, progress))
        })
    }

    /// Calls `work` with an executor over the rows that the connection sees.
    #[inline]
    pub fn enter<T>(self, work: impl FnOnce(&mut ExecCtx<'_>) -> Result<T>) -> Result<T> {
        let mut in_branch = None;
        let store = match self.partition {
            Some(partition) if branch::is_involved(self.env, self.catalog) => {
                let entered = branch::enter(self.store, partition, self.env, self.catalog)?;
                in_branch.insert(entered)
            }
            _ => self.store,
        };
        let result = {
            let mut ctx = ExecCtx::new(store, self.env, self.catalog, self.system);
            ctx.time = self.time;
            ctx.stream = self.stream.map(Box::new);
            ctx.schema_access = self.schema_access;
            work(&mut ctx)
        };
        if let Some(store) = in_branch {
            branch::leave(store, self.env, result.as_ref().err())?;
        }
        result
    }
}

fn run_all(statements: &[BoundPlan], ctx: &mut ExecCtx<'_>) -> Result<Vec<StatementResult>> {
    let mut results = Vec::with_capacity(statements.len());
    for (plan, params) in statements {
        let result = run_one(plan, Input::Params(params), ctx);
        results.push(result.map_err(|error| Outcomes::before(&results, error))?);
    }
    exec::before_commit(ctx).map_err(|error| Outcomes::at_commit(&results, error))?;
    Ok(results)
}

fn run_one(plan: &Prepared, input: Input<'_>, ctx: &mut ExecCtx<'_>) -> Result<StatementResult> {
    ctx.batch.expects_many = plan.aggregates_many_rows();
    let (result, notices) = as_client_statement(plan, ctx, |ctx| match input {
        Input::Params(params) if ctx.time == Time::OfStatement => plan.run_plan(ctx, params),
        Input::Params(params) => plan.run(ctx, params),
        Input::Rows(rows) => rows.insert(plan, ctx).map(Done::into_outcome),
        Input::Fetch(params, fetch) => fetch.run(plan, params, ctx).map(Done::into_outcome),
    })?;
    Ok(StatementResult { notices, ..result })
}

/// Equals `run_all` of one statement, but encodes the rows without copying them.
#[inline]
fn run_to_reply(plan: &Prepared, params: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Bytes> {
    let (rows, notices) = as_client_statement(plan, ctx, |ctx| {
        plan.run_first::<exec::compiled::Rows>(usize::MAX, ctx, params)
    })?;
    exec::before_commit(ctx).map_err(|error| after_notices(&notices, error))?;
    Ok(exec::reply::encode_one(&rows, &notices))
}

/// Runs a statement, and ends it: its events, notices and changes of settings leave `ctx`.
#[inline]
fn as_client_statement<T>(
    plan: &Prepared,
    ctx: &mut ExecCtx<'_>,
    run: impl FnOnce(&mut ExecCtx<'_>) -> Result<T>,
) -> Result<(T, Vec<Notice>)> {
    let steps_before = ctx.env.budget.used();
    let result = run(ctx);
    let steps = ctx.env.budget.used().saturating_sub(steps_before);
    plan.record_cost(steps, result.is_ok());
    let mut notices = std::mem::take(&mut ctx.notices);
    match exec::capture::finish(result, ctx) {
        Ok(result) => {
            if let Some(context) = ctx.env.context.as_mut().filter(|c| !c.changes.is_empty()) {
                let changes = Arc::make_mut(context).changes.drain(..);
                notices.extend(changes.map(SettingChange::into_notice));
            }
            Ok((result, notices))
        }
        Err(error) => Err(error.said(notices)),
    }
}

//! Explicit transactions: the state between BEGIN and its end.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::cancelled_by;
use super::encoded::plan_and_rows;
use super::open::{OpenTxn, Request};
use super::stream::Earning;
use crate::gateway::counting::elapsed_us;
use crate::gateway::plans::{CachedPlan, work_of};
use crate::gateway::reshape::{Described, described, show_columns};
use crate::gateway::snapshot::{ReadScope, SnapshotRead};
use crate::gateway::submit::plan_of;
use crate::gateway::{Connection, Gateway, lock_wait};
use kernel_base::branch::REPORTS_READS;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_host::tasks::spawn_local;
use kernel_pg_server::{Access, Bound, ConnInfo, ExplicitTxn, Isolation, Outcome, TxnMode};
use kernel_replication::partition::{TxnEnv, encode_outcome_for};
use kernel_replication::txn::two_phase::Ended;
use kernel_replication::txn_manager::{self, Bounds, Recorded, may_pass};
use kernel_sql::Value;
use kernel_sql::exec::cursor::Fetch;
use kernel_sql::exec::encoded::EncodedRows;
use kernel_sql::fingerprint::RequestHash;
use kernel_sql::prepare::{Kind, Prepared, Route};
use kernel_sql::stream::RowStream;
use kernel_sql::transaction::Outcomes;

/// An explicit transaction of one connection.
pub(super) struct GatewayTxn {
    gateway: Rc<Gateway>,
    connection: Rc<Connection>,
    mode: Cell<TxnMode>,
    /// Taken while a statement runs: if that is given up, the transaction is over.
    state: Rc<RefCell<Option<Box<OpenTxn>>>>,
    /// The session and the request id to store with the commit (I11).
    request: Cell<Option<(u128, u64)>>,
    /// Of the statements so far, if the connection has a session.
    hash: Cell<RequestHash>,
    has_rows: Cell<bool>,
}

/// A statement as its client has sent it.
struct Submitted {
    plan: Arc<CachedPlan>,
    params: Arc<[Value]>,
    /// The rows of an INSERT, in place of its parameters.
    encoded: Option<Arc<EncodedRows>>,
    described: Described,
    stream: Option<Arc<dyn RowStream>>,
    fetch: Option<Fetch>,
    bounds: Bounds,
}

impl Gateway {
    pub fn begin_explicit(&self, info: &Rc<ConnInfo>, mode: TxnMode) -> Rc<dyn ExplicitTxn> {
        let home = self.cluster.any_group(info.session.map(|s| (s, 0)));
        let state = Rc::new(RefCell::new(Some(Box::new(
            self.open_txn(Some(info.context()), home),
        ))));
        let connection = self.connection(info);
        connection.explicit.replace(Rc::downgrade(&state));
        Rc::new(GatewayTxn {
            gateway: self.own(),
            connection,
            mode: Cell::new(mode),
            state,
            request: Cell::default(),
            hash: Cell::default(),
            has_rows: Cell::default(),
        })
    }

    /// `home` is the partition for work that may run in any.
    pub(super) fn open_txn(&self, context: Option<Arc<Context>>, home: u32) -> OpenTxn {
        let txn = self.txns.begin(context.as_ref().map_or(0, |c| c.pid));
        txn.allow_relocks();
        let mut env = self.cluster.txn_env(context);
        env.partition = home.saturating_sub(1);
        let protocol = self.event_loop.loops().node.versions.get().active;
        OpenTxn::new(txn, env, self.config.history_window_s, protocol)
    }

    /// One statement of an explicit transaction. On an error it has no effect.
    async fn explicit_statement(
        &self,
        open: &mut OpenTxn,
        info: &ConnInfo,
        mode: TxnMode,
        statement: Submitted,
    ) -> Result<Outcome> {
        let reads_past = matches!(info.access.get(), Access::Past(_));
        if reads_past && statement.fetch.is_some() {
            return Err(Error::unsupported(
                "FETCH under dbos.as_of from an earlier cursor with locks or volatile functions",
            ));
        }
        open.state.close_dropped_cursors();
        if reads_past || statement.plan.prepared.is_timed() && mode.read_only {
            let read = self.read(self.past_read(&open.env, info, &statement)?);
            let mut outcomes = within(&statement.bounds, read)
                .await
                .map_err(in_transaction)?;
            let missing = || Error::internal("a statement without an outcome");
            return outcomes.pop().ok_or_else(missing);
        }
        let Submitted {
            plan,
            params,
            encoded,
            described,
            stream,
            fetch,
            bounds,
        } = statement;
        if mode.read_only {
            refuse_write(&plan.prepared.kind)?;
        }
        if let Some(of_branch) = &self.schema.of_branch
            && mode.isolation == Isolation::Serializable
            && info.context().setting(REPORTS_READS).is_none()
        {
            let marked = self
                .schema
                .branches
                .mark_locks(of_branch.branch, bounds.end().into());
            Box::pin(marked).await?;
        }
        let system = match plan.reads_system() {
            true => {
                let view = Box::pin(self.views.for_tables(&plan.system_tables));
                within(&bounds, view.map(Ok)).await?
            }
            false => Arc::clone(&self.views.plain),
        };
        open.env.random.seed = rand::random();
        open.env.clock = kernel_host::timer::statement_clock().for_retries();
        open.env.clock.statement_us = Some(kernel_host::clock::wall_us().max(open.env.wall_us));
        open.env.context = Some(info.context());
        let mut request = Request {
            plan,
            params,
            encoded,
            stream,
            fetch,
            system,
            isolation: match mode.isolation {
                Isolation::ReadUncommitted | Isolation::ReadCommitted => {
                    txn_manager::Isolation::ReadCommitted
                }
                Isolation::RepeatableRead => txn_manager::Isolation::RepeatableRead,
                Isolation::Serializable => txn_manager::Isolation::Serializable,
            },
            read_only: mode.read_only,
            bounds,
            calls: Rc::default(),
        };
        let mut outcome = loop {
            match self.run_in(open, &request).await {
                Err(error)
                    if error.sqlstate() == sqlstate::FEATURE_NOT_SUPPORTED
                        && described.is_some() =>
                {
                    let catalog = open.catalog(&self.schema.catalog());
                    let next = self.current_shape(&request.plan, &catalog, &described)?;
                    if next.prepared.columns == request.plan.prepared.columns {
                        return Err(error);
                    }
                    request.plan = next;
                }
                result => break Outcome::from(result?),
            }
        };
        show_columns(&mut outcome, &request.plan, &described)?;
        Ok(outcome)
    }

    /// The bounds of a statement that begins now.
    fn bounds(&self, connection: &Connection) -> Bounds {
        let timeout = connection.info.statement_timeout();
        Bounds {
            cancel: connection.flag(),
            deadline: (Instant::now() + timeout.duration()).into_std(),
            overtime: timeout.overtime(),
            lock_wait: lock_wait(&connection.info),
            branch: self.schema.of_branch.as_ref().map(|of| of.branch.number),
        }
    }

    /// AS OF SYSTEM TIME and `dbos.as_of` name their own snapshot. It has none of the transaction's
    /// writes.
    fn past_read(
        &self,
        env: &TxnEnv,
        info: &ConnInfo,
        statement: &Submitted,
    ) -> Result<SnapshotRead> {
        if statement.plan.prepared.is_timed() && statement.plan.reads_system() {
            return Err(Error::unsupported(
                "AS OF SYSTEM TIME over tables of schema dbos",
            ));
        }
        let plan = self.current(&statement.plan, &self.schema.catalog())?;
        let params = statement.params.to_vec();
        let scope = match info.access.get() {
            Access::Past(ts) => ReadScope::SessionTime(ts),
            Access::ReadOnly | Access::ReadWrite => {
                ReadScope::Groups(self.scope([(&*plan.prepared, &params[..])], env)?.to_vec())
            }
        };
        let stream = statement
            .stream
            .clone()
            .filter(|_| plan.prepared.can_stream());
        let plans = vec![plan];
        Ok(SnapshotRead {
            work: work_of(&plans, [params].into_iter(), info.context()),
            plans,
            context: info.context(),
            scope,
            stream,
            cancel: Arc::clone(&statement.bounds.cancel),
            deadline: statement.bounds.deadline.into(),
            overtime: statement.bounds.overtime.clone(),
        })
    }

    /// Partitions that statements may touch.
    pub(in crate::gateway) fn scope<'s>(
        &self,
        statements: impl IntoIterator<Item = (&'s Prepared, &'s [Value])>,
        env: &TxnEnv,
    ) -> Result<Arc<[u32]>> {
        let mut groups = Vec::with_capacity(1);
        for (prepared, params) in statements {
            if prepared.kind == Kind::Explain {
                continue;
            }
            match prepared.route(params)? {
                _ if prepared.may_leave_route() => groups.extend(self.placement.partition_groups()),
                Route::Slot(slot) => groups.push(self.placement.group_of(slot)),
                Route::Slots(slots) => {
                    groups.extend(slots.into_iter().map(|s| self.placement.group_of(s)));
                }
                Route::Anywhere => groups.push(env.partition + 1),
                _ => groups.extend(self.placement.partition_groups()),
            }
        }
        groups.sort_unstable();
        groups.dedup();
        Ok(groups.into())
    }
}

impl GatewayTxn {
    fn start(
        &self,
        statement: Bound,
        stream: Option<Arc<dyn RowStream>>,
        fetch: Option<Fetch>,
    ) -> LocalBoxFuture<'static, Result<Outcome>> {
        let gateway = Rc::clone(&self.gateway);
        let connection = Rc::clone(&self.connection);
        let (cell, mode) = (Rc::clone(&self.state), self.mode.get());
        self.has_rows
            .set(self.has_rows.get() || statement.statement.columns.is_some());
        if connection.info.session.is_some()
            && let Ok(plan) = plan_of(&statement)
        {
            let mut hash = self.hash.get();
            hash.add_text(plan.text_hash);
            hash.add_params(&statement.params);
            self.hash.set(hash);
        }
        async move {
            let (plan, encoded) = plan_and_rows(&statement)?;
            let described = described(&statement);
            let mut state = cell.borrow_mut().take().ok_or_else(over)?;
            let bounds = gateway.bounds(&connection);
            let cancel = Arc::clone(&bounds.cancel);
            let params = Arc::from(statement.params);
            let stream = stream.map(|stream| {
                let overtime = bounds.overtime.clone();
                Arc::new(Earning { stream, overtime }) as _
            });
            let began = Instant::now();
            let submitted = Submitted {
                plan: Arc::clone(&plan),
                params: Arc::clone(&params),
                encoded,
                described,
                stream,
                fetch,
                bounds,
            };
            let info = &connection.info;
            let result = gateway
                .explicit_statement(&mut state, info, mode, submitted)
                .await;
            let latency_us = Some(elapsed_us(began));
            gateway
                .counter
                .count_statement(info, (&plan, &params), latency_us, result.is_err());
            // It is over, although its flag lives on in the transaction: a cancel is for the next one.
            cancel.store(true, Ordering::Relaxed);
            *cell.borrow_mut() = (!state.is_broken()).then_some(state);
            result
        }
        .boxed_local()
    }
}

impl ExplicitTxn for GatewayTxn {
    fn run(
        &self,
        statement: Bound,
        stream: Option<Arc<dyn RowStream>>,
    ) -> LocalBoxFuture<'static, Result<Outcome>> {
        self.start(statement, stream, None)
    }

    fn fetch(
        &self,
        query: Bound,
        handle: Weak<()>,
        count: usize,
    ) -> LocalBoxFuture<'static, Result<Outcome>> {
        self.start(query, None, Some(Fetch { handle, count }))
    }

    fn savepoint(&self) -> usize {
        let mut state = self.state.borrow_mut();
        state.as_deref_mut().map_or(0, OpenTxn::client_savepoint)
    }

    fn rollback_to(&self, mark: usize) {
        if let Some(state) = &mut *self.state.borrow_mut() {
            state.rollback_to(mark);
        }
    }

    fn release_locks(&self, mark: usize) -> Option<JoinHandle<()>> {
        let release = self.state.borrow_mut().as_mut()?.release_locks(mark)?;
        Some(spawn_local(release))
    }

    fn release(&self, mark: usize, _older: usize) {
        if let Some(state) = &mut *self.state.borrow_mut() {
            state.release(mark);
        }
    }

    fn memory(&self) -> usize {
        let state = self.state.borrow();
        state.as_deref().map_or(0, OpenTxn::memory)
    }

    fn give_up(&self) {
        self.state.borrow_mut().take();
    }

    fn set_mode(&self, mode: TxnMode) {
        self.mode.set(mode);
    }

    fn set_request(&self, request: (u128, u64)) {
        self.request.set(Some(request));
    }

    fn commit(&self) -> LocalBoxFuture<'static, Result<()>> {
        let gateway = Rc::clone(&self.gateway);
        let (cell, connection) = (Rc::clone(&self.state), Rc::clone(&self.connection));
        let asker = || Some(self.hash.get().finish(&connection.info.context()));
        let record = self.request.get().map(|request| Recorded {
            request,
            home: gateway.lasting_home(None, Some(request)),
            outcome: encode_outcome_for(&Ok(Outcomes::encode(&[])), asker()).unwrap_or_default(),
        });
        let has_rows = self.has_rows.get();
        async move {
            let state = cell.borrow_mut().take().ok_or_else(over)?;
            let bounds = gateway.bounds(&connection);
            let ended = gateway.commit_open(*state, record, &bounds).await;
            match ended.inspect_err(|_| gateway.counter.count_failure(&connection.info)) {
                // The first execution's rows were not stored, and those of this one are undone.
                Ok(Ended::Repeated(_)) if has_rows => Err(Error::unknown(
                    "the request was already executed, but its result was not stored",
                )),
                Ok(_) => Ok(()),
                Err(error) if may_pass(&error) => Err(error.hint("run the transaction again")),
                Err(error) => Err(error),
            }
        }
        .boxed_local()
    }
}

/// The result of `work`, or 57014 if the statement is cancelled or times out first.
async fn within<T>(bounds: &Bounds, work: impl Future<Output = Result<T>>) -> Result<T> {
    let over = async {
        while !bounds.cancel.load(Ordering::Relaxed) && Instant::now().into_std() < bounds.end() {
            cancelled_by(&bounds.cancel, bounds.end().into()).await;
        }
    };
    tokio::select! {
        result = work => result,
        () = over => Err(Error::cancelled()),
    }
}

/// In a transaction that is READ ONLY.
fn refuse_write(kind: &Kind) -> Result<()> {
    let verb = match kind {
        Kind::Insert => "INSERT",
        Kind::Update => "UPDATE",
        Kind::Delete => "DELETE",
        _ => return Ok(()),
    };
    let message = format!("cannot execute {verb} in a read-only transaction");
    Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message))
}

/// A client cannot repeat one statement of its transaction after a schema change.
fn in_transaction(error: Error) -> Error {
    if !error.is_retry(sqlstate::SCHEMA_CHANGED) {
        return error;
    }
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "could not serialize access: the schema changed during the transaction",
    )
    .hint("run the transaction again")
}

/// The state went with a statement that was given up.
fn over() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "could not serialize access: the transaction was aborted when its statement was canceled",
    )
}

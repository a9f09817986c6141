//! Transaction blocks: the state between BEGIN and its end.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::super::plans::{Plan, work_of};
use super::super::submit::{Txn, plan_of};
use super::super::{Connection, Gateway, lock_wait};
use super::body::{Program, SqlBody, schema_guard};
use super::cancelled_by;
use kernel_base::error::{Error, Result};
use kernel_pg_server::{Block, BlockMode, Bound, ConnInfo, Isolation, Outcome};
use kernel_replication::gateway::{self, Bounds, Explicit, Job, cancelled, may_pass};
use kernel_replication::partition::TxnEnv;
use kernel_sql::Value;
use kernel_sql::prepare::{Kind, Prepared, Route};
use kernel_sql::transaction::SCHEMA_CHANGED;

/// What a block keeps between its statements. Dropping it gives its locks back.
struct State {
    info: Rc<ConnInfo>,
    txn: Explicit,
    env: TxnEnv,
    /// The schema its statements were planned for.
    version: Option<u64>,
}

/// An explicit transaction of one connection.
pub(super) struct GatewayBlock {
    gateway: Rc<Gateway>,
    connection: Rc<Connection>,
    mode: Cell<BlockMode>,
    /// Taken while a statement runs: if that is given up, the block is over.
    state: Rc<RefCell<Option<State>>>,
}

impl Gateway {
    pub(in super::super) fn begin_block(
        &self,
        info: &Rc<ConnInfo>,
        mode: BlockMode,
    ) -> Rc<dyn Block> {
        let mut env = self.env(Some(info.context()));
        env.partition = self
            .any_group(info.session.map(|s| (s, 0)))
            .saturating_sub(1);
        let state = State {
            info: Rc::clone(info),
            txn: self.txns.begin(info.pid),
            env,
            version: None,
        };
        Rc::new(GatewayBlock {
            gateway: self.own(),
            connection: self.connection(info),
            mode: Cell::new(mode),
            state: Rc::new(RefCell::new(Some(state))),
        })
    }

    /// One statement of a block. On an error it has no effect.
    async fn block_statement(
        &self,
        state: &mut State,
        mode: BlockMode,
        plan: Arc<Plan>,
        params: Vec<Value>,
        bounds: Bounds,
    ) -> Result<Outcome> {
        let plan = self.in_version(state, plan)?;
        if mode.read_only {
            refuse_write(&plan.prepared.kind)?;
        }
        if plan.prepared.is_timed() && mode.read_only {
            return within(&bounds, self.past_statement(state, plan, params, &bounds)).await;
        }
        let system = match plan.reads_system() {
            true => Some(within(&bounds, self.gather(&plan.system_tables).map(Ok)).await?),
            false => None,
        };
        state.env.seed = rand::random();
        state.env.context = Some(state.info.context());
        let statements = vec![(Arc::clone(&plan.prepared), params)];
        let job = Job {
            scope: self.scope(&statements, &state.env)?,
            body: SqlBody {
                program: Program::Statements(statements),
                env: state.env.clone(),
                system,
                unsent: Arc::clone(&self.peers.unsent),
            },
            read_only: mode.read_only,
            bounds,
        };
        let isolation = match mode.isolation {
            Isolation::ReadCommitted => gateway::Isolation::ReadCommitted,
            Isolation::RepeatableRead => gateway::Isolation::RepeatableRead,
            Isolation::Serializable => gateway::Isolation::Serializable,
        };
        let done = state.txn.run(job, isolation).await?;
        let first = done.into_iter().next().map(Outcome::from);
        first.ok_or_else(|| Error::internal("a statement without an outcome"))
    }

    /// The bounds of a statement that begins now.
    fn bounds(&self, connection: &Connection) -> Bounds {
        Bounds {
            cancel: connection.flag(),
            deadline: (Instant::now() + self.timeout(&connection.info)).into_std(),
            lock_wait: lock_wait(&connection.info),
        }
    }

    /// AS OF SYSTEM TIME names its own snapshot: nothing of the block is in it, and it writes nothing.
    async fn past_statement(
        &self,
        state: &State,
        plan: Arc<Plan>,
        params: Vec<Value>,
        bounds: &Bounds,
    ) -> Result<Outcome> {
        if plan.reads_system() {
            return Err(Error::unsupported(
                "AS OF SYSTEM TIME over tables of schema dbos",
            ));
        }
        let plans = vec![plan];
        let past = Txn {
            work: work_of(&plans, [params].into_iter(), state.info.context()),
            plans,
            session: None,
            may_repeat: false,
            cancel: Arc::clone(&bounds.cancel),
            began: Instant::now(),
            deadline: bounds.deadline.into(),
            info: Rc::clone(&state.info),
            ordered: false,
            lock_wait: bounds.lock_wait,
            harmless: Rc::default(),
        };
        let scope = self.scope(&past.work.statements, &state.env)?;
        let mut done = self.read(scope.to_vec(), &past).await.map_err(|error| {
            match error.is_retry(SCHEMA_CHANGED) {
                true => schema_changed(),
                false => error,
            }
        })?;
        done.pop()
            .ok_or_else(|| Error::internal("a statement without an outcome"))
    }

    /// All statements of a block must be planned for one schema: rows written under another would lack what it added.
    fn in_version(&self, state: &mut State, plan: Arc<Plan>) -> Result<Arc<Plan>> {
        if plan.is_ddl() {
            return Err(
                Error::unsupported("changing the schema inside a transaction block")
                    .hint("send CREATE, DROP and the like on their own, outside of BEGIN"),
            );
        }
        let wanted = match state.version {
            Some(version) => version,
            None => self.catalog().version,
        };
        let plan = match plan.prepared.version == wanted {
            true => plan,
            false => {
                let next = self.plan(plan.scope(), &plan.text, &plan.param_oids)?;
                let (old, new) = (&plan.prepared, &next.prepared);
                if old.columns != new.columns || old.params != new.params {
                    return Err(
                        Error::new("0A000", "cached plan must not change result type").hint(
                            "the schema changed since the statement was prepared: prepare it again",
                        ),
                    );
                }
                next
            }
        };
        if plan.prepared.version != wanted || self.catalog().version != wanted {
            return Err(schema_changed());
        }
        state.version = Some(wanted);
        Ok(plan)
    }

    /// Partitions that statements may touch.
    pub(super) fn scope(
        &self,
        statements: &[(Arc<Prepared>, Vec<Value>)],
        env: &TxnEnv,
    ) -> Result<Arc<[u32]>> {
        let mut groups = std::collections::BTreeSet::new();
        for (prepared, params) in statements {
            if prepared.kind == Kind::Explain {
                continue;
            }
            match prepared.route(params)? {
                Route::Slot(slot) => drop(groups.insert(self.placement.group_of(slot))),
                Route::Slots(slots) => {
                    groups.extend(slots.into_iter().map(|s| self.placement.group_of(s)));
                }
                Route::Anywhere => drop(groups.insert(env.partition + 1)),
                _ => groups.extend(self.placement.partition_groups()),
            }
        }
        Ok(groups.into_iter().collect())
    }
}

impl Block for GatewayBlock {
    fn run(&self, statement: Bound) -> LocalBoxFuture<'static, Result<Outcome>> {
        let gateway = Rc::clone(&self.gateway);
        let connection = Rc::clone(&self.connection);
        let (cell, mode) = (Rc::clone(&self.state), self.mode.get());
        async move {
            let plan = plan_of(&statement)?;
            let mut state = cell.borrow_mut().take().ok_or_else(over)?;
            let bounds = gateway.bounds(&connection);
            let cancel = Arc::clone(&bounds.cancel);
            let run = gateway.block_statement(&mut state, mode, plan, statement.params, bounds);
            let result = run.await;
            // It is over, although its flag lives on in the transaction: a cancel is for the next one.
            cancel.store(true, Ordering::Relaxed);
            *cell.borrow_mut() = (!state.txn.is_broken()).then_some(state);
            result
        }
        .boxed_local()
    }

    fn savepoint(&self) -> usize {
        let mut state = self.state.borrow_mut();
        state.as_mut().map_or(0, |state| state.txn.savepoint())
    }

    fn rollback_to(&self, mark: usize) {
        if let Some(state) = &mut *self.state.borrow_mut() {
            state.txn.rollback_to(mark);
        }
    }

    fn release(&self, mark: usize, older: usize) {
        if let Some(state) = &mut *self.state.borrow_mut() {
            state.txn.release(mark, older);
        }
    }

    fn memory(&self) -> usize {
        let state = self.state.borrow();
        state.as_ref().map_or(0, |state| state.txn.memory())
    }

    fn give_up(&self) {
        self.state.borrow_mut().take();
    }

    fn set_mode(&self, mode: BlockMode) {
        self.mode.set(mode);
    }

    fn commit(&self) -> LocalBoxFuture<'static, Result<()>> {
        let gateway = Rc::clone(&self.gateway);
        let (cell, connection) = (Rc::clone(&self.state), Rc::clone(&self.connection));
        async move {
            let state = cell.borrow_mut().take().ok_or_else(over)?;
            let guards = [schema_guard(state.version.unwrap_or(0))];
            match state
                .txn
                .commit(&guards, &gateway.bounds(&connection))
                .await
            {
                Ok(_) => Ok(()),
                Err(error) if error.is_retry(SCHEMA_CHANGED) => Err(schema_changed()),
                Err(error) if may_pass(&error) => Err(error.hint("run the transaction again")),
                Err(error) => Err(error),
            }
        }
        .boxed_local()
    }
}

/// The result of `work`, or 57014 if the statement is cancelled or times out first.
async fn within<T>(bounds: &Bounds, work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        result = work => result,
        () = cancelled_by(&bounds.cancel, bounds.deadline.into()) => Err(cancelled()),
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
    Err(Error::new("25006", message))
}

fn schema_changed() -> Error {
    Error::retry(
        "40001",
        "could not serialize access: the schema changed during the transaction",
    )
    .hint("run the transaction again")
}

/// The state went with a statement that was given up.
fn over() -> Error {
    Error::retry(
        "40001",
        "could not serialize access: the transaction was aborted when its statement was canceled",
    )
}

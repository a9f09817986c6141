//! The gateway: what stands between a connection and the partitions. Every node has one, and any node answers any client.
//!
//! A transaction is planned (plans are cached), routed, and submitted to the replica here or to the leader's node. What
//! fails without any effect because a leader moved or the schema changed is repeated here until a deadline; an unknown
//! outcome never is. Reads over several partitions take a timestamp that is fresh in all of them and run beside the
//! core. DDL is a transaction over the system group and all partitions (`schema`).

mod activity;
mod as_of;
pub(crate) mod audit;
mod calls;
pub(crate) mod cluster_store;
mod contexts;
mod counting;
mod databases;
mod direct;
pub(crate) mod journal;
mod journal_backlog;
pub(crate) mod leader;
mod listeners;
mod logins;
mod order;
mod plans;
mod reads;
mod reshape;
pub(crate) mod schema;
mod submit;
mod target;
pub(crate) mod txn;

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{self, Arc};
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;

use super::NodeConfig;
use super::monitor::{Event, EventKind, Usage};
use super::peers::Peers;
use crate::admin::{backup, purge, repartition, rollback};
use crate::event_loop::Core;
use crate::peers::placement::Placement;
use crate::system_tables::cluster_view;
use kernel_base::error::{Error, Result};
use kernel_pg_server::{
    self as pg, Backend, Block, BlockMode, Bound, ConnInfo, Effect, Failed, Lane, Outcome,
};
use kernel_replication::gateway::Overtime;
use kernel_replication::gateway::TxnManager;
use kernel_sql::catalog::{Actor, Catalog, NameScope};
use kernel_sql::functions::is_missing_built_in;
use order::Order;
use plans::{Plan, PlanCache};

/// What the gateway keeps for one client connection.
pub(crate) struct Connection {
    pub(crate) info: Rc<ConnInfo>,
    order: Rc<Order>,
    /// Its explicit transaction, which may have a catalogue of its own.
    block: RefCell<Weak<RefCell<Option<txn::OpenTxn>>>>,
    locks: txn::SessionLocks,
    calls: Rc<direct::Calls>,
    /// Read it through `flags`.
    running: RefCell<Vec<sync::Weak<AtomicBool>>>,
}

impl Connection {
    /// The cancel flags of what runs, the oldest first.
    fn flags(&self) -> RefMut<'_, Vec<sync::Weak<AtomicBool>>> {
        let mut running = self.running.borrow_mut();
        let capacity = running.capacity();
        self.calls.report_flags(&mut running);
        if running.len() >= capacity {
            running.retain(|flag| flag.strong_count() > 0);
        }
        running
    }

    /// A statement's own, set to end it.
    fn flag(&self) -> Arc<AtomicBool> {
        let flag = Arc::default();
        self.flags().push(Arc::downgrade(&flag));
        flag
    }

    /// Ends the statement that runs, the oldest; as in PostgreSQL, what was sent behind it is run.
    fn cancel(&self) {
        let running = self.flags();
        let mut flags = running.iter().filter_map(sync::Weak::upgrade);
        // A thread may still be on its way out of one that was given up before.
        if let Some(flag) = flags.find(|flag| !flag.load(Ordering::Relaxed)) {
            flag.store(true, Ordering::Relaxed);
        }
    }
}

/// See the module's documentation.
pub struct Gateway {
    pub(crate) config: Rc<NodeConfig>,
    pub(crate) placement: Placement,
    pub(crate) core: Rc<Core>,
    pub(crate) peers: Rc<Peers>,
    pub(crate) catalog: RefCell<Arc<Catalog>>,
    /// Since when this node has that one.
    catalog_since: Cell<Instant>,
    plans: RefCell<PlanCache>,
    contexts: RefCell<contexts::Contexts>,
    databases: databases::Databases,
    pub(crate) audit: audit::AuditQueue,
    /// Leaders of groups that no replica here follows, as last heard.
    pub(crate) hints: RefCell<BTreeMap<u32, u64>>,
    pub(crate) connections: RefCell<BTreeMap<i32, Rc<Connection>>>,
    listeners: listeners::Listeners,
    pub(crate) purges: purge::Purges,
    /// The highest schema version in a page from another node.
    version_heard: Cell<u64>,
    /// Ids that this node has reserved and no transaction is using.
    spare_ids: RefCell<Vec<Range<u32>>>,
    /// Transactions that run here.
    pub(crate) txns: Rc<TxnManager>,
    /// The rollback that this node runs, or ran last.
    pub(crate) rollback: RefCell<Option<rollback::Rollback>>,
    /// Reads of blocking threads for the core to fetch from other nodes.
    pub(crate) fetches: UnboundedSender<cluster_store::Fetch>,
    pub(crate) view: Arc<cluster_view::ClusterView>,
    pub(crate) usage: RefCell<Usage>,
    this: Weak<Self>,
}

impl Gateway {
    /// Starts the gateway's own tasks on the current `LocalSet`.
    pub fn start(config: Rc<NodeConfig>, core: Rc<Core>, peers: Rc<Peers>) -> Rc<Self> {
        let (fetches, jobs) = tokio::sync::mpsc::unbounded_channel();
        let history = Arc::clone(&core.loops().history);
        let (view, view_jobs) = cluster_view::ClusterView::new(history);
        let gateway = Rc::new_cyclic(|this: &Weak<Self>| Self {
            placement: core.placement().clone(),
            txns: txn::start(this, &core, &config),
            plans: RefCell::new(PlanCache::new(config.plan_cache_max)),
            config,
            core,
            peers,
            catalog: RefCell::new(Arc::new(Catalog::new())),
            catalog_since: Cell::new(Instant::now()),
            contexts: RefCell::default(),
            databases: databases::Databases::default(),
            audit: audit::AuditQueue::default(),
            hints: RefCell::default(),
            connections: RefCell::default(),
            listeners: listeners::Listeners::default(),
            purges: purge::Purges::default(),
            version_heard: Cell::default(),
            spare_ids: RefCell::default(),
            rollback: RefCell::default(),
            fetches,
            view,
            usage: RefCell::default(),
            this: Weak::clone(this),
        });
        tokio::task::spawn_local(Rc::clone(&gateway).serve_fetches(jobs));
        tokio::task::spawn_local(Rc::clone(&gateway).serve_view(view_jobs));
        tokio::task::spawn_local(Rc::clone(&gateway).keep_schema());
        tokio::task::spawn_local(Rc::clone(&gateway).keep_topology());
        tokio::task::spawn_local(Rc::clone(&gateway).keep_moving());
        tokio::task::spawn_local(Rc::clone(&gateway).sweep_temporary_schemas());
        tokio::task::spawn_local(Rc::clone(&gateway).write_audit());
        tokio::task::spawn_local(Rc::clone(&gateway).journal_reads());
        tokio::task::spawn_local(Rc::clone(&gateway).trim_journals());
        if gateway.core.index() == crate::event_loop::loops::FIRST {
            tokio::task::spawn_local(Rc::clone(&gateway).finish_upgrade());
        }
        let (chores, mut wanted) = tokio::sync::mpsc::unbounded_channel();
        gateway.core.set_chores(chores);
        let txns = Rc::clone(&gateway.txns);
        tokio::task::spawn_local(async move {
            while let Some(chore) = wanted.recv().await {
                txns.recover(chore);
            }
        });
        gateway
    }

    /// The gateway itself, for a future that outlives the call.
    pub(crate) fn own(&self) -> Rc<Self> {
        // `this` is dangling only before `new_cyclic` has returned.
        self.this
            .upgrade()
            .unwrap_or_else(|| unreachable!("a method runs on a living gateway"))
    }

    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalog.borrow())
    }

    /// Adds a row to `dbos.events`.
    pub(crate) fn record_event(&self, kind: EventKind, node: u64, detail: &str) {
        let history = &self.core.loops().history;
        history.record(Event::now(kind, node, detail));
    }

    /// Plans `text` at the catalogue's present version.
    fn plan(&self, scope: &Arc<NameScope>, text: &str, param_oids: &[u32]) -> Result<Arc<Plan>> {
        let catalog = self.catalog();
        self.plans
            .borrow_mut()
            .get(&catalog, scope, text, param_oids)
    }

    /// The catalogue as the connection sees it, with its uncommitted changes.
    fn catalog_of(&self, connection: &Connection) -> Arc<Catalog> {
        let catalog = self.catalog();
        if let Some(block) = connection.block.borrow().upgrade()
            && let Some(open) = &mut *block.borrow_mut()
        {
            return open.catalog(&catalog);
        }
        catalog
    }

    fn plan_for(&self, connection: &Connection, text: &str, oids: &[u32]) -> Result<Arc<Plan>> {
        let catalog = self.catalog_of(connection);
        let scope = connection.info.scope();
        self.plans.borrow_mut().get(&catalog, &scope, text, oids)
    }

    /// The plan of the same statement in `catalog`.
    fn current(&self, plan: &Arc<Plan>, catalog: &Arc<Catalog>) -> Result<Arc<Plan>> {
        match plan.catalog.is_same(catalog) {
            true => Ok(Arc::clone(plan)),
            false => self.plans.borrow_mut().successor(plan, catalog),
        }
    }

    fn connection(&self, info: &Rc<ConnInfo>) -> Rc<Connection> {
        let mut connections = self.connections.borrow_mut();
        let new = || {
            let order = Rc::default();
            Rc::new(Connection {
                info: Rc::clone(info),
                calls: direct::Calls::new(
                    self.this.clone(),
                    Rc::clone(info),
                    Rc::clone(&order),
                    self.placement.partitions(),
                ),
                order,
                block: RefCell::default(),
                locks: txn::SessionLocks::default(),
                running: RefCell::default(),
            })
        };
        Rc::clone(connections.entry(info.pid).or_insert_with(new))
    }

    /// How long a statement of the connection may take.
    pub(crate) fn timeout(&self, info: &ConnInfo) -> Duration {
        let own = self.config.statement_timeout_ms;
        let ms = match info.statement_timeout_ms.get() {
            0 => own,
            wanted => wanted.min(own),
        };
        Duration::from_millis(ms)
    }
}

/// A timeout that the client has set is exact. The node's own grows for a statement that writes much.
fn overtime(info: &ConnInfo) -> Overtime {
    match info.statement_timeout_ms.get() {
        0 => Overtime::allowed(),
        _ => Overtime::default(),
    }
}

/// How long the connection's statements may wait for one lock.
fn lock_wait(info: &ConnInfo) -> Option<Duration> {
    match info.lock_timeout_ms.get() {
        0 => None,
        ms => Some(Duration::from_millis(ms)),
    }
}

impl Backend for Gateway {
    fn pids(&self) -> std::ops::RangeInclusive<i32> {
        activity::pids_of(self.config.node_id)
    }

    fn admit(&self, login: &pg::Login) -> LocalBoxFuture<'static, Result<pg::Admission>> {
        self.own().admit_to(login.clone()).boxed_local()
    }

    fn password(
        &self,
        user: &str,
    ) -> LocalBoxFuture<'static, Result<Result<String, &'static str>>> {
        self.own().password_of(user.to_owned()).boxed_local()
    }

    fn logged_in(&self, login: &pg::Login, pid: i32) {
        self.audit_login(login, Ok(pid));
    }

    fn login_refused(&self, login: &pg::Login, cause: &str) {
        self.audit_login(login, Err(cause));
    }

    fn replan(
        &self,
        conn: &Rc<ConnInfo>,
        old: &pg::Statement,
    ) -> Option<LocalBoxFuture<'static, Result<pg::Statement>>> {
        let plan = old.handle.downcast_ref::<Plan>()?;
        if *plan.scope() == conn.scope() {
            return None;
        }
        let shape = |s: &pg::Statement| {
            let columns = s.columns.iter().flatten();
            let columns: Vec<_> = columns.map(|c| (c.name.clone(), c.data_type)).collect();
            (s.params.clone(), columns)
        };
        let (before, planned) = (shape(old), self.prepare(conn, &plan.text, &plan.param_oids));
        let check = move |new: pg::Statement| match shape(&new) == before {
            true => Ok(new),
            false => Err(Error::new(
                "0A000",
                "cached plan must not change result type",
            )),
        };
        Some(
            planned
                .map(move |planned| planned.and_then(&check))
                .boxed_local(),
        )
    }

    fn transaction_id(&self) -> i64 {
        self.next_transaction_id()
    }

    fn prepare(
        &self,
        conn: &Rc<ConnInfo>,
        sql: &str,
        param_oids: &[u32],
    ) -> LocalBoxFuture<'static, Result<pg::Statement>> {
        let connection = self.connection(conn);
        if let Some(step) = backup::statement(sql).or_else(|| repartition::statement(sql)) {
            return std::future::ready(Ok(step)).boxed_local();
        }
        let first = self.plan_for(&connection, sql, param_oids);
        match first {
            // The name may have been created through another node a moment ago.
            Err(error) if is_unknown_name(&error) => {
                let (gateway, sql, oids) = (self.own(), sql.to_string(), param_oids.to_vec());
                async move {
                    let wait = Duration::from_millis(gateway.config.leader_wait_ms);
                    // Without the newest catalogue nobody can say that the name is unknown: a node that has just started
                    // knows no table at all.
                    gateway
                        .refresh_catalog(Instant::now() + wait)
                        .await
                        .map_err(|cause| unknown_yet(&error, &cause))?;
                    statement(&gateway.plan_for(&connection, &sql, &oids)?)
                }
                .boxed_local()
            }
            result => std::future::ready(result.and_then(|plan| statement(&plan))).boxed_local(),
        }
    }

    fn rejected(&self, conn: &ConnInfo) {
        self.count_failure(conn);
    }

    fn denied(&self, conn: &ConnInfo, error: &Error) {
        self.audit_denial(conn, error);
    }

    fn is_superuser(
        &self,
        conn: &Rc<ConnInfo>,
        actor: Actor,
    ) -> LocalBoxFuture<'static, Result<bool>> {
        let connection = self.connection(conn);
        self.own().verify_actor(connection, actor).boxed_local()
    }

    fn listen(&self) -> LocalBoxFuture<'static, Result<u64>> {
        self.own().start_listening().boxed_local()
    }

    fn inserts_with_triggers(&self, statement: &pg::Statement) -> bool {
        let plan = statement.handle.downcast_ref::<Plan>();
        plan.is_some_and(|plan| plan.prepared.inserts_with_triggers())
    }

    fn unlock_all(&self, conn: &ConnInfo) {
        if let Some(connection) = self.connections.borrow().get(&conn.pid) {
            connection.locks.clear();
        }
    }

    fn check_syntax(&self, sql: &str) -> Result<()> {
        kernel_sql::prepare::check_syntax(sql)
    }

    fn lane(&self, conn: &Rc<ConnInfo>, txn: &[Bound]) -> Lane {
        self.lane_of(conn, txn)
    }

    fn submit(
        &self,
        conn: &Rc<ConnInfo>,
        txn: Vec<Bound>,
        number: Option<(u128, u64)>,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>> {
        let step = self.submit_step(conn, &txn);
        match step.or_else(|| self.submit_repartition(conn, &txn)) {
            Some(step) => step,
            None => self.submit_transaction(conn, txn, number),
        }
    }

    fn direct_calls(&self, conn: &Rc<ConnInfo>) -> Option<Rc<dyn pg::DirectCalls>> {
        Some(Rc::clone(&self.connection(conn).calls) as _)
    }

    fn begin(&self, conn: &Rc<ConnInfo>, mode: BlockMode) -> Result<Rc<dyn Block>> {
        Ok(self.begin_block(conn, mode))
    }

    fn seen(&self) -> u64 {
        self.core.clock().seen()
    }

    fn observe(&self, ts: u64) -> Result<()> {
        self.core.clock().observe_client(ts)
    }

    fn cancel(&self, pid: i32) {
        if let Some(connection) = self.connections.borrow().get(&pid) {
            connection.cancel();
        }
    }

    fn connected(&self, conn: &Rc<ConnInfo>) {
        self.connection(conn);
    }

    fn disconnected(&self, conn: &Rc<ConnInfo>) {
        self.unlock_all(conn);
        if let Some(connection) = self.connections.borrow_mut().remove(&conn.pid) {
            connection.calls.close();
        }
        if conn.scope().temp.is_some() {
            self.databases.sweep.notify_one();
        }
    }
}

fn statement(plan: &Arc<Plan>) -> Result<pg::Statement> {
    let column = |(c, origin): (&kernel_sql::prepare::Column, _)| pg::Column {
        name: c.name.clone(),
        data_type: c.data_type,
        origin,
    };
    let columns = plan.prepared.columns.iter().zip(plan.prepared.origins());
    Ok(pg::Statement {
        params: plan.prepared.params.clone(),
        columns: plan
            .prepared
            .returns_rows()
            .then(|| columns.map(column).collect()),
        effect: effect(plan),
        numbered: plan.numbered(),
        may_reshape: Cell::default(),
        uses_session: plan.prepared.uses_session(),
        handle: Arc::clone(plan) as Arc<dyn std::any::Any + Send + Sync>,
    })
}

fn effect(plan: &Plan) -> Effect {
    match &plan.prepared {
        _ if plan.is_ddl() => Effect::Schema,
        _ if plan.is_dynamic() => Effect::Dynamic,
        prepared if prepared.writes() => Effect::Writes,
        prepared if prepared.is_timed() => Effect::Past,
        _ => Effect::Reads,
    }
}

/// The catalogue cannot be read now, so whether `error` is true is not known.
fn unknown_yet(error: &Error, cause: &Error) -> Error {
    Error::retry(
        "57P03",
        format!("the schema cannot be read now ({})", cause.message()),
    )
    .detail(error.message())
    .hint("a majority of the nodes must be alive; try again")
}

/// Undefined table, column, function, type or schema, or a missing privilege.
fn is_unknown_name(error: &Error) -> bool {
    matches!(
        error.sqlstate(),
        "42P01" | "42703" | "42883" | "42704" | "3F000" | "42501"
    ) || is_missing_built_in(error)
}

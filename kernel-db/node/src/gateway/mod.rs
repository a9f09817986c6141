//! The gateway runs the statements of clients. Every event loop has one, and any node serves any client.
//!
//! It plans a transaction, routes it, and submits it to the replica here or to the leader's node. It
//! retries an attempt that had no effect because a leader moved or the schema changed. It never
//! retries after an unknown outcome. The crate's documentation follows one statement through it.

mod backfill;
mod branches;
mod connections;
mod contexts;
mod counting;
mod direct;
mod forward;
mod internal;
mod late_requests;
mod long_plans;
mod no_tables;
mod order;
mod plans;
mod reshape;
mod short_read;
mod snapshot;
mod standing;
mod submit;
mod system_view;
mod target;
mod txn;

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use crate::NodeConfig;
use crate::cluster::{Cluster, Schema, Snapshots};
use crate::event_loop::EventLoop;
pub use branches::BranchGateways;
use connections::Connection;
pub use connections::{Connections, pids_of};
pub use counting::StatementCounter;
pub use internal::InternalSql;
use kernel_base::context::Context;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::meter::Meter;
use kernel_host::peers::Peers;
use kernel_host::peers::placement::Placement;
use kernel_host::resources::statement as metering;
use kernel_pg_server::{self as pg, ConnInfo, Effect};
use kernel_replication::txn_manager::TxnManager;
use kernel_sql::catalog::{Actor, Catalog, NameScope};
use kernel_sql::errors::result_type_changed;
use kernel_sql::functions::is_missing_built_in;
use kernel_sql::transaction::schema_changed;
use plans::{CachedPlan, PlanCache};
pub use standing::stand;
pub use system_view::{Gathered, SystemView, SystemViews};
pub use txn::encoded::row_encoder;

/// See the module's documentation.
#[derive(Clone)]
pub struct Gateway {
    cluster: Rc<Cluster>,
    // These four are the cluster's. Every call uses them, and saves an indirection here.
    config: Rc<NodeConfig>,
    placement: Placement,
    event_loop: Rc<EventLoop>,
    peers: Rc<Peers>,
    txns: Rc<TxnManager>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
    views: Rc<SystemViews>,
    connections: Rc<Connections>,
    counter: Rc<StatementCounter>,
    plans: Rc<RefCell<PlanCache>>,
    contexts: Rc<RefCell<contexts::Contexts>>,
    this: Weak<Self>,
}

impl Gateway {
    pub fn new(
        cluster: &Rc<Cluster>,
        txns: &Rc<TxnManager>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        views: SystemViews,
        connections: &Rc<Connections>,
        counter: &Rc<StatementCounter>,
    ) -> Rc<Self> {
        Rc::new_cyclic(|this| Self {
            cluster: Rc::clone(cluster),
            config: Rc::clone(&cluster.config),
            placement: cluster.placement.clone(),
            event_loop: Rc::clone(&cluster.event_loop),
            peers: Rc::clone(&cluster.peers),
            txns: Rc::clone(txns),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
            views: Rc::new(views),
            connections: Rc::clone(connections),
            counter: Rc::clone(counter),
            plans: Rc::new(RefCell::new(PlanCache::new(cluster.config.plan_cache_max))),
            contexts: Rc::default(),
            this: Weak::clone(this),
        })
    }

    /// The gateway of a branch.
    fn with_schema(&self, schema: Rc<Schema>, plans: &Rc<RefCell<PlanCache>>) -> Rc<Self> {
        Rc::new_cyclic(|this| Self {
            schema,
            plans: Rc::clone(plans),
            this: Weak::clone(this),
            ..self.clone()
        })
    }

    /// Plans a client's statement, and describes its parameters and columns.
    pub fn prepare(
        &self,
        conn: &Rc<ConnInfo>,
        sql: &Arc<str>,
        param_oids: &[u32],
    ) -> LocalBoxFuture<'static, Result<pg::Statement>> {
        let connection = self.connection(conn);
        let first = match self.plan_here(&connection, sql, param_oids) {
            Err(error) if is_unknown_name(&error) || error.is_restart(Restart::TooLong) => error,
            result => {
                return std::future::ready(result.and_then(|plan| statement(&plan))).boxed_local();
            }
        };
        let (gateway, sql, oids) = (self.own(), Arc::clone(sql), param_oids.to_vec());
        async move {
            let plan = || gateway.plan_for(&connection, &sql, &oids);
            let planned = if first.is_restart(Restart::TooLong) {
                plan().await
            } else {
                Err(first)
            };
            match planned {
                // The name may have been created through another node a moment ago, and a node
                // that has just started knows no table at all.
                Err(error) if is_unknown_name(&error) => {
                    let wait = Duration::from_millis(gateway.config.leader_wait_ms);
                    let refreshed = gateway.schema.refresh(Instant::now() + wait).await;
                    refreshed.map_err(|cause| unknown_yet(&error, &cause))?;
                    statement(&plan().await?)
                }
                planned => statement(&planned?),
            }
        }
        .boxed_local()
    }

    /// See [`pg::Backend::meter`].
    pub fn meter_for(&self, conn: &Rc<ConnInfo>) -> Arc<dyn Meter> {
        self.meter(&conn.context(), &self.connection(conn).flag())
    }

    fn meter(&self, context: &Context, cancel: &Arc<AtomicBool>) -> Arc<dyn Meter> {
        metering::meter(&self.schema.catalog(), context, Arc::clone(cancel))
    }

    /// See [`pg::Backend::prepare_shared`].
    pub fn prepare_shared(
        &self,
        conn: &Rc<ConnInfo>,
        sql: &Arc<str>,
    ) -> Option<(pg::Statement, Vec<kernel_sql::Value>)> {
        // I11: a repeated request must have the same fingerprint, whatever any node has cached.
        if conn.session.is_some() {
            return None;
        }
        let catalog = self.catalog_of(&self.connection(conn));
        let shared = || Ok(self.plans.borrow_mut().shared(&catalog, &conn.scope(), sql));
        let (plan, literals) = metering::on_loop(shared).ok()??;
        let mut statement = statement(&plan).ok()?;
        statement.params.clear();
        Some((statement, literals))
    }

    /// Plans a statement again if the connection now resolves names in another scope, or if it is
    /// large and outdated.
    pub fn replan(
        &self,
        conn: &Rc<ConnInfo>,
        old: &pg::Statement,
    ) -> Option<LocalBoxFuture<'static, Result<pg::Statement>>> {
        let plan = old.handle.downcast_ref::<CachedPlan>()?;
        if *plan.scope() == conn.scope() {
            return plan.prepared.is_large.then(|| {
                let (gateway, old, context) = (self.own(), old.clone(), conn.context());
                let catalog = self.catalog_of(&self.connection(conn));
                async move {
                    if let Some(plan) = old.handle.downcast_ref() {
                        gateway.renew_large(plan, &catalog, &context).await?;
                    }
                    Ok(old)
                }
                .boxed_local()
            });
        }
        let shape = |s: &pg::Statement| {
            let columns = s.columns.iter().flatten();
            let columns: Vec<_> = columns.map(|c| (c.name.clone(), c.data_type)).collect();
            (s.params.clone(), columns)
        };
        let (text, oids) = plan.source();
        let (before, planned) = (shape(old), self.prepare(conn, &text.into(), oids));
        let check = move |new: pg::Statement| match shape(&new) == before {
            true => Ok(new),
            false => Err(result_type_changed()),
        };
        Some(
            planned
                .map(move |planned| planned.and_then(&check))
                .boxed_local(),
        )
    }

    /// Checks a change of the connection's role, and returns whether it is then a superuser.
    pub fn verify_actor(
        &self,
        info: &Rc<ConnInfo>,
        actor: Actor,
    ) -> LocalBoxFuture<'static, Result<bool>> {
        let (gateway, connection) = (self.own(), self.connection(info));
        async move {
            let verify = || {
                let catalog = gateway
                    .catalog_of(&connection)
                    .scoped(&connection.info.scope());
                Ok(catalog.is_superuser_role(catalog.acting_role(&actor)?))
            };
            if verify().is_err() {
                // The role may have been created or granted through another node a moment ago.
                let wait = Duration::from_millis(gateway.config.leader_wait_ms);
                gateway.schema.refresh(Instant::now() + wait).await?;
            }
            verify()
        }
        .boxed_local()
    }

    /// See [`pg::Backend::snapshot_stamp`].
    pub fn snapshot_stamp(&self, name: &str) -> LocalBoxFuture<'static, Result<Option<u64>>> {
        let (snapshots, name) = (Rc::clone(&self.snapshots), name.to_owned());
        let deadline = Instant::now() + Duration::from_millis(self.config.leader_wait_ms);
        let find = async move {
            let list = snapshots.kept(deadline).await?;
            Ok(list.named(&name).and_then(|kept| kept.stamp))
        };
        find.boxed_local()
    }

    /// The short path for the connection's calls.
    pub fn direct_calls(&self, info: &Rc<ConnInfo>) -> Rc<dyn pg::DirectCalls> {
        Rc::clone(&self.connection(info).calls) as _
    }

    pub fn connect(&self, info: &Rc<ConnInfo>) {
        self.connection(info);
    }

    fn connection(&self, info: &Rc<ConnInfo>) -> Rc<Connection> {
        self.connections.enter(self, info)
    }

    /// The gateway itself, for a future that outlives the call.
    fn own(&self) -> Rc<Self> {
        // `this` is dangling only before `new_cyclic` has returned.
        self.this
            .upgrade()
            .unwrap_or_else(|| unreachable!("a method runs on a living gateway"))
    }

    /// Plans `text` at the catalogue's present version.
    fn plan(
        &self,
        scope: &Arc<NameScope>,
        text: &str,
        param_oids: &[u32],
    ) -> Result<Arc<CachedPlan>> {
        let catalog = self.schema.catalog();
        self.plans
            .borrow_mut()
            .get(&catalog, scope, text, param_oids)
    }

    /// The catalogue as the connection sees it, with its uncommitted changes.
    fn catalog_of(&self, connection: &Connection) -> Arc<Catalog> {
        let catalog = self.schema.catalog();
        if let Some(explicit) = connection.explicit.borrow().upgrade()
            && let Some(open) = &mut *explicit.borrow_mut()
        {
            return open.catalog(&catalog);
        }
        catalog
    }

    /// `Restart::TooLong` if the statement needs a thread.
    fn plan_here(
        &self,
        connection: &Connection,
        text: &str,
        oids: &[u32],
    ) -> Result<Arc<CachedPlan>> {
        if text.len() > pg::PARSED_BYTES_MAX {
            return Err(Error::restart(
                Restart::TooLong,
                "the statement is too long for the event loop",
            ));
        }
        let (catalog, scope) = (self.catalog_of(connection), connection.info.scope());
        metering::on_loop(|| self.plans.borrow_mut().get(&catalog, &scope, text, oids))
    }

    async fn plan_for(
        &self,
        connection: &Connection,
        text: &Arc<str>,
        oids: &[u32],
    ) -> Result<Arc<CachedPlan>> {
        match self.plan_here(connection, text, oids) {
            Err(error) if error.is_restart(Restart::TooLong) => {}
            planned => return planned,
        }
        let catalog = self.catalog_of(connection).scoped(&connection.info.scope());
        let (source, cancel) = ((Arc::clone(text), oids.to_vec()), connection.flag());
        let meter = self.meter(&connection.info.context(), &cancel);
        let planned = long_plans::plan(catalog, source, meter).await;
        // The plan keeps the flag, which must not absorb the cancel of a later statement.
        if cancel.swap(true, Ordering::Relaxed) {
            return Err(Error::cancelled());
        }
        planned
    }

    /// Plans a large statement again on a thread, if `catalog` has outdated it.
    async fn renew_large(
        &self,
        plan: &CachedPlan,
        catalog: &Arc<Catalog>,
        context: &Context,
    ) -> Result<()> {
        if !long_plans::is_outdated(plan, catalog) {
            return Ok(());
        }
        Box::pin(long_plans::renew(
            plan,
            catalog,
            self.meter(context, &Arc::default()),
        ))
        .await
    }

    /// After a run that has met schema version `met`: DB001 if a plan is outdated. Otherwise
    /// returns a version, at least `met`, in which all are valid.
    async fn check_plans(&self, plans: &[Arc<CachedPlan>], met: u64) -> Result<u64> {
        let wait = Duration::from_millis(self.config.leader_wait_ms);
        self.schema.catch_up(met, Instant::now() + wait).await?;
        let catalog = self.schema.catalog();
        let is_valid = |plan: &&Arc<CachedPlan>| {
            plan.catalog.is_same(&catalog)
                || plan.catalog.routes_like(&catalog)
                    && plan.prepared.dependencies.hold_in(&catalog)
        };
        match plans.iter().find(|plan| !is_valid(plan)) {
            Some(plan) => Err(schema_changed(plan.catalog.version, catalog.version)),
            None => Ok(catalog.version),
        }
    }

    /// The plan of the same statement in `catalog`.
    fn current(&self, plan: &Arc<CachedPlan>, catalog: &Arc<Catalog>) -> Result<Arc<CachedPlan>> {
        match plan.catalog.is_same(catalog) {
            true => Ok(Arc::clone(plan)),
            false => self.plans.borrow_mut().successor(plan, catalog),
        }
    }
}

/// Whether the statement is an INSERT into a table with triggers.
pub fn inserts_with_triggers(statement: &pg::Statement) -> bool {
    let plan = statement.handle.downcast_ref::<CachedPlan>();
    plan.is_some_and(|plan| plan.prepared.inserts_with_triggers())
}

/// How long the connection's statements may wait for one lock.
fn lock_wait(info: &ConnInfo) -> Option<Duration> {
    match info.lock_timeout_ms.get() {
        0 => None,
        ms => Some(Duration::from_millis(ms)),
    }
}

fn statement(plan: &Arc<CachedPlan>) -> Result<pg::Statement> {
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
        effects: plan.prepared.effects,
        numbered: plan.numbered(),
        may_reshape: Cell::default(),
        uses_session: plan.prepared.uses_session(),
        handle: Arc::clone(plan) as Arc<dyn std::any::Any + Send + Sync>,
    })
}

fn effect(plan: &CachedPlan) -> Effect {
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
        sqlstate::CANNOT_CONNECT_NOW,
        format!("the schema cannot be read now ({})", cause.message()),
    )
    .detail(error.message())
    .hint("a majority of the nodes must be alive; try again")
}

/// Undefined table, column, function, type or schema, or a missing privilege.
fn is_unknown_name(error: &Error) -> bool {
    matches!(
        error.sqlstate(),
        sqlstate::UNDEFINED_TABLE
            | sqlstate::UNDEFINED_COLUMN
            | sqlstate::UNDEFINED_FUNCTION
            | sqlstate::UNDEFINED_OBJECT
            | sqlstate::INVALID_SCHEMA_NAME
            | sqlstate::INSUFFICIENT_PRIVILEGE
    ) || is_missing_built_in(error)
        || kernel_sql::errors::is_missing_type(error)
}

//! Passes each request of the PostgreSQL server to the part that serves it.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use sha2::{Digest, Sha256};

use super::Parts;
use crate::admin::{repartition, steps};
use crate::gateway;
use kernel_base::error::{Error, Result};
use kernel_base::meter::Meter;
use kernel_base::scratch::Scratch;
use kernel_host::resources::loop_share;
use kernel_pg_server::{
    self as pg, Backend, Bound, ConnInfo, ExplicitTxn, Failed, Lane, Outcome, TxnMode,
};
use kernel_sql::catalog::Actor;
use kernel_sql::syntax::admin::Admin;

/// 1 January 2020. Transaction ids count microseconds from here, and last for 71 years.
const ID_EPOCH_US: i64 = 1_577_836_800_000_000;
/// The low bits of a transaction id are those of the node's id.
const ID_NODE_BITS: u32 = 12;
/// A client needs only one node that responds to find all the others.
const ANNOUNCED_NODES_MAX: usize = 7;

impl Parts {
    /// A connection keeps its branch open. The trunk's gateway would refuse its statements.
    #[inline]
    fn gateway_of(&self, conn: &ConnInfo) -> Rc<gateway::Gateway> {
        let own = conn.branch.and_then(|id| self.branches.get(id));
        own.unwrap_or_else(|| Rc::clone(&self.gateway))
    }
}

impl Backend for Parts {
    fn pids(&self) -> std::ops::RangeInclusive<i32> {
        gateway::pids_of(self.cluster.config.node_id)
    }

    /// The version, the number of partitions, and `ID=ADDRESS` of some nodes, with spaces between
    /// them. With these, a command can begin without a query that involves all nodes.
    fn announcement(&self) -> Option<(&'static str, String)> {
        let placement = &self.cluster.placement;
        // The cluster's number is a secret, from which logins derive salts.
        let digest = Sha256::digest(format!("name {}", self.cluster.config.cluster_number()));
        let mut fields = vec![
            env!("CARGO_PKG_VERSION").to_owned(),
            placement.partitions().to_string(),
            String::from_iter(digest[..8].iter().map(|byte| format!("{byte:02x}"))),
        ];
        let nodes = placement.nodes().into_iter().take(ANNOUNCED_NODES_MAX);
        fields.extend(nodes.map(|node| format!("{}={}", node.id, node.sql)));
        Some(("dbos.cluster", fields.join(" ")))
    }

    fn admit(&self, login: &pg::Login) -> LocalBoxFuture<'static, Result<pg::Admission>> {
        Rc::clone(&self.logins)
            .admit_to(login.clone())
            .boxed_local()
    }

    fn password(
        &self,
        user: &str,
    ) -> LocalBoxFuture<'static, Result<Result<String, &'static str>>> {
        Rc::clone(&self.logins)
            .password_of(user.to_owned())
            .boxed_local()
    }

    fn logged_in(&self, login: &pg::Login, pid: i32) {
        self.logins.audit_login(login, Ok(pid));
    }

    fn login_refused(&self, login: &pg::Login, cause: &str) {
        self.logins.audit_login(login, Err(cause));
    }

    fn replan(
        &self,
        conn: &Rc<ConnInfo>,
        old: &pg::Statement,
    ) -> Option<LocalBoxFuture<'static, Result<pg::Statement>>> {
        self.gateway_of(conn).replan(conn, old)
    }

    fn transaction_id(&self) -> i64 {
        let node = self.cluster.config.node_id % (1 << ID_NODE_BITS);
        (self.cluster.event_loop.loops().unique_us() - ID_EPOCH_US) << ID_NODE_BITS | node as i64
    }

    fn prepare(
        &self,
        conn: &Rc<ConnInfo>,
        sql: &Arc<str>,
        param_oids: &[u32],
    ) -> LocalBoxFuture<'static, Result<pg::Statement>> {
        self.gateway_of(conn).prepare(conn, sql, param_oids)
    }

    fn prepare_shared(
        &self,
        conn: &Rc<ConnInfo>,
        sql: &std::sync::Arc<str>,
    ) -> Option<(pg::Statement, Vec<kernel_sql::Value>)> {
        self.gateway_of(conn).prepare_shared(conn, sql)
    }

    fn prepare_admin(&self, admin: Admin) -> Result<pg::Statement> {
        Ok(match admin {
            Admin::Step(step) => steps::describe(step),
            Admin::Repartition(statement) => repartition::describe(statement),
        })
    }

    fn rejected(&self, conn: &ConnInfo) {
        self.counter.count_failure(conn);
    }

    fn denied(&self, conn: &ConnInfo, error: &Error) {
        self.audit.add_denial(conn, error);
    }

    fn snapshot_stamp(&self, name: &str) -> LocalBoxFuture<'static, Result<Option<u64>>> {
        self.gateway.snapshot_stamp(name)
    }

    fn is_superuser(
        &self,
        conn: &Rc<ConnInfo>,
        actor: Actor,
    ) -> LocalBoxFuture<'static, Result<bool>> {
        self.gateway_of(conn).verify_actor(conn, actor)
    }

    fn listen(&self) -> LocalBoxFuture<'static, Result<u64>> {
        Rc::clone(&self.listeners).start_listening().boxed_local()
    }

    fn meter(&self, conn: &Rc<ConnInfo>) -> Option<Arc<dyn Meter>> {
        Some(self.gateway_of(conn).meter_for(conn))
    }

    fn begin_serving(&self, conn: &ConnInfo) -> Option<std::time::Instant> {
        loop_share::times_next(conn.account).then(std::time::Instant::now)
    }

    fn served(&self, conn: &ConnInfo, since: Option<std::time::Instant>) {
        loop_share::charge_poll(conn.account, since);
    }

    fn turn(&self, conn: &ConnInfo, bytes: usize) -> Option<LocalBoxFuture<'static, ()>> {
        loop_share::turn(conn.account, bytes)
    }

    fn scratch(&self) -> Scratch {
        kernel_host::disk::scratch::for_reads(&self.cluster.config)
    }

    fn row_encoder(
        &self,
        conn: &ConnInfo,
        insert: &pg::Statement,
    ) -> Option<Arc<dyn pg::RowEncoder>> {
        gateway::row_encoder(conn, insert)
    }

    fn inserts_with_triggers(&self, statement: &pg::Statement) -> bool {
        gateway::inserts_with_triggers(statement)
    }

    fn unlock_all(&self, conn: &ConnInfo) {
        self.connections.unlock_all(conn.pid);
    }

    fn check_syntax(&self, sql: &str) -> Result<()> {
        kernel_sql::syntax::parser::parse_request(sql).map(drop)
    }

    fn lane(&self, conn: &Rc<ConnInfo>, txn: &[Bound]) -> Lane {
        self.gateway_of(conn).lane_of(conn, txn)
    }

    fn submit(
        &self,
        conn: &Rc<ConnInfo>,
        txn: Vec<Bound>,
        number: Option<(u128, u64)>,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>> {
        let is_admin = |bound| steps::step_of(bound).is_some() || repartition::is_statement(bound);
        if conn.branch.is_some() && txn.iter().any(is_admin) {
            let refusal = kernel_base::branch::refused("administer the cluster");
            return std::future::ready(Err(refusal.into())).boxed_local();
        }
        let step = self.admin.submit_step(conn, &txn);
        match step.or_else(|| self.admin.repartitioning.submit(conn, &txn)) {
            Some(step) => step,
            None => self.gateway_of(conn).submit(conn, txn, number),
        }
    }

    fn direct_calls(&self, conn: &Rc<ConnInfo>) -> Option<Rc<dyn pg::DirectCalls>> {
        Some(self.gateway_of(conn).direct_calls(conn))
    }

    fn stand(
        &self,
        conn: &Rc<ConnInfo>,
        statement: Bound,
        start: pg::StandingStart,
        results: Weak<pg::StandingCall>,
    ) -> Result<Box<dyn pg::Registration>> {
        gateway::stand(&self.gateway_of(conn), conn, statement, start, results)
    }

    fn begin(&self, conn: &Rc<ConnInfo>, mode: TxnMode) -> Result<Rc<dyn ExplicitTxn>> {
        Ok(self.gateway_of(conn).begin_explicit(conn, mode))
    }

    fn seen(&self) -> u64 {
        self.clock.seen()
    }

    fn observe(&self, ts: u64) -> Result<()> {
        self.clock.observe_client(ts)
    }

    fn cancel(&self, pid: i32) {
        self.connections.cancel(pid);
    }

    fn connected(&self, conn: &Rc<ConnInfo>) {
        self.gateway_of(conn).connect(conn);
    }

    fn disconnected(&self, conn: &Rc<ConnInfo>) {
        self.connections.close(conn.pid);
        if conn.scope().temp.is_some() {
            self.temp_schemas.wake();
        }
    }
}

//! Statements, procedures and implicit transactions that one partition alone cannot run. They run
//! at the gateway.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::body::SqlBody;
use crate::cluster::schema_guard;
use crate::gateway::Gateway;
use crate::gateway::order::Ticket;
use crate::gateway::plans::{CachedPlan, system_tables};
use crate::gateway::submit::Txn;
use crate::gateway::target::partition_in;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::transaction::{Transaction, Wait};
use kernel_pg_server::Outcome;
use kernel_replication::partition::{Place, decode_outcome};
use kernel_replication::txn_manager::{Finished, Implicit, Job, SchemaCheck};

/// No leader parks a gateway transaction, so its `wait_for_change` polls.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// A client repeats a request within this time, unless it has set [`LATE_RETRIES`].
pub(in crate::gateway) const REPEATED_WITHIN: Duration = Duration::from_secs(60);
const LATE_RETRIES: &str = "dbos_client.late_retries";

impl Gateway {
    /// Runs to its end, over as many attempts as it takes until the deadline. `home`: where it is recorded if it is numbered.
    pub(in crate::gateway) fn run_at_gateway(
        &self,
        home: u32,
        txn: &Txn,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let (gateway, txn) = (self.own(), txn.clone());
        txn.harmless.set(true);
        let may_have_moved = self.may_have_moved(&txn);
        async move {
            let mut env = gateway.cluster.txn_env(Some(txn.context()));
            env.partition = home.saturating_sub(1);
            env.clock = env.clock.for_retries();
            env.wait = Some(Wait::after(txn.waited_us()));
            let system = gateway.views.for_tables(&system_tables(&txn.plans)).await;
            let statements = txn.work.statements.iter();
            let scope = gateway.scope(statements.map(|(p, params)| (&**p, &params[..])), &env)?;
            let job = Job {
                scope: Arc::clone(&scope),
                body: SqlBody {
                    work: Arc::clone(&txn.work),
                    env,
                    partition: partition_in(&scope),
                    system,
                    unsent: Arc::clone(&gateway.peers.unsent),
                },
                read_only: false,
                bounds: txn.bounds(),
            };
            let implicit = Implicit {
                job: Arc::new(job),
                pid: txn.info.pid,
                request: txn.session,
                home,
                may_have_moved,
                guards: Vec::new(),
                harmless: Rc::clone(&txn.harmless),
            };
            let check = gateway.schema_check(txn.plans.clone(), scope);
            let result = gateway.run_implicit(&implicit, check).await;
            if result
                .as_ref()
                .is_err_and(|error| error.is_restart(Restart::Waits))
            {
                tokio::time::sleep(POLL_EVERY).await;
            }
            result
        }
        .boxed_local()
    }

    fn schema_check(&self, plans: Vec<Arc<CachedPlan>>, scope: Arc<[u32]>) -> SchemaCheck {
        let shared = Rc::new((self.own(), plans, scope));
        Box::new(move |reported| {
            let shared = Rc::clone(&shared);
            async move {
                let (gateway, plans, scope) = &*shared;
                let met = reported.max(gateway.schema.version_read(scope)?);
                gateway.check_plans(plans, met).await.map(schema_guard)
            }
            .boxed_local()
        })
    }

    async fn run_implicit(
        &self,
        txn: &Implicit<SqlBody>,
        check: SchemaCheck,
    ) -> Result<Vec<Outcome>> {
        match self.txns.run_checked(txn, &check).await? {
            Finished::Ran(outcomes) => Ok(outcomes),
            Finished::Repeated(recorded) => self.repeated(&recorded),
        }
    }

    /// Where an outcome is recorded follows from where the request ran, and that from the schema (I11). True if an earlier attempt may
    /// have run elsewhere than the next one will, because the schema has changed since.
    pub(in crate::gateway) fn may_have_moved(&self, txn: &Txn) -> bool {
        txn.may_repeat
            && (self.schema.age() < REPEATED_WITHIN
                || txn.context().setting(LATE_RETRIES) == Some("on")
                || self.placement.partitions() != self.config.partitions)
            && txn.plans.iter().any(|plan| plan.prepared.writes())
    }

    /// One attempt in `group`, unless an earlier one has run elsewhere.
    pub(in crate::gateway) fn attempt_behind(
        &self,
        group: u32,
        txn: &Rc<Txn>,
        ticket: &Ticket,
        place: Option<Place>,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let held = ticket.hold_back();
        let (gateway, txn) = (self.own(), txn.clone());
        async move {
            let deadline = txn.deadline.into_std();
            let asker = txn.work.fingerprint();
            if let Some(request) = txn.session
                && let Some(recorded) = gateway
                    .txns
                    .stored_anywhere(request, asker, deadline)
                    .await?
            {
                return gateway.repeated(&recorded);
            }
            let attempt = gateway.attempt_group(group, &txn, place);
            drop(held);
            gateway.outcome(attempt).await
        }
        .boxed_local()
    }

    /// What a request is told that was executed before.
    pub(super) fn repeated(&self, recorded: &Bytes) -> Result<Vec<Outcome>> {
        if recorded.is_empty() {
            let message =
                "the request was already executed, but its recorded result cannot be read";
            return Err(Error::unknown(message));
        }
        let reply = decode_outcome(recorded)?;
        Outcome::of_reply(&self.peers.unsent.arrived(reply))
    }
}

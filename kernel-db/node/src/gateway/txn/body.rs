//! SQL as the body of a gateway transaction.

use std::sync::Arc;

use bytes::Bytes;

use crate::gateway::SystemView;
use kernel_base::context::Context;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::fingerprint::Fingerprint;
use kernel_base::transaction::{Lease, StoreMode, Transaction};
use kernel_host::resources::statement::charged;
use kernel_replication::partition::{Budget, Store, TxnEnv, Unsent};
use kernel_replication::txn_manager::{Body, Respond};
use kernel_sql::exec::StatementResult;
use kernel_sql::run::Run;
use kernel_sql::transaction::{Outcomes, SqlTransaction};

pub(super) fn defaults_to_read_committed(context: Option<&Context>) -> bool {
    let default = context.and_then(|context| context.setting("default_transaction_isolation"));
    default.is_some_and(|level| level.starts_with("read "))
}

/// Statements and their surroundings: the same in every run.
pub(super) struct SqlBody {
    pub work: Arc<SqlTransaction>,
    pub env: TxnEnv,
    /// One that the job may read.
    pub partition: u32,
    pub system: Arc<dyn SystemView>,
    pub unsent: Arc<Unsent>,
}

impl Body for SqlBody {
    type Output = Vec<StatementResult>;

    fn writes(&self) -> bool {
        self.work.statements.iter().any(|(plan, _)| plan.writes())
    }

    fn pushes_down(&self) -> bool {
        true
    }

    fn run(&self, store: &mut dyn Store, budget: Budget) -> Result<Vec<StatementResult>> {
        let mut env = self.env.clone();
        // The gateway grants no lease. It only learns which leases to pass.
        env.lease = Some(Lease::default());
        let catalog = self.work.catalog.as_deref();
        let is_large = self.work.statements.iter().any(|(plan, _)| plan.is_large);
        let result = charged(
            catalog,
            self.env.context.as_deref(),
            (budget, is_large),
            |budget| {
                env.budget = budget;
                self.run_program(store, &mut env)
            },
        );
        if let Some(lists) = env.lease.and_then(|lease| lease.lists) {
            let (holder, numbers) = lists.kept;
            store.set(StoreMode::KeepLeases { holder, numbers });
        }
        // A request to wait ends the run, whatever an exception handler has made of it.
        match env.wait.is_some_and(|wait| wait.until_us.is_some()) {
            true => Err(Error::restart(
                Restart::Waits,
                "the transaction waits for a change",
            )),
            false => result,
        }
    }
}

impl SqlBody {
    fn run_program(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Vec<StatementResult>> {
        let work = &self.work;
        let Some((first, _)) = work.statements.first() else {
            return Ok(Vec::new());
        };
        let catalog = work.catalog.as_ref().unwrap_or(first.catalog());
        let run = Run {
            partition: Some(self.partition),
            system: Some(&*self.system),
            ..Run::new(store, env, catalog)
        };
        run.transaction(&work.statements)
    }
}

impl Respond for SqlBody {
    type Response = Vec<kernel_pg_server::Outcome>;

    fn encode(&self, outcomes: &Vec<StatementResult>) -> Bytes {
        Outcomes::encode(outcomes)
    }

    fn fingerprint(&self) -> Option<Fingerprint> {
        self.work.fingerprint()
    }

    /// In PostgreSQL, each further statement and each function would take a snapshot of its own.
    fn is_read_committed(&self) -> bool {
        matches!(&self.work.statements[..], [(plan, _)] if plan.is_plain_write)
            && defaults_to_read_committed(self.env.context.as_deref())
    }

    fn admit(&self, outcomes: Vec<StatementResult>) -> Result<Self::Response> {
        let mut response: Self::Response = outcomes.into_iter().map(Into::into).collect();
        kernel_pg_server::Outcome::hold(&mut response, &self.unsent)?;
        Ok(response)
    }

    fn admit_error(&self, error: Error) -> Error {
        self.unsent.told(error)
    }
}

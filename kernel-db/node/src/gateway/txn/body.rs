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
use kernel_sql::Value;
use kernel_sql::exec::{self, StatementResult};
use kernel_sql::run::Run;
use kernel_sql::transaction::{Backfill, Outcomes, SqlTransaction};

pub(super) fn defaults_to_read_committed(context: Option<&Context>) -> bool {
    let default = context.and_then(|context| context.setting("default_transaction_isolation"));
    default.is_some_and(|level| level.starts_with("read "))
}

/// What a transaction does.
pub(super) enum Program {
    Statements(Arc<SqlTransaction>),
    /// Its outcome has a row if there is more to do: where to go on.
    Backfill(Backfill),
}

/// A program and its surroundings: the same in every run.
pub(super) struct SqlBody {
    pub program: Program,
    pub env: TxnEnv,
    /// One that the job may read.
    pub partition: u32,
    pub system: Arc<dyn SystemView>,
    pub unsent: Arc<Unsent>,
}

impl Body for SqlBody {
    type Output = Vec<StatementResult>;

    fn writes(&self) -> bool {
        match &self.program {
            Program::Statements(work) => work.statements.iter().any(|(plan, _)| plan.writes()),
            Program::Backfill(_) => true,
        }
    }

    fn pushes_down(&self) -> bool {
        matches!(self.program, Program::Statements(_))
    }

    fn run(&self, store: &mut dyn Store, budget: Budget) -> Result<Vec<StatementResult>> {
        let mut env = self.env.clone();
        // The gateway grants no lease. It only learns which leases to pass.
        env.lease = Some(Lease::default());
        let (catalog, is_large) = match &self.program {
            Program::Statements(work) => (
                work.catalog.as_deref(),
                work.statements.iter().any(|(plan, _)| plan.is_large),
            ),
            Program::Backfill(_) => (None, false),
        };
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
        let work = match &self.program {
            Program::Statements(work) => work,
            Program::Backfill(step) => {
                let next = exec::backfill(step, store, env)?;
                let rows = next.into_iter().map(|next| vec![Value::Bytea(next)]);
                return Ok(vec![StatementResult {
                    rows: rows.collect(),
                    ..StatementResult::default()
                }]);
            }
        };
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
        match &self.program {
            Program::Statements(work) => work.fingerprint(),
            Program::Backfill(_) => None,
        }
    }

    /// In PostgreSQL, each further statement and each function would take a snapshot of its own.
    fn is_read_committed(&self) -> bool {
        let Program::Statements(work) = &self.program else {
            return false;
        };
        matches!(&work.statements[..], [(plan, _)] if plan.is_plain_write)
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

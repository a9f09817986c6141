//! Runs statements that touch no table. They need no partition, so the gateway runs them itself.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::Gateway;
use super::submit::{Txn, respond};
use crate::gateway::SystemView;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::scratch::{Scratch, ScratchFile};
use kernel_base::transaction::{Budget, Scan, Slot, Store, TxnEnv};
use kernel_host::resources::statement::on_thread;
use kernel_pg_server::Outcome;
use kernel_sql::exec::StatementResult;
use kernel_sql::run::{Run, Time};
use kernel_sql::transaction::SqlTransaction;

/// The store of a statement that touches no table.
struct EmptyStore {
    /// None on an event loop, which must not wait for the disk.
    scratch: Option<Scratch>,
}

impl Store for EmptyStore {
    fn get(&mut self, _key: &[u8], _slot: Option<Slot>) -> Result<Option<Bytes>> {
        Ok(None)
    }

    fn scan(&mut self, _scan: Scan<'_>, _out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        Ok(())
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        let on_thread = || Error::restart(Restart::TooLong, "the statement needs a temporary file");
        let create = self.scratch.as_ref().ok_or_else(on_thread)?;
        create().map(Some)
    }
}

impl Gateway {
    /// Tries the event loop first, and then a thread.
    pub(super) fn run_without_tables(
        &self,
        txn: &Txn,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let mut env = self.cluster.txn_env(Some(txn.context()));
        let on_loop = || run(&txn.work, env.clone(), &*self.views.plain, None);
        match respond(&self.peers.unsent, on_loop) {
            Err(error) if error.is_restart(Restart::TooLong) => {}
            done => return std::future::ready(done).boxed_local(),
        }
        let budget = Budget::until(Arc::clone(&txn.cancel)).with_overtime(txn.overtime.clone());
        env.budget = budget.with_results(self.config.result_bytes_max);
        let work = Arc::clone(&txn.work);
        let unsent = Arc::clone(&self.peers.unsent);
        let view = Arc::clone(&self.views.plain);
        let scratch = kernel_host::disk::scratch::for_reads(&self.config);
        let job = move || respond(&unsent, || run(&work, env, &*view, Some(scratch)));
        on_thread(self.meter(&txn.context(), &txn.cancel), job).boxed_local()
    }
}

fn run(
    work: &SqlTransaction,
    mut env: TxnEnv,
    view: &dyn SystemView,
    scratch: Option<Scratch>,
) -> Result<Vec<StatementResult>> {
    let Some((first, params)) = work.statements.first() else {
        return Ok(Vec::new());
    };
    // The time of AS OF SYSTEM TIME makes no difference, but it must be valid.
    first.read_time(params, env.wall_us)?;
    let mut store = EmptyStore { scratch };
    let catalog = work.catalog.as_ref().unwrap_or(first.catalog());
    let run = Run {
        partition: None,
        system: Some(view),
        time: Time::OfStatement,
        ..Run::new(&mut store, &mut env, catalog)
    };
    run.transaction(&work.statements)
}

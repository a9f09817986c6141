//! Checks the statements of [`Step`], and passes each to its job: a backup, a purge or a check.

use std::rc::Rc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Jobs;
use super::statement::{description, one_row};
use crate::gateway::statement_timeout;
use kernel_api::records::Step;
use kernel_base::error::{Error, Result};
use kernel_pg_server::{self as pg, Access, Bound, ConnInfo, Failed, Outcome};
use kernel_sql::Value;
use kernel_sql::settings::{SIDE_EFFECTS, require_side_effects};

pub fn describe(step: Step) -> pg::Statement {
    description(step, step.params().to_vec(), step.columns())
}

pub fn step_of(bound: &Bound) -> Option<Step> {
    bound.statement.handle.downcast_ref().copied()
}

impl Jobs {
    /// Starts `txn` if it consists of one step.
    pub fn submit_step(
        self: &Rc<Self>,
        info: &Rc<ConnInfo>,
        txn: &[Bound],
    ) -> Option<LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>>> {
        let [bound] = txn else { return None };
        let (step, params) = (step_of(bound)?, bound.params.clone());
        let (jobs, info) = (Rc::clone(self), Rc::clone(info));
        let deadline = Instant::now() + statement_timeout(&self.cluster.config, &info);
        let run = async move {
            let row = jobs.run_step(&info, step, &params, deadline);
            let row = tokio::time::timeout_at(deadline, row).await;
            let row = row.unwrap_or_else(|_| Err(Error::unknown("the step has timed out")))?;
            one_row(&jobs.cluster, row)
        };
        Some(run.boxed_local())
    }

    fn authorize(&self, info: &ConnInfo, step: Step) -> Result<()> {
        let catalog = self.schema.catalog().scoped(&info.scope());
        let (privilege, write) = match step {
            Step::BeginPurge | Step::PurgeStatus => ("purge", "purge"),
            Step::ListTables | Step::VerifyTable => ("check the cluster", "check the cluster"),
            _ => ("take or restore a backup", "restore a backup"),
        };
        catalog.require_superuser(privilege)?;
        if (step.is_restore() || step == Step::BeginPurge) && info.access.get() != Access::ReadWrite
        {
            let message = format!("cannot {write} in a read-only transaction");
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        if matches!(
            step,
            Step::Snapshot | Step::Hold | Step::Release | Step::Register
        ) {
            require_side_effects(info.context().setting(SIDE_EFFECTS), "take a backup")?;
        }
        Ok(())
    }

    async fn run_step(
        &self,
        info: &ConnInfo,
        step: Step,
        params: &[Value],
        deadline: Instant,
    ) -> Result<Vec<Value>> {
        use Value::{Bytea, Int8, Text};
        // A purge must be able to report that the system group has no leader.
        if step != Step::PurgeStatus {
            self.schema.refresh(deadline).await?;
        }
        self.authorize(info, step)?;
        let (backups, checks) = (&self.backups, &self.checks);
        match (step, params) {
            (Step::Snapshot, []) => return backups.backup_snapshot(info, deadline).await,
            (Step::Hold, [Int8(ts @ 0..)]) => backups.hold_history(ts.unsigned_abs()).await,
            (Step::Release, [Int8(ts @ 0..)]) => backups.release_history(ts.unsigned_abs()).await,
            (Step::BeginPurge, []) => return Ok(vec![Int8(self.purges.begin()?)]),
            (Step::PurgeStatus, [Int8(id)]) => {
                return Ok(vec![Text(self.purges.status(*id)?.into())]);
            }
            (
                Step::UnchangedRows | Step::ReplacedRows,
                [Int8(ts @ 0..), Int8(partition), Bytea(cursor)],
            ) => {
                let (ts, cursor) = (ts.unsigned_abs(), cursor.clone());
                return (backups.backup_rows(step, ts, *partition, cursor, deadline)).await;
            }
            (Step::Check, [Bytea(catalogue)]) => backups.check_backup(catalogue.clone()).await?,
            (Step::BeginRestore, [Text(backup), Int8(next_id)]) => {
                let finished = backups
                    .begin_restore(info, backup, *next_id, deadline)
                    .await?;
                return Ok(vec![Value::Bool(finished)]);
            }
            (Step::RestoreRows, [Text(backup), Bytea(records)]) => {
                backups.restore_rows(backup, records, deadline).await?;
            }
            (Step::FinishRestore, [Text(backup), Bytea(catalogue), Text(erasures)]) => {
                (backups.finish_restore(info, backup, catalogue.clone(), erasures, deadline))
                    .await?;
            }
            (Step::Register, [Int8(ts), Text(directory)]) => {
                backups.register_backup(info, *ts, directory).await?;
            }
            (Step::ListTables, []) => return checks.list_tables().await,
            (Step::VerifyTable, [Int8(table), Bytea(cursor)]) => {
                return checks.verify_table(*table, cursor.clone(), deadline).await;
            }
            _ => return Err(invalid("parameter")),
        }
        Ok(vec![Value::Bool(true)])
    }
}

pub(super) fn invalid(what: &str) -> Error {
    Error::invalid_parameter(format!("invalid {what} in a step of a backup or purge"))
}

/// Runs `work` on a thread that may block.
pub(super) async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|_| Err(kernel_replication::txn_manager::gone()))
}

//! Checks the statements of [`Step`], and passes each to its job: a backup, a snapshot, a purge or a check.

use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Jobs;
use super::statement::{description, one_row};
use crate::cluster::Schedule;
use kernel_api::records::Step;
use kernel_base::error::{Error, Result};
use kernel_host::tasks::spawn_blocking;
use kernel_pg_server::{self as pg, Access, Bound, ConnInfo, Failed, Outcome};
use kernel_sql::Value;
use kernel_sql::audit::AuditEvent;
use kernel_sql::settings::{SIDE_EFFECTS, require_side_effects};

/// A hundred years.
const LIFETIME_MAX_S: i64 = 36_525 * 86_400;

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
        let deadline = Instant::now() + info.statement_timeout().duration();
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
            Step::HoldMoment | Step::ReleaseMoment => return Ok(()),
            _ if step.is_of_snapshots() => ("manage snapshots", "manage snapshots"),
            Step::BeginPurge | Step::PurgeStatus => ("purge", "purge"),
            Step::ListTables | Step::VerifyTable => ("check the cluster", "check the cluster"),
            _ => ("take or restore a backup", "restore a backup"),
        };
        catalog.require_superuser(privilege)?;
        let writes = step.is_restore() || step.is_of_snapshots() || step == Step::BeginPurge;
        if writes && info.access.get() != Access::ReadWrite {
            let message = format!("cannot {write} in a read-only transaction");
            return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
        }
        if matches!(
            step,
            Step::Snapshot | Step::Hold | Step::Release | Step::Register | Step::Subscribe
        ) {
            require_side_effects(info.context().setting(SIDE_EFFECTS), "take a backup")?;
        }
        if step.is_of_snapshots() {
            require_side_effects(info.context().setting(SIDE_EFFECTS), write)?;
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
        // A continuous backup must keep draining the nodes meanwhile.
        if !matches!(
            step,
            Step::PurgeStatus | Step::Subscribe | Step::Cut | Step::Changes
        ) {
            self.schema.refresh(deadline).await?;
        }
        self.authorize(info, step)?;
        if step.is_of_snapshots() {
            return self.run_snapshot_step(info, step, params, deadline).await;
        }
        let (backups, checks) = (&self.backups, &self.checks);
        match (step, params) {
            (Step::Identify, []) => return Ok(backups.identify()),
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
            (Step::Subscribe, [Text(request)]) => return backups.subscribe(request).await,
            (Step::Cut, []) => return backups.cut().await,
            (Step::Changes, [Text(request)]) => return backups.changes(request).await,
            (Step::ListTables, []) => return checks.list_tables().await,
            (Step::VerifyTable, [Int8(table), Bytea(cursor)]) => {
                return checks.verify_table(*table, cursor.clone(), deadline).await;
            }
            _ => return Err(invalid("parameter")),
        }
        Ok(vec![Value::Bool(true)])
    }

    async fn run_snapshot_step(
        &self,
        info: &ConnInfo,
        step: Step,
        params: &[Value],
        deadline: Instant,
    ) -> Result<Vec<Value>> {
        use Value::{Int8, Null, Text};
        let (named, int8) = (&self.named, |number: u64| Int8(number.cast_signed()));
        let audit = |event, name: &str| self.backups.audit_step(info, event, name);
        match (step, params) {
            (Step::CreateSnapshot, [Text(name), lifetime @ (Null | Int8(1..=LIFETIME_MAX_S))]) => {
                let lifetime = lifetime
                    .as_int()
                    .map(|s| Duration::from_secs(s.unsigned_abs()));
                let stamp = named.create(name, lifetime, deadline).await?;
                audit(AuditEvent::SnapshotCreated, name);
                return Ok(vec![int8(stamp)]);
            }
            (Step::RemoveSnapshot, [Text(name)]) => {
                named.remove(name).await?;
                audit(AuditEvent::SnapshotRemoved, name);
            }
            (Step::HoldMoment, [Text(time), Int8(id)]) => {
                let (ts, is_held) = named
                    .hold_for_client(time, id.cast_unsigned(), deadline)
                    .await?;
                return Ok(vec![int8(ts), Value::Bool(is_held)]);
            }
            (Step::ReleaseMoment, [Int8(id)]) => named.release(id.cast_unsigned()).await?,
            (Step::EraseInSnapshot, [Text(erasures), Int8(after @ 0..)]) => {
                return self
                    .erase_next(erasures, after.unsigned_abs(), deadline)
                    .await;
            }
            (Step::ScheduleSnapshots, wanted) => {
                match wanted {
                    [Null, ..] => {}
                    [Int8(0), ..] => named.set_schedule(None, deadline).await?,
                    [Int8(every_s @ 1..), Int8(keep @ 0..), Int8(percent @ 0..)] => {
                        let [every_s, keep, disk_percent] =
                            [every_s, keep, percent].map(|n| n.unsigned_abs());
                        let schedule = Schedule {
                            every_s,
                            keep,
                            disk_percent,
                            last_us: 0,
                        };
                        named.set_schedule(Some(schedule), deadline).await?;
                    }
                    _ => return Err(invalid("schedule")),
                }
                let schedule = named.schedule(deadline).await?;
                let row = |own: Schedule| [own.every_s, own.keep, own.disk_percent].map(int8);
                return Ok(schedule.map_or([Null, Null, Null], row).to_vec());
            }
            _ => return Err(invalid("parameter")),
        }
        Ok(vec![Value::Bool(true)])
    }

    /// The row of `SNAPSHOT ERASE`.
    async fn erase_next(
        &self,
        erasures: &str,
        after: u64,
        deadline: Instant,
    ) -> Result<Vec<Value>> {
        let erasures: Vec<_> =
            serde_json::from_str(erasures).map_err(|_| invalid("list of erasures"))?;
        let erased = self.branches.erase_next(&erasures, after, deadline).await?;
        let Some(stamp) = erased else {
            return Ok(vec![Value::Null; 2]);
        };
        let unsearched = self.named.unsearched(stamp, &erasures, deadline).await?;
        Ok(vec![
            Value::Int8(stamp.cast_signed()),
            serde_json::json!(unsearched).to_string().into(),
        ])
    }
}

pub(super) fn invalid(what: &str) -> Error {
    Error::invalid_parameter(format!("invalid {what} in an administrative statement"))
}

/// Runs `work` on a thread that may block.
pub(super) async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = spawn_blocking(work).await;
    done.unwrap_or_else(|_| Err(kernel_replication::txn_manager::gone()))
}

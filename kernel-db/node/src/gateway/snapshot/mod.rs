//! Runs statements on a snapshot: the rows of several partitions at one timestamp, without locks.
//!
//! The gateway first opens the snapshot (`open.rs`). For the present, it asks each partition's
//! leader for its newest timestamp, and takes the highest. AS OF SYSTEM TIME and the setting
//! `dbos.as_of` name a timestamp themselves. Each leader then promises that everything up to that
//! timestamp is applied, and that later commits are above it (I13).
//!
//! The statements run on a thread, unless they look up one earlier row (`reader.rs`).
//! Afterwards the gateway checks their plans against the newest schema. A store refuses a timestamp
//! that it no longer retains at every read (72000), so a long read is never wrong.
//!
//! With a history window of 0, old versions are retained only for reads that have begun. A leader
//! starts to retain them before it reports its newest timestamp (`keep_for_reads`), and continues
//! until no node has an open snapshot (`event_loop/retention.rs`).

mod open;
mod reader;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Gateway;
use super::plans::{CachedPlan, system_tables};
use kernel_base::context::Context;
use kernel_base::error::{Error, Restart, Result};
use kernel_host::resources::statement::on_thread;
use kernel_pg_server::Outcome;
use kernel_sql::stream::RowStream;
use kernel_sql::transaction::{SqlTransaction, schema_changed};
pub(super) use reader::is_read_as_planned;
use reader::{ReadJob, Reader};

/// Statements to run on a snapshot.
pub(super) struct SnapshotRead {
    pub plans: Vec<Arc<CachedPlan>>,
    /// The same statements with their parameters.
    pub work: Arc<SqlTransaction>,
    pub context: Arc<Context>,
    pub scope: ReadScope,
    /// Takes the rows of a query of an earlier time.
    pub stream: Option<Arc<dyn RowStream>>,
    pub cancel: Arc<AtomicBool>,
    pub deadline: Instant,
    pub overtime: kernel_base::overtime::Overtime,
}

pub(super) enum ReadScope {
    /// These partitions, now or at the time that the statement names.
    Groups(Vec<u32>),
    /// The commit stamp of the setting `dbos.as_of`. Unlike AS OF SYSTEM TIME, the setting also
    /// moves the statements' clock, and accepts any statement.
    SessionTime(u64),
}

impl Gateway {
    pub(super) fn read(&self, read: SnapshotRead) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let gateway = self.own();
        let read = Arc::new(read);
        async move {
            let mut reads_all = false;
            loop {
                match gateway.read_once(&read, reads_all).await {
                    Err(error) if error.is_restart(Restart::OtherPartitions) && !reads_all => {
                        reads_all = true;
                    }
                    result => return result,
                }
            }
        }
        .boxed_local()
    }

    async fn read_once(&self, read: &Arc<SnapshotRead>, reads_all: bool) -> Result<Vec<Outcome>> {
        let system = self.views.for_tables(&system_tables(&read.plans)).await;
        let mut snapshot = self.open_snapshot(read, reads_all).await?;
        snapshot.described = self.described_catalog(read).await?;
        if read.stream.is_some() {
            // Rows that were sent cannot be taken back, so their plan must be current beforehand.
            self.schema.refresh(read.deadline).await?;
            self.check_plans(&read.plans, 0).await?;
        }
        let has_no_history = !snapshot.is_past && self.config.history_window_s == 0;
        let job = ReadJob {
            read: Arc::clone(read),
            catalog: read
                .work
                .catalog
                .clone()
                .unwrap_or_else(|| self.schema.catalog()),
            system,
            unsent: Arc::clone(&self.peers.unsent),
            result_bytes_max: self.config.result_bytes_max,
        };
        match self.finish_read(Reader { snapshot, job }, read).await {
            // Another leader than the one that reported its timestamp has retained nothing.
            Err(error) if has_no_history && error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD => {
                let message = "not leader: the leader changed at the start of a read";
                Err(Error::retry(sqlstate::NOT_LEADER, message))
            }
            result => result,
        }
    }

    /// Runs the statements, and then checks their plans.
    async fn finish_read(&self, mut reader: Reader, read: &SnapshotRead) -> Result<Vec<Outcome>> {
        let ran = match reader.run_on_event_loop()? {
            Some(ran) => ran,
            None => {
                let meter = self.meter(&read.context, &read.cancel);
                on_thread(meter, move || reader.run_on_thread()).await?
            }
        };
        self.check_plans(&read.plans, ran.schema_version).await?;
        // A plan does not record what its dynamic SQL has looked up.
        let mut dynamic = read.plans.iter().filter(|plan| plan.is_dynamic());
        match dynamic.find(|plan| plan.catalog.version < ran.schema_version) {
            Some(plan) => Err(schema_changed(plan.catalog.version, ran.schema_version)),
            None => ran.outcomes,
        }
    }
}

//! The executor's view of the nodes.
//!
//! A statement finds out while it runs that it needs the nodes' state, perhaps inside a function or
//! a view. Its thread then sends a job to the event loop and waits. The event loop itself must not
//! wait, so there the view fails with `Restart::TooLong`, and the gateway moves the statement to a
//! thread.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::{self, ThreadId};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Parts;
use super::change_marks::ChangeMarks;
use crate::admin::journals::ReadQueue;
use crate::cluster::MAINTENANCE_TIMEOUT;
use crate::gateway::{Gathered, SystemView};
use kernel_base::branch::Branch;
use kernel_base::branch::reads::Unstored;
use kernel_base::branch::registry::Record;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::heartbeats;
use kernel_base::journal::{Action, Entry, TermIndexes};
use kernel_base::transaction::{Slot, Store};
use kernel_host::monitor::History;
use kernel_host::tasks::spawn_local;
use kernel_replication::txn_manager::gone;
use kernel_sql::Value;
use kernel_sql::cluster::{BLOCKERS, LOCKS, NewBranch, Signal, SystemTables};
use kernel_sql::exec::branch::Base;

pub type Job = Box<dyn FnOnce(Rc<Parts>) -> LocalBoxFuture<'static, ()> + Send>;

#[derive(Debug)]
pub struct ClusterView {
    /// Holds at most one job for each thread that runs a statement.
    jobs: UnboundedSender<Job>,
    event_loop: ThreadId,
    history: Arc<History>,
    pub reads: Arc<ReadQueue>,
    pub marks: Arc<ChangeMarks>,
    /// The relations that the statement names, gathered in one round before it runs.
    gathered: Gathered,
}

impl ClusterView {
    /// Must be called on the event loop. [`serve`] takes the receiver.
    pub fn new(history: Arc<History>) -> (Arc<Self>, UnboundedReceiver<Job>) {
        let (jobs, receiver) = unbounded_channel();
        let view = Self {
            jobs,
            event_loop: thread::current().id(),
            history,
            reads: Arc::default(),
            marks: Arc::default(),
            gathered: HashMap::new(),
        };
        (Arc::new(view), receiver)
    }

    fn check_thread(&self) -> Result<()> {
        if thread::current().id() == self.event_loop {
            let message = "the nodes' state cannot be read on the event loop";
            return Err(Error::restart(Restart::TooLong, message));
        }
        Ok(())
    }

    fn ask<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&Parts) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.check_thread()?;
        let (reply, response) = oneshot::channel();
        let job: Job = Box::new(|parts| {
            // The statement's thread waits for the reply unless the node is stopping.
            async move { drop(reply.send(work(&parts).await)) }.boxed_local()
        });
        self.jobs.send(job).map_err(|_| gone())?;
        response.blocking_recv().unwrap_or_else(|_| Err(gone()))
    }
}

impl SystemView for ClusterView {
    fn with(&self, gathered: Gathered) -> Arc<dyn SystemView> {
        Arc::new(Self {
            jobs: self.jobs.clone(),
            event_loop: self.event_loop,
            history: Arc::clone(&self.history),
            reads: Arc::clone(&self.reads),
            marks: Arc::clone(&self.marks),
            gathered,
        })
    }
}

impl SystemTables for ClusterView {
    fn rows(&self, table: &str) -> Result<Vec<Vec<Value>>> {
        if let Some(rows) = self.gathered.get(table) {
            return Ok(rows.clone());
        }
        self.check_thread()?;
        if let Some(rows) = self.history.rows(table) {
            return Ok(rows);
        }
        let table = table.to_string();
        self.ask(async move |parts| {
            Ok(match table.as_str() {
                LOCKS => parts.status.lock_rows().await,
                BLOCKERS => parts.status.blocker_rows().await,
                "snapshots" => parts.status.snapshot_rows().await?,
                "branches" => parts.status.branch_rows().await?,
                table => parts.status.gathered_rows(table).await,
            })
        })
    }

    fn signal(&self, pid: i32, signal: Signal) -> Result<bool> {
        self.ask(async move |parts| parts.connections.signal(pid, signal).await)
    }

    fn restart(&self, node: i32, only_check: bool) -> Result<()> {
        self.ask(async move |parts| parts.admin.membership.restart_node(node, only_check).await)
    }

    fn snapshot(&self) -> Result<Option<Box<dyn Store + Send>>> {
        let store = self.ask(async |parts| parts.status.unbounded_snapshot(None).await)?;
        Ok(Some(Box::new(store)))
    }

    fn snapshot_at(&self, ts: u64) -> Result<(Box<dyn Store + Send>, u64)> {
        let store = self.ask(async move |parts| parts.status.unbounded_snapshot(Some(ts)).await)?;
        let version = self.ask(async move |parts| {
            let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
            parts.schema.version_at(ts, deadline).await
        })?;
        Ok((Box::new(store), version))
    }

    fn sequence_row(&self, key: Bytes, slot: Slot) -> Result<Option<Bytes>> {
        self.ask(async move |parts| {
            let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
            parts.cluster.sequence_row(key, slot, deadline).await
        })
    }

    fn create_branch(&self, new: NewBranch) -> Result<u64> {
        self.ask(async move |parts| parts.admin.branches.create(new).await)
    }

    fn branch_base(&self, record: &Record) -> Result<Arc<Base>> {
        let record = record.clone();
        self.ask(async move |parts| {
            let (today, deadline) = (parts.schema.catalog(), Instant::now() + MAINTENANCE_TIMEOUT);
            let shared = parts.schema.branches.base(&record, today, deadline).await?;
            Ok(Arc::clone(&shared.base))
        })
    }

    fn mark_locks(&self, branch: Branch) -> Result<()> {
        self.ask(async move |parts| {
            let deadline = Instant::now() + MAINTENANCE_TIMEOUT;
            parts.schema.branches.mark_locks(branch, deadline).await
        })
    }

    fn unstored_reads(&self, branch: Branch) -> Result<Unstored> {
        self.ask(async move |parts| parts.status.unstored_reads(branch).await)
    }

    fn journal_reads(&self, entry: Entry<'_>) {
        self.reads.add(entry);
    }

    fn change_journal(&self, partition: u32, action: Action) -> Result<()> {
        self.ask(async move |parts| parts.admin.journals.change(partition + 1, action).await)
    }

    fn heartbeat(&self, partition: u32, request: heartbeats::Request) -> Result<Option<i64>> {
        self.ask(async move |parts| parts.cluster.heartbeat(partition + 1, request).await)
            .map(Some)
    }

    fn change_mark(&self, subject: &str) -> Result<Option<i64>> {
        self.marks.get(subject)
    }

    fn journal_indexes(&self) -> Result<Arc<TermIndexes>> {
        self.ask(async |parts| {
            Ok(Arc::clone(
                &parts.cluster.event_loop.loops().node.journal_indexes,
            ))
        })
    }

    fn journal_bytes_max(&self) -> Result<u64> {
        self.ask(async |parts| Ok(parts.cluster.config.provenance_bytes_max))
    }
}

/// Runs the jobs of the statements' threads.
pub async fn serve(parts: Rc<Parts>, mut jobs: UnboundedReceiver<Job>) {
    while let Some(job) = jobs.recv().await {
        spawn_local(job(Rc::clone(&parts)));
    }
}

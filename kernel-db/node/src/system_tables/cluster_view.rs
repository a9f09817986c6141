//! The executor's view of the nodes.
//!
//! A statement finds out while it runs that it needs the nodes' state, perhaps inside a function or
//! a view. Its thread then sends a job to the event loop and waits. The event loop itself must not
//! wait, so there the view fails with `TOO_LONG`, and the gateway moves the statement to a thread.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::gateway::Gateway;
use crate::gateway::cluster_store::ClusterStore;
use crate::gateway::journal::ReadQueue;
use crate::gateway::leader::gone;
use crate::monitor::History;
use kernel_base::error::{Error, Result};
use kernel_base::journal::{Action, Entry};
use kernel_base::transaction::{Store, TOO_LONG};
use kernel_sql::Value;
use kernel_sql::introspect::{BLOCKERS, LOCKS, Signal, SystemTables};

pub(crate) type Job = Box<dyn FnOnce(Rc<Gateway>) -> LocalBoxFuture<'static, ()> + Send>;

#[derive(Debug)]
pub(crate) struct ClusterView {
    /// Holds at most one job for each thread that runs a statement.
    jobs: UnboundedSender<Job>,
    event_loop: ThreadId,
    history: Arc<History>,
    pub reads: Arc<ReadQueue>,
    /// The relations that the statement names, gathered in one round before it runs.
    gathered: HashMap<String, Vec<Vec<Value>>>,
}

impl ClusterView {
    /// Must be called on the event loop. [`Gateway::serve_view`] takes the receiver.
    pub fn new(history: Arc<History>) -> (Arc<Self>, UnboundedReceiver<Job>) {
        let (jobs, receiver) = unbounded_channel();
        let view = Self {
            jobs,
            event_loop: thread::current().id(),
            history,
            reads: Arc::default(),
            gathered: HashMap::new(),
        };
        (Arc::new(view), receiver)
    }

    fn check_thread(&self) -> Result<()> {
        if thread::current().id() == self.event_loop {
            let message = "the nodes' state cannot be read on the event loop";
            return Err(Error::retry(TOO_LONG, message));
        }
        Ok(())
    }

    fn ask<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&Gateway) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.check_thread()?;
        let (reply, response) = oneshot::channel();
        let job: Job = Box::new(|gateway| {
            // The statement's thread waits for the reply unless the node is stopping.
            async move { drop(reply.send(work(&gateway).await)) }.boxed_local()
        });
        self.jobs.send(job).map_err(|_| gone())?;
        response.blocking_recv().unwrap_or_else(|_| Err(gone()))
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
        self.ask(async move |gateway| {
            Ok(match table.as_str() {
                LOCKS => gateway.lock_rows().await,
                BLOCKERS => gateway.blocker_rows().await,
                table => gateway.gathered_rows(table).await,
            })
        })
    }

    fn signal(&self, pid: i32, signal: Signal) -> Result<bool> {
        self.ask(async move |gateway| gateway.signal(pid, signal).await)
    }

    fn restart(&self, node: i32, only_check: bool) -> Result<()> {
        self.ask(async move |gateway| gateway.restart_node(node, only_check).await)
    }

    fn snapshot(&self) -> Result<Option<Box<dyn Store + Send>>> {
        let store = self.ask(async |gateway| gateway.unbounded_snapshot(None).await)?;
        Ok(Some(Box::new(store)))
    }

    fn snapshot_at(&self, ts: u64) -> Result<Box<dyn Store + Send>> {
        let store = self.ask(async move |gateway| gateway.unbounded_snapshot(Some(ts)).await)?;
        Ok(Box::new(store))
    }

    fn journal_reads(&self, entry: Entry<'_>) {
        self.reads.add(entry);
    }

    fn change_journal(&self, partition: u32, action: Action) -> Result<()> {
        self.ask(async move |gateway| gateway.change_journal(partition + 1, action).await)
    }

    fn journal_bytes_max(&self) -> Result<u64> {
        self.ask(async |gateway| Ok(gateway.config.provenance_bytes_max))
    }
}

impl Gateway {
    /// The view for a statement that names these relations of the schema `dbos`.
    pub(crate) async fn view_with(&self, tables: &[&str]) -> Arc<ClusterView> {
        if tables.is_empty() {
            return Arc::clone(&self.view);
        }
        let mut gathered = Box::pin(self.gather(tables)).await;
        gathered.retain(|table, _| tables.contains(&table.as_str()));
        Arc::new(ClusterView {
            jobs: self.view.jobs.clone(),
            event_loop: self.view.event_loop,
            history: Arc::clone(&self.view.history),
            reads: Arc::clone(&self.view.reads),
            gathered,
        })
    }

    pub(crate) async fn serve_view(self: Rc<Self>, mut jobs: UnboundedReceiver<Job>) {
        while let Some(job) = jobs.recv().await {
            tokio::task::spawn_local(job(Rc::clone(&self)));
        }
    }

    /// A snapshot without a row limit. Its reader's own budget notices a cancel.
    async fn unbounded_snapshot(&self, past: Option<u64>) -> Result<ClusterStore> {
        let groups: Vec<u32> = self.placement.partition_groups().collect();
        let deadline = Instant::now() + Duration::from_millis(self.config.leader_wait_ms);
        let ts = match past {
            Some(ts) => self
                .check_past(ts, crate::clock::wall_us(), deadline)
                .await
                .map(|()| ts),
            None => self.txns.fresh_ts(&groups, deadline.into_std()).await,
        }?;
        let sources = self.promised(&groups, ts, deadline).await?;
        let (placement, fetches) = (self.placement.clone(), self.fetches.clone());
        let cancel = Arc::default();
        Ok(ClusterStore::new(
            ts,
            placement,
            sources,
            fetches,
            cancel,
            u64::MAX,
        ))
    }
}

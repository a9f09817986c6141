//! The tables of the whole cluster as they were at an earlier time, by one transaction over all partitions.
//!
//! `kernel_replication::gateway` runs it, and the system group decides. Readers and writers of
//! tables wait from the prepare to the end.
//!
//! Not touched: the catalogue, sequences (a value is never given twice), sessions, members. What a DROP removed has no history, and what
//! a TRUNCATE took is no longer the table's, so the schema must be today's.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::super::Gateway;
use super::super::cluster_store::ClusterStore;
use super::super::leader::gone;
use super::body::schema_guard;
use crate::clock::wall_us;
use crate::monitor::EventKind;
use crate::placement::SYSTEM;
use kernel_base::error::{Error, Result};
use kernel_replication::gateway::{self, RollbackEvent};
use kernel_replication::txn::messages::{COUNT_PREFIX, Count, Span};
use kernel_sql::catalog::FIRST_TABLE_ID;
use kernel_sql::prepare::moment;

/// For a partition without a leader to get one.
const LEADER_WITHIN: Duration = Duration::from_secs(20);

/// How far going back to an earlier time is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub stage: Stages,
    /// Where to: a commit stamp, hybrid logical microseconds.
    pub to: u64,
    /// Rows and index entries staged so far.
    pub staged: u64,
    /// The last moment before it happened: going back there undoes it.
    pub before: Option<u64>,
    pub tables: Vec<Restored>,
    pub failure: Option<Failure>,
}

impl Progress {
    /// The detail of its row in `dbos.events`.
    fn summary(&self) -> String {
        let restored: u64 = self.tables.iter().map(|table| table.restored).sum();
        let removed: u64 = self.tables.iter().map(|table| table.removed).sum();
        let to = self.to;
        format!("rolled back to stamp {to}; rows restored: {restored}, removed: {removed}")
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stages {
    /// For transactions under way to end.
    #[default]
    Waiting,
    Staging,
    Deciding,
    /// It is decided.
    Settling,
    Done,
    /// Nothing has happened, unless the failure says that the outcome is unknown.
    Failed,
}

/// Rows of one table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    pub table: String,
    /// Changed or deleted since: back to what they were.
    pub restored: u64,
    /// New since: gone.
    pub removed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub sqlstate: String,
    pub message: String,
    pub hint: Option<String>,
    pub unknown: bool,
}

/// The rollback that this node runs, or ran last.
pub(in super::super) type Rollback = Rc<RefCell<Progress>>;

/// Rows of tables by what became of them, restored and removed.
type Counts = BTreeMap<u32, (u64, u64)>;

impl Gateway {
    /// Begins to go back to `time`, as AS OF SYSTEM TIME takes it. 55006 while this node is at it already.
    pub(in super::super) fn begin_rollback(&self, time: &str) -> Result<()> {
        let busy = |progress: &Progress| !matches!(progress.stage, Stages::Done | Stages::Failed);
        let mut running = self.rollback.borrow_mut();
        if running.as_ref().is_some_and(|p| busy(&p.borrow())) {
            return Err(
                Error::new("55006", "a rollback is running already").hint("wait for it to end")
            );
        }
        let to = moment(&kernel_sql::Value::Text(time.into()), wall_us())?;
        let progress = Rollback::default();
        progress.borrow_mut().to = to;
        *running = Some(Rc::clone(&progress));
        let gateway = self.own();
        tokio::task::spawn_local(async move {
            let result = gateway.roll_back(to, &progress).await;
            let mut progress = progress.borrow_mut();
            progress.stage = Stages::Done;
            if let Err(error) = result {
                tracing::warn!("rollback to {to}: {error}");
                progress.stage = Stages::Failed;
                progress.failure = Some(Failure {
                    sqlstate: error.sqlstate().to_owned(),
                    message: error.message().to_owned(),
                    hint: error.get_hint().map(str::to_owned),
                    unknown: error.class() == kernel_base::error::Class::Unknown,
                });
            }
        });
        Ok(())
    }

    /// JSON of a `Progress`; 42704 if this node never began a rollback.
    pub(in super::super) fn rollback_progress(&self) -> Result<String> {
        let running = self.rollback.borrow();
        let Some(progress) = &*running else {
            return Err(Error::new("42704", "no rollback is running on this node"));
        };
        serde_json::to_string(&*progress.borrow()).map_err(|e| Error::internal(e.to_string()))
    }

    async fn roll_back(self: &Rc<Self>, to: u64, progress: &Rollback) -> Result<()> {
        let deadline = Instant::now() + LEADER_WITHIN;
        self.refresh_catalog(deadline).await?;
        // It would also roll back the copies of the tables.
        self.check_not_growing()?;
        let groups: Vec<u32> = self.placement.partition_groups().collect();
        let version = self.catalog().version;
        self.check_way_back(&groups, to, version, deadline).await?;
        let plan = gateway::Rollback {
            range: tables(),
            to_ts: to,
            coordinator: SYSTEM,
            guards: vec![schema_guard(version)],
        };
        let totals = RefCell::new(Counts::new());
        let observe = |event: RollbackEvent<'_>| {
            let mut progress = progress.borrow_mut();
            match event {
                RollbackEvent::Locked => progress.stage = Stages::Staging,
                RollbackEvent::Staged { counts, inserted } => {
                    progress.staged += counts.iter().map(|count| count.rows).sum::<u64>();
                    add(&mut totals.borrow_mut(), counts, inserted);
                }
                RollbackEvent::Deciding => progress.stage = Stages::Deciding,
                RollbackEvent::Decided { commit_ts } => {
                    progress.stage = Stages::Settling;
                    progress.before = Some(commit_ts - 1);
                    progress.tables = self.named(&totals.borrow());
                    self.record_event(
                        EventKind::Rollback,
                        self.config.node_id,
                        &progress.summary(),
                    );
                }
            }
        };
        self.txns.roll_back(&plan, &observe).await.map(drop)
    }

    /// Before anybody waits: the time is in the window, and the schema was today's.
    async fn check_way_back(
        &self,
        groups: &[u32],
        to: u64,
        version: u64,
        deadline: Instant,
    ) -> Result<()> {
        self.check_past(to, wall_us(), deadline).await?;
        let sources = self.promised(groups, to, deadline).await?;
        let mut store = ClusterStore::new(
            to,
            self.placement.clone(),
            sources,
            self.fetches.clone(),
            Arc::default(),
            self.config.read_rows_max,
        );
        let groups = groups.to_vec();
        let check = move || {
            store.read_newest();
            let now = store.schemas(&groups)?;
            store.read_at(to);
            match store.schemas(&groups)? == now && now.1 <= version {
                true => Ok(()),
                false => Err(Error::unsupported(
                    "a rollback to before the last change of the schema",
                )
                .hint("go back to a time after the last CREATE, ALTER, DROP, TRUNCATE or repartitioning; on a secure cluster, the login of a task is such a change")),
            }
        };
        let checked = tokio::task::spawn_blocking(check).await;
        checked.unwrap_or_else(|_| Err(gone()))
    }

    fn named(&self, counts: &Counts) -> Vec<Restored> {
        let catalog = self.catalog();
        let name = |id: u32| match catalog.table_by_id(id) {
            Some(table) => table.name.clone(),
            None => format!("table {id}"),
        };
        let restored = |(id, (restored, removed)): (&u32, &(u64, u64))| Restored {
            table: name(*id),
            restored: *restored,
            removed: *removed,
        };
        counts.iter().map(restored).collect()
    }
}

/// Adds the rows of one step. Index entries do not count.
fn add(totals: &mut Counts, counts: &[Count], inserted: bool) {
    for Count { prefix, rows } in counts {
        if let Some(table) = table_of_rows(prefix) {
            let (restored, removed) = totals.entry(table).or_default();
            *(if inserted { removed } else { restored }) += rows;
        }
    }
}

/// All rows and index entries of tables, and nothing of the kernel's own. The audit table has the
/// highest storage id.
fn tables() -> Span {
    let from = Bytes::copy_from_slice(&FIRST_TABLE_ID.to_be_bytes());
    let to = kernel_sql::catalog::AUDIT.id.to_be_bytes();
    Span::range(from, Bytes::copy_from_slice(&to))
}

/// The table, if these are its rows and not those of an index.
fn table_of_rows(prefix: &[u8]) -> Option<u32> {
    let table = prefix.first_chunk().map(|id| u32::from_be_bytes(*id))?;
    (prefix.len() == COUNT_PREFIX && prefix[4..] == [0, 0]).then_some(table)
}

//! The tables of the whole cluster as they were at an earlier time, by one transaction over all partitions.
//!
//! `kernel_replication::gateway` runs it, and the system group decides. Readers and writers of
//! tables wait from the prepare to the end.
//!
//! `kernel_sql::schema::WayBack` says which tables go back, and what becomes of the catalogue. Not
//! touched: the counters of sequences, roles, the audit table, provenance events, sessions, members.

use std::cell::{OnceCell, RefCell};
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
use kernel_replication::gateway::{self, RollbackEvent, RollbackSchema, RollbackScope};
use kernel_replication::txn::messages::{COUNT_PREFIX, Count, Span};
use kernel_sql::catalog::{Catalog, FIRST_TABLE_ID};
use kernel_sql::prepare::moment;
use kernel_sql::schema::{
    ChangedObject, RollbackRows, WayBack, catalog_lock_range, stored_catalog,
};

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
    /// The objects whose definitions have changed.
    #[serde(default)]
    pub objects: Vec<ChangedObject>,
    pub failure: Option<Failure>,
}

impl Progress {
    /// The detail of its row in `dbos.events`. `provenance.obstacle` reads the stamp from it.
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
    /// Begins to go back to `time`, as AS OF SYSTEM TIME takes it: with the `chosen` tables, or with all
    /// if there are none. The response is empty. 55006 while this node is at it already.
    pub(in super::super) fn begin_rollback(
        &self,
        time: &str,
        chosen: Vec<String>,
    ) -> Result<String> {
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
            let result = gateway.roll_back(to, &chosen, &progress).await;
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
        Ok(String::new())
    }

    /// JSON of a `Progress`; 42704 if this node never began a rollback.
    pub(in super::super) fn rollback_progress(&self) -> Result<String> {
        let running = self.rollback.borrow();
        let Some(progress) = &*running else {
            return Err(Error::new("42704", "no rollback is running on this node"));
        };
        serde_json::to_string(&*progress.borrow()).map_err(|e| Error::internal(e.to_string()))
    }

    async fn roll_back(
        self: &Rc<Self>,
        to: u64,
        chosen: &[String],
        progress: &Rollback,
    ) -> Result<()> {
        let then = self.catalog_at(to).await?;
        // What can be refused is refused before anybody waits.
        self.plan_rollback(&then, chosen).await?;
        let plan = gateway::Rollback {
            range: tables(),
            to_ts: to,
            coordinator: SYSTEM,
            guards: Vec::new(),
        };
        let (planned, totals) = (OnceCell::new(), RefCell::new(Counts::new()));
        let mut committed = None;
        let scope = async {
            let (way, rows) = self.plan_rollback(&then, chosen).await?;
            let scope = scope_of(planned.get_or_init(|| way), rows.as_ref());
            committed = rows.map(|rows| rows.rows);
            Ok(scope)
        };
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
                    if let Some(way) = planned.get() {
                        progress.tables = named(way.target(), &totals.borrow());
                        progress.objects = way.changed_objects();
                    }
                    self.record_event(
                        EventKind::Rollback,
                        self.config.node_id,
                        &progress.summary(),
                    );
                }
            }
        };
        let (from, until) = catalog_lock_range();
        let names = Span::range(from, until);
        let ended = self.txns.roll_back_scoped(&plan, &names, scope, &observe);
        ended.await.map_err(|error| match planned.get() {
            Some(way) if error.sqlstate() == "2BP01" => way.neighbours.changed(),
            _ => error,
        })?;
        if let Some(rows) = committed {
            self.publish(rows).await;
        }
        Ok(())
    }

    /// Reads the catalogue of an earlier time from the system group's history.
    async fn catalog_at(&self, ts: u64) -> Result<Arc<Catalog>> {
        let deadline = Instant::now() + LEADER_WITHIN;
        self.check_past(ts, wall_us(), deadline).await?;
        let groups: Vec<u32> = self.placement.partition_groups().collect();
        // The time may be ahead of some partition's clock. No commit gets such a stamp after this.
        self.promised(&groups, ts, deadline).await?;
        let mut store = ClusterStore::new(
            ts,
            self.placement.clone(),
            self.promised(&[SYSTEM], ts, deadline).await?,
            self.fetches.clone(),
            Arc::default(),
            u64::MAX,
        );
        let mut env = self.env(None);
        let read = move || stored_catalog(&mut store.only(SYSTEM), &mut env).map(Arc::new);
        let read = tokio::task::spawn_blocking(read).await;
        read.unwrap_or_else(|_| Err(gone()))
    }

    /// The way from the newest catalogue to `then`, and its rows if the schema changes.
    async fn plan_rollback(
        &self,
        then: &Arc<Catalog>,
        chosen: &[String],
    ) -> Result<(WayBack, Option<RollbackRows>)> {
        let deadline = Instant::now() + LEADER_WITHIN;
        self.refresh_catalog(deadline).await?;
        // It would also roll back the copies of the tables.
        self.check_not_growing()?;
        let (now, then, chosen) = (self.catalog(), Arc::clone(then), chosen.to_vec());
        let garbage = self.list_garbage(deadline).await?;
        let due_us = self.garbage_due_us();
        let plan = move || {
            let way = WayBack::plan(&now, &then, &chosen)?;
            let rows = || way.commit_rows(&garbage, wall_us(), due_us);
            let rows = way.changes_schema().then(rows).transpose()?;
            Ok((way, rows))
        };
        let planned = tokio::task::spawn_blocking(plan).await;
        planned.unwrap_or_else(|_| Err(gone()))
    }
}

fn scope_of(way: &WayBack, rows: Option<&RollbackRows>) -> RollbackScope {
    RollbackScope {
        tables: way.storage_ids(),
        only_grown: way.neighbours.parents.keys().copied().collect(),
        unchanged: way.neighbours.children.keys().copied().collect(),
        // The target has the version of the catalogue that it was made from.
        guards: vec![schema_guard(way.target().version)],
        schema: rows.map(|planned| RollbackSchema {
            version_row: planned.rows.version_row.clone(),
            writes: planned.rows.writes.clone(),
            required: planned.reclaimed.clone(),
            deadline_ts: planned.deadline_us,
        }),
    }
}

fn named(catalog: &Catalog, counts: &Counts) -> Vec<Restored> {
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

/// Adds the rows of one step. Index entries do not count.
fn add(totals: &mut Counts, counts: &[Count], inserted: bool) {
    for Count { prefix, rows } in counts {
        if let Some(table) = table_of_rows(prefix) {
            let (restored, removed) = totals.entry(table).or_default();
            *(if inserted { removed } else { restored }) += rows;
        }
    }
}

/// All rows and index entries of tables, and nothing of the kernel's own. The storage ids of the
/// built-in tables and of the journal start with that of the audit table.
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

//! The tables of the whole cluster as they were at an earlier time, by one transaction over all partitions.
//!
//! `kernel_replication::txn_manager` runs it, and the system group decides. Readers and writers of
//! tables wait from the prepare to the end.
//!
//! `kernel_sql::schema::WayBack` says which tables go back, and what becomes of the catalogue. Not
//! touched: the counters of sequences, roles, the audit table, provenance events, sessions, members.

mod amendments;
mod dropped;

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::repartition::check_not_growing;
use super::snapshots::{NamedSnapshots, after};
use crate::cluster::{Cluster, Schema, Snapshots, schema_guard};
use kernel_api::admin::{
    RestoredTable, RollBack, RollbackFailure, RollbackProgress, RollbackStage,
};
use kernel_base::error::{Error, Result};
use kernel_host::clock::wall_us;
use kernel_host::monitor::EventKind;
use kernel_host::peers::placement::SYSTEM;
use kernel_host::tasks::{spawn_blocking, spawn_local};
use kernel_replication::txn::messages::{COUNT_PREFIX, Count, Span};
use kernel_replication::txn_manager::TxnManager;
use kernel_replication::txn_manager::gone;
use kernel_replication::txn_manager::{self, RollbackEvent, RollbackSchema, RollbackScope};
use kernel_sql::catalog::{CLOCKS_APART_US, Catalog, FIRST_TABLE_ID};
use kernel_sql::schema::{LastSeen, RollbackChoice, RollbackRows, WayBack, catalog_lock_range};
use kernel_sql::settings::Moment;

/// For a partition without a leader to get one.
const LEADER_WITHIN: Duration = Duration::from_secs(20);

/// A rollback to a snapshot holds it for this long.
const HOLD_TIME: Duration = Duration::from_secs(6 * 3600);

/// The moment that a rollback returns to.
#[derive(Clone)]
struct Target {
    ts: u64,
    catalog: Arc<Catalog>,
    /// Until then a hold retains all its storage.
    held_until_us: Option<u64>,
}

type Progress = Rc<RefCell<RollbackProgress>>;

/// Rows of tables by what became of them, restored and removed.
type Counts = BTreeMap<u32, (u64, u64)>;

/// Runs one rollback at a time.
pub struct Rollbacks {
    cluster: Rc<Cluster>,
    txns: Rc<TxnManager>,
    schema: Rc<Schema>,
    snapshots: Rc<Snapshots>,
    named: Rc<NamedSnapshots>,
    /// The rollback that is running, or ran last.
    last: RefCell<Option<Progress>>,
}

impl Rollbacks {
    pub fn new(
        cluster: &Rc<Cluster>,
        txns: &Rc<TxnManager>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        named: &Rc<NamedSnapshots>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            txns: Rc::clone(txns),
            schema: Rc::clone(schema),
            snapshots: Rc::clone(snapshots),
            named: Rc::clone(named),
            last: RefCell::default(),
        })
    }

    /// Begins a rollback. 55006 while this node is at one already.
    pub async fn begin(self: &Rc<Self>, request: RollBack) -> Result<()> {
        let chosen = RollbackChoice {
            tables: request.tables,
            restores_access: request.restores_access,
        };
        let to = match Moment::of(&kernel_sql::Value::text(request.time), wall_us())? {
            Moment::Stamp(ts) => ts,
            name => {
                let deadline = Instant::now() + LEADER_WITHIN;
                self.snapshots.resolve(&name, wall_us(), deadline).await?.0
            }
        };
        let busy = |progress: &RollbackProgress| {
            !matches!(progress.stage, RollbackStage::Done | RollbackStage::Failed)
        };
        let mut running = self.last.borrow_mut();
        if running.as_ref().is_some_and(|p| busy(&p.borrow())) {
            return Err(
                Error::new(sqlstate::OBJECT_IN_USE, "a rollback is running already")
                    .hint("wait for it to end"),
            );
        }
        let progress = Progress::default();
        progress.borrow_mut().to = to;
        *running = Some(Rc::clone(&progress));
        let rollbacks = Rc::clone(self);
        spawn_local(async move {
            let result = rollbacks.roll_back_holding(to, &chosen, &progress).await;
            let mut progress = progress.borrow_mut();
            progress.stage = RollbackStage::Done;
            if let Err(error) = result {
                tracing::warn!("rollback to {to}: {error}");
                progress.stage = RollbackStage::Failed;
                progress.failure = Some(RollbackFailure {
                    sqlstate: error.sqlstate().to_owned(),
                    message: error.message().to_owned(),
                    hint: error.get_hint().map(str::to_owned),
                    unknown: error.class() == kernel_base::error::Class::Unknown,
                });
            }
        });
        Ok(())
    }

    /// JSON of a `RollbackProgress`; 42704 if this node never began a rollback.
    pub fn progress(&self) -> Result<String> {
        let running = self.last.borrow();
        let Some(progress) = &*running else {
            return Err(Error::new(
                sqlstate::UNDEFINED_OBJECT,
                "no rollback is running on this node",
            ));
        };
        serde_json::to_string(&*progress.borrow()).map_err(|e| Error::internal(e.to_string()))
    }

    /// A snapshot may be removed during the rollback, so the rollback has a hold of its own.
    async fn roll_back_holding(
        &self,
        ts: u64,
        chosen: &RollbackChoice,
        progress: &Progress,
    ) -> Result<()> {
        let deadline = Instant::now() + LEADER_WITHIN;
        // This loop then also knows a snapshot that is given by its stamp.
        self.snapshots.kept(deadline).await?;
        let to = Moment::Stamp(ts);
        let (_, kept) = self.snapshots.resolve(&to, wall_us(), deadline).await?;
        if !kept.is_some_and(|kept| kept.is_whole) {
            return self
                .roll_back(self.target(ts, None).await?, chosen, progress)
                .await;
        }
        let (id, until_us) = (rand::random(), after(HOLD_TIME));
        let is_whole = self.named.hold(ts, id, until_us, deadline).await?;
        let held = is_whole.then(|| until_us - CLOCKS_APART_US.unsigned_abs());
        let ended = async {
            self.roll_back(self.target(ts, held).await?, chosen, progress)
                .await
        };
        let ended = ended.await;
        // The hold also ends by itself.
        let _ = self.named.release(id).await;
        ended
    }

    fn roll_back<'a>(
        &'a self,
        then: Target,
        chosen: &'a RollbackChoice,
        progress: &'a Progress,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            // The node refuses an impossible rollback before its locks make clients wait.
            let mut last_seen = LastSeen::default();
            self.plan_rollback(&then, chosen, &mut last_seen).await?;
            let plan = txn_manager::Rollback {
                range: tables(),
                to_ts: then.ts,
                coordinator: SYSTEM,
                guards: Vec::new(),
            };
            let planned = OnceCell::new();
            let totals = RefCell::new(Counts::new());
            let mut committed = None;
            let scope = async {
                let (way, rows) = self.plan_rollback(&then, chosen, &mut last_seen).await?;
                let (way, amendments) = self.amend(way, then.ts).await?;
                let scope = RollbackScope {
                    amendments,
                    ..scope_of(planned.get_or_init(|| way), rows.as_ref())
                };
                committed = rows.map(|rows| rows.rows);
                Ok(scope)
            };
            let observe = |event: RollbackEvent<'_>| {
                let mut progress = progress.borrow_mut();
                match event {
                    RollbackEvent::Locked => progress.stage = RollbackStage::Staging,
                    RollbackEvent::Staged { counts, inserted } => {
                        progress.staged += counts.iter().map(|count| count.rows).sum::<u64>();
                        add(&mut totals.borrow_mut(), counts, inserted);
                    }
                    RollbackEvent::Deciding => progress.stage = RollbackStage::Deciding,
                    RollbackEvent::Decided { commit_ts } => {
                        progress.stage = RollbackStage::Settling;
                        progress.before = Some(commit_ts - 1);
                        if let Some(way) = planned.get() {
                            progress.tables = named(way.target(), &totals.borrow());
                            progress.objects = way.changed_objects();
                            progress.kept.clone_from(&way.kept);
                        }
                        self.cluster.record_event(
                            EventKind::Rollback,
                            self.cluster.config.node_id,
                            &summary(&progress),
                        );
                    }
                }
            };
            let (from, until) = catalog_lock_range();
            let names = Span::range(from, until);
            let ended = self.txns.roll_back_scoped(&plan, &names, scope, &observe);
            ended.await.map_err(|error| match planned.get() {
                Some(way) if error.sqlstate() == sqlstate::DEPENDENT_OBJECTS_STILL_EXIST => {
                    way.neighbours.changed()
                }
                _ => error,
            })?;
            if let Some(rows) = committed {
                self.schema.publish(rows).await;
            }
            Ok(())
        })
    }

    async fn target(&self, ts: u64, held_until_us: Option<u64>) -> Result<Target> {
        let deadline = Instant::now() + LEADER_WITHIN;
        let groups: Vec<u32> = self.cluster.placement.partition_groups().collect();
        // The time may be ahead of some partition's clock. No commit gets such a stamp after this.
        self.snapshots.promised(&groups, ts, deadline).await?;
        let catalog = self.snapshots.catalog_at(ts, deadline).await?;
        Ok(Target {
            ts,
            catalog,
            held_until_us,
        })
    }

    /// The way from the newest catalogue to `then`, and its rows if the schema changes.
    async fn plan_rollback(
        &self,
        then: &Target,
        chosen: &RollbackChoice,
        last_seen: &mut LastSeen,
    ) -> Result<(WayBack, Option<RollbackRows>)> {
        let deadline = Instant::now() + LEADER_WITHIN;
        self.schema.refresh(deadline).await?;
        // It would also roll back the copies of the tables.
        check_not_growing(&self.schema.catalog())?;
        let now = self.schema.catalog();
        self.find_dropped(then, &now, last_seen).await?;
        let then = then.clone();
        let chosen = chosen.clone();
        let last_seen = last_seen.clone();
        let deadline = Instant::now() + LEADER_WITHIN;
        let garbage = self.schema.list_garbage(deadline).await?;
        let due_us = self.schema.garbage_due_us();
        let at_us = self.schema.dates_rights().then(wall_us);
        let plan = move || {
            let mut way = WayBack::plan(&now, &then.catalog, &last_seen, &chosen)?;
            way.is_retained = then.held_until_us.is_some();
            way.start_rights(at_us);
            let rows = || way.commit_rows(&garbage, wall_us(), due_us);
            let mut rows = way.changes_schema().then(rows).transpose()?;
            if let Some((rows, until_us)) = rows.as_mut().zip(then.held_until_us) {
                rows.deadline_us = until_us;
            }
            Ok((way, rows))
        };
        let planned = spawn_blocking(plan).await;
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
        amendments: BTreeMap::new(),
    }
}

fn named(catalog: &Catalog, counts: &Counts) -> Vec<RestoredTable> {
    let name = |id: u32| match catalog.table_by_id(id) {
        Some(table) => table.name.clone(),
        None => format!("table {id}"),
    };
    let restored = |(id, (restored, removed)): (&u32, &(u64, u64))| RestoredTable {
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

/// The detail of a rollback's row in `dbos.events`. `provenance.obstacle` reads the stamp from it.
fn summary(progress: &RollbackProgress) -> String {
    let restored: u64 = progress.tables.iter().map(|table| table.restored).sum();
    let removed: u64 = progress.tables.iter().map(|table| table.removed).sum();
    let to = progress.to;
    format!("rolled back to stamp {to}; rows restored: {restored}, removed: {removed}")
}

//! Changes of the schema.
//!
//! The catalogue is a row of the system group; a change of it is a transaction there and makes the next version. Then
//! every partition installs the version through its own log, new indexes are filled in bounded steps and become readable
//! with one more version, and every node is told. A node that dies in between leaves nothing wrong: partitions that lag
//! are helped by whoever meets a `DB001`, and the system group's leader takes unfinished indexes up again.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, join_all};
use tokio::time::Instant;

use super::Gateway;
use super::leader::Upkeep;
use super::submit::Txn;
use super::txn::lock_timeout;
use crate::clock::wall_us;
use crate::peers::OnLoss;
use crate::placement::SYSTEM;
use crate::protocol::{self as peer, IndexDone, Publish, call, maintain};
use kernel_base::error::{Class, Error, Result};
use kernel_pg_server::Outcome;
use kernel_replication::partition::{Store, Transaction, TxnEnv};
use kernel_sql::catalog::{CLOCKS_APART_US, Catalog, IndexState, Table};
use kernel_sql::exec::dropped_index;
use kernel_sql::prepare::Kind;
use kernel_sql::transaction::{
    Backfill, CatalogChange, InstallSchema, SCHEMA_CHANGED, read_catalog,
};

/// Rows read by one step of filling an index: a few milliseconds on the core.
const BACKFILL_ROWS: usize = 500;
/// Before a step that failed is tried again.
const STEP_PAUSE: Duration = Duration::from_millis(50);
/// For telling the other nodes of a new version; one that is down finds out by itself.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a node looks for a newer catalogue and for unfinished indexes.
const KEEP_INTERVAL: Duration = Duration::from_secs(2);
/// An index that nobody has finished for this many looks was left behind by a dead node.
const LEFT_BEHIND_LOOKS: u32 = 5;
/// For one step of the upkeep that no client waits for.
const UPKEEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the catalogue through the system group's leader, so that it is the newest.
#[derive(Debug)]
pub(super) struct ReadCatalog;

impl Transaction for ReadCatalog {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        Ok(read_catalog(store)?.to_bytes()?.into())
    }

    fn read_only(&self) -> bool {
        true
    }

    fn label(&self) -> &str {
        "read catalogue"
    }
}

impl Gateway {
    /// Uses `catalog` from now on, if it is newer.
    pub(super) fn adopt(&self, catalog: Catalog) {
        if catalog.version > self.catalog.borrow().version {
            tracing::info!(version = catalog.version, "schema");
            *self.catalog.borrow_mut() = Arc::new(catalog);
            self.catalog_since.set(Instant::now());
        }
    }

    /// Fetches the newest catalogue.
    pub(super) async fn refresh_catalog(&self, deadline: Instant) -> Result<()> {
        let work = Upkeep {
            txn: Arc::new(ReadCatalog),
            wire: maintain::Work::CatalogRead(true),
        };
        let bytes = self.upkeep(SYSTEM, &work, deadline).await?;
        self.adopt(Catalog::from_bytes(&bytes)?);
        Ok(())
    }

    /// Installs the catalogue's version in `groups`.
    pub(super) async fn install(&self, groups: &[u32], deadline: Instant) -> Result<()> {
        let catalog = self.catalog();
        let work = Upkeep {
            txn: Arc::new(InstallSchema::new(&catalog)),
            wire: maintain::Work::InstallSchema(catalog.to_bytes()?.into()),
        };
        let installs = groups
            .iter()
            .map(|&group| self.upkeep(group, &work, deadline));
        join_all(installs)
            .await
            .into_iter()
            .try_for_each(|r| r.map(drop))
    }

    async fn install_everywhere(&self, deadline: Instant) -> Result<()> {
        let groups: Vec<u32> = self.placement.partition_groups().collect();
        self.install(&groups, deadline).await
    }

    /// Runs DDL statements as one change. `lock_timeout` ends the wait for another change through this node; once the catalogue
    /// is changed nothing is taken back, so what partitions wait for then is waited for.
    pub(super) fn change_schema(&self, txn: &Txn) -> LocalBoxFuture<'static, Result<Vec<Outcome>>> {
        let text = |plan: &Arc<super::plans::Plan>| match &plan.prepared.kind {
            Kind::Ddl(text) => text.clone(),
            _ => plan.text.to_string(),
        };
        let texts: Vec<String> = txn.plans.iter().map(text).collect();
        let (gateway, deadline, wait) = (self.own(), txn.deadline, txn.lock_wait);
        let change = gateway.change(texts, txn.info.user.to_string(), wait, deadline);
        // A task of its own: a client that goes away must not leave the change half installed.
        let work = tokio::task::spawn_local(change);
        async move { work.await.unwrap_or_else(|_| Err(super::leader::gone())) }.boxed_local()
    }

    async fn change(
        self: Rc<Self>,
        texts: Vec<String>,
        user: String,
        wait: Option<Duration>,
        deadline: Instant,
    ) -> Result<Vec<Outcome>> {
        let turn = self.ddl.lock();
        let creates_index = texts.iter().any(|text| {
            let mut words = text.split_whitespace().take(3);
            let creates = words
                .next()
                .is_some_and(|w| w.eq_ignore_ascii_case("CREATE"));
            creates && words.any(|word| word.eq_ignore_ascii_case("INDEX"))
        });
        let mut installed = match wait {
            None => turn.await,
            Some(wait) => tokio::time::timeout(wait, turn)
                .await
                .map_err(|_| lock_timeout())?,
        };
        let history_s = self.config.history_window_s;
        let work = Upkeep {
            wire: maintain::Work::CatalogChange(peer::Ddl {
                statements: texts.clone(),
                installed: *installed,
                history_s,
                user: user.clone(),
            }),
            txn: Arc::new(CatalogChange::Ddl {
                statements: texts,
                installed: *installed,
                history_s,
                user: Some(user),
            }),
        };
        let before = self.catalog();
        let changed = CatalogChange::decode(&self.upkeep(SYSTEM, &work, deadline).await?)?;
        let is_changed = changed.version != before.version;
        if is_changed {
            self.spread(deadline).await.map_err(half_installed)?;
            *installed = changed.version;
        }
        if is_changed || creates_index {
            // Those of others are theirs to fill. IF NOT EXISTS may have found one that nobody fills.
            let theirs = match is_changed {
                true => before.unfinished_indexes(),
                false => Vec::new(),
            };
            let filled = self.fill_indexes(&theirs, deadline).await;
            filled.map_err(half_installed)?;
        }
        Ok(changed.outcomes.into_iter().map(Outcome::from).collect())
    }

    /// Brings the newest catalogue to every partition and every node.
    async fn spread(&self, deadline: Instant) -> Result<()> {
        self.refresh_catalog(deadline).await?;
        self.install_everywhere(deadline).await?;
        self.publish().await;
        Ok(())
    }

    async fn publish(&self) {
        let Ok(bytes) = self.catalog().to_bytes() else {
            return;
        };
        let catalog = Bytes::from(bytes);
        let calls = self.peers.nodes().into_iter().map(|node| {
            let body = call::Body::Publish(Publish {
                catalog: catalog.clone(),
            });
            self.peers.call(node, body, OnLoss::Retry)
        });
        // Whoever does not hear it meets a DB001 or an unknown name, and asks.
        let _ = tokio::time::timeout(PUBLISH_TIMEOUT, join_all(calls)).await;
    }

    /// Fills every index that is not readable yet, but for those of others, and makes it readable.
    async fn fill_indexes(
        &self,
        theirs: &[(Arc<Table>, u16)],
        mut deadline: Instant,
    ) -> Result<()> {
        let unfinished = self.catalog().unfinished_indexes().into_iter();
        let is_own = |(table, index): &(Arc<Table>, u16)| {
            let same = |(t, i): &(Arc<Table>, u16)| (t.id, i) == (table.id, index);
            !theirs.iter().any(same)
        };
        for (table, index) in unfinished.filter(is_own) {
            let filled = self.fill_index(table.id, index, deadline).await;
            let failed = match &filled {
                Ok(()) => false,
                Err(error) if error.class() == Class::Request => true,
                // Nobody knows yet whether it can be filled: left for the next to try.
                Err(_) => return filled,
            };
            // It may have taken long.
            deadline = deadline.max(Instant::now() + UPKEEP_TIMEOUT);
            let (table, id) = (table.id, index);
            let change = if failed {
                CatalogChange::IndexFailed { table, index: id }
            } else {
                CatalogChange::IndexReady { table, index: id }
            };
            let done = IndexDone {
                table,
                index: id.into(),
                failed,
            };
            let work = Upkeep {
                txn: Arc::new(change),
                wire: maintain::Work::IndexDone(done),
            };
            self.upkeep(SYSTEM, &work, deadline).await?;
            self.spread(deadline).await?;
            // Another node may have come to an end with it first.
            if state(&self.catalog(), table, id) != Some(IndexState::Ready) {
                return filled.and(Err(dropped_index()));
            }
        }
        Ok(())
    }

    async fn fill_index(&self, table: u32, index: u16, deadline: Instant) -> Result<()> {
        // Whoever writes from now on keeps the index, also where there is nothing to fill.
        self.install_everywhere(deadline).await?;
        let fills = self
            .placement
            .partition_groups()
            .map(|g| self.fill_in_group(g, table, index, deadline));
        join_all(fills).await.into_iter().collect()
    }

    async fn fill_in_group(
        &self,
        group: u32,
        table: u32,
        index: u16,
        mut deadline: Instant,
    ) -> Result<()> {
        let mut after: Option<Bytes> = None;
        let mut rows = BACKFILL_ROWS;
        loop {
            let step = Backfill {
                max_rows: rows,
                ..backfill(self.catalog(), table, index, after.clone())
            };
            let filled = match step.is_global() {
                true => self.fill_beside(group, step).await,
                false => self.fill_at(group, step, deadline).await,
            };
            match filled {
                Ok(Some(next)) => {
                    after = Some(next);
                    rows = (rows * 2).min(BACKFILL_ROWS);
                    // Who comes on is not given up.
                    deadline = deadline.max(Instant::now() + UPKEEP_TIMEOUT);
                }
                Ok(None) => return Ok(()),
                Err(error) if error.is_retry(SCHEMA_CHANGED) && Instant::now() < deadline => {
                    self.refresh_catalog(deadline).await?;
                    self.install_everywhere(deadline).await?;
                    match state(&self.catalog(), table, index) {
                        Some(IndexState::WriteOnly) => {}
                        Some(IndexState::Ready) => return Ok(()),
                        None => return Err(dropped_index()),
                    }
                }
                // Large rows: fewer at once.
                Err(error) if error.sqlstate() == "54000" && rows > 1 => rows = rows.div_ceil(8),
                Err(error) if error.class() == Class::Request => return Err(error),
                Err(error) if Instant::now() >= deadline => return Err(error),
                // A step can be done twice.
                Err(_) => tokio::time::sleep(STEP_PAUSE).await,
            }
        }
    }

    /// One step at the leader of `group`, where rows and entries are.
    async fn fill_at(
        &self,
        group: u32,
        step: Backfill,
        deadline: Instant,
    ) -> Result<Option<Bytes>> {
        let work = Upkeep {
            wire: maintain::Work::Backfill(peer::Backfill {
                catalog: step.catalog.to_bytes()?.into(),
                table: step.table,
                index: step.index.into(),
                after: step.after.clone().unwrap_or_default(),
            }),
            txn: Arc::new(step),
        };
        let reply = self.upkeep(group, &work, deadline).await?;
        Ok(Backfill::decode(&reply))
    }

    /// Lets partitions drop what TRUNCATE took, once nobody can read it any more. `swept`: tables' earlier ids for which that is
    /// done; the catalogue has them until its next change.
    async fn sweep(&self, swept: &mut BTreeSet<u32>) {
        // Partitions go by their leaders' clocks, which may be behind this one, and are asked only once.
        let (catalog, now) = (self.catalog(), wall_us() - CLOCKS_APART_US);
        let over = catalog.emptied().filter(|emptied| emptied.is_over(now));
        let over: BTreeSet<u32> = over.map(|emptied| emptied.id).collect();
        if over.is_subset(swept) {
            return;
        }
        match self
            .install_everywhere(Instant::now() + UPKEEP_TIMEOUT)
            .await
        {
            Ok(()) => *swept = over,
            Err(error) => tracing::debug!("could not remove the rows of truncated tables: {error}"),
        }
    }

    /// Follows the catalogue, and on the system group's leader finishes what a dead node left.
    pub(super) async fn keep_schema(self: Rc<Self>) {
        let mut looks: HashMap<(u32, u16), u32> = HashMap::new();
        let mut swept = BTreeSet::new();
        loop {
            if let Err(error) = self.refresh_catalog(Instant::now() + UPKEEP_TIMEOUT).await {
                tracing::debug!("could not read the catalogue: {error}");
            }
            tokio::time::sleep(KEEP_INTERVAL).await;
            if !self.core.role(SYSTEM).is_some_and(|r| r.open) {
                looks.clear();
                continue;
            }
            self.sweep(&mut swept).await;
            let unfinished: Vec<(u32, u16)> = self
                .catalog()
                .unfinished_indexes()
                .into_iter()
                .map(|(t, i)| (t.id, i))
                .collect();
            looks.retain(|key, _| unfinished.contains(key));
            for key in unfinished {
                *looks.entry(key).or_default() += 1;
            }
            if looks.values().any(|n| *n >= LEFT_BEHIND_LOOKS) {
                let _one_at_a_time = self.ddl.lock().await;
                looks.clear();
                let deadline = Instant::now() + UPKEEP_TIMEOUT;
                if let Err(error) = self.fill_indexes(&[], deadline).await {
                    tracing::warn!("unfinished index: {error}");
                }
            }
        }
    }
}

/// One step of filling an index.
pub(super) fn backfill(
    catalog: Arc<Catalog>,
    table: u32,
    index: u16,
    after: Option<Bytes>,
) -> Backfill {
    Backfill {
        catalog,
        table,
        index,
        after,
        max_rows: BACKFILL_ROWS,
    }
}

fn state(catalog: &Catalog, table: u32, index: u16) -> Option<IndexState> {
    let mut tables = catalog.all_tables().filter(|t| t.id == table);
    let indexes = tables.next().map(|t| t.indexes.as_slice());
    let mut indexes = indexes.unwrap_or_default().iter();
    indexes.find(|i| i.id == index).map(|i| i.state)
}

/// The catalogue has the change already: whoever is told to try again would find it made.
fn half_installed(error: Error) -> Error {
    match error.class() {
        Class::Retry => Error::unknown(format!(
            "the schema change is committed, but a partition has not installed it yet: {error}"
        )),
        _ => error,
    }
}

/// The transaction that `work` of another node's gateway stands for.
pub(super) fn upkeep_transaction(work: maintain::Work) -> Result<Arc<dyn Transaction>> {
    let index =
        |n: u32| u16::try_from(n).map_err(|_| Error::internal("index id from another node"));
    Ok(match work {
        maintain::Work::CatalogChange(ddl) => Arc::new(CatalogChange::Ddl {
            statements: ddl.statements,
            installed: ddl.installed,
            history_s: ddl.history_s,
            user: Some(ddl.user).filter(|user| !user.is_empty()),
        }),
        maintain::Work::CatalogRead(_) => Arc::new(ReadCatalog),
        maintain::Work::InstallSchema(catalog) => {
            Arc::new(InstallSchema::new(&Catalog::from_bytes(&catalog)?))
        }
        maintain::Work::Backfill(b) => {
            let catalog = Arc::new(Catalog::from_bytes(&b.catalog)?);
            let after = (!b.after.is_empty()).then_some(b.after);
            Arc::new(backfill(catalog, b.table, index(b.index)?, after))
        }
        maintain::Work::TopologyRead(_) => Arc::new(super::members::ReadTopology),
        maintain::Work::TopologyWrite(bytes) => Arc::new(super::members::WriteTopology(
            kernel_replication::membership::Topology::from_bytes(&bytes)?,
        )),
        maintain::Work::IndexDone(done) => {
            let (table, index) = (done.table, index(done.index)?);
            Arc::new(if done.failed {
                CatalogChange::IndexFailed { table, index }
            } else {
                CatalogChange::IndexReady { table, index }
            })
        }
    })
}

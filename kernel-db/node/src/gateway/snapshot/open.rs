//! Opens the snapshot of a read, and plans a statement for the schema of an earlier moment.
//!
//! A statement names today's tables, and has the rights that its role had then and still has.
//! Within the history window today's catalogue says where their rows were (`Catalog::as_of`). A named snapshot has its own
//! catalogue, which also reaches back beyond rewrites and repartitionings (`Catalog::at_snapshot`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{ReadScope, SnapshotRead};
use crate::cluster::ClusterStore;
use crate::gateway::Gateway;
use crate::gateway::plans::CachedPlan;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::TxnEnv;
use kernel_replication::txn::LargeCommits;
use kernel_sql::catalog::{Catalog, Flag};
use kernel_sql::exec::branch::require_trunk;
use kernel_sql::prepare::{Kind, Prepared};
use kernel_sql::settings::Moment;

/// The rows of one moment.
pub(super) struct Snapshot {
    pub store: ClusterStore,
    pub env: TxnEnv,
    /// The partitions that are read.
    pub groups: Vec<u32>,
    pub is_past: bool,
    /// The catalogue of a named snapshot.
    pub then: Option<Arc<Catalog>>,
    /// Under `dbos.as_of`, the catalogue of that time, if a statement may describe it.
    pub described: Option<Arc<Catalog>>,
    /// The schema version of an earlier moment. None if a statement needs no earlier schema.
    pub schema_version: Option<u64>,
}

impl Gateway {
    /// With `reads_all`, the snapshot has all partitions, whichever today's plans read.
    pub(super) async fn open_snapshot(
        &self,
        read: &SnapshotRead,
        reads_all: bool,
    ) -> Result<Snapshot> {
        let mut env = self.cluster.txn_env(Some(Arc::clone(&read.context)));
        let (mut groups, moment) = match &read.scope {
            ReadScope::Groups(groups) => (groups.clone(), self.moment_of(read, env.wall_us)?),
            ReadScope::SessionTime(ts) => {
                (self.groups_as_of(read, &env)?, Some(Moment::Stamp(*ts)))
            }
        };
        if reads_all {
            groups = self.placement.partition_groups().collect();
        }
        // Several attempts fit into the time in which a leader is looked for.
        let patience = Duration::from_millis(self.config.leader_wait_ms) / 4;
        let deadline = read.deadline.min(Instant::now() + patience);
        let cancel = Arc::clone(&read.cancel);
        let is_past = moment.is_some();
        let store = match (moment, &read.scope) {
            // Without a partition to read, any time will do. A session whose time has left the
            // history window can therefore still call `set_config`.
            (_, ReadScope::SessionTime(ts)) if groups.is_empty() => {
                self.cluster.store_for_reads(*ts, BTreeMap::new(), cancel)
            }
            (Some(moment), _) => {
                env.require_unconfined("read an earlier time")?;
                return Box::pin(self.open_earlier(read, &moment, groups, env, deadline)).await;
            }
            (None, _) => {
                let branch = read.context.branch.map(|branch| branch.number);
                let fresh = self
                    .txns
                    .fresh(&groups, LargeCommits::Pass, branch, deadline.into_std())
                    .await?;
                self.cluster.store_of(fresh, cancel)
            }
        };
        move_clock(&mut env, read);
        Ok(Snapshot {
            store,
            env,
            groups,
            is_past,
            then: None,
            described: None,
            schema_version: None,
        })
    }

    /// See [`Snapshot::described`].
    pub(super) async fn described_catalog(
        &self,
        read: &SnapshotRead,
    ) -> Result<Option<Arc<Catalog>>> {
        let describes = |plan: &Arc<CachedPlan>| {
            !plan.is_ddl()
                && (plan.prepared.is_dynamic() || plan.prepared.dependencies.has(Flag::DESCRIBES))
        };
        match read.scope {
            ReadScope::SessionTime(ts) if read.plans.iter().any(describes) => {
                Box::pin(self.snapshots.catalog_as_of(ts, read.deadline))
                    .await
                    .map(Some)
            }
            _ => Ok(None),
        }
    }

    /// The time that AS OF SYSTEM TIME names. Without a history, the present is the only time.
    fn moment_of(&self, read: &SnapshotRead, wall_us: i64) -> Result<Option<Moment>> {
        let Some((plan, params)) = read.work.statements.last() else {
            return Ok(None);
        };
        let now = Moment::Stamp(wall_us.unsigned_abs());
        let moment = plan.read_time(params, wall_us)?;
        Ok(moment.filter(|moment| self.config.history_window_s > 0 || *moment != now))
    }

    /// The partitions that the statements may read under `dbos.as_of`.
    fn groups_as_of(&self, read: &SnapshotRead, env: &TxnEnv) -> Result<Vec<u32>> {
        let mut with_tables = Vec::new();
        for (plan, params) in &read.work.statements {
            if plan.is_timed() {
                return Err(
                    Error::unsupported("AS OF SYSTEM TIME while dbos.as_of is set")
                        .hint("omit the clause, or RESET dbos.as_of"),
                );
            }
            if matches!(plan.kind, Kind::Session(_) | Kind::Empty) {
                return Err(Error::unsupported("a session command in this position"));
            }
            if plan.touches_tables() {
                with_tables.push((&**plan, &params[..]));
            }
        }
        require_trunk(env, "read an earlier time")?;
        Ok(self.scope(with_tables, env)?.to_vec())
    }

    /// `today` are the partitions that the statement would read today.
    async fn open_earlier(
        &self,
        read: &SnapshotRead,
        moment: &Moment,
        today: Vec<u32>,
        mut env: TxnEnv,
        deadline: Instant,
    ) -> Result<Snapshot> {
        let snapshots = &self.snapshots;
        let mut groups = today.clone();
        let (ts, kept) = match snapshots.named_in(&groups, moment, deadline).await? {
            Some(found) => found,
            None => snapshots.resolve(moment, env.wall_us, deadline).await?,
        };
        let open_snapshots = &self.event_loop.loops().node.open_snapshots;
        let open = kept.is_none().then(|| open_snapshots.open(ts));
        let then = match kept.filter(|kept| kept.is_whole) {
            Some(kept) => Some(snapshots.catalog_of(&kept, deadline).await?),
            None => None,
        };
        let partitions = then.as_deref().map(|then| snapshots.partitions_in(then));
        let fewer = partitions.filter(|then| *then != env.partitions);
        if let Some(partitions) = fewer {
            groups = (1..=partitions).collect();
            env.partitions = partitions;
        }
        let sources = snapshots.promised(&groups, ts, deadline).await?;
        let planned = read.plans.iter().map(|plan| plan.catalog.version).max();
        let schema_version = match (&then, planned) {
            (Some(then), _) => Some(then.version),
            (None, Some(planned)) if !groups.is_empty() => {
                Some(self.schema.version_up_to(planned, ts, deadline).await?)
            }
            (None, _) => None,
        };
        let mut store = self
            .cluster
            .store_for_reads(ts, sources, Arc::clone(&read.cancel));
        store.open = open;
        match fewer {
            Some(partitions) => {
                store.route_among(partitions);
                snapshots.offer_present(&mut store, self.placement.partition_groups().collect());
            }
            None => snapshots.offer_present(&mut store, today),
        }
        move_clock(&mut env, read);
        if let Some(context) = &mut env.context {
            Arc::make_mut(context).put(kernel_base::context::PAST_STAMP, Some(ts.to_string()));
        }
        Ok(Snapshot {
            store,
            env,
            groups,
            is_past: true,
            then,
            described: None,
            schema_version,
        })
    }
}

fn move_clock(env: &mut TxnEnv, read: &SnapshotRead) {
    if let ReadScope::SessionTime(ts) = read.scope {
        env.wall_us = i64::try_from(ts).unwrap_or(i64::MAX);
        env.clock = std::mem::take(&mut env.clock).in_the_past();
    }
}

impl Snapshot {
    /// If the schema was another at this moment: the statement planned for it, and until when its
    /// rows can be read, in microseconds since the epoch.
    pub fn go_back(&mut self, plan: &CachedPlan) -> Result<Option<(Prepared, i64)>> {
        let described = self.described.as_ref().map(|earlier| earlier.version);
        let version = self.schema_version.or(described);
        let Some(version) = version.filter(|version| *version < plan.catalog.version) else {
            return Ok(None);
        };
        let mut past = match &self.then {
            Some(then) => plan.catalog.at_snapshot(then),
            None => plan.catalog.as_of(version),
        };
        past.catalog.set_rights_version(version);
        if let Some(earlier) = &self.described {
            past.catalog.describe(earlier)?;
        }
        self.store.refuse(past.without);
        self.store.find_present_rows(past.moved);
        let prepared = plan.over(past.catalog)?;
        let types = |plan: &Prepared| Vec::from_iter(plan.columns.iter().map(|c| c.data_type));
        if types(&prepared) != types(&plan.prepared) {
            let message = "the statement's result had other columns at the time of the snapshot";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
                .hint("name the columns, and cast those whose type has changed"));
        }
        Ok(Some((prepared, past.until_us)))
    }
}

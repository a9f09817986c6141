//! Opens an earlier moment for a statement, and plans the statement for the schema of that moment.
//!
//! A statement names today's tables, and runs under today's privileges. Within the history window
//! today's catalogue says where their rows were (`Catalog::as_of`). A named snapshot has its own
//! catalogue, which also reaches back beyond rewrites and repartitionings (`Catalog::at_snapshot`).

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::time::Instant;

use super::Gateway;
use super::plans::CachedPlan;
use crate::cluster::ClusterStore;
use kernel_base::error::{Error, Result};
use kernel_replication::partition::TxnEnv;
use kernel_sql::catalog::Catalog;
use kernel_sql::prepare::Prepared;
use kernel_sql::settings::Moment;

/// The rows of one moment.
pub(super) struct OpenMoment {
    pub store: ClusterStore,
    /// The partitions that are read.
    pub groups: Vec<u32>,
    /// The catalogue of a named snapshot.
    pub then: Option<Arc<Catalog>>,
}

impl Gateway {
    /// `groups` are the partitions that the statement would read today.
    pub(super) async fn open_earlier(
        &self,
        moment: &Moment,
        mut groups: Vec<u32>,
        env: &mut TxnEnv,
        (cancel, deadline): (Arc<AtomicBool>, Instant),
    ) -> Result<OpenMoment> {
        let (snapshots, today) = (&self.snapshots, groups.clone());
        let (ts, kept) = match snapshots.named_in(&groups, moment, deadline).await? {
            Some(found) => found,
            None => snapshots.resolve(moment, env.wall_us, deadline).await?,
        };
        let then = match kept.filter(|kept| kept.is_whole) {
            Some(kept) => Some(snapshots.catalog_of(&kept, deadline).await?),
            None => None,
        };
        let partitions = then.as_deref().map(|then| snapshots.partitions_in(then));
        let fewer = partitions.filter(|then| *then != env.partitions);
        if let Some(partitions) = fewer {
            (groups, env.partitions) = ((1..=partitions).collect(), partitions);
        }
        let sources = snapshots.promised(&groups, ts, deadline).await?;
        let mut store = self.cluster.store_for_reads(ts, sources, cancel);
        match fewer {
            Some(partitions) => {
                store.route_among(partitions);
                snapshots.offer_present(&mut store, self.placement.partition_groups().collect());
            }
            None => snapshots.offer_present(&mut store, today),
        }
        Ok(OpenMoment {
            store,
            groups,
            then,
        })
    }
}

impl OpenMoment {
    /// If the schema was another at this moment: the statement planned for it, and until when its
    /// rows can be read, in microseconds since the epoch.
    pub fn go_back(&mut self, plan: &CachedPlan) -> Result<Option<(Prepared, i64)>> {
        let (oldest, newest) = match &self.then {
            Some(then) => (then.version, then.version),
            None => self.store.schemas(&self.groups)?,
        };
        if oldest >= plan.catalog.version {
            return Ok(None);
        }
        let past = match &self.then {
            Some(then) => plan.catalog.at_snapshot(then),
            None => plan.catalog.as_of(oldest, newest),
        };
        self.store.refuse(past.without);
        self.store.find_present_rows(past.moved);
        let prepared = plan.over(past.catalog)?;
        let types = |own: &Prepared| Vec::from_iter(own.columns.iter().map(|c| c.data_type));
        if types(&prepared) != types(&plan.prepared) {
            let message = "the statement's result had other columns at the time of the snapshot";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
                .hint("name the columns, and cast those whose type has changed"));
        }
        Ok(Some((prepared, past.until_us)))
    }
}

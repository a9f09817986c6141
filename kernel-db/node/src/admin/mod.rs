//! Administration of a running cluster. A program asks a node for it through [`Administration`].
//!
//! Inside the node each job has a type of its own, which holds its state and only the parts that it
//! uses. The jobs that run SQL reach the gateway through `InternalSql`.

mod backup;
mod branches;
mod check;
pub(crate) mod journals;
pub(crate) mod membership;
pub(crate) mod purge;
pub(crate) mod repartition;
mod rollback;
pub(crate) mod scrub;
mod snapshots;
mod statement;
pub(crate) mod steps;
mod upgrade;

use std::rc::Rc;

use crate::clients::AuditLog;
use crate::cluster::{Cluster, Schema, Snapshots};
use crate::event_loop::loops::FIRST;
use crate::gateway::InternalSql;
use crate::protocol::admin::Work;
use crate::system_tables::ClusterStatus;
use backup::Backups;
use branches::BranchJobs;
use check::Checks;
use journals::Journals;
pub use kernel_api::admin::*;
use kernel_base::error::{Error, Result};
use kernel_base::topology::SYSTEM;
use kernel_host::tasks::spawn_local;
use kernel_replication::txn_manager::TxnManager;
use membership::Membership;
use purge::Purges;
use repartition::Repartitioning;
use rollback::Rollbacks;
use snapshots::NamedSnapshots;
use upgrade::Upgrade;

/// The administrative jobs of one event loop.
pub(crate) struct Jobs {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    pub backups: Rc<Backups>,
    pub branches: Rc<BranchJobs>,
    checks: Rc<Checks>,
    pub journals: Rc<Journals>,
    pub membership: Rc<Membership>,
    pub purges: Rc<Purges>,
    pub repartitioning: Rc<Repartitioning>,
    rollbacks: Rc<Rollbacks>,
    named: Rc<NamedSnapshots>,
}

impl Jobs {
    /// Spawns the jobs' background tasks on the current `LocalSet`.
    pub fn start(
        cluster: &Rc<Cluster>,
        txns: &Rc<TxnManager>,
        schema: &Rc<Schema>,
        snapshots: &Rc<Snapshots>,
        status: &Rc<ClusterStatus>,
        sql: &Rc<InternalSql>,
        audit: &Rc<AuditLog>,
    ) -> Rc<Self> {
        let membership = Membership::new(cluster, schema, status);
        let repartitioning = Repartitioning::new(cluster, txns, schema);
        let journals = Journals::new(cluster);
        let named = NamedSnapshots::new(cluster, schema, snapshots, status);
        let branches = BranchJobs::new(cluster, schema, snapshots, status, &named);
        spawn_local(Rc::clone(&branches).run());
        spawn_local(Rc::clone(&named).run());
        spawn_local(Rc::clone(&membership).run());
        spawn_local(Rc::clone(&repartitioning).run());
        spawn_local(Rc::clone(&journals).trim_all());
        spawn_local(scrub::run(Rc::clone(cluster)));
        if cluster.event_loop.owns(SYSTEM) {
            spawn_local(Rc::clone(&membership).heal());
        }
        if cluster.event_loop.index() == FIRST {
            spawn_local(Rc::clone(&journals).follow_indexes());
            spawn_local(Upgrade::new(cluster, &membership, status).run());
        }
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            backups: Backups::new(cluster, schema, snapshots, sql, audit),
            checks: Checks::new(cluster, schema, snapshots),
            purges: Purges::new(cluster, schema, snapshots, &membership, &named, &branches),
            rollbacks: Rollbacks::new(cluster, txns, schema, snapshots, &named),
            named,
            branches,
            journals,
            membership,
            repartitioning,
        })
    }

    /// Serves a request of [`Administration`] or of another node, and returns the response's text.
    pub async fn serve(&self, work: Option<Work>) -> Result<String> {
        let membership = &self.membership;
        match work.ok_or_else(|| Error::unsupported("this administration"))? {
            Work::Topology(_) => {
                let topology = membership.read_topology().await?;
                return Ok(String::from_utf8_lossy(&topology.to_bytes()?).into_owned());
            }
            Work::HandOver(_) => return Ok(membership.hand_over().await.to_string()),
            Work::RollbackProgress(_) => return self.rollbacks.progress(),
            Work::Add(add) => membership.add(add).await?,
            Work::Remove(node) => membership.remove(node).await?,
            Work::Restart(_) => membership.restart_here(false).await?,
            Work::CheckRestart(_) => membership.restart_here(true).await?,
            Work::RollBack(request) => self.rollbacks.begin(request).await?,
        }
        Ok(String::new())
    }
}

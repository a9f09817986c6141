//! Builds the parts that serve requests on one event loop, and passes each request to its part.
//!
//! A part holds only parts that were built before it, so the `Rc`s form no cycle. The background
//! tasks hold their parts until the event loop drops its `LocalSet`.

mod change_marks;
mod client_calls;
mod cluster_view;
mod peer_calls;

use std::rc::Rc;
use std::sync::Arc;

use crate::admin::Jobs;
use crate::clients::{AuditLog, Listeners, Logins, TempSchemas, watch_storage};
use crate::cluster::{Cluster, Schema, Snapshots};
use crate::event_loop::loops::FIRST;
use crate::gateway::{
    BranchGateways, Connections, Gateway, InternalSql, StatementCounter, SystemViews,
};
use crate::system_tables::ClusterStatus;
use cluster_view::ClusterView;
use kernel_host::clock::NodeClock;
use kernel_host::tasks::spawn_local;
use kernel_replication::txn_manager::TxnManager;

/// See the module's documentation.
pub struct Parts {
    clock: Rc<NodeClock>,
    pub cluster: Rc<Cluster>,
    pub schema: Rc<Schema>,
    pub counter: Rc<StatementCounter>,
    pub connections: Rc<Connections>,
    pub status: Rc<ClusterStatus>,
    gateway: Rc<Gateway>,
    branches: Rc<BranchGateways>,
    audit: Rc<AuditLog>,
    logins: Rc<Logins>,
    listeners: Rc<Listeners>,
    temp_schemas: Rc<TempSchemas>,
    pub(crate) admin: Rc<Jobs>,
}

impl Parts {
    /// Spawns the parts' background tasks on the current `LocalSet`.
    pub fn start(cluster: Rc<Cluster>, txns: &Rc<TxnManager>) -> Rc<Self> {
        let snapshots = Snapshots::new(&cluster, txns);
        if cluster.event_loop.index() == FIRST {
            spawn_local(Rc::clone(&snapshots).hold_open_ones());
        }
        let schema = Schema::new(&cluster, txns, &snapshots);
        let counter = Rc::default();
        let connections = Connections::new(&cluster, &counter);
        let (view, view_jobs) =
            ClusterView::new(Arc::clone(&cluster.event_loop.loops().node.history));
        let status = ClusterStatus::new(
            &cluster,
            txns,
            &schema,
            &snapshots,
            &connections,
            &counter,
            view.clone(),
        );
        let reads = Arc::clone(&view.reads);
        spawn_local(Arc::clone(&view.marks).follow(
            Rc::clone(&cluster),
            Rc::clone(&schema),
            Rc::clone(&connections),
        ));
        let views = system_views(view, Rc::clone(&status));
        let gateway = Gateway::new(
            &cluster,
            txns,
            &schema,
            &snapshots,
            views,
            &connections,
            &counter,
        );
        let branches = BranchGateways::new(&gateway);
        let sql = InternalSql::new(&gateway);
        let audit = Rc::<AuditLog>::default();
        let temp_schemas = TempSchemas::new(&cluster, &schema, &connections, &sql);

        let builder = Rc::clone(&gateway);
        let build_index =
            async move |table, index, deadline| builder.resume_index(table, index, deadline).await;
        spawn_local(Rc::clone(&schema).maintain(build_index));
        spawn_local(Rc::clone(&temp_schemas).run());
        spawn_local(Rc::clone(&status).watch_problems());
        spawn_local(Rc::clone(&audit).write(Rc::clone(&sql), cluster.config.audit_retention_days));
        spawn_local(watch_storage(
            Rc::clone(&cluster),
            Rc::clone(&schema),
            Rc::clone(&status),
            Rc::clone(&sql),
        ));
        let parts = Rc::new(Self {
            admin: Jobs::start(&cluster, txns, &schema, &snapshots, &status, &sql, &audit),
            logins: Logins::new(&cluster, &schema, &audit, &branches),
            listeners: Listeners::new(&gateway, &connections),
            clock: cluster.event_loop.clock(),
            cluster,
            schema,
            counter,
            connections,
            status,
            gateway,
            branches,
            audit,
            temp_schemas,
        });
        spawn_local(Rc::clone(&parts.admin.journals).record_reads(reads));
        parts.attach_all(txns);
        spawn_local(cluster_view::serve(Rc::clone(&parts), view_jobs));
        parts
    }

    fn attach_all(self: &Rc<Self>, txns: &Rc<TxnManager>) {
        let event_loop = &self.cluster.event_loop;
        event_loop.attach(self);
        event_loop.attach(&self.cluster);
        event_loop.attach(txns);
        event_loop.attach(&self.schema);
        event_loop.attach(&self.connections);
        event_loop.attach(&self.status);
        event_loop.attach(&self.admin.membership);
        event_loop.attach(&self.admin.purges);
    }
}

fn system_views(plain: Arc<ClusterView>, status: Rc<ClusterStatus>) -> SystemViews {
    SystemViews {
        plain,
        gather: Box::new(move |tables| {
            let status = Rc::clone(&status);
            Box::pin(async move { status.gather(&tables).await })
        }),
    }
}

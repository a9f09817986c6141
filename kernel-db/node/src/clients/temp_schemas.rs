//! Removes the temporary schemas of connections that have ended.

use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::cluster::{Cluster, Schema};
use crate::event_loop::loops::FIRST;
use crate::gateway::{Connections, InternalSql};
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_base::transaction::DEFAULT_USER;
use kernel_sql::prepare::prepare;
use kernel_sql::quote::quoted_identifier;
use kernel_sql::settings::name_scope;

const SWEEP_INTERVAL: Duration = Duration::from_secs(2);
const DROP_TIMEOUT: Duration = Duration::from_secs(10);

/// The task that sweeps one event loop's temporary schemas.
pub struct TempSchemas {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    connections: Rc<Connections>,
    sql: Rc<InternalSql>,
    sweep: Notify,
}

impl TempSchemas {
    pub fn new(
        cluster: &Rc<Cluster>,
        schema: &Rc<Schema>,
        connections: &Rc<Connections>,
        sql: &Rc<InternalSql>,
    ) -> Rc<Self> {
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            connections: Rc::clone(connections),
            sql: Rc::clone(sql),
            sweep: Notify::new(),
        })
    }

    /// Starts a sweep soon.
    pub fn wake(&self) {
        self.sweep.notify_one();
    }

    /// Drops the temporary schemas of connections that have ended, also by a crash of this node, and
    /// those of nodes that have left the cluster.
    pub async fn run(self: Rc<Self>) {
        loop {
            let woken = tokio::time::timeout(SWEEP_INTERVAL, self.sweep.notified()).await;
            self.connections.follow_catalog(&self.schema.catalog());
            // One loop is enough for the periodic sweep.
            if woken.is_err() && self.cluster.event_loop.index() != FIRST {
                continue;
            }
            for (database_id, schema) in self.abandoned_schemas().await {
                if let Err(error) = self.drop_schema(database_id, &schema).await {
                    tracing::debug!(schema, "could not drop a temporary schema: {error}");
                }
            }
        }
    }

    /// Reads the catalogue before the connections, so the creator of each schema is listed unless it
    /// has ended.
    async fn abandoned_schemas(&self) -> Vec<(u32, String)> {
        let catalog = self.schema.catalog();
        let schemas = catalog
            .databases()
            .flat_map(|db| catalog.children(db.meta.oid));
        let schemas = schemas.filter_map(|schema| Some((schema, node_of(schema.name())?)));
        let schemas: Vec<_> = schemas.collect();
        if schemas.is_empty() {
            return Vec::new();
        }
        let of_other = |other: Rc<Connections>| std::future::ready(live_schemas(&other));
        let others = self
            .cluster
            .event_loop
            .ask_others(of_other)
            .await
            .into_iter()
            .flatten();
        let live: HashSet<String> = others.chain(live_schemas(&self.connections)).collect();
        let nodes = self.cluster.placement.nodes();
        let abandoned = schemas.into_iter().filter(|(schema, node)| {
            match *node == self.cluster.config.node_id {
                true => !live.contains(schema.name()),
                // A node that has just joined has a higher id than all that this one knows.
                false => nodes.iter().all(|n| n.id != *node) && nodes.iter().any(|n| n.id > *node),
            }
        });
        abandoned
            .map(|(schema, _)| (schema.meta().parent, schema.name().to_string()))
            .collect()
    }

    async fn drop_schema(&self, database_id: u32, schema: &str) -> Result<()> {
        let context = Context {
            database_id,
            ..Context::of_user(DEFAULT_USER)
        };
        let sql = format!(
            "DROP SCHEMA IF EXISTS {} CASCADE",
            quoted_identifier(schema)
        );
        let catalog = self
            .schema
            .catalog()
            .scoped(&Arc::new(name_scope(&context)));
        let deadline = Instant::now() + DROP_TIMEOUT;
        self.sql
            .run(
                prepare(&catalog, &sql, &[])?,
                Some(Arc::new(context)),
                deadline,
            )
            .await
    }
}

/// The temporary schemas that these connections have or may create.
fn live_schemas(connections: &Connections) -> Vec<String> {
    let connections = connections.list().into_iter();
    connections
        .map(|info| info.context().temp_schema.clone())
        .collect()
}

/// The node in the name of a temporary schema.
fn node_of(schema: &str) -> Option<u64> {
    let (node, _) = schema.strip_prefix("pg_temp_")?.split_once('_')?;
    node.parse().ok()
}

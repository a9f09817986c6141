//! Records in the catalogue which roles are over their storage quotas.
//!
//! The leader of the system group measures once a second while any role has such a quota.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{Cluster, Schema};
use crate::event_loop::loops::FIRST;
use crate::gateway::InternalSql;
use crate::system_tables::ClusterStatus;
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_base::transaction::DEFAULT_USER;
use kernel_host::peers::placement::SYSTEM;
use kernel_sql::catalog::{Catalog, Role};
use kernel_sql::prepare::prepare;
use kernel_sql::quote::quoted_identifier;

const INTERVAL: Duration = Duration::from_secs(1);
/// A slow measurement is followed by a pause of so many times its length.
const PAUSE_FACTOR: u32 = 10;
/// A transaction may hold the role's row. The other roles must not wait long for it.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

pub async fn watch_storage(
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    status: Rc<ClusterStatus>,
    sql: Rc<InternalSql>,
) {
    let (event_loop, mut pause) = (&cluster.event_loop, INTERVAL);
    while event_loop.index() == FIRST {
        kernel_host::metronome::pause(pause).await;
        let (catalog, began) = (schema.catalog(), Instant::now());
        let limited = catalog
            .roles()
            .filter_map(|role| Some((role, role.quotas.storage?)));
        let limited: Vec<_> = limited.collect();
        if limited.is_empty() || !event_loop.role(SYSTEM).is_some_and(|role| role.is_leader) {
            continue;
        }
        let (stored, is_complete) = status.stored_bytes().await;
        pause = INTERVAL.max(began.elapsed() * PAUSE_FACTOR);
        for (role, limit) in limited {
            let bytes = stored.get(&role.meta.oid).copied().unwrap_or(0);
            let has_crossed = if role.quotas.is_storage_full() {
                is_complete && bytes <= limit
            } else {
                bytes > limit
            };
            if has_crossed && let Err(error) = record(&sql, &catalog, role, bytes).await {
                tracing::warn!(role = role.name, "cannot record the stored bytes: {error}");
            }
        }
    }
}

async fn record(sql: &InternalSql, catalog: &Arc<Catalog>, role: &Role, bytes: u64) -> Result<()> {
    let text = format!(
        "ALTER ROLE {} QUOTA measured_storage {bytes}",
        quoted_identifier(&role.name)
    );
    let context = Some(Arc::new(Context::of_user(DEFAULT_USER)));
    sql.run(
        prepare(catalog, &text, &[])?,
        context,
        Instant::now() + RECORD_TIMEOUT,
    )
    .await
}

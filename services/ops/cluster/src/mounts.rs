//! Warns about the mounts of a cluster that is about to stop.

use std::time::Duration;

use dbos_client::{field, first_field};
use dbos_operation::{notify, service};
use dbos_text::escape;

use crate::home::ClusterSpec;

/// A cluster that does not respond in this time is stopped without the warning.
const TIMEOUT: Duration = Duration::from_secs(2);

pub async fn warn(spec: &ClusterSpec) {
    let Ok(Some(mounts)) = tokio::time::timeout(TIMEOUT, connected(spec)).await else {
        return;
    };
    let flag = spec.name_flag();
    // The mounts of sandboxes end with their workers.
    for mount in mounts
        .iter()
        .filter(|own| !own.contains("/dbos-sandboxes-"))
    {
        notify(format!(
            "warning: {}; programs that use it wait until `dbos up{flag}`, or fail after five \
             minutes; `dbos fs unmount DIR` removes a mount",
            escape::line(mount)
        ));
    }
}

/// Describes the live mounts. `None` if the cluster or the file system is not available.
async fn connected(spec: &ClusterSpec) -> Option<Vec<String>> {
    let client = service::client(&spec.target()).await.ok()?;
    let sql = "SELECT EXISTS (SELECT 1 FROM pg_stat_activity WHERE application_name = $1)";
    let name = dbfs_mount::client_options().application_name;
    if !first_field::<bool>(&client.read_all(sql, &[&name]).await.ok()?).ok()? {
        return None;
    }
    let sql = "SELECT 'user ' || user_name || ' is mounted by ' || description FROM fs.mount \
               WHERE starts_with(description, 'process ') AND last_seen > now() - interval '10 seconds' \
               ORDER BY 1";
    let rows = client.read_all(sql, &[]).await.ok()?;
    let mut mounts: Vec<String> = rows.iter().filter_map(|row| field(row, 0).ok()).collect();
    if mounts.is_empty() {
        // A read-only mount has no row.
        mounts.push("a mount is connected".into());
    }
    Some(mounts)
}

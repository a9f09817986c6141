//! What the two kinds of worker share when they are quiet. See `sql/jobs/quiet.sql`.

use std::time::Duration;

use dbos_client::{Client, ServerKind, first_field};

/// A quiet worker's row holds for ten minutes, and is written again after this time.
pub const ROW_RENEWAL: Duration = Duration::from_secs(300);

/// False on PostgreSQL, and while a node of the previous release may lead.
pub async fn is_supported(client: &Client) -> bool {
    // A statement without tables runs at the gateway, which knows the active protocol.
    let sql = "SELECT dbos_last_heartbeat('sched.worker', 0, 0) IS NOT NULL";
    if client.kind() != ServerKind::KernelDb {
        return false;
    }
    let rows = client.read_all(sql, &[]).await;
    rows.and_then(|rows| first_field(&rows)).unwrap_or(false)
}

//! What the two kinds of worker share when they are quiet. See `sql/jobs/quiet.sql`.

use std::time::Duration;

use dbos_client::{Client, ServerKind};

/// A quiet worker's row holds for ten minutes, and is written again after this time.
pub const ROW_RENEWAL: Duration = Duration::from_secs(300);

/// False on PostgreSQL, which holds no heartbeats.
pub fn is_supported(client: &Client) -> bool {
    client.kind() == ServerKind::KernelDb
}

//! A restored cluster holds the original's jobs, schedules, services and alerts until a release.
//!
//! The restore's last transaction sets `dbos.held_before`, and the services read it.

use dbos_operation::{Result, Servers, db};

const IS_HELD: &str = "SELECT coalesce(current_setting('dbos.held_before', true), '') <> ''";
/// The original may have been made read-only for its last backup.
const RELEASE: &str = "BEGIN READ WRITE; ALTER DATABASE dbos RESET dbos.held_before; COMMIT";

/// Returns false if nothing was held. It needs a superuser.
pub async fn release(target: &dyn Servers) -> Result<bool> {
    let client = db::connect_to_database(target, Some("dbos")).await?;
    let is_held = client.query_one(IS_HELD, &[]).await?.get(0);
    if is_held {
        client.batch_execute(RELEASE).await?;
    }
    Ok(is_held)
}

//! Installs provenance on a cluster, and turns capture on for the services' tables.

use dbos_client::{Client, Result, ServerKind, Service};

const DEFAULTS: Service = Service {
    name: "provenance capture",
    // A dump has the migration's record but no table's level. Without this table, it runs again.
    tables: &["provenance.default_capture"],
    migrations: &[(
        "services/ops/cluster/src/install/0001_capture.sql",
        concat!(
            include_str!("lock_captured.sql"),
            include_str!("0001_capture.sql")
        ),
    )],
    procedures: &[],
    replaceable: &[],
};

/// What an installation did about provenance.
#[derive(Clone, Copy)]
pub struct Provenance {
    /// True if a migration ran, or a function had to be created.
    pub installed: bool,
    /// True if this installation has turned the default capture on.
    pub capture_started: bool,
}

/// Returns `None` for PostgreSQL.
pub async fn install(client: &Client) -> Result<Option<Provenance>> {
    if client.kind() != ServerKind::KernelDb {
        return Ok(None);
    }
    Ok(Some(Provenance {
        installed: provenance::install(client).await?,
        capture_started: DEFAULTS.migrate(client).await?,
    }))
}

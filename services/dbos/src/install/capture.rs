//! Installs provenance on a cluster, and turns capture on for the services' tables.

use std::time::{Duration, Instant};

use dbos_client::{Client, Error, Result, ServerKind, Service, first_field};

use crate::exit::tell;

const DEFAULTS: Service = Service {
    name: "provenance capture",
    // A dump has the migration's record but no table's level. Without this table, it runs again.
    tables: &["provenance.default_capture"],
    migrations: &[(
        "services/dbos/src/install/0001_capture.sql",
        include_str!("0001_capture.sql"),
    )],
    procedures: &[],
    replaceable: &[],
};

const CAPTURES: &str = "SELECT to_regclass('dbos.provenance_tables') IS NOT NULL";
/// The nodes still write the formats of an earlier version.
const NOT_SWITCHED: &str = "55000";
/// How long nodes that have all been upgraded may take to switch.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(10);
const SWITCH_POLL: Duration = Duration::from_millis(100);

/// What an installation did about provenance.
#[derive(Clone, Copy)]
pub struct Provenance {
    /// True if a migration ran, or a function had to be created.
    pub installed: bool,
    /// True if this installation has turned the default capture on.
    pub capture_started: bool,
}

/// Returns `None` for PostgreSQL, and for a cluster whose upgrade is not complete.
pub async fn install(client: &Client) -> Result<Option<Provenance>> {
    if client.kind() != ServerKind::KernelDb {
        return Ok(None);
    }
    if !first_field::<bool>(&client.read_all(CAPTURES, &[]).await?)? {
        warn(&Error::request("the node runs an earlier version"));
        return Ok(None);
    }
    let installed = provenance::install(client).await?;
    let deadline = Instant::now() + SWITCH_TIMEOUT;
    loop {
        match DEFAULTS.migrate(client).await {
            Err(error) if error.sqlstate() != Some(NOT_SWITCHED) => return Err(error),
            Err(_) if Instant::now() < deadline => tokio::time::sleep(SWITCH_POLL).await,
            Err(error) => {
                warn(&error);
                return Ok(None);
            }
            Ok(capture_started) => {
                return Ok(Some(Provenance {
                    installed,
                    capture_started,
                }));
            }
        }
    }
}

fn warn(cause: &Error) {
    tell(format!(
        "warning: provenance is not captured yet: {}; run this command again after the upgrade",
        cause.message()
    ));
}

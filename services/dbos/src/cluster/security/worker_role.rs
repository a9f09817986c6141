//! The role of the workers that `dbos up` starts on a secure cluster.

use dbos_client::Client;

use crate::exit::Result;
use crate::service::failure;

const DUPLICATE_OBJECT: &str = "42710";

/// Needs the scheduler's access rules, which create the role `dbos_worker`.
pub async fn create_worker_role(administrator: &Client) -> Result<()> {
    match administrator.script(include_str!("worker_role.sql")).await {
        // Another machine has created it at the same moment.
        Err(error) if error.sqlstate() == Some(DUPLICATE_OBJECT) => Ok(()),
        created => created.map_err(failure),
    }
}

//! Brings the three services of a cluster up to date, for `dbos up`.

use dbfs::{FileSystem, NewUser};
use dbos_client::Client;

use crate::exit::Result;
use crate::service::failure;

/// The user that `dbos fs` acts for without `--user`.
const FILE_SYSTEM_USER: &str = "dbos";

/// What [`migrate_services`] did for one service.
pub struct Outcome {
    pub service: &'static str,
    /// True if a migration ran or a procedure had to be created.
    pub installed: bool,
}

/// Applies the pending migrations, and creates the file system's default user.
pub async fn migrate_services(client: &Client) -> Result<Vec<Outcome>> {
    let mut outcomes = Vec::new();
    for service in [scheduler::SERVICE, dbfs::SERVICE, ipc::SERVICE] {
        outcomes.push(Outcome {
            service: service.name,
            installed: service.migrate(client).await.map_err(failure)?,
        });
    }
    let files = FileSystem::new(client.clone());
    let user = NewUser::named(FILE_SYSTEM_USER);
    files.create_user(user).await.map_err(failure)?;
    Ok(outcomes)
}

//! The table of watched stores, from which the view `dbos_problem.backups` reports failed and old backups.
//!
//! The first watch creates both, so a backup without one changes no schema.

use std::time::Duration;

use dbos_operation::{Failure, Result, Servers, db};
use dbos_text::escape;
use tokio_postgres::Client;

use crate::store::Location;

const INSTALLED: &str = include_str!("../sql/installed.sql");
const INSTALL: &str = include_str!("../sql/install.sql");
const WATCH: &str = include_str!("../sql/watch.sql");
const RECORD: &str = include_str!("../sql/record.sql");
const UNWATCH: &str = include_str!("../sql/unwatch.sql");

async fn connect(target: &dyn Servers) -> Result<Client> {
    db::connect_to_database(target, Some("dbos")).await
}

async fn is_installed(client: &Client) -> Result<bool> {
    Ok(client.query_opt(INSTALLED, &[]).await?.is_some())
}

pub(crate) async fn start(target: &dyn Servers, store: &str, age_max: Duration) -> Result<()> {
    let client = connect(target).await?;
    // Another command may install at the same time.
    if !is_installed(&client).await?
        && let Err(error) = client.batch_execute(INSTALL).await
        && !is_installed(&client).await?
    {
        return Err(error.into());
    }
    client
        .execute(WATCH, &[&store, &age_max.as_secs_f64()])
        .await?;
    Ok(())
}

/// Records the stamp of a new backup, a failure, or both, if the store is watched.
pub(crate) async fn record(
    target: &dyn Servers,
    store: &str,
    stamp: Option<i64>,
    failure: Option<&Failure>,
) -> Result<()> {
    let client = connect(target).await?;
    if is_installed(&client).await? {
        let message = failure.map(|failure| &failure.message);
        client.execute(RECORD, &[&store, &stamp, &message]).await?;
    }
    Ok(())
}

/// Stops reporting problems of a store, and returns its name. The store need not exist.
pub async fn unwatch(target: &dyn Servers, location: Location<'_>) -> Result<String> {
    let (store, client) = (location.absolute()?, connect(target).await?);
    if is_installed(&client).await? && client.execute(UNWATCH, &[&store]).await? > 0 {
        return Ok(store);
    }
    Err(Failure::not_found(format!(
        "{} is not watched",
        escape::line(&store)
    )))
}

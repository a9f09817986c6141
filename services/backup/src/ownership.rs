//! Whether a store belongs to the cluster that a command has reached.
//!
//! After a disaster, a new and empty cluster often has the address of the lost one. An unattended
//! backup must neither write to that cluster, nor let its backups replace the only copy of the data.
//! A cluster owns a store if it has taken or restored one of its backups.

use dbos_operation::{Failure, Result, Servers, TRY_AGAIN, db};
use tokio_postgres::Client;

use crate::manifest::Reader;
use crate::store::Store;

const REGISTERED: &str = include_str!("../sql/registered.sql");

pub async fn knows(client: &Client, stamp: i64) -> Result<bool> {
    Ok(client.query_opt(REGISTERED, &[&stamp]).await?.is_some())
}

/// The stamp of the newest backup that the cluster knows, with true, or else of any backup with
/// false. None if no backup is readable.
pub async fn witness(target: &dyn Servers, store: &Store) -> Result<Option<(i64, bool)>> {
    let (client, mut found) = (db::connect_to(target).await?, None);
    for number in store.numbers()?.into_iter().rev() {
        match Reader::open(store, number).map(|manifest| manifest.summary.stamp) {
            Ok(stamp) if knows(&client, stamp).await? => return Ok(Some((stamp, true))),
            Ok(stamp) => found = Some((stamp, false)),
            Err(failure) if failure.code == TRY_AGAIN => return Err(failure),
            Err(_) => {}
        }
    }
    Ok(found)
}

pub fn foreign(store: impl std::fmt::Display) -> Failure {
    Failure::new(format!("{store} holds the backups of another cluster"))
        .hint("restore from it, or name a new store; to take it over, run `create --incremental` once without a retention or --max-age")
}

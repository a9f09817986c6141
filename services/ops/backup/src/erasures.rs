//! The folder `forgotten` of a store: the erasures that a restore must repeat.
//!
//! Each is a file of its own, so `dbos forget` needs no lock against a running backup.

use std::collections::BTreeSet;

use dbos_operation::{Failure, Result, Servers, db};
use kernel_api::records::Erasure;
use provenance::governance::Session;

use crate::manifest::Reader;
use crate::ownership::Claimant;
use crate::store::{FORGOTTEN, Location, Store};

/// A backup's stamp and an erasure's time may come from the clocks of different nodes.
const CLOCK_OFFSET_US: i64 = 1_000_000;
const FILE_BYTES_MAX: u64 = 32 << 20;
const REPAIR: &str =
    "take the file from a copy of the store, or run `dbos governance update-backup`";
const DATABASES: &str = include_str!("../sql/databases.sql");

/// What [`store_if_used`] has found.
pub enum Recorded {
    Yes,
    /// The store holds no backup of this cluster any more.
    Unused,
    /// Another cluster owns the store, so it was not changed.
    Foreign(Failure),
}

/// As [`store`], if the store holds a backup with one of these stamps.
pub fn store_if_used(
    cluster: &Claimant,
    location: Location<'_>,
    stamps: &[i64],
    erasures: &[String],
) -> Result<Recorded> {
    let store = Store::open(location)?;
    let is_listed = |number: &u32| {
        Reader::open(&store, *number).is_ok_and(|own| stamps.contains(&own.summary.stamp))
    };
    if !store.numbers()?.iter().any(is_listed) {
        return Ok(Recorded::Unused);
    }
    if !cluster.may_write(&store)? {
        return Ok(Recorded::Foreign(store.foreign()));
    }
    add(&store, erasures).map(|()| Recorded::Yes)
}

/// Adds the erasures that the store lacks. Each is the JSON of `governance.forgotten`.
pub fn store(cluster: &Claimant, location: Location<'_>, erasures: &[String]) -> Result<()> {
    let store = Store::open(location)?;
    store.select(None)?;
    cluster.check(&store)?;
    add(&store, erasures)
}

/// Adds the erasures of all databases that the store lacks. Returns the time of the newest.
pub(crate) async fn catch_up(target: &dyn Servers, store: &Store) -> Result<i64> {
    let mut newest = 0;
    let mut session = Session::of_cluster(target).await?;
    let mut databases = async || -> Result<Vec<String>> {
        Ok(session
            .query(DATABASES, &[])
            .await?
            .iter()
            .map(|row| row.get(0))
            .collect())
    };
    for database in databases().await? {
        let urls = db::in_database(target.urls()?, &database);
        let read = async {
            let mut own = Session::of_cluster(&urls).await?;
            if own.trusts("governance.forgotten").await? {
                own.erasures().await
            } else {
                Ok(Vec::new())
            }
        };
        match read.await {
            Ok(erasures) => {
                add(store, &erasures)?;
                newest = newest.max(newest_us(&erasures));
            }
            Err(failure) if databases().await?.contains(&database) => return Err(failure),
            Err(_) => {}
        }
    }
    Ok(newest)
}

pub(crate) fn newest_us(erasures: &[String]) -> i64 {
    let parsed = erasures
        .iter()
        .filter_map(|json| serde_json::from_str::<Erasure>(json).ok());
    parsed
        .map(|erasure| erasure.erased_at_us)
        .max()
        .unwrap_or(0)
}

fn add(store: &Store, erasures: &[String]) -> Result<()> {
    if erasures.is_empty() {
        return Ok(());
    }
    for erasure in erasures {
        let erasure: Erasure = serde_json::from_str(erasure)
            .map_err(|error| Failure::new(format!("governance.forgotten is damaged: {error}")))?;
        let json = serde_json::to_vec(&erasure).map_err(Failure::new)?;
        let name = format!("{FORGOTTEN}/{}.json", store.checksum(&json));
        if store.try_get(&name, FILE_BYTES_MAX)?.as_ref() != Ok(&json) {
            store.put(&name, &json)?;
        }
    }
    store.sync()
}

/// The erasures of values that the backup with this stamp may hold: the store's, and those of `known`.
pub(crate) fn after(store: &Store, stamp: i64, known: &[Erasure]) -> Result<Vec<Erasure>> {
    let mut erasures = Vec::<Erasure>::new();
    let listed = store
        .numbers()?
        .into_iter()
        .rev()
        .find_map(|number| listed_by(store, number).ok());
    let mut all = checksums(store)?;
    all.extend(listed.unwrap_or_default());
    for expected in all {
        let name = format!("{FORGOTTEN}/{expected}.json");
        let json = store
            .try_get(&name, FILE_BYTES_MAX)?
            .map_err(|cause| store.damaged(&name, cause).hint(REPAIR))?;
        let erasure = serde_json::from_slice(&json).ok();
        let erasure = erasure.filter(|_| store.checksum(&json) == expected);
        erasures.push(erasure.ok_or_else(|| {
            store
                .damaged(&name, "does not match its checksum")
                .hint(REPAIR)
        })?);
    }
    let stored: BTreeSet<String> = erasures
        .iter()
        .map(|own| serde_json::json!(own).to_string())
        .collect();
    erasures.extend(
        known
            .iter()
            .filter(|own| !stored.contains(&serde_json::json!(own).to_string()))
            .cloned(),
    );
    erasures.retain(|own| own.erased_at_us.saturating_add(CLOCK_OFFSET_US) >= stamp);
    Ok(erasures)
}

/// Of the erasures in the store.
pub(crate) fn checksums(store: &Store) -> Result<BTreeSet<String>> {
    let files = store.list(FORGOTTEN)?;
    let checksums = files.iter().filter_map(|file| file.strip_suffix(".json"));
    Ok(checksums
        .filter(|own| !own.starts_with('.'))
        .map(Into::into)
        .collect())
}

/// The newest intact manifest reveals the loss of an erasure that older backups need.
fn listed_by(store: &Store, number: u32) -> Result<Vec<String>> {
    Ok(Reader::open(store, number)?.finish()?.erasures)
}

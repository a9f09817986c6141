//! The table of watched stores, from which the view `dbos_problem.backups` reports failed and old backups.
//!
//! The first watch creates both, so a backup without one changes no schema.

use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result, Servers, db, notify};
use dbos_text::escape;
use tokio_postgres::Client;

use crate::chain::Damage;
use crate::listing::Listing;
use crate::store::{Location, Store};
use crate::verify::is_finding;
use crate::{branches, ownership};

const INSTALLED: &str = include_str!("../sql/installed.sql");
const INSTALL: &str = include_str!("../sql/install.sql");
const WATCH: &str = include_str!("../sql/watch.sql");
const RECORD: &str = include_str!("../sql/record.sql");
const UNWATCH: &str = include_str!("../sql/unwatch.sql");
const REPORT: &str = include_str!("../sql/report.sql");
const HAS_ERASURES: &str = include_str!("../sql/has_erasures.sql");
const VERIFIED: &str = include_str!("../sql/verified.sql");
/// For one report, and for a continuous backup to copy an erasure.
const PATIENCE: Duration = Duration::from_secs(30);

async fn connect(target: &dyn Servers) -> Result<Client> {
    db::connect_to_database(target, Some("dbos")).await
}

/// It brings the schema of an earlier release up to date.
async fn is_installed(client: &Client) -> Result<bool> {
    let row = client.query_one(INSTALLED, &[]).await?;
    if !row.get::<_, bool>(1) {
        return Err(Failure::new("a superuser must own the schema dbos_backup"));
    }
    let exists = row.get(0);
    if exists && !row.get::<_, bool>(2) {
        create_schema(client).await?;
    }
    Ok(exists)
}

async fn create_schema(client: &Client) -> Result<()> {
    // Another command may install at the same time.
    if let Err(error) = client.batch_execute(INSTALL).await
        && !client.query_one(INSTALLED, &[]).await?.get::<_, bool>(2)
    {
        return Err(error.into());
    }
    Ok(())
}

async fn install(client: Client) -> Result<Client> {
    if !is_installed(&client).await? {
        create_schema(&client).await?;
    }
    Ok(client)
}

pub(crate) async fn start(target: &dyn Servers, store: &str, age_max: Duration) -> Result<()> {
    install(connect(target).await?)
        .await?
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
        let hint = failure.and_then(|failure| failure.hint.as_ref());
        client
            .execute(RECORD, &[&store, &stamp, &message, &hint])
            .await?;
    }
    Ok(())
}

/// Brings the rows of the store's backups up to date, if it is watched.
pub(crate) async fn list_backups(target: &dyn Servers, name: &str, store: &Store) -> Result<()> {
    let client = &connect(target).await?;
    if is_installed(client).await? {
        Listing { client, name }.refresh(store).await?;
    }
    Ok(())
}

/// Tells the cluster the `outcome` of a verification, if it watches the store. Only a success with all
/// backups ends the problem, and only a trial restore ends one that a trial restore has found.
pub async fn record_verification(
    target: &dyn Servers,
    location: Location<'_>,
    number: Option<u32>,
    has_restored: bool,
    outcome: &Result<()>,
) -> Result<()> {
    let finding = match outcome {
        Ok(()) if number.is_none() => None,
        Err(failure) if is_finding(failure) => Some(&failure.message),
        _ => return Ok(()),
    };
    let store = location.absolute()?;
    let record = async {
        let client = connect(target).await?;
        if is_installed(&client).await? {
            client
                .execute(VERIFIED, &[&store, &finding, &has_restored])
                .await?;
        }
        Ok(())
    };
    let recorded = tokio::time::timeout(PATIENCE, record).await;
    recorded.map_err(|_| Failure::new("the cluster does not respond"))?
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

/// The row of a continuous backup.
pub(crate) struct Status<'a> {
    target: &'a dyn Servers,
    client: Option<Client>,
    store: String,
    age_max: Duration,
    without_branches: bool,
    /// The last warning, so that each is printed once.
    warning: Option<String>,
    pub registered_as: String,
    /// The newest backup, and the last stamp that it restores.
    pub covered: Option<(u32, i64)>,
    /// Damage that is not in the cluster's rows yet.
    pub damage: Vec<Damage>,
    /// Retention may have removed backups that still have rows.
    pub has_pruned: bool,
    /// The stamp of a backup by which to recognise the cluster.
    pub witness: Option<i64>,
    /// Of the newest erasure that was copied.
    pub erased_at_us: i64,
}

impl<'a> Status<'a> {
    pub fn new(
        target: &'a dyn Servers,
        store: String,
        age_max: Duration,
        without_branches: bool,
    ) -> Self {
        Self {
            target,
            client: None,
            registered_as: store.clone(),
            store,
            age_max,
            without_branches,
            warning: None,
            covered: None,
            damage: Vec::new(),
            has_pruned: false,
            witness: None,
            erased_at_us: 0,
        }
    }

    /// With the open `store`, it also lists the backups.
    /// It only warns if the cluster refuses the write, because such a cluster must still get its backup.
    pub async fn report(&mut self, store: Option<&Store>, failure: Option<&Failure>) {
        let written = tokio::time::timeout(PATIENCE, self.write(store, failure)).await;
        let failure = failure.map(|failure| failure.message.clone());
        let unwritten = written.map_err(Failure::new).flatten().err();
        let warning =
            failure.or(unwritten.map(|cause| format!("dbos.problems was not updated: {cause}")));
        if warning != self.warning {
            notify(
                warning
                    .as_ref()
                    .map_or("the backup continues".into(), |text| {
                        format!("warning: {text}; retrying")
                    }),
            );
            self.warning = warning;
        }
    }

    async fn write(&mut self, store: Option<&Store>, failure: Option<&Failure>) -> Result<()> {
        let client = match self.client.take().filter(|client| !client.is_closed()) {
            Some(client) => client,
            None => {
                let client = connect(self.target).await?;
                if let Some(stamp) = self.witness
                    && !ownership::is_registered(&client, stamp).await?
                {
                    return Err(Failure::new("the cluster knows no backup of the store"));
                }
                install(client).await?
            }
        };
        // A continuous backup must go on, so the branches that it lacks are a problem of the cluster.
        let mut left_out = None;
        if failure.is_none() && !self.without_branches {
            left_out = branches::left_out(&client.query(branches::UNMERGED, &[]).await?);
        }
        let failure = failure.or(left_out.as_ref());
        let age_max_s = self.age_max.as_secs_f64();
        client
            .execute(
                REPORT,
                &[
                    &self.store,
                    &age_max_s,
                    &self.covered.map(|(_, stamp)| stamp),
                    &failure.map(|failure| &failure.message),
                    &self.registered_as,
                    &self.erased_at_us,
                    &failure.and_then(|failure| failure.hint.as_ref()),
                ],
            )
            .await?;
        let listing = Listing {
            client: &client,
            name: &self.store,
        };
        let is_listed = match self.covered {
            Some((number, stamp)) => listing.extend(number, stamp).await?,
            None => false,
        };
        if let Some(store) = store.filter(|_| !is_listed || self.has_pruned) {
            listing.refresh(store).await?;
            self.has_pruned = false;
        }
        while let Some(damage) = self.damage.last() {
            listing.record(damage).await?;
            self.damage.pop();
        }
        self.client = Some(client);
        Ok(())
    }
}

/// Waits until a continuous backup has copied the `erasures` to the store that the cluster knows by
/// this name. False if none is running, or if it takes too long.
pub async fn await_erasures(
    target: &dyn Servers,
    store: &str,
    erasures: &[String],
) -> Result<bool> {
    let (client, started) = (connect(target).await?, Instant::now());
    let newest_us = crate::erasures::newest_us(erasures);
    while started.elapsed() < PATIENCE && is_installed(&client).await? {
        match client
            .query_one(HAS_ERASURES, &[&store, &newest_us])
            .await?
            .get(0)
        {
            Some(true) => return Ok(true),
            Some(false) => tokio::time::sleep(Duration::from_millis(200)).await,
            None => break,
        }
    }
    Ok(false)
}

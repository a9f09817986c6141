//! Which cluster may change a store.
//!
//! A restored copy has the original's schedules, and after a disaster an empty cluster often has the
//! lost one's address. Neither may add backups, record erasures or apply a retention by accident. So
//! a store names its owner, and any other cluster needs an explicit takeover.
//!
//! Stores of earlier releases have no owner. The cluster that took the newest backup claims one.

use std::collections::BTreeSet;

use dbos_operation::{Failure, Progress, Result, Servers, TRY_AGAIN};
use futures::future::LocalBoxFuture;
use kernel_api::records::{Records, Step};
use tokio_postgres::Client;

use crate::manifest::{Reader, Summary};
use crate::session::Session;
use crate::store::{Location, Owner, Store};
use crate::{erasures, hold, watch};

const REGISTERED: &str = include_str!("../sql/registered.sql");
const REGISTRATIONS: &str = include_str!("../sql/registrations.sql");
/// The event of the audit table's rows that register a backup.
const REGISTRATION_EVENT: &[u8] = b"backup_directory";

/// What a cluster knows of its own backups.
pub struct Claimant {
    name: String,
    /// The id of the backup that was restored into the cluster.
    restored: Option<String>,
    registrations: Vec<Registration>,
}

/// A backup that the cluster or one of its originals has taken or restored.
struct Registration {
    stamp: i64,
    at_us: i64,
}

impl Claimant {
    pub async fn read(target: &dyn Servers) -> Result<Self> {
        Self::of_session(&mut Session::open(target).await?).await
    }

    pub(crate) async fn of_session(session: &mut Session<'_>) -> Result<Self> {
        let identity = session.run(Step::Identify, &[]).await?;
        let rows = session.query(REGISTRATIONS).await?;
        let registrations = rows.iter().map(|row| Registration {
            stamp: row.get(0),
            at_us: row.get(1),
        });
        Ok(Self {
            name: identity.try_get("cluster")?,
            restored: identity.get("restored"),
            registrations: registrations.collect(),
        })
    }

    /// True if the cluster or one of its originals has taken or restored the backup with this stamp.
    pub fn knows(&self, stamp: i64) -> bool {
        self.registrations.iter().any(|known| known.stamp == stamp)
    }

    /// The stamp of the newest backup that the cluster knows, with true, or else of any backup with
    /// false. None if no backup is readable.
    pub(crate) fn witness(&self, store: &Store) -> Result<Option<(i64, bool)>> {
        let mut found = None;
        for number in store.numbers()?.into_iter().rev() {
            match Reader::open(store, number).map(|manifest| manifest.summary.stamp) {
                Ok(stamp) if self.knows(stamp) => return Ok(Some((stamp, true))),
                Ok(stamp) => found = Some((stamp, false)),
                Err(failure) if failure.code == TRY_AGAIN => return Err(failure),
                Err(_) => {}
            }
        }
        Ok(found)
    }

    /// A restore registers its backup too, but only after that backup is complete.
    fn has_taken(&self, backup: &Summary) -> bool {
        let is_by_restore = |known: &Registration| {
            let is_late = backup
                .continued
                .is_some_and(|period| known.at_us > period.from);
            known.stamp <= backup.stamp && is_late
        };
        let is_copy = self.restored.as_ref().is_some_and(|restored| {
            *restored == backup.id || self.registrations.iter().any(is_by_restore)
        });
        self.knows(backup.stamp) && !is_copy
    }

    /// True if the cluster owns the store or may claim it.
    pub(crate) fn may_write(&self, store: &Store) -> Result<bool> {
        if store.numbers()?.is_empty() {
            return Ok(true);
        }
        Ok(match store.owner()? {
            // Nodes that are configured by hand can give a new cluster the name of a lost one.
            Some(owner) if owner.cluster == self.name => {
                self.witness(store)?.is_none_or(|(_, is_known)| is_known)
            }
            Some(_) => false,
            None => newest_intact(store)?.is_some_and(|backup| self.has_taken(&backup)),
        })
    }

    pub(crate) fn check(&self, store: &Store) -> Result<()> {
        if self.may_write(store)? {
            return Ok(());
        }
        Err(store.foreign())
    }

    /// Locks the store, and records the cluster as its owner. Call [`Self::check`] first, so that
    /// another cluster leaves the lock to the owner.
    pub(crate) fn claim(&self, store: &mut Store, holder: &str) -> Result<()> {
        store.begin_writing(holder)?;
        let is_empty = store.numbers()?.is_empty();
        let owner = if is_empty { None } else { store.owner()? };
        // Another cluster may have written in between.
        if owner.is_none() {
            self.check(store)?;
        }
        store.claimed_by = Some(self.name.clone());
        if owner.is_none() {
            store.set_owner(&Owner {
                cluster: self.name.clone(),
                is_mixed: is_mixed(store)?,
            })?;
        }
        store.check_owner()
    }
}

/// True if the cluster behind `client` has taken or restored the backup with this stamp.
pub(crate) async fn is_registered(client: &Client, stamp: i64) -> Result<bool> {
    Ok(client.query_opt(REGISTERED, &[&stamp]).await?.is_some())
}

fn newest_intact(store: &Store) -> Result<Option<Summary>> {
    for number in store.numbers()?.into_iter().rev() {
        match Reader::open(store, number).and_then(Reader::finish) {
            Err(failure) if failure.code != TRY_AGAIN => {}
            manifest => return Ok(Some(manifest?.summary)),
        }
    }
    Ok(None)
}

/// True if the audit table in the newest backup lacks an earlier backup, which another cluster must
/// have taken. This needs no cluster. Damaged files can only make the answer true.
fn is_mixed(store: &Store) -> Result<bool> {
    let Some(newest) = newest_intact(store)? else {
        return Ok(false);
    };
    let mut unseen = BTreeSet::new();
    for number in store.numbers()?.into_iter().filter(|n| *n < newest.number) {
        match Reader::open(store, number) {
            Err(failure) if failure.code != TRY_AGAIN => {}
            manifest => drop(unseen.insert(format!("{} ", manifest?.summary.stamp))),
        }
    }
    let _progress = Progress::start("comparing the origins of the backups");
    let holds = |value: &[u8], text: &[u8]| value.windows(text.len()).any(|part| part == text);
    let mut manifest = Reader::open(store, newest.number)?;
    while !unseen.is_empty()
        && let Some(chunk) = manifest.next_chunk()?
    {
        let records = match chunk.load(store) {
            Err(failure) if failure.code != TRY_AGAIN => continue,
            records => records?,
        };
        for record in Records(&records).map_while(Result::ok) {
            if holds(record.value, REGISTRATION_EVENT) {
                unseen.retain(|stamp| !holds(record.value, stamp.as_bytes()));
            }
        }
    }
    Ok(!unseen.is_empty())
}

/// Fails if a retention could remove the only backups of another cluster.
pub(crate) fn check_prunable(store: &Store) -> Result<()> {
    let owner = store.owner()?;
    if !owner.map_or_else(|| is_mixed(store), |owner| Ok(owner.is_mixed))? {
        return Ok(());
    }
    let message =
        format!("nothing was removed, because {store} holds backups of diverged clusters");
    Err(Failure::new(message).hint(format!(
        "keep a copy of the store if you need both. Then, {}",
        store.take_over_hint()
    )))
}

/// Makes `target` the owner of a store, releases its held work, and returns the store's name. It needs
/// a superuser.
///
/// It takes no lock, which a continuous backup of the former owner would never give up. That command
/// reads the owner every few seconds, and any other does so before it adds or removes a backup.
pub fn take_over<'a>(
    target: &'a dyn Servers,
    location: Location<'a>,
) -> LocalBoxFuture<'a, Result<String>> {
    Box::pin(async move {
        let store = Store::open(location)?;
        store.select(None)?;
        let mut session = Session::open(target).await?;
        let claimant = Claimant::of_session(&mut session).await?;
        let cluster = claimant.name.clone();
        // The cluster must know a backup of its store, and retention never removes the newest.
        if let Some(newest) = newest_intact(&store)? {
            session.register(newest.stamp, &store).await?;
        }
        store.set_owner(&Owner {
            cluster,
            is_mixed: false,
        })?;
        erasures::catch_up(target, &store).await?;
        watch::record(target, &location.absolute()?, None, None).await?;
        hold::release(target).await?;
        Ok(store.canonical)
    })
}

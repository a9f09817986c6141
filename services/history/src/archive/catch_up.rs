//! Brings the archive up to date, so that a question omits no event that has committed before it.

use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use dbos_client::Target;
use tokio_postgres::Client;

use super::directory::Manifest;
use super::drain::drain;
use super::reader::Snapshot;
use super::setup::{Admin, Partition, is_on, not_ready};
use crate::error::SqlError;
use crate::kernel::Kernel;

/// How long a question waits for a drain that archives nothing.
const PATIENCE: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const OR_PARTIAL: &str = "SET provenance.partial = on shows what is archived";

/// A snapshot with all events that exist now, unless the caller accepts a partial answer.
pub async fn current_snapshot(caller: &Client, login: Option<&Target>) -> Result<Snapshot> {
    let snapshot = Snapshot::read(caller).await?;
    let goals = Partition::all(caller, &snapshot.manifest).await?;
    let failure = if !is_on(&goals) {
        not_ready("the answer may be incomplete, because this cluster does not feed the archive")
            .hint(format!("run `dbos history enable`; {OR_PARTIAL}"))
    } else if waiting(&snapshot.manifest, &goals) == 0 {
        return Ok(snapshot);
    } else if let Some(failure) = catch_up(&snapshot, &goals, login).await? {
        failure
    } else {
        return Snapshot::read(caller).await;
    };
    if !accepts_partial(caller).await? {
        bail!(failure);
    }
    Ok(snapshot)
}

pub async fn accepts_partial(caller: &Client) -> Result<bool> {
    let row = caller.query_one("SELECT provenance.accepts_partial()", &[]);
    Ok(row.await?.try_get(0)?)
}

/// The number of events that the archive lacks.
pub fn waiting(manifest: &Manifest, partitions: &[Partition]) -> i64 {
    let behind = |own: &Partition| (own.last - manifest.position(own.id)).max(0);
    partitions.iter().map(behind).sum()
}

/// Drains for a superuser, and otherwise waits for a drain. Returns why the archive is still behind.
async fn catch_up(
    snapshot: &Snapshot,
    goals: &[Partition],
    login: Option<&Target>,
) -> Result<Option<SqlError>> {
    let mut cause = "nothing drains".to_owned();
    // A user who may only read the directory depends on another's drain.
    if let Some(login) = login.filter(|_| snapshot.is_of_superuser())
        && let Err(error) = drain_as(login).await
    {
        cause = format!("the drain failed: {}", SqlError::of(&error).message);
    }
    let (mut least, mut progressed_at) = (i64::MAX, Instant::now());
    loop {
        let manifest = Manifest::read(&snapshot.root, snapshot.manifest.database_oid)?;
        let count = waiting(&manifest, goals);
        if count == 0 {
            return Ok(None);
        } else if count < least {
            (least, progressed_at) = (count, Instant::now());
        } else if progressed_at.elapsed() > PATIENCE {
            let message =
                format!("the answer would be incomplete: events are not archived, and {cause}");
            let hint = format!("run `dbos history drain` or `serve` as a superuser; {OR_PARTIAL}");
            return Ok(Some(not_ready(message).hint(hint)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The caller's own connection is in a read-only transaction, and may have a purpose.
async fn drain_as(login: &Target) -> Result<()> {
    let admin = Admin::of(Kernel::connect(login.clone()).await?, None).await?;
    drain(&admin, &AtomicUsize::new(0)).await
}

//! Checks a backup, and then sends it to a new cluster.

use std::collections::HashSet;
use std::time::Duration;

use dbos_operation::{Failure, Progress, Result, Servers};
use futures::future::LocalBoxFuture;
use indicatif::HumanBytes;
use kernel_api::records::Step;
use provenance::{forget, governance};

use crate::manifest::{Reader, Summary};
use crate::session::Session;
use crate::store::{Location, Store, manifest_name};
use crate::verify::{check, read_catalogue};
use crate::{Catalogues, erasures};

const PURGE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub struct Restored {
    pub summary: Summary,
    /// False if an earlier call had finished this restore.
    pub is_new: bool,
    /// The number of erasures after the backup, which the restore has repeated.
    pub erasures: usize,
}

/// Fills the new cluster `target` from the backup with this `number`, or from the newest. It needs
/// a superuser. Repeating it finishes an interrupted restore.
pub fn restore<'a>(
    target: &'a dyn Servers,
    location: Location<'a>,
    number: Option<u32>,
    catalogues: &'a dyn Catalogues,
) -> LocalBoxFuture<'a, Result<Restored>> {
    Box::pin(async move {
        let store = Store::open(location)?;
        let number = store.select(number)?.pop().unwrap_or_default();
        let mut session = Session::open(target).await?;
        let summary = check(&store, number, catalogues, &mut HashSet::new())?;
        erasures::after(&store, summary.stamp)?;
        let (is_new, erasures) = send(&mut session, &store, &summary, catalogues).await?;
        if erasures > 0 {
            purge_erased(target).await?;
        }
        Ok(Restored {
            summary,
            is_new,
            erasures,
        })
    })
}

/// The erased values were never visible, but they have passed through the nodes' files.
async fn purge_erased(target: &dyn Servers) -> Result<()> {
    let mut session = governance::Session::open(target).await?;
    let progress = Progress::start("purging erased values");
    let report = forget::purge_nodes(&mut session, PURGE_TIMEOUT, &progress).await?;
    progress.finish();
    report.obstacle().map_or(Ok(()), |cause| {
        let message =
            format!("the backup is restored, but files still hold erased values: {cause}");
        Err(Failure::new(message).hint("run the same command again"))
    })
}

/// Returns false if an earlier command has finished this restore, and the number of erasures.
async fn send(
    session: &mut Session<'_>,
    store: &Store,
    backup: &Summary,
    catalogues: &dyn Catalogues,
) -> Result<(bool, usize)> {
    let mut manifest = Reader::open(store, backup.number)?;
    let (catalogue, next_id) = read_catalogue(store, &manifest.catalogue, catalogues)?;
    let (id, next_id) = (&backup.id, i64::from(next_id));
    let begun = session.run(Step::BeginRestore, &[id, &next_id]).await?;
    if begun.get("finished") {
        return Ok((false, erasures::after(store, backup.stamp)?.len()));
    }
    let (progress, total) = (Progress::start("restoring"), HumanBytes(backup.bytes));
    while let Some(chunk) = manifest.next_chunk()? {
        let records = chunk.load(store)?;
        session.run(Step::RestoreRows, &[id, &records]).await?;
        let done = HumanBytes(manifest.summary.bytes);
        progress.update(format!("restoring: {done} of {total}"));
    }
    if manifest.summary.id != *id {
        return Err(store.damaged(
            &manifest_name(backup.number),
            "has changed during the restore",
        ));
    }
    progress.update("committing the catalogue");
    session.register(backup.stamp, store).await?;
    // The original cluster may have added an erasure while the rows were loading.
    let erasures = erasures::after(store, backup.stamp)?;
    let json = serde_json::json!(erasures).to_string();
    session
        .run(Step::FinishRestore, &[id, &catalogue, &json])
        .await?;
    progress.finish();
    Ok((true, erasures.len()))
}

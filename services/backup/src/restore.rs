//! Checks a backup, and then sends it to a new cluster.

use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

use dbos_operation::{Failure, Progress, Result, Servers};
use futures::future::LocalBoxFuture;
use indicatif::HumanBytes;
use kernel_api::records::{Erasure, Step};
use provenance::{forget, governance};

use crate::chunks::damaged;
use crate::directory::Directory;
use crate::manifest::{Reader, Summary};
use crate::session::Session;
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
    directory: &'a Path,
    number: Option<u32>,
    catalogues: &'a dyn Catalogues,
) -> LocalBoxFuture<'a, Result<Restored>> {
    Box::pin(async move {
        let directory = Directory::for_reading(directory);
        let number = directory.select(number)?.pop().unwrap_or_default();
        let mut session = Session::open(target).await?;
        let summary = check(&directory, number, catalogues, &mut HashSet::new())?;
        let erasures = erasures::after(&directory, summary.stamp)?;
        let is_new = send(&mut session, &directory, &summary, catalogues, &erasures).await?;
        if !erasures.is_empty() {
            purge_erased(target).await?;
        }
        Ok(Restored {
            summary,
            is_new,
            erasures: erasures.len(),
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

/// Returns false if an earlier command has finished this restore.
async fn send(
    session: &mut Session<'_>,
    directory: &Directory,
    backup: &Summary,
    catalogues: &dyn Catalogues,
    erasures: &[Erasure],
) -> Result<bool> {
    let mut manifest = Reader::open(directory, backup.number)?;
    let (catalogue, next_id) = read_catalogue(directory, &manifest.catalogue, catalogues)?;
    let (id, next_id) = (&backup.id, i64::from(next_id));
    let begun = session.run(Step::BeginRestore, &[id, &next_id]).await?;
    if begun.get("finished") {
        return Ok(false);
    }
    let (progress, total) = (Progress::start("restoring"), HumanBytes(backup.bytes));
    while let Some(chunk) = manifest.next_chunk()? {
        let records = chunk.load(directory)?;
        session.run(Step::RestoreRows, &[id, &records]).await?;
        let done = HumanBytes(manifest.summary.bytes);
        progress.update(format!("restoring: {done} of {total}"));
    }
    if manifest.summary.id != *id {
        let path = directory.manifest_path(backup.number);
        return Err(damaged(&path, "has changed during the restore"));
    }
    progress.update("committing the catalogue");
    session.register(backup.stamp, directory).await?;
    let erasures = serde_json::json!(erasures).to_string();
    session
        .run(Step::FinishRestore, &[id, &catalogue, &erasures])
        .await?;
    progress.finish();
    Ok(true)
}

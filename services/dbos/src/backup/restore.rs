//! `dbos backup restore`: checks a backup, and then sends it to a new cluster.

use std::collections::HashSet;
use std::time::Duration;

use indicatif::HumanBytes;
use kernel_db::sql::backup::Step;
use kernel_db::sql::governance::Erasure;

use super::args::RestoreArgs;
use super::chunks::damaged;
use super::directory::Directory;
use super::manifest::{Reader, Summary};
use super::session::Session;
use super::{erasures, verify};
use crate::exit::{Failure, Result};
use crate::output::spinner;
use crate::{forget, governance};

const PURGE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub async fn run(args: &RestoreArgs) -> Result<()> {
    let directory = Directory::for_reading(&args.directory);
    let number = directory.select(args.number)?.pop().unwrap_or_default();
    let mut session = Session::open(&args.target).await?;
    let summary = verify::check(&directory, number, &mut HashSet::new())?;
    let erasures = erasures::after(&directory, summary.stamp)?;
    let is_new = restore(&mut session, &directory, &summary, &erasures).await?;
    if !erasures.is_empty() {
        purge_erased(args).await?;
    }
    if args.json {
        let mut json = summary.json();
        json["already_restored"] = (!is_new).into();
        json["repeated_erasures"] = erasures.len().into();
        println!("{json}");
    } else if is_new {
        println!("restored {summary}");
        if !erasures.is_empty() {
            println!("repeated the later erasures: {}", erasures.len());
        }
    } else {
        println!("{summary} was restored into this cluster earlier; nothing was changed");
    }
    Ok(())
}

/// The erased values were never visible, but they have passed through the nodes' files.
async fn purge_erased(args: &RestoreArgs) -> Result<()> {
    let mut session = governance::Session::open(&args.target).await?;
    let progress = spinner("purging erased values");
    let report = forget::purge_nodes(&mut session, PURGE_TIMEOUT, &progress).await?;
    progress.finish_and_clear();
    report.obstacle().map_or(Ok(()), |cause| {
        let message =
            format!("the backup is restored, but files still hold erased values: {cause}");
        Err(Failure::new(message).hint("run the same command again"))
    })
}

/// Returns false if an earlier command has finished this restore.
async fn restore(
    session: &mut Session<'_>,
    directory: &Directory,
    backup: &Summary,
    erasures: &[Erasure],
) -> Result<bool> {
    let mut manifest = Reader::open(directory, backup.number)?;
    let (catalogue, next_id) = verify::read_catalogue(directory, &manifest.catalogue)?;
    let (id, next_id) = (&backup.id, i64::from(next_id));
    let begun = session.run(Step::BeginRestore, &[id, &next_id]).await?;
    if begun.get("finished") {
        return Ok(false);
    }
    let (progress, total) = (spinner("restoring"), HumanBytes(backup.bytes));
    while let Some(chunk) = manifest.next_chunk()? {
        let records = chunk.load(directory)?;
        session.run(Step::RestoreRows, &[id, &records]).await?;
        let done = HumanBytes(manifest.summary.bytes);
        progress.set_message(format!("restoring: {done} of {total}"));
    }
    if manifest.summary.id != *id {
        let path = directory.manifest_path(backup.number);
        return Err(damaged(&path, "has changed during the restore"));
    }
    progress.set_message("committing the catalogue");
    session.register(backup.stamp, directory).await?;
    let erasures = serde_json::json!(erasures).to_string();
    session
        .run(Step::FinishRestore, &[id, &catalogue, &erasures])
        .await?;
    progress.finish_and_clear();
    Ok(true)
}

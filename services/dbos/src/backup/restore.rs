//! `dbos backup restore`: checks a backup, and then sends it to a new cluster.

use std::collections::HashSet;

use indicatif::HumanBytes;
use kernel_db::sql::backup::Step;

use super::args::RestoreArgs;
use super::chunks::damaged;
use super::directory::Directory;
use super::manifest::{Reader, Summary};
use super::session::Session;
use super::verify;
use crate::exit::Result;
use crate::output::spinner;

pub async fn run(args: &RestoreArgs) -> Result<()> {
    let directory = Directory::for_reading(&args.directory);
    let number = directory.select(args.number)?.pop().unwrap_or_default();
    let mut session = Session::open(&args.target).await?;
    let summary = verify::check(&directory, number, &mut HashSet::new())?;
    let is_new = restore(&mut session, &directory, &summary).await?;
    if args.json {
        let mut json = summary.json();
        json["already_restored"] = (!is_new).into();
        println!("{json}");
    } else if is_new {
        println!("restored {summary}");
    } else {
        println!("{summary} was restored into this cluster earlier; nothing was changed");
    }
    Ok(())
}

/// Returns false if an earlier command has finished this restore.
async fn restore(
    session: &mut Session<'_>,
    directory: &Directory,
    backup: &Summary,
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
    session.run(Step::FinishRestore, &[id, &catalogue]).await?;
    progress.finish_and_clear();
    Ok(true)
}

//! Reads every file of a backup and checks it. This needs no cluster.

use std::collections::{HashMap, HashSet};

use dbos_operation::{Failure, Progress, Result, TRY_AGAIN};
use indicatif::HumanBytes;
use kernel_api::records::Records;

use crate::chunks::Chunk;
use crate::manifest::{Reader, Summary, time};
use crate::store::{EMPTY, Location, Store, is_damage};
use crate::{Catalogues, segments, timeline};

/// Chunks that are remembered as intact, so that the next backup need not read them again.
const REMEMBERED_MAX: usize = 500_000;
const UNRESTORABLE: &str = "these backups cannot be restored";

/// True if a verification has failed because of the store's contents.
pub(crate) fn is_finding(failure: &Failure) -> bool {
    is_damage(failure)
        || failure.message.starts_with(UNRESTORABLE)
        || failure.message.ends_with(EMPTY)
}

/// Checks the backup with this `number`, or all backups. `on_intact` gets each that passes.
pub fn verify(
    location: Location<'_>,
    number: Option<u32>,
    catalogues: &dyn Catalogues,
    on_intact: &mut dyn FnMut(Summary),
) -> Result<()> {
    let store = Store::open(location)?;
    let numbers = store.select(number)?;
    super::erasures::after(&store, 0, &[])?;
    let mut streams = HashMap::new();
    let (mut intact, mut failed) = (HashSet::new(), Vec::new());
    for &number in &numbers {
        let backup = check(&store, number, catalogues, &mut intact);
        match backup.and_then(|backup| check_changes(&store, backup, &mut streams)) {
            Ok(summary) => on_intact(summary),
            Err(failure) if numbers.len() == 1 || failure.code == TRY_AGAIN => return Err(failure),
            Err(failure) => {
                let message = format!("backup {number}: {}", failure.message);
                Failure { message, ..failure }.report();
                failed.push(number.to_string());
            }
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(format!(
            "{UNRESTORABLE}: {}",
            failed.join(", ")
        ))),
    }
}

/// Adds the period that the backup covers. `intact` has the ends of the streams that an older backup has checked.
fn check_changes(
    store: &Store,
    mut backup: Summary,
    intact: &mut HashMap<u64, i64>,
) -> Result<Summary> {
    let Some(continued) = backup.continued else {
        return Ok(backup);
    };
    let end = match intact.get(&continued.first.stream) {
        Some(&end) if end >= continued.from => end,
        _ => {
            let (end, progress) = (
                timeline::end(store, continued)?,
                Progress::start("checking changes"),
            );
            segments::walk(store, continued, end, &mut |segment| {
                progress.update(format!(
                    "checking changes: at {}",
                    time(segment.header.covered)
                ));
                Ok(())
            })?;
            end
        }
    };
    intact.insert(continued.first.stream, end);
    backup.covers = Some((continued.from, end));
    Ok(backup)
}

/// Checks one backup, apart from the chunks that are known to be `intact`.
pub fn check(
    store: &Store,
    number: u32,
    catalogues: &dyn Catalogues,
    intact: &mut HashSet<Chunk>,
) -> Result<Summary> {
    // The manifest comes first, so that its damage is not blamed on a chunk.
    let manifest = Reader::open(store, number)?.finish()?;
    read_catalogue(store, &manifest.catalogue, catalogues)?;
    let total = HumanBytes(manifest.summary.bytes);
    let progress = Progress::start("checking");
    let mut manifest = Reader::open(store, number)?;
    while let Some(chunk) = manifest.next_chunk()? {
        if intact.contains(&chunk) {
            continue;
        }
        if Records(&chunk.load(store)?).any(|record| record.is_err()) {
            return Err(store.damaged(&chunk.name(), "has a truncated record"));
        }
        if intact.len() < REMEMBERED_MAX {
            intact.insert(chunk);
        }
        let done = HumanBytes(manifest.summary.bytes);
        progress.update(format!("checking backup {number}: {done} of {total}"));
    }
    for chunk in &manifest.unlisted {
        chunk.load(store)?;
    }
    progress.finish();
    Ok(manifest.summary)
}

/// The encoded catalogue, and its first unused object id.
pub fn read_catalogue(
    store: &Store,
    chunk: &Chunk,
    catalogues: &dyn Catalogues,
) -> Result<(Vec<u8>, u32)> {
    let bytes = chunk.load(store)?;
    let next_id = catalogues.next_id(&bytes);
    let next_id = next_id.map_err(|_| store.damaged(&chunk.name(), "is not a catalogue"))?;
    Ok((bytes, next_id))
}

//! Reads every file of a backup and checks it. This needs no cluster.

use std::collections::HashSet;
use std::path::Path;

use dbos_operation::{Failure, Progress, Result};
use indicatif::HumanBytes;
use kernel_api::records::Records;

use crate::Catalogues;
use crate::chunks::{Chunk, damaged};
use crate::directory::Directory;
use crate::manifest::{Reader, Summary};

/// Chunks that are remembered as intact, so that the next backup need not read them again.
const REMEMBERED_MAX: usize = 500_000;

/// Checks the backup with this `number`, or all backups. `on_intact` gets each that passes.
pub fn verify(
    directory: &Path,
    number: Option<u32>,
    catalogues: &dyn Catalogues,
    on_intact: &mut dyn FnMut(Summary),
) -> Result<()> {
    let directory = Directory::for_reading(directory);
    let numbers = directory.select(number)?;
    super::erasures::after(&directory, 0)?;
    let (mut intact, mut failed) = (HashSet::new(), Vec::new());
    for &number in &numbers {
        match check(&directory, number, catalogues, &mut intact) {
            Ok(summary) => on_intact(summary),
            Err(failure) if numbers.len() == 1 => return Err(failure),
            Err(failure) => {
                Failure::new(format!("backup {number}: {}", failure.message)).report();
                failed.push(number.to_string());
            }
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(Failure::new(format!(
            "these backups cannot be restored: {}",
            failed.join(", ")
        ))),
    }
}

/// Checks one backup, apart from the chunks that are known to be `intact`.
pub fn check(
    directory: &Directory,
    number: u32,
    catalogues: &dyn Catalogues,
    intact: &mut HashSet<Chunk>,
) -> Result<Summary> {
    // The manifest comes first, so that its damage is not blamed on a chunk.
    let mut manifest = Reader::open(directory, number)?;
    while manifest.next_chunk()?.is_some() {}
    read_catalogue(directory, &manifest.catalogue, catalogues)?;
    let total = HumanBytes(manifest.summary.bytes);
    let progress = Progress::start("checking");
    let mut manifest = Reader::open(directory, number)?;
    while let Some(chunk) = manifest.next_chunk()? {
        if intact.contains(&chunk) {
            continue;
        }
        if Records(&chunk.load(directory)?).any(|record| record.is_err()) {
            let path = directory.chunk_path(&chunk.checksum);
            return Err(damaged(&path, "has a truncated record"));
        }
        if intact.len() < REMEMBERED_MAX {
            intact.insert(chunk);
        }
        let done = HumanBytes(manifest.summary.bytes);
        progress.update(format!("checking backup {number}: {done} of {total}"));
    }
    progress.finish();
    Ok(manifest.summary)
}

/// The encoded catalogue, and its first unused object id.
pub fn read_catalogue(
    directory: &Directory,
    chunk: &Chunk,
    catalogues: &dyn Catalogues,
) -> Result<(Vec<u8>, u32)> {
    let bytes = chunk.load(directory)?;
    let path = directory.chunk_path(&chunk.checksum);
    let next_id = catalogues.next_id(&bytes);
    let next_id = next_id.map_err(|_| damaged(&path, "is not a catalogue"))?;
    Ok((bytes, next_id))
}

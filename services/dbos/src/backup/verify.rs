//! `dbos backup verify`: reads every file of a backup and checks it. It needs no cluster.

use std::collections::HashSet;

use indicatif::HumanBytes;
use kernel_db::sql::backup::Records;
use kernel_db::sql::catalog::Catalog;

use super::args::VerifyArgs;
use super::chunks::{Chunk, damaged};
use super::directory::Directory;
use super::manifest::{Reader, Summary};
use crate::exit::{Failure, Result};
use crate::output::spinner;

/// Chunks that are remembered as intact, so that the next backup need not read them again.
const REMEMBERED_MAX: usize = 500_000;

pub fn run(args: &VerifyArgs) -> Result<()> {
    let directory = Directory::for_reading(&args.directory);
    let numbers = directory.select(args.number)?;
    super::erasures::after(&directory, 0)?;
    let (mut intact, mut failed) = (HashSet::new(), Vec::new());
    for &number in &numbers {
        match check(&directory, number, &mut intact) {
            Ok(summary) if args.json => println!("{}", summary.json()),
            Ok(summary) => println!("{summary} is intact"),
            Err(failure) if numbers.len() == 1 => return Err(failure),
            Err(failure) => {
                Failure::new(format!("backup {number}: {}", failure.message)).print();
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
pub fn check(directory: &Directory, number: u32, intact: &mut HashSet<Chunk>) -> Result<Summary> {
    // The manifest comes first, so that its damage is not blamed on a chunk.
    let mut manifest = Reader::open(directory, number)?;
    while manifest.next_chunk()?.is_some() {}
    read_catalogue(directory, &manifest.catalogue)?;
    let total = HumanBytes(manifest.summary.bytes);
    let progress = spinner("checking");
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
        progress.set_message(format!("checking backup {number}: {done} of {total}"));
    }
    progress.finish_and_clear();
    Ok(manifest.summary)
}

/// The encoded catalogue, and its first unused object id.
pub fn read_catalogue(directory: &Directory, chunk: &Chunk) -> Result<(Vec<u8>, u32)> {
    let bytes = chunk.load(directory)?;
    let path = directory.chunk_path(&chunk.checksum);
    let catalog = Catalog::from_bytes(&bytes).map_err(|_| damaged(&path, "is not a catalogue"))?;
    Ok((bytes, catalog.next_id))
}

//! The folder `forgotten` of a backup directory: the erasures that a restore must repeat.
//!
//! Each is a file of its own, so `dbos forget` needs no lock against a running backup.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::Path;

use dbos_operation::{Failure, Result};
use kernel_api::records::Erasure;

use crate::chunks::{checksum, damaged};
use crate::directory::{Directory, FORGOTTEN, at, create_directory, sync};
use crate::manifest::Reader;

/// A backup's stamp and an erasure's time may come from the clocks of different nodes.
const CLOCK_OFFSET_US: i64 = 1_000_000;

/// True if the directory holds a backup with one of these stamps. Another cluster may use it by now.
pub fn holds_backup(path: &Path, stamps: &[i64]) -> Result<bool> {
    let directory = Directory::for_reading(path);
    let is_listed = |number: &u32| {
        Reader::open(&directory, *number).is_ok_and(|own| stamps.contains(&own.summary.stamp))
    };
    Ok(at(path, path.try_exists())? && directory.numbers()?.iter().any(is_listed))
}

/// Adds the erasures that the directory lacks. Each is the JSON of `governance.forgotten`.
pub fn store(path: &Path, erasures: &[String]) -> Result<()> {
    Directory::for_reading(path).select(None)?;
    let folder = path.join(FORGOTTEN);
    create_directory(&folder)?;
    for erasure in erasures {
        let erasure: Erasure = serde_json::from_str(erasure)
            .map_err(|error| Failure::new(format!("governance.forgotten is damaged: {error}")))?;
        let json = serde_json::to_vec(&erasure).map_err(Failure::new)?;
        let file = folder.join(format!("{}.json", checksum(&json)));
        if fs::read(&file).is_ok_and(|stored| stored == json) {
            continue;
        }
        let mut partial = at(&folder, tempfile::NamedTempFile::new_in(&folder))?;
        at(&file, partial.write_all(&json))?;
        at(&file, partial.as_file().sync_data())?;
        at(&file, partial.persist(&file).map_err(|failed| failed.error))?;
    }
    sync(&folder)?;
    sync(path)
}

/// The erasures of values that the backup with this stamp may hold.
pub(crate) fn after(directory: &Directory, stamp: i64) -> Result<Vec<Erasure>> {
    let (folder, mut erasures) = (directory.path().join(FORGOTTEN), Vec::<Erasure>::new());
    let entries = match fs::read_dir(&folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(erasures),
        entries => at(&folder, entries)?,
    };
    for entry in entries {
        let file = at(&folder, entry)?.path();
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let Some(expected) = name
            .strip_suffix(".json")
            .filter(|own| !own.starts_with('.'))
        else {
            continue;
        };
        let json = at(&file, fs::read(&file))?;
        let erasure = serde_json::from_slice(&json).ok();
        let erasure = erasure.filter(|_| checksum(&json) == expected);
        erasures.push(erasure.ok_or_else(|| damaged(&file, "does not match its checksum"))?);
    }
    erasures.retain(|own| own.erased_at_us.saturating_add(CLOCK_OFFSET_US) >= stamp);
    Ok(erasures)
}

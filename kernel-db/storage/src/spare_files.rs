//! The log files that wait to be recycled.
//!
//! raft-engine keeps purged files for reuse, up to 1.5 times its purge threshold, and has no call
//! that releases them. This module deletes them behind its back. When raft-engine later reuses such
//! a file, `SyncedFiles::rename` creates a new one.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use raft_engine::internals::{FileNameExt, LogQueue};

use super::files::{paths, remove_file, sync_dir};
use super::format::io_error;
use super::log_file;
use kernel_base::error::Result;

/// The name of a file while it is being deleted. raft-engine ignores it.
const RELEASED: &str = "released";

/// Deletes the spare files in `dir`, except for the `keep` files that raft-engine reuses first.
/// `oldest` is the sequence number of the oldest file in use. No purge may run meanwhile.
pub fn release(dir: &Path, oldest: u64, keep: usize) -> Result<()> {
    let mut spares = reserved(dir)?;
    let ids = log_file::list(dir, LogQueue::Append)?;
    let purged = ids.iter().filter(|id| id.seq < oldest);
    spares.extend(purged.map(|id| id.build_file_path(dir)));
    let released = dir.join(RELEASED);
    for path in spares.iter().skip(keep) {
        // raft-engine also claims a spare file by renaming it, so only one side gets the file.
        match fs::rename(path, &released) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            renamed => renamed.map_err(|e| io_error("rename", path, &e))?,
        }
        // After a crash, an empty file under its old name would look like a damaged log.
        sync_dir(dir)?;
        // raft-engine holds the file open, so only a truncation frees its blocks.
        File::create(&released).map_err(|e| io_error("truncate", &released, &e))?;
        remove_file(&released)?;
    }
    Ok(())
}

/// Cleans up after [`release`], before raft-engine opens `dir`. The reserved files get consecutive
/// numbers, because raft-engine ignores those before a gap.
pub fn recover(dir: &Path) -> Result<()> {
    remove_file(&dir.join(RELEASED))?;
    for (number, path) in (1_u64..).zip(reserved(dir)?) {
        let renumbered = dir.join(format!("{number:016}.raftlog.reserved"));
        fs::rename(&path, renumbered).map_err(|e| io_error("rename", &path, &e))?;
    }
    Ok(())
}

/// The disk space of the files in `dir`, including preallocated blocks.
pub fn allocated_bytes(dir: &Path) -> Result<u64> {
    let paths = paths(dir)?;
    let files = paths.iter().filter_map(|path| path.metadata().ok());
    Ok(files.map(|file| file.blocks() * 512).sum())
}

/// The spare files that were preallocated, or left by a clean stop, in the order of their numbers.
fn reserved(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut paths = paths(dir)?;
    paths.retain(|path| path.extension().is_some_and(|e| e == "reserved"));
    paths.sort();
    Ok(paths)
}

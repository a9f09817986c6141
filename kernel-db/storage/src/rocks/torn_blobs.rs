//! Removes the blob files that an interrupted flush or compaction has left unfinished.
//!
//! RocksDB 11 deletes other unreferenced files when it opens a database. It keeps a blob file
//! without a footer forever, because its direct writes, which this store does not use, may need it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rocksdb::DB;

use super::keys::rocks_error;
use crate::files::remove_file;
use kernel_base::error::Result;

/// A blob file ends with a footer of this size, which begins with the magic number.
const FOOTER_BYTES: u64 = 32;
const MAGIC: [u8; 4] = 0x0024_8f37_u32.to_le_bytes();

/// The blob files in `dir` that have no footer. Call it before the database is opened, because a
/// file that RocksDB is writing has none either.
pub(super) fn find(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|e| e == "blob"))
        .filter(|path| has_footer(path).is_ok_and(|found| !found))
        .collect()
}

/// Removes those of `torn` that `db` does not reference. A referenced one is damaged, and stays.
pub(super) fn remove(db: &DB, torn: &[PathBuf]) -> Result<()> {
    if torn.is_empty() {
        return Ok(());
    }
    let Some(live) = db.property_value("rocksdb.sstables").map_err(rocks_error)? else {
        return Ok(());
    };
    for path in torn {
        let number = path
            .file_stem()
            .and_then(|stem| stem.to_str()?.parse::<u64>().ok());
        if number.is_some_and(|number| !live.contains(&format!("blob_file_number: {number} "))) {
            remove_file(path)?;
        }
    }
    Ok(())
}

fn has_footer(path: &Path) -> io::Result<bool> {
    let file = File::open(path)?;
    let Some(offset) = file.metadata()?.len().checked_sub(FOOTER_BYTES) else {
        return Ok(false);
    };
    let mut magic = [0; 4];
    file.read_exact_at(&mut magic, offset)?;
    Ok(magic == MAGIC)
}

//! Bounds the size of a log file.
//!
//! Several processes may append to one log through inherited descriptors. The file is therefore
//! copied and emptied instead of renamed. A line that arrives between these two steps is lost.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

pub const LOG_BYTES_MAX: u64 = 16 << 20;
const OLD_FILES: u32 = 3;

/// The file with the older lines of a log. Number 1 is the newest.
pub fn numbered(path: &Path, number: u32) -> PathBuf {
    path.with_added_extension(number.to_string())
}

/// Moves the lines of a full log to `PATH.1`, and the older files to the next numbers.
pub fn rotate_if_full(path: &Path) -> io::Result<()> {
    if fs::metadata(path)?.len() < LOG_BYTES_MAX {
        return Ok(());
    }
    // After a failed copy the first number is free, so the next attempt drops no further file.
    let free = (1..OLD_FILES).find(|number| !numbered(path, *number).exists());
    for number in (1..free.unwrap_or(OLD_FILES)).rev() {
        fs::rename(numbered(path, number), numbered(path, number + 1))?;
    }
    let (log, copy) = (File::options().write(true).open(path)?, numbered(path, 1));
    fs::copy(path, &copy).inspect_err(|_| drop(fs::remove_file(&copy)))?;
    log.set_len(0)
}

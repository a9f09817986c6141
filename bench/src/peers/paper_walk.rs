//! The walk of the paper's artifact: a `stat` and an `opendir` of every entry, by its whole path.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use crate::files::AGGREGATE_MIN;

/// Adds the sizes of files of at least [`AGGREGATE_MIN`] bytes.
pub(crate) fn aggregate(folder: &Path) -> std::io::Result<u64> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotADirectory => return Ok(0),
        entries => entries?,
    };
    let mut sum = 0;
    for entry in entries {
        let path = entry?.path();
        let metadata = fs::metadata(&path)?;
        if metadata.is_file() && metadata.len() >= AGGREGATE_MIN {
            sum += metadata.len();
        }
        sum += aggregate(&path)?;
    }
    Ok(sum)
}

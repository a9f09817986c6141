//! Small steps on files that outlive a crash.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use super::format::io_error;
use kernel_base::error::{Error, Result};

/// Where [`replace_text`] writes before it renames. A crash can leave this file with any content.
/// Readers ignore it, and the next write replaces it.
pub fn temporary_path(path: &Path) -> PathBuf {
    path.with_extension("new")
}

/// Writes `path` so that after a crash it holds the old text or the new one, whole.
pub fn replace_text(path: &Path, text: &str) -> Result<()> {
    let aside = temporary_path(path);
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&aside)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&aside, path)
    };
    write().map_err(|error| io_error("write", path, &error))?;
    match path.parent() {
        Some(dir) => sync_dir(dir),
        None => Ok(()),
    }
}

/// Makes the names in `dir` durable.
pub fn sync_dir(dir: &Path) -> Result<()> {
    File::open(dir)
        .and_then(|file| file.sync_all())
        .map_err(|error| io_error("sync", dir, &error))
}

/// Makes `dir`, which may be there. The directory around it must be: one that was dropped meanwhile is not to come back.
pub fn make_dir(dir: &Path) -> Result<()> {
    match fs::create_dir(dir) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            Err(io_error("create", dir, &error))
        }
        _ => Ok(()),
    }
}

/// Removes `dir` and all in it; it may be absent.
pub fn remove_dir(dir: &Path) -> Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error("remove", dir, &error)),
        _ => Ok(()),
    }
}

/// Removes the file `path`, which may be absent.
pub fn remove_file(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error("remove", path, &error)),
        _ => Ok(()),
    }
}

/// The size of the file system of `dir`.
pub fn disk_bytes(dir: &Path) -> Result<u64> {
    let stats = rustix::fs::statvfs(dir).map_err(|error| io_error("read", dir, &error.into()))?;
    Ok(stats.f_blocks.saturating_mul(stats.f_frsize))
}

/// The bytes that an unprivileged user can still write to the file system of `dir`.
pub fn free_bytes(dir: &Path) -> Result<u64> {
    let stats = rustix::fs::statvfs(dir).map_err(|error| io_error("read", dir, &error.into()))?;
    Ok(stats.f_bavail.saturating_mul(stats.f_frsize))
}

/// 53100 unless the file system of `dir` has `bytes` available.
pub fn require_free_bytes(dir: &Path, bytes: u64) -> Result<()> {
    let free = free_bytes(dir)?;
    if free >= bytes {
        return Ok(());
    }
    let dir = dir.display();
    let message = format!("rewriting {dir} needs {bytes} bytes, but only {free} are free");
    Err(Error::new(sqlstate::DISK_FULL, message).hint("free some space on this disk"))
}

/// The directories in `dir`, which may be absent.
pub fn directories(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(io_error("read", dir, &error)),
    };
    Ok(entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
        .collect())
}

/// Everything in `dir`.
pub fn paths(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(dir).and_then(|entries| entries.map(|e| Ok(e?.path())).collect());
    entries.map_err(|e| io_error("read", dir, &e))
}

//! Small files that survive a crash, and the errors of file operations.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use kernel_base::error::{Error, Result};

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// Writes a small file so that after a crash it is there whole or not at all.
pub fn write_durably(path: &Path, text: &str) -> Result<()> {
    let temporary = path.with_extension("new");
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&temporary, path)?;
        File::open(path.parent().unwrap_or(Path::new(".")))?.sync_all()
    };
    write().map_err(|e| io_error("write", path, &e))
}

pub fn io_error(what: &str, path: &Path, error: &std::io::Error) -> Error {
    let code = match error.kind() {
        std::io::ErrorKind::StorageFull => sqlstate::DISK_FULL,
        std::io::ErrorKind::PermissionDenied => sqlstate::INSUFFICIENT_PRIVILEGE,
        _ => sqlstate::IO_ERROR,
    };
    Error::new(code, format!("cannot {what} {}: {error}", path.display()))
}

/// Identifies this boot of the operating system.
pub fn boot_id() -> String {
    std::fs::read_to_string(BOOT_ID).unwrap_or_default()
}

//! The directory of a mount: checks before mounting, and unmounting.

use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::mount::UnmountFlags;

/// The source in the mount table, and the FUSE subtype of a mount without a label.
pub(crate) const SOURCE: &str = "dbfs";
const INSTALL: &str = "install the package fuse3, and make /dev/fuse accessible: load the kernel \
    module fuse, or pass the device to the container";

/// Returns the absolute path. A mount that a killed process has left there is removed.
pub(crate) fn prepare(directory: &Path) -> io::Result<PathBuf> {
    if !Path::new("/dev/fuse").exists() {
        return Err(io::Error::other(format!(
            "/dev/fuse does not exist: {INSTALL}"
        )));
    }
    let path = absolute(directory)?;
    if is_mounted(&path)? {
        if !is_dead(&path) {
            return Err(io::Error::other("a tree is mounted there already"));
        }
        detach(&path, true)?;
    }
    match path.metadata()?.is_dir() {
        true => Ok(path),
        false => Err(ErrorKind::NotADirectory.into()),
    }
}

/// Adds the remedy to an error of mounting.
pub(crate) fn explain(error: io::Error) -> io::Error {
    match error.kind() {
        // This message of fusermount3 names its own remedy.
        _ if error.to_string().contains("user_allow_other") => {
            io::Error::other(error.to_string().trim())
        }
        ErrorKind::NotFound | ErrorKind::PermissionDenied => {
            io::Error::other(format!("FUSE is not usable ({error}): {INSTALL}"))
        }
        _ => error,
    }
}

/// Unmounts the tree at `directory`, also if its process has died. Fails while a program uses it.
pub fn unmount(directory: &Path) -> io::Result<()> {
    let path = absolute(directory)?;
    if !is_mounted(&path)? {
        return Err(io::Error::other("no tree is mounted there"));
    }
    match detach(&path, false) {
        Err(_) if is_dead(&path) => detach(&path, true),
        result => result,
    }
}

/// True if the mount's process has died. A live one refuses this request without the database.
fn is_dead(path: &Path) -> bool {
    let refusal = rustix::fs::getxattr(path, "system.dbfs", &mut [0_u8; 1][..]);
    refusal == Err(rustix::io::Errno::NOTCONN)
}

/// With `lazy`, the mount leaves the namespace even if programs use it.
pub(crate) fn detach(path: &Path, lazy: bool) -> io::Result<()> {
    let flags = if lazy {
        UnmountFlags::DETACH
    } else {
        UnmountFlags::empty()
    };
    match rustix::mount::unmount(path, flags) {
        Err(rustix::io::Errno::PERM) => {}
        result => return Ok(result?),
    }
    let mut command = Command::new("fusermount3");
    command
        .arg(if lazy { "-uz" } else { "-u" })
        .arg("--")
        .arg(path);
    let output = command.output().map_err(explain)?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(
            String::from_utf8_lossy(&output.stderr).trim(),
        )),
    }
}

/// Resolves links in the path. A mount in its last part is not examined, because that may be dead, or
/// may wait for the database.
fn absolute(directory: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(directory)?;
    if let (Some(parent), Some(name)) = (path.parent(), path.file_name()) {
        let unresolved = parent.canonicalize()?.join(name);
        if is_mounted(&unresolved)? {
            return Ok(unresolved);
        }
    }
    path.canonicalize()
}

fn is_mounted(path: &Path) -> io::Result<bool> {
    let mut escaped = Vec::new();
    for byte in path.as_os_str().as_bytes() {
        match byte {
            b' ' | b'\t' | b'\n' | b'\\' => escaped.extend(format!("\\{byte:03o}").bytes()),
            _ => escaped.push(*byte),
        }
    }
    let start = [SOURCE.as_bytes(), b" ", &escaped, b" fuse"].concat();
    let table = std::fs::read("/proc/self/mounts")?;
    Ok(table
        .split(|byte| *byte == b'\n')
        .any(|line| line.starts_with(&start)))
}

//! The directory of a mount: checks before mounting, and unmounting.

use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::mount::UnmountFlags;

/// The source and the FUSE subtype in the mount table.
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
        match rustix::fs::statvfs(&path) {
            Err(rustix::io::Errno::NOTCONN) => detach(&path, true)?,
            _ => return Err(io::Error::other("a tree is mounted there already")),
        }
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
    match is_mounted(&path)? {
        true => detach(
            &path,
            rustix::fs::statvfs(&path).is_err_and(|e| e == rustix::io::Errno::NOTCONN),
        ),
        false => Err(io::Error::other("no tree is mounted there")),
    }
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

/// Resolves links in the path. The last part may be a dead mount, which cannot be examined.
fn absolute(directory: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(directory)?;
    match (path.canonicalize(), path.parent(), path.file_name()) {
        (Err(error), Some(parent), Some(name)) if error.kind() != ErrorKind::NotFound => {
            Ok(parent.canonicalize()?.join(name))
        }
        (resolved, ..) => resolved,
    }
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

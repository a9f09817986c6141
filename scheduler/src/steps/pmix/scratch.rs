//! The directory in which the ranks of a step or a gang keep their shared memory and session files.
//!
//! Open MPI leaves it to its launcher to remove those files. The ranks of one machine need the same
//! directory, also under different workers. Each process that runs ranks therefore holds a shared
//! lock on it, and [`sweep`] removes the directories that nobody holds. That covers a killed holder.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring::digest::{SHA256, digest};
use rustix::fs::{FlockOperation, flock};

const PARENT: &str = "/dev/shm";
const PREFIX: &str = "dbos-mpi-";
/// Where the components of Open MPI 4 and 5 put their shared memory.
const SETTINGS: [&str; 5] = [
    "OMPI_MCA_btl_sm_backing_directory",
    "OMPI_MCA_btl_vader_backing_directory",
    "OMPI_MCA_osc_rdma_backing_directory",
    "OMPI_MCA_osc_sm_backing_directory",
    "OMPI_MCA_osc_ucx_backing_directory",
];
/// A sweep may remove a new directory before its creator has locked it.
const TRIES: usize = 100;
const TRY_PAUSE: Duration = Duration::from_millis(1);

/// Every user can list the name, so it does not show the secret namespace.
pub(super) fn path_of(namespace: &str) -> PathBuf {
    let hash = digest(&SHA256, namespace.as_bytes());
    let first_bytes = hash.as_ref().first_chunk();
    let name = first_bytes.map_or(0, |bytes| u64::from_be_bytes(*bytes));
    Path::new(PARENT).join(format!("{PREFIX}{name:016x}"))
}

/// True for the value of a variable that names such a directory.
pub(super) fn is_path(value: &[u8]) -> bool {
    value.starts_with(format!("{PARENT}/{PREFIX}").as_bytes())
}

fn open(path: &Path) -> io::Result<File> {
    let flags = libc::O_DIRECTORY | libc::O_NOFOLLOW;
    File::options().read(true).custom_flags(flags).open(path)
}

/// Keeps the directory until it is dropped.
pub struct Scratch {
    path: PathBuf,
    directory: File,
}

impl Scratch {
    /// Creates the directory if it is missing. `uid` is the ranks' user, unless that is this
    /// process's own.
    pub fn hold(path: &Path, uid: Option<u32>) -> io::Result<Self> {
        for _ in 0..TRIES {
            if let Some(directory) = lock(path)? {
                let owner = directory.metadata()?.uid();
                if owner != rustix::process::geteuid().as_raw() && Some(owner) != uid {
                    return Err(ErrorKind::PermissionDenied.into());
                }
                fchown(&directory, uid, None)?;
                let path = path.into();
                return Ok(Self { path, directory });
            }
            std::thread::sleep(TRY_PAUSE);
        }
        Err(ErrorKind::TimedOut.into())
    }

    /// The variables that lead a rank to the directory. A user's own values should win.
    pub fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        let path = self.path.display().to_string();
        SETTINGS.into_iter().map(move |name| (name, path.clone()))
    }
}

/// `None` if a sweep has removed the directory, or is doing so.
fn lock(path: &Path) -> io::Result<Option<File>> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let directory = match open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let is_locked = flock(&directory, FlockOperation::NonBlockingLockShared).is_ok();
    Ok((is_locked && directory.metadata()?.nlink() > 0).then_some(directory))
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // A child that has not executed its program yet shares the descriptor.
        let _ = flock(&self.directory, FlockOperation::Unlock);
        sweep();
    }
}

/// Removes the directories that nobody holds, as far as this process may.
pub fn sweep() {
    for entry in fs::read_dir(PARENT).into_iter().flatten().flatten() {
        let path = entry.path();
        if is_path(path.as_os_str().as_encoded_bytes())
            && let Ok(directory) = open(&path)
            && flock(&directory, FlockOperation::NonBlockingLockExclusive).is_ok()
            // Another sweep may have removed it, and a holder may have created it again.
            && directory.metadata().is_ok_and(|status| status.nlink() > 0)
        {
            let _ = fs::remove_dir_all(&path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_path() -> PathBuf {
        path_of(&uuid::Uuid::new_v4().to_string())
    }

    #[test]
    fn a_sweep_removes_only_the_sessions_that_nobody_holds() {
        let held = Scratch::hold(&new_path(), None).unwrap();
        let abandoned = Scratch::hold(&new_path(), None).unwrap();
        for scratch in [&held, &abandoned] {
            fs::create_dir_all(scratch.path.join("session/0")).unwrap();
            assert_eq!(scratch.path.metadata().unwrap().mode() & 0o777, 0o700);
        }
        // As after the holder's death.
        flock(&abandoned.directory, FlockOperation::Unlock).unwrap();
        sweep();
        testkit::wait_until("the removal", || !abandoned.path.exists());
        assert!(held.path.join("session/0").exists());
    }

    #[test]
    fn a_link_is_neither_held_nor_followed() {
        let target = tempfile::tempdir().unwrap();
        fs::write(target.path().join("kept"), "").unwrap();
        let link = new_path();
        std::os::unix::fs::symlink(target.path(), &link).unwrap();
        let is_refused = Scratch::hold(&link, None).is_err();
        sweep();
        fs::remove_file(&link).unwrap();
        assert!(is_refused);
        assert!(target.path().join("kept").exists());
    }

    #[test]
    fn the_directory_goes_with_its_last_holder() {
        let path = new_path();
        let first = Scratch::hold(&path, None).unwrap();
        let second = Scratch::hold(&path, None).unwrap();
        fs::write(path.join("segment"), "").unwrap();
        drop(first);
        assert!(path.join("segment").exists());
        drop(second);
        // The sweep of another process may be at work.
        testkit::wait_until("the removal", || !path.exists());
    }
}

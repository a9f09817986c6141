//! A copy of the worker's trusted authorities that tasks of any Unix user can read.
//!
//! The worker's own file usually lies in a private directory. Only a worker that is root runs tasks
//! as other users, so only it makes a copy, when the first task needs one.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use dbos_operation::notify;
use tempfile::{NamedTempFile, TempDir};

/// Where the copy's directory is made. `/run` comes first, because nothing removes old files there.
/// `TMPDIR` may be private.
const PARENTS: [&str; 2] = ["/run", "/tmp"];
const FILE: &str = "ca.crt";
const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// Dropping it removes the copy.
pub struct PublicRoots {
    original: PathBuf,
    directory: Mutex<Option<TempDir>>,
}

impl PublicRoots {
    pub fn new(original: PathBuf) -> Self {
        let directory = Mutex::default();
        Self {
            original,
            directory,
        }
    }

    pub fn original(&self) -> PathBuf {
        self.original.clone()
    }

    /// The file to name to a task.
    pub fn path(&self) -> PathBuf {
        if !rustix::process::geteuid().is_root() {
            return self.original();
        }
        self.publish().unwrap_or_else(|error| {
            let path = self.original.display();
            notify(format!("cannot copy {path} for other users: {error}"));
            self.original()
        })
    }

    /// Brings an existing copy up to date. The next task's [`PublicRoots::path`] reports a failure.
    pub fn refresh(&self) {
        if self.directory().is_some() {
            let _ = self.publish();
        }
    }

    fn directory(&self) -> MutexGuard<'_, Option<TempDir>> {
        let directory = self.directory.lock();
        directory.unwrap_or_else(PoisonError::into_inner)
    }

    fn publish(&self) -> io::Result<PathBuf> {
        let mut slot = self.directory();
        // If the directory was removed, another user may have made one of the same name.
        let is_ours = |path: &Path| fs::symlink_metadata(path).is_ok_and(|own| own.uid() == 0);
        let directory = match slot.take() {
            Some(directory) if is_ours(directory.path()) => directory,
            lost => {
                drop(lost.map(TempDir::keep));
                new_directory()?
            }
        };
        let directory = slot.insert(directory).path();
        let text = certificates(&fs::read_to_string(&self.original)?);
        let path = directory.join(FILE);
        if !fs::read_to_string(&path).is_ok_and(|copy| copy == text) {
            let mut file = NamedTempFile::new_in(directory)?;
            file.write_all(text.as_bytes())?;
            fs::set_permissions(&file, Permissions::from_mode(0o644))?;
            file.persist(&path)?;
        }
        Ok(path)
    }
}

fn new_directory() -> io::Result<TempDir> {
    let [first, second] = PARENTS;
    let create = |parent| TempDir::with_prefix_in("dbos-worker-", parent);
    let directory = create(first).or_else(|_| create(second))?;
    fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
    Ok(directory)
}

/// Only the certificates of a PEM file, which may hold a private key too.
fn certificates(pem: &str) -> String {
    let bodies = pem.split(BEGIN).skip(1);
    let bodies = bodies.filter_map(|rest| rest.split_once(END));
    let blocks: Vec<String> = bodies
        .filter(|(body, _)| !body.contains("-----"))
        .map(|(body, _)| format!("{BEGIN}{body}{END}\n"))
        .collect();
    blocks.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_never_copied() {
        let key = "-----BEGIN PRIVATE KEY-----\nk\n-----END PRIVATE KEY-----\n";
        let one = format!("{BEGIN}\nc\n{END}\n");
        let mixed = format!("{key}{one}{key}{BEGIN}\ncut{key}{END}\n{one}");
        assert_eq!(certificates(&mixed), one.repeat(2));
    }
}

//! A directory as a store. A file gets its name only when it is complete and synced.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use dbos_operation::{Failure, Result};
use dbos_text::escape;

use super::{CHUNKS, FORGOTTEN, Objects, SEGMENTS};

/// The file that the holder of the lock is writing.
pub const PARTIAL: &str = "chunk.partial";
pub const LOCK: &str = "lock";

pub struct Directory {
    path: PathBuf,
    /// Held by the one command that writes.
    lock: Option<File>,
}

/// Adds the path to an error of the file system.
pub fn at<T>(path: &Path, result: io::Result<T>) -> Result<T> {
    result.map_err(|error| Failure::of_file(path, &error))
}

impl Directory {
    pub fn new(path: &Path) -> Self {
        Self {
            path: path.to_path_buf(),
            lock: None,
        }
    }

    /// After a move or an unmount, a write would silently start another store at the same path.
    fn check_in_place(&self) -> Result<()> {
        let Some(lock) = &self.lock else {
            return Ok(());
        };
        let path = self.path.join(LOCK);
        let held = at(&path, lock.metadata())?;
        let found = unless_missing(&path, path.metadata())?;
        if found.is_some_and(|found| (found.dev(), found.ino()) == (held.dev(), held.ino())) {
            return Ok(());
        }
        let shown = escape::path(&self.path);
        Err(Failure::new(format!(
            "{shown} was moved, removed or unmounted during the backup"
        )))
    }
}

impl Objects for Directory {
    fn get(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>> {
        let (path, mut data) = (self.path.join(name), Vec::new());
        let read =
            File::open(&path).and_then(|file| file.take(bytes_max + 1).read_to_end(&mut data));
        Ok(unless_missing(&path, read)?.map(|_| data))
    }

    fn put(&self, name: &str, data: &[u8]) -> Result<()> {
        self.check_in_place()?;
        let path = self.path.join(name);
        let folder = path.parent().unwrap_or(&self.path);
        create_directory(folder)?;
        // With a fixed name, the next writer removes what a killed one has left.
        let partial = if self.lock.is_some() {
            tempfile::Builder::new()
                .prefix(PARTIAL)
                .rand_bytes(0)
                .tempfile_in(&self.path)
        } else {
            tempfile::NamedTempFile::new_in(folder)
        };
        let mut partial = at(&path, partial)?;
        at(&path, partial.write_all(data))?;
        at(&path, partial.as_file().sync_data())?;
        at(&path, partial.persist(&path).map_err(|failed| failed.error)).map(drop)
    }

    fn delete(&self, name: &str) -> Result<()> {
        let path = self.path.join(name);
        unless_missing(&path, fs::remove_file(&path))?;
        if name.starts_with(SEGMENTS) {
            // This fails unless the segment was the last of its folder, and then of its stream.
            let _ = path
                .ancestors()
                .skip(1)
                .take(2)
                .try_for_each(fs::remove_dir);
        }
        Ok(())
    }

    fn list(&self, folder: &str) -> Result<Vec<String>> {
        let path = self.path.join(folder);
        let entries = unless_missing(&path, fs::read_dir(&path))?
            .into_iter()
            .flatten();
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        at(&path, names.collect())
    }

    fn sync(&self) -> Result<()> {
        self.check_in_place()?;
        for folder in self.list(CHUNKS)? {
            sync(&self.path.join(CHUNKS).join(folder))?;
        }
        for folder in [CHUNKS, FORGOTTEN].map(|name| self.path.join(name)) {
            if at(&folder, folder.try_exists())? {
                sync(&folder)?;
            }
        }
        sync(&self.path)?;
        sync_ancestors(&self.path)
    }

    fn sync_file(&self, name: &str) -> Result<()> {
        Path::new(name)
            .ancestors()
            .skip(1)
            .try_for_each(|folder| sync(&self.path.join(folder)))
    }

    fn try_lock(&mut self, _owner: &str) -> Result<bool> {
        make_private(&self.path)?;
        let path = self.path.join(LOCK);
        let lock = at(&path, private().create(true).truncate(false).open(&path))?;
        match lock.try_lock() {
            Ok(()) => self.lock = Some(lock),
            Err(TryLockError::Error(error)) => return Err(Failure::of_file(&path, &error)),
            Err(TryLockError::WouldBlock) => return Ok(false),
        }
        self.delete(PARTIAL)?;
        Ok(true)
    }
}

/// Makes the path to a directory durable. This command or an interrupted one may have created any
/// part of it that is on the directory's file system.
pub fn sync_ancestors(path: &Path) -> Result<()> {
    let path = at(path, path.canonicalize())?;
    let device = at(&path, path.metadata())?.dev();
    for ancestor in path.ancestors().skip(1) {
        if at(ancestor, ancestor.metadata())?.dev() != device {
            break;
        }
        match File::open(ancestor) {
            // A directory cannot be synced without the right to read it.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            opened => at(ancestor, opened.and_then(|file| file.sync_all()))?,
        }
    }
    Ok(())
}

/// The owner of a directory could replace a backup in it, so another user's directory is refused.
fn make_private(path: &Path) -> Result<()> {
    let Err(error) = fs::set_permissions(path, Permissions::from_mode(0o700)) else {
        return Ok(());
    };
    let shown = escape::path(path);
    if at(path, path.metadata())?.uid() == rustix::process::geteuid().as_raw() {
        return Err(Failure::new(format!(
            "cannot give {shown} the mode 0700: {error}"
        )));
    }
    let message = format!("{shown} belongs to another user, so the backup cannot make it private");
    let inside = escape::path(&path.join("backup"));
    Err(Failure::new(message).hint(format!("name a new directory, such as {inside}")))
}

fn sync(path: &Path) -> Result<()> {
    at(path, File::open(path).and_then(|file| file.sync_all()))
}

pub fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    options
}

pub fn create_directory(path: &Path) -> Result<()> {
    at(
        path,
        DirBuilder::new().recursive(true).mode(0o700).create(path),
    )
}

fn unless_missing<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => at(path, other).map(Some),
    }
}

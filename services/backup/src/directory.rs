//! The names of the files in a backup directory, and how they are created.
//!
//! A file gets its final name only when it is complete and synced. A manifest gets its name last,
//! so a crash leaves a backup complete or absent.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use dbos_operation::{Failure, Result, TRY_AGAIN};
use dbos_text::escape;

pub const PARTIAL_CHUNK: &str = "chunk.partial";
pub const PARTIAL_MANIFEST: &str = "manifest.partial";
pub const FORGOTTEN: &str = "forgotten";
const CHUNKS: &str = "chunks";
const LOCK: &str = "lock";
const MANIFEST_SUFFIX: &str = ".manifest";

pub struct Directory {
    path: PathBuf,
    /// Held by the one command that writes.
    _lock: Option<File>,
}

/// Adds the path to an error of the file system.
pub fn at<T>(path: &Path, result: io::Result<T>) -> Result<T> {
    result.map_err(|error| Failure::of_file(path, &error))
}

impl Directory {
    pub fn for_reading(path: &Path) -> Self {
        Self {
            path: path.to_path_buf(),
            _lock: None,
        }
    }

    /// Creates the directory if necessary, makes it private and locks it.
    pub fn for_writing(path: &Path) -> Result<Self> {
        create_directory(path)?;
        let mut directory = Self::for_reading(path);
        let own = [
            CHUNKS,
            FORGOTTEN,
            LOCK,
            PARTIAL_CHUNK,
            PARTIAL_MANIFEST,
            "lost+found",
        ];
        let is_foreign = |name: &String| !own.contains(&&name[..]) && number_of(name).is_none();
        if let Some(name) = directory.names()?.into_iter().find(is_foreign) {
            let (path, name) = (escape::path(path), escape::line(&name));
            let message = format!("{path} is not a backup directory: it contains {name}");
            return Err(Failure::new(message).hint("name a new or empty directory"));
        }
        make_private(path)?;
        let lock_path = path.join(LOCK);
        let lock = at(
            &lock_path,
            private().create(true).truncate(false).open(&lock_path),
        )?;
        match lock.try_lock() {
            Ok(()) => directory._lock = Some(lock),
            Err(TryLockError::Error(error)) => return Err(Failure::of_file(&lock_path, &error)),
            Err(TryLockError::WouldBlock) => {
                let message = format!("another backup is writing to {}", escape::path(path));
                return Err(Failure::with_code(TRY_AGAIN, message));
            }
        }
        create_directory(&path.join(CHUNKS))?;
        Ok(directory)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    fn names(&self) -> Result<Vec<String>> {
        let entries = at(&self.path, fs::read_dir(&self.path))?;
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        at(&self.path, names.collect())
    }

    /// The numbers of the complete backups, ascending.
    pub fn numbers(&self) -> Result<Vec<u32>> {
        let mut numbers: Vec<u32> = self.names()?.iter().filter_map(|n| number_of(n)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// `wanted`, or without it all numbers. The result is not empty.
    pub fn select(&self, wanted: Option<u32>) -> Result<Vec<u32>> {
        let (numbers, path) = (self.numbers()?, escape::path(&self.path));
        match wanted {
            _ if numbers.is_empty() => {
                let failure = Failure::new(format!("{path} holds no complete backup"));
                Err(failure.hint("if `dbos backup create` was interrupted, run it again"))
            }
            None => Ok(numbers),
            Some(number) if numbers.contains(&number) => Ok(vec![number]),
            Some(number) => {
                let failure = Failure::not_found(format!("{path} holds no backup {number}"));
                Err(failure.hint("`dbos backup verify` lists the backups"))
            }
        }
    }

    pub fn manifest_path(&self, number: u32) -> PathBuf {
        self.path.join(manifest_name(number))
    }

    /// `checksum` has 64 hexadecimal digits.
    pub fn chunk_path(&self, checksum: &str) -> PathBuf {
        self.path.join(CHUNKS).join(&checksum[..2]).join(checksum)
    }

    /// A new, empty file under one of the two partial names.
    pub fn create_partial(&self, name: &str) -> Result<File> {
        let path = self.path.join(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => at(&path, removed)?,
        }
        at(&path, private().create_new(true).open(&path))
    }

    /// Syncs a partial file and renames it. [`Self::sync_names`] makes the name durable.
    pub fn publish(&self, file: &File, partial: &str, path: &Path) -> Result<()> {
        at(path, file.sync_data())?;
        create_directory(path.parent().unwrap_or(&self.path))?;
        at(path, fs::rename(self.path.join(partial), path))
    }

    /// Makes the names of all chunks durable, also those of an interrupted backup.
    pub fn sync_names(&self) -> Result<()> {
        let chunks = self.path.join(CHUNKS);
        for entry in at(&chunks, fs::read_dir(&chunks))? {
            sync(&at(&chunks, entry)?.path())?;
        }
        sync(&chunks)?;
        sync(&self.path)?;
        sync_ancestors(&self.path)
    }
}

/// Makes the path to a directory durable. This command or an interrupted one may have created any
/// part of it that is on the directory's file system.
fn sync_ancestors(path: &Path) -> Result<()> {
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

pub fn sync(path: &Path) -> Result<()> {
    at(path, File::open(path).and_then(|file| file.sync_all()))
}

fn private() -> OpenOptions {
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

fn manifest_name(number: u32) -> String {
    format!("{number:06}{MANIFEST_SUFFIX}")
}

fn number_of(name: &str) -> Option<u32> {
    let number = name.strip_suffix(MANIFEST_SUFFIX)?.parse().ok()?;
    (manifest_name(number) == name).then_some(number)
}

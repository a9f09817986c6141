//! A store: the directory or the part of a bucket that holds backups.
//!
//! [`Objects`] is what both kinds offer. [`Store`] adds the names of the files, and their encryption.
//! All calls block.

mod access;
mod directory;
mod key;
mod lease;
mod location;
mod owner;
mod profile;
mod s3;

use dbos_operation::{Failure, Result, TRY_AGAIN};
use dbos_text::escape;

pub use access::Access;
use directory::{Directory, at};
use key::Key;
pub use key::generate_key;
pub use location::Location;
pub use owner::Owner;
use sha2::{Digest, Sha256};

pub const CHUNKS: &str = "chunks";
pub const SEGMENTS: &str = "segments";
pub const FORGOTTEN: &str = "forgotten";
/// An empty, sealed file. It tells a wrong key from a damaged backup.
const ENCRYPTED: &str = "encrypted";
const MISSING: &str = "is missing";
pub const EMPTY: &str = "holds no complete backup";
const DAMAGED: &str = "damaged backup";
const MANIFEST_SUFFIX: &str = ".manifest";
const OTHER_NAMES: [&str; 10] = [
    owner::FOLDER,
    SEGMENTS,
    CHUNKS,
    FORGOTTEN,
    ENCRYPTED,
    lease::FOLDER,
    directory::LOCK,
    directory::PARTIAL,
    "manifest.partial",
    "lost+found",
];

/// Files with names such as `chunks/ab/abc`.
trait Objects: Send + Sync {
    /// None if the file is missing. It may stop reading once it has more than `bytes_max`.
    fn get(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>>;

    /// Creates or replaces a file atomically.
    fn put(&self, name: &str, data: &[u8]) -> Result<()>;

    fn delete(&self, name: &str) -> Result<()>;

    /// The files and folders directly in `folder`, which is empty for the top.
    fn list(&self, folder: &str) -> Result<Vec<String>>;

    /// Makes all earlier changes durable, also those of an interrupted command.
    fn sync(&self) -> Result<()>;

    /// Makes one file durable, in a store that was synced before.
    fn sync_file(&self, name: &str) -> Result<()>;

    /// Excludes other writers until this value is dropped. False if there is one. The same `owner`
    /// need not wait for a lock that it has failed to release.
    fn try_lock(&mut self, owner: &str) -> Result<bool>;
}

pub struct Store {
    objects: Box<dyn Objects>,
    key: Option<Key>,
    /// For messages.
    shown: String,
    /// The name under which the cluster remembers the store.
    pub canonical: String,
    /// The cluster for which this command writes.
    pub claimed_by: Option<String>,
}

impl Store {
    /// Opens an existing store without locking it.
    pub fn open(location: Location<'_>) -> Result<Self> {
        let store = Self::connect(location, false)?;
        store.check_key()?;
        Ok(store)
    }

    /// As [`Self::open`], but it creates a directory that is missing.
    pub fn create(location: Location<'_>) -> Result<Self> {
        let store = Self::connect(location, true)?;
        store.check_key()?;
        Ok(store)
    }

    /// Locks the store, and marks a new one as encrypted if there is a key.
    pub fn begin_writing(&mut self, holder: &str) -> Result<()> {
        self.lock(holder)?;
        // Another command may have started the store in between.
        if !self.check_key()? && self.key.is_some() {
            self.put(ENCRYPTED, &[])?;
            self.sync()?;
        }
        Ok(())
    }

    fn connect(location: Location<'_>, creates: bool) -> Result<Self> {
        location.refuse_remote()?;
        let Location { path, access } = location;
        let key = access.key_file.as_deref().map(Key::read).transpose()?;
        let (objects, canonical): (Box<dyn Objects>, _) = match location.url() {
            Some(url) => (
                Box::new(lease::LeasedBucket::new(s3::Bucket::new(url, access)?)),
                location.absolute()?,
            ),
            None => {
                if creates {
                    directory::create_directory(path)?;
                }
                let canonical = at(path, path.canonicalize())?;
                (
                    Box::new(Directory::new(path)),
                    canonical.to_string_lossy().into_owned(),
                )
            }
        };
        let shown = escape::path(path).to_string();
        Ok(Self {
            objects,
            key,
            shown,
            canonical,
            claimed_by: None,
        })
    }

    /// Returns true if the store is encrypted.
    fn check_key(&self) -> Result<bool> {
        let hint = "pass the --key-file that its backups were created with";
        match (self.objects.get(ENCRYPTED, key::OVERHEAD_BYTES)?, &self.key) {
            (Some(sealed), Some(key)) => key
                .open(ENCRYPTED, sealed)
                .map(|_| true)
                .ok_or_else(|| Failure::new(format!("wrong key for {self}")).hint(hint)),
            (Some(_), None) => Err(Failure::new(format!("{self} is encrypted")).hint(hint)),
            (None, Some(_)) if !self.numbers()?.is_empty() || !self.list(CHUNKS)?.is_empty() => {
                let message =
                    format!("{self} is not encrypted, or its file `{ENCRYPTED}` is missing");
                Err(Failure::new(message).hint("encryption starts with a new directory or prefix"))
            }
            (None, _) => Ok(false),
        }
    }

    /// Only the holder of the lock adds or removes manifests and chunks.
    pub fn lock(&mut self, owner: &str) -> Result<()> {
        let is_foreign =
            |name: &String| !OTHER_NAMES.contains(&&name[..]) && number_of(name).is_none();
        if let Some(name) = self.list("")?.into_iter().find(is_foreign) {
            let message = format!(
                "{self} is not a backup directory: it contains {}",
                escape::line(&name)
            );
            return Err(Failure::new(message).hint("name a new or empty directory"));
        }
        if self.objects.try_lock(owner)? {
            return Ok(());
        }
        let failure = Failure::with_code(TRY_AGAIN, format!("another backup is writing to {self}"));
        Err(failure.hint(
            "try again later; in a bucket, the lock of a killed command lasts for two minutes",
        ))
    }

    /// 64 hexadecimal digits that identify `data`. With a key, they reveal nothing about it.
    pub fn checksum(&self, data: &[u8]) -> String {
        match &self.key {
            Some(key) => key.checksum(data),
            None => hex::encode(Sha256::digest(data)),
        }
    }

    /// The outer error is a failure to read. The inner one says how the file is damaged.
    pub fn try_get(&self, name: &str, bytes_max: u64) -> Result<Result<Vec<u8>, &'static str>> {
        let bytes_max = bytes_max + self.key.as_ref().map_or(0, |_| key::OVERHEAD_BYTES);
        Ok(match (self.objects.get(name, bytes_max)?, &self.key) {
            (None, _) => Err(MISSING),
            (Some(data), _) if data.len() as u64 > bytes_max => Err("has the wrong size"),
            (Some(data), Some(key)) => key.open(name, data).ok_or("fails authentication"),
            (Some(data), None) => Ok(data),
        })
    }

    pub fn get(&self, name: &str, bytes_max: u64) -> Result<Vec<u8>> {
        self.try_get(name, bytes_max)?
            .map_err(|cause| self.damaged(name, cause))
    }

    pub fn put(&self, name: &str, data: &[u8]) -> Result<()> {
        match &self.key {
            Some(key) => self.objects.put(name, &key.seal(name, data)?),
            None => self.objects.put(name, data),
        }
    }

    pub fn put_durably(&self, name: &str, data: &[u8]) -> Result<()> {
        self.put(name, data)?;
        self.objects.sync_file(name)
    }

    pub fn delete(&self, name: &str) -> Result<()> {
        self.objects.delete(name)
    }

    pub fn list(&self, folder: &str) -> Result<Vec<String>> {
        self.objects.list(folder)
    }

    pub fn sync(&self) -> Result<()> {
        self.objects.sync()
    }

    pub fn damaged(&self, name: &str, cause: &str) -> Failure {
        Failure::new(format!("{DAMAGED}: {self}/{} {cause}", escape::line(name)))
            .hint("use another copy of the store, or another backup in it with --number")
    }

    /// The numbers of the complete backups, ascending.
    pub fn numbers(&self) -> Result<Vec<u32>> {
        let mut numbers: Vec<u32> = self.list("")?.iter().filter_map(|n| number_of(n)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// `wanted`, or without it all numbers. The result is not empty.
    pub fn select(&self, wanted: Option<u32>) -> Result<Vec<u32>> {
        let numbers = self.numbers()?;
        match wanted {
            _ if numbers.is_empty() => {
                let failure = Failure::new(format!("{self} {EMPTY}"));
                Err(failure.hint("if `dbos backup create` was interrupted, run it again"))
            }
            None => Ok(numbers),
            Some(number) if numbers.contains(&number) => Ok(vec![number]),
            Some(number) => {
                let failure = Failure::not_found(format!("{self} holds no backup {number}"));
                Err(failure.hint("`dbos backup verify` lists the backups"))
            }
        }
    }
}

impl std::fmt::Display for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.shown)
    }
}

/// True if a file is missing or wrong, as opposed to a store that cannot be read just now.
pub fn is_damage(failure: &Failure) -> bool {
    failure.message.starts_with(DAMAGED)
}

/// A random name for the holder of a store's lock.
pub fn new_holder() -> Result<String> {
    Ok(hex::encode(key::random()?))
}

pub fn manifest_name(number: u32) -> String {
    format!("{number:06}{MANIFEST_SUFFIX}")
}

fn number_of(name: &str) -> Option<u32> {
    let number = name.strip_suffix(MANIFEST_SUFFIX)?.parse().ok()?;
    (manifest_name(number) == name).then_some(number)
}

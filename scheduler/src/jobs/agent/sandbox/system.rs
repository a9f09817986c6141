//! The system's directories, for a worker that is not root.
//!
//! Linux lets such a worker map only its own user, so its tasks would have all of that user's rights
//! in `/etc`. They get a copy instead, which has only what any Unix user may read. A file that is
//! created, replaced or made private later does not change the copy. An empty file or directory
//! stands for each private one.
//!
//! Programs and large files are not copied, but mounted one by one. Installed software is too large
//! for either, and is mounted whole: the distribution's directories, and each other large tree that
//! only root can change. A large tree that the worker's user can change needs a grant.
//!
//! Left out: a file that root gives to the worker's user inside installed software is readable.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use rustix::fs::{Access, OFlags};

use super::socket;
use crate::runner::{SYSTEM, SystemView, open_public};

const DISTRIBUTION: [&str; 16] = [
    "/bin",
    "/lib",
    "/lib32",
    "/lib64",
    "/nix/store",
    "/sbin",
    "/usr/bin",
    "/usr/games",
    "/usr/include",
    "/usr/lib",
    "/usr/lib32",
    "/usr/lib64",
    "/usr/libexec",
    "/usr/sbin",
    "/usr/share",
    "/usr/src",
];
const COPIED_BYTES_MAX: u64 = 256 << 10;
/// A tree is large if its entries cost more. A copied entry costs 1.
const TREE_COST_MAX: usize = 1024;
/// Each task pays for a mount, while all tasks share a copy.
const MOUNT_COST: usize = 16;
/// A copy stays this long for the next job.
const RETENTION: Duration = Duration::from_secs(10);
const EXTENSION: &str = "system";

#[derive(PartialEq, Eq)]
enum Entry {
    Directory,
    Link(PathBuf),
    /// The inode and the change time tell whether a copy is current.
    Copied(u64, i64, i64),
    MountedFile,
    MountedTree,
    HiddenFile,
    HiddenDirectory,
    /// A large tree that the worker's user can change.
    Omitted,
}

/// Parents come before their children.
type Listing = Vec<(PathBuf, Entry)>;

/// A copy in the sandboxes' directory. Dropping it removes the copy.
pub struct SystemCopy {
    directory: PathBuf,
    listing: Listing,
}

impl SystemCopy {
    /// A copy of the directories as they are now, without `secrets`.
    pub async fn current(secrets: Vec<PathBuf>) -> io::Result<Arc<Self>> {
        static LATEST: Mutex<Weak<SystemCopy>> = Mutex::new(Weak::new());
        let refresh = move || {
            let listing = Lister::run(&secrets);
            let mut latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(copy) = latest.upgrade().filter(|copy| copy.listing == listing) {
                return Ok(copy);
            }
            let copy = Arc::new(Self::write(listing)?);
            *latest = Arc::downgrade(&copy);
            io::Result::Ok(copy)
        };
        let copy = tokio::task::spawn_blocking(refresh).await??;
        let retained = Arc::clone(&copy);
        tokio::spawn(async move {
            tokio::time::sleep(RETENTION).await;
            drop(retained);
        });
        Ok(copy)
    }

    pub fn view(&self) -> SystemView {
        let paths = |is_wanted: fn(&Entry) -> bool| {
            let wanted = self.listing.iter().filter(|(_, entry)| is_wanted(entry));
            wanted.map(|(path, _)| path.clone()).collect()
        };
        SystemView {
            copy: self.directory.clone(),
            mounted: paths(|entry| matches!(entry, Entry::MountedFile | Entry::MountedTree)),
        }
    }

    fn write(listing: Listing) -> io::Result<Self> {
        let is_copy = |path: &PathBuf| path.extension().is_some_and(|end| end == EXTENSION);
        for path in socket::abandoned_paths().filter(is_copy) {
            let _ = fs::remove_dir_all(path);
        }
        let copy = Self {
            directory: socket::new_path()?.with_extension(EXTENSION),
            listing,
        };
        fs::create_dir(&copy.directory)?;
        for (path, entry) in &copy.listing {
            let target = copy.directory.join(path.strip_prefix("/").unwrap_or(path));
            entry.write(path, &target).map_err(|error| {
                io::Error::other(format!("cannot write {}: {error}", target.display()))
            })?;
        }
        Ok(copy)
    }
}

impl Drop for SystemCopy {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

impl Entry {
    fn cost(&self) -> usize {
        match self {
            Self::MountedFile | Self::MountedTree => MOUNT_COST,
            _ => 1,
        }
    }

    fn write(&self, source: &Path, target: &Path) -> io::Result<()> {
        match self {
            Self::Link(destination) => symlink(destination, target),
            Self::Copied(..) => copy_file(source, target),
            Self::MountedFile | Self::HiddenFile => create_closed(target).map(drop),
            Self::Directory | Self::MountedTree | Self::HiddenDirectory | Self::Omitted => {
                if *self == Self::Omitted {
                    tracing::info!(
                        "a sandbox needs --allow-read for {}, which the worker's user can change",
                        source.display()
                    );
                }
                fs::create_dir(target)?;
                fs::set_permissions(target, Permissions::from_mode(0o755))
            }
        }
    }
}

fn create_closed(path: &Path) -> io::Result<File> {
    let file = File::create_new(path)?;
    file.set_permissions(Permissions::from_mode(0o000))?;
    Ok(file)
}

fn copy_file(source: &Path, target: &Path) -> io::Result<()> {
    let mut copy = create_closed(target)?;
    // The file may have changed since it was listed.
    let Some(original) = open_public(source, OFlags::RDONLY | OFlags::NONBLOCK) else {
        return Ok(());
    };
    let metadata = original.metadata()?;
    if metadata.is_file() {
        io::copy(&mut original.take(metadata.len()), &mut copy)?;
        copy.set_modified(metadata.modified()?)?;
        copy.set_permissions(Permissions::from_mode(metadata.mode() & 0o755 | 0o400))?;
    }
    Ok(())
}

struct Lister<'a> {
    secrets: &'a [PathBuf],
    listing: Listing,
    cost: usize,
}

impl<'a> Lister<'a> {
    fn run(secrets: &'a [PathBuf]) -> Listing {
        let mut lister = Self {
            secrets,
            listing: Vec::new(),
            cost: 0,
        };
        for name in SYSTEM {
            lister.add(Path::new("/").join(name), None);
        }
        lister.listing
    }

    fn push(&mut self, path: PathBuf, entry: Entry) {
        self.cost += entry.cost();
        self.listing.push((path, entry));
    }

    /// Inside a tree, it stops once the cost exceeds `cost_max`.
    fn add(&mut self, path: PathBuf, cost_max: Option<usize>) {
        let Ok(metadata) = path.symlink_metadata() else {
            return;
        };
        let entry = self.classify(&path, &metadata);
        if entry != Entry::Directory {
            self.push(path, entry);
        } else if cost_max.is_none() && starts_tree(&path) {
            self.add_tree(path, &metadata);
        } else {
            self.add_directory(&path, cost_max);
        }
    }

    fn add_directory(&mut self, path: &Path, cost_max: Option<usize>) {
        self.push(path.into(), Entry::Directory);
        for child in fs::read_dir(path).into_iter().flatten().flatten() {
            if cost_max.is_some_and(|most| self.cost > most) {
                return;
            }
            self.add(child.path(), cost_max);
        }
    }

    fn add_tree(&mut self, path: PathBuf, metadata: &Metadata) {
        let start = self.listing.len();
        let cost_max = self.cost + TREE_COST_MAX;
        self.add_directory(&path, Some(cost_max));
        if self.cost <= cost_max {
            return;
        }
        self.listing.truncate(start);
        let is_changeable = metadata.uid() == rustix::process::geteuid().as_raw()
            || rustix::fs::access(&path, Access::WRITE_OK).is_ok();
        let entry = if is_changeable {
            Entry::Omitted
        } else {
            Entry::MountedTree
        };
        self.push(path, entry);
    }

    fn classify(&self, path: &Path, metadata: &Metadata) -> Entry {
        let allows = |bits: u32| {
            metadata.mode() & bits == bits && !self.secrets.iter().any(|secret| secret == path)
        };
        if metadata.is_symlink() {
            fs::read_link(path).map_or(Entry::HiddenFile, Entry::Link)
        } else if metadata.is_dir() {
            if !allows(0o005) {
                Entry::HiddenDirectory
            } else if DISTRIBUTION.iter().any(|name| path.as_os_str() == *name) {
                Entry::MountedTree
            } else {
                Entry::Directory
            }
        } else if !metadata.is_file() || !allows(0o004) {
            Entry::HiddenFile
        } else if metadata.len() > COPIED_BYTES_MAX || is_program(path, metadata) {
            Entry::MountedFile
        } else {
            Entry::Copied(metadata.ino(), metadata.ctime(), metadata.ctime_nsec())
        }
    }
}

/// True for a directory such as `/usr/local/go` or `/opt/conda/lib`, which is copied only if it is
/// small. Settings are always copied.
fn starts_tree(path: &Path) -> bool {
    path.components().count() == 4 && !path.iter().any(|name| name == "etc")
}

/// The copy's file system may forbid execution. The many scripts in `/etc` are not worth a mount.
fn is_program(path: &Path, metadata: &Metadata) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_library = name.ends_with(".so") || name.contains(".so.");
    (is_library || metadata.mode() & 0o001 != 0) && !path.starts_with("/etc")
}

//! Attaches detached mounts below a sandbox's new root.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, CWD, FileType, Mode, OFlags};
use rustix::mount::{self, MountFlags, MoveMountFlags, OpenTreeFlags};

pub const PLAIN: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);
const READ_ONLY: MountFlags = PLAIN.union(MountFlags::BIND).union(MountFlags::RDONLY);

/// A detached copy of a mount.
pub struct Tree {
    pub mount: OwnedFd,
    pub target: PathBuf,
    pub is_writable: bool,
    /// The paths below `target` that the task must not see.
    pub secrets: Vec<PathBuf>,
    /// Permissions protect the system's directories, so only a readable secret counts there.
    pub is_system: bool,
    /// It is a directory of the task's files. A look at it would cost a request to the database.
    pub is_files: bool,
}

/// Copies the mounts at `path` below `directory`, without following a link at its end.
pub fn detach(directory: impl AsFd, path: &Path) -> io::Result<OwnedFd> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_RECURSIVE
        | OpenTreeFlags::AT_EMPTY_PATH
        | OpenTreeFlags::AT_SYMLINK_NOFOLLOW;
    Ok(mount::open_tree(directory, path, flags)?)
}

/// Builds the tree of mounts.
#[derive(Default)]
pub struct Mounts {
    /// The roots of the file systems that cover a directory. They are writable until the end.
    covers: Vec<OwnedFd>,
}

impl Mounts {
    pub fn attach(&mut self, tree: &Tree) -> io::Result<()> {
        let is_directory = tree.is_files
            || FileType::from_raw_mode(rustix::fs::fstat(&tree.mount)?.st_mode).is_dir();
        self.place(&tree.mount, &tree.target, is_directory)?;
        let is_readable = |path: &PathBuf| rustix::fs::access(path, Access::READ_OK).is_ok();
        if !tree.secrets.is_empty() && (!tree.is_system || tree.secrets.iter().any(is_readable)) {
            self.leave_out(&tree.target, &tree.secrets)?;
        }
        Ok(())
    }

    pub fn link(&mut self, path: &Path, destination: &Path) -> io::Result<()> {
        self.create(path, || symlink(destination, path))
    }

    /// Makes the root and all covers read-only.
    pub fn finish(self) -> io::Result<()> {
        for cover in &self.covers {
            mount::mount_remount(path_of(cover), READ_ONLY, "")?;
        }
        Ok(mount::mount_remount("/", READ_ONLY, "")?)
    }

    fn place(&mut self, mount: &OwnedFd, target: &Path, is_directory: bool) -> io::Result<()> {
        self.create(target, || {
            if is_directory {
                return fs::create_dir(target);
            }
            let kind = FileType::RegularFile;
            Ok(rustix::fs::mknodat(CWD, target, kind, Mode::empty(), 0)?)
        })?;
        let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH;
        Ok(mount::move_mount(mount, "", CWD, target, flags)?)
    }

    /// Runs `make`, which creates `path`, and creates the directories above only if they are missing.
    fn create(&mut self, path: &Path, make: impl Fn() -> io::Result<()>) -> io::Result<()> {
        let (Err(error), Some(parent)) = (make(), path.parent()) else {
            return Ok(());
        };
        let is_empty = || fs::read_dir(parent).is_ok_and(|mut entries| entries.next().is_none());
        match error.kind() {
            ErrorKind::AlreadyExists => Ok(()),
            ErrorKind::NotFound => {
                self.create_directory(parent)?;
                make()
            }
            // In the copy of the system, an empty directory stands for a private one.
            ErrorKind::ReadOnlyFilesystem if is_empty() => self.cover(parent).and_then(|()| make()),
            _ => Err(error),
        }
    }

    fn create_directory(&mut self, path: &Path) -> io::Result<()> {
        self.create(path, || fs::create_dir(path))
    }

    /// Hides `directory` below an empty one.
    pub fn cover(&mut self, directory: &Path) -> io::Result<()> {
        mount::mount("cover", directory, "tmpfs", PLAIN, c"mode=755")?;
        self.covers.push(open_directory(directory)?);
        Ok(())
    }

    /// Replaces `directory` by a list of its present entries, without the secrets. A mount on top of
    /// a secret would not do: Linux removes it when a process outside replaces the file.
    fn leave_out(&mut self, directory: &Path, secrets: &[PathBuf]) -> io::Result<()> {
        let original = open_directory(directory)?;
        let entries = Vec::from_iter(fs::read_dir(directory).into_iter().flatten().flatten());
        self.cover(directory)?;
        for entry in entries {
            let path = entry.path();
            let name = PathBuf::from(entry.file_name());
            // An entry that is gone by now is left out too.
            if secrets.contains(&path) {
                continue;
            } else if let Ok(destination) = fs::read_link(path_of(&original).join(&name)) {
                symlink(destination, &path)?;
            } else if let Ok(mount) = detach(&original, &name) {
                let is_directory = entry.file_type()?.is_dir();
                self.place(&mount, &path, is_directory)?;
                if is_directory && secrets.iter().any(|secret| secret.starts_with(&path)) {
                    self.leave_out(&path, secrets)?;
                }
            }
        }
        Ok(())
    }
}

/// Makes the directories in `scratch` read-only that only hold a granted path. They have the names of
/// the machine's directories, so a write there must not seem to succeed.
///
/// It copies the mounts below them as they are, so call it after [`Mounts::finish`].
pub fn seal_placeholders(scratch: &Path) -> io::Result<()> {
    let device = scratch.metadata()?.dev();
    let is_placeholder = |found: fs::Metadata| found.is_dir() && found.dev() == device;
    for entry in fs::read_dir(scratch)? {
        let path = entry?.path();
        if path.symlink_metadata().is_ok_and(is_placeholder) {
            mount::mount_bind_recursive(&path, &path)?;
            mount::mount_remount(&path, READ_ONLY, "")?;
        }
    }
    Ok(())
}

fn open_directory(path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?)
}

pub fn path_of(file: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

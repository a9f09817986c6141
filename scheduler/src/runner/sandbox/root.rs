//! The root directory of a sandbox.
//!
//! Process 1 first takes a detached copy of each mount that the task may see. It then moves to an
//! empty root, and attaches the copies there. No path that it resolves then can lead outside.

use std::ffi::{CStr, CString, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode};
use rustix::mount::{
    self, MountAttrFlags, MountFlags, MountPropagationFlags, MoveMountFlags, OpenTreeFlags,
    UnmountFlags,
};
use rustix::process::{chdir, chroot, pivot_root, umask};

use super::{FILES, PROGRAMS, RUNTIME, SOCKET_NAME, Sandbox, sys};
use crate::runner::protocol::context;

const SYSTEM: [&str; 9] = [
    "bin", "etc", "lib", "lib32", "lib64", "nix", "opt", "sbin", "usr",
];
/// Another root directory does not supply these.
const OWN: [&str; 5] = ["dev", "proc", "run", "sys", "tmp"];
const DEVICES: [&str; 5] = [
    "/dev/full",
    "/dev/null",
    "/dev/random",
    "/dev/urandom",
    "/dev/zero",
];
const LINKS: [(&str, &str); 6] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "fd/0"),
    ("/dev/stdout", "fd/1"),
    ("/dev/stderr", "fd/2"),
    ("/dev/shm", "/tmp"),
    ("/var/tmp", "/tmp"),
];
/// The size of `/tmp` is the task's memory, up to this.
const TMP_BYTES_MAX: u64 = 1 << 30;
const TMP_BYTES_PER_FILE: u64 = 4096;
const PLAIN: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);

/// A detached copy of a mount.
struct Tree {
    mount: OwnedFd,
    /// Where it comes from, if it may contain secrets.
    source: Option<PathBuf>,
    target: PathBuf,
    is_writable: bool,
}

pub struct Root<'a> {
    sandbox: &'a Sandbox,
    trees: Vec<Tree>,
    /// Each with its destination.
    links: Vec<(PathBuf, PathBuf)>,
}

fn path_of(file: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

impl<'a> Root<'a> {
    pub fn begin(sandbox: &'a Sandbox) -> io::Result<Self> {
        mount::mount_change(
            "/",
            MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
        )?;
        Ok(Self {
            sandbox,
            trees: Vec::new(),
            links: Vec::new(),
        })
    }

    /// Copies `path` below `directory`, without following a link at its end.
    fn add(
        &mut self,
        (directory, path): (impl AsFd, &Path),
        target: PathBuf,
        is_writable: bool,
    ) -> io::Result<&mut Tree> {
        let flags = OpenTreeFlags::OPEN_TREE_CLONE
            | OpenTreeFlags::OPEN_TREE_CLOEXEC
            | OpenTreeFlags::AT_RECURSIVE
            | OpenTreeFlags::AT_EMPTY_PATH
            | OpenTreeFlags::AT_SYMLINK_NOFOLLOW;
        let mut attributes = MountAttrFlags::MOUNT_ATTR_NOSUID;
        attributes.set(MountAttrFlags::MOUNT_ATTR_RDONLY, !is_writable);
        let copy = || {
            let mount = mount::open_tree(directory, path, flags)?;
            sys::set_mount_attributes(mount.as_fd(), attributes).map(|()| mount)
        };
        let mount = copy().map_err(context(format!("cannot mount {}", target.display())))?;
        let at = self.trees.len();
        self.trees.push(Tree {
            mount,
            source: None,
            target,
            is_writable,
        });
        Ok(&mut self.trees[at])
    }

    /// Adds what every task gets. Some of it is in directories that only the worker may enter.
    pub fn add_provided(&mut self) -> io::Result<()> {
        let sandbox = self.sandbox;
        for device in DEVICES.map(Path::new) {
            self.add((CWD, device), device.into(), true)?;
        }
        self.add(
            (CWD, &sandbox.socket),
            Path::new(RUNTIME).join(SOCKET_NAME),
            false,
        )?;
        if let Some(files) = &sandbox.files {
            self.add((CWD, files), FILES.into(), true)?;
        }
        if let Some(program) = sandbox.program.as_ref().filter(|path| path.exists()) {
            self.add((CWD, program), Path::new(PROGRAMS).join("dbos"), false)?;
        }
        let aliases = sandbox.aliases.iter();
        self.links
            .extend(aliases.map(|name| (Path::new(PROGRAMS).join(name), "dbos".into())));
        // It is often a link into /run.
        let resolver = sandbox
            .grants
            .allow_network
            .then(|| fs::canonicalize("/etc/resolv.conf"));
        if let Some(resolver) = resolver
            .and_then(Result::ok)
            .filter(|path| path.starts_with("/run"))
        {
            self.add((CWD, &resolver), resolver.clone(), false)?;
        }
        Ok(())
    }

    /// Adds the system's directories and the granted paths.
    pub fn add_granted(&mut self) -> io::Result<()> {
        let (sandbox, grants) = (self.sandbox, &self.sandbox.grants);
        if let Some(rootfs) = &grants.rootfs {
            let (directory, path) = sandbox.open_grant(rootfs, false)?;
            let entries = fs::read_dir(path_of(&directory))
                .map_err(context(rootfs))?
                .flatten();
            // An empty directory would only be in the way of a granted path.
            let is_empty = |entry: &fs::DirEntry| {
                !entry.path().is_symlink()
                    && fs::read_dir(entry.path()).is_ok_and(|mut all| all.next().is_none())
            };
            let names = entries
                .filter(|entry| !is_empty(entry))
                .map(|entry| entry.file_name());
            self.add_system(
                &directory,
                &path,
                names.filter(|name| !OWN.iter().any(|own| name == own)),
            )?;
        } else {
            self.add_system(
                &File::open("/")?.into(),
                Path::new("/"),
                SYSTEM.into_iter().map(Into::into),
            )?;
        }
        for (paths, writes) in [(&grants.allow_read, false), (&grants.allow_write, true)] {
            for given in paths {
                let (file, path) = sandbox.open_grant(given, writes)?;
                self.add((&file, Path::new("")), path.clone(), writes)?
                    .source = Some(path.clone());
                self.links.push((given.into(), path));
            }
        }
        Ok(())
    }

    fn add_system(
        &mut self,
        directory: &OwnedFd,
        path: &Path,
        names: impl Iterator<Item = OsString>,
    ) -> io::Result<()> {
        for name in names.map(PathBuf::from) {
            let (source, target) = (path.join(&name), Path::new("/").join(&name));
            match fs::read_link(path_of(directory).join(&name)) {
                Ok(destination) => self.links.push((target, destination)),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(_) if self.sandbox.secrets.contains(&source) => {}
                Err(_) => self.add((directory, &name), target, false)?.source = Some(source),
            }
        }
        Ok(())
    }

    /// Makes it this process's root. Returns the paths that the task may write.
    pub fn enter(mut self, memory: u64) -> io::Result<Vec<PathBuf>> {
        let own_umask = umask(Mode::from_bits_truncate(0o022));
        switch_root(memory.clamp(1 << 20, TMP_BYTES_MAX))?;
        // Parents come before their children.
        self.trees.sort_by(|a, b| a.target.cmp(&b.target));
        for tree in &self.trees {
            tree.attach()
                .map_err(context(format!("cannot mount {}", tree.target.display())))?;
        }
        for tree in &self.trees {
            self.sandbox
                .secrets
                .iter()
                .try_for_each(|secret| tree.hide(secret))?;
        }
        self.links
            .extend(LINKS.map(|(path, destination)| (path.into(), destination.into())));
        for (path, destination) in &self.links {
            // A mount at the same place wins.
            let _ = create(path, || symlink(destination, path));
        }
        mount::mount_remount("/", PLAIN | MountFlags::BIND | MountFlags::RDONLY, "")?;
        umask(own_umask);
        let writable = self.trees.into_iter().filter(|tree| tree.is_writable);
        Ok(writable
            .map(|tree| tree.target)
            .chain(["/tmp".into()])
            .collect())
    }
}

/// Runs `make`, which creates `path`, and creates the directories above only if they are missing.
fn create(path: &Path, make: impl Fn() -> io::Result<()>) -> io::Result<()> {
    match (make(), path.parent()) {
        (Err(error), Some(parent)) if error.kind() == ErrorKind::NotFound => {
            fs::create_dir_all(parent).and_then(|()| make())
        }
        (Err(error), _) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        (made, _) => made,
    }
}

/// Moves to a root that has only `/proc` and `/tmp`.
fn switch_root(tmp_bytes: u64) -> io::Result<()> {
    mount::mount("sandbox", "/tmp", "tmpfs", PLAIN, c"mode=755,size=1m")?;
    chdir("/tmp")?;
    ["proc", "tmp"].into_iter().try_for_each(fs::create_dir)?;
    let proc = mount::mount(
        "proc",
        "proc",
        "proc",
        PLAIN | MountFlags::NOEXEC | MountFlags::RDONLY,
        None::<&CStr>,
    );
    proc.map_err(|error| {
        context("Linux refuses a new /proc, as in a container that masks its own")(error.into())
    })?;
    let options = format!(
        "mode=1777,size={tmp_bytes},nr_inodes={}",
        tmp_bytes / TMP_BYTES_PER_FILE
    );
    mount::mount("tmp", "tmp", "tmpfs", PLAIN, &*CString::new(options)?)?;
    if pivot_root(".", ".").is_ok() {
        mount::unmount(".", UnmountFlags::DETACH)?;
    } else {
        // An initramfs cannot be unmounted, only covered.
        mount::mount_move(".", "/")?;
        chroot(".")?;
    }
    Ok(chdir("/")?)
}

impl Tree {
    fn attach(&self) -> io::Result<()> {
        // A look at the files' mount would cost a request to the database.
        let is_directory = self.target == Path::new(FILES)
            || FileType::from_raw_mode(rustix::fs::fstat(&self.mount)?.st_mode).is_dir();
        if is_directory {
            fs::create_dir_all(&self.target)?;
        } else {
            let (kind, mode) = (FileType::RegularFile, Mode::empty());
            create(&self.target, || {
                Ok(rustix::fs::mknodat(CWD, &self.target, kind, mode, 0)?)
            })?;
        }
        Ok(mount::move_mount(
            &self.mount,
            "",
            CWD,
            &self.target,
            MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH,
        )?)
    }

    /// Covers `secret` if it is in this tree.
    fn hide(&self, secret: &Path) -> io::Result<()> {
        let Some(rest) = self
            .source
            .as_ref()
            .and_then(|source| secret.strip_prefix(source).ok())
        else {
            return Ok(());
        };
        let path = path_of(&self.mount).join(rest);
        match path.metadata() {
            Ok(found) if found.is_dir() => mount::mount(
                "hidden",
                path,
                "tmpfs",
                PLAIN | MountFlags::RDONLY,
                c"mode=0",
            )?,
            Ok(_) => mount::mount_bind("/dev/null", path)?,
            // The task cannot reach what this process cannot.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::PermissionDenied
                ) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

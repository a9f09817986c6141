//! The root directory of a sandbox.
//!
//! Process 1 first takes a detached copy of each mount that the task may see. It then moves to an
//! empty root, and attaches the copies there. No path that it resolves then can lead outside.

use std::ffi::{CStr, CString, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use dbos_operation::program::{SERVER, server_of};
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};
use rustix::mount::{self, MountAttrFlags, MountFlags, MountPropagationFlags, UnmountFlags};
use rustix::process::{Resource, Rlimit, chdir, chroot, getrlimit, pivot_root, setrlimit, umask};

use super::file_mounts::FileMounts;
use super::grants::{Granted, open_public};
use super::mounts::{self, Mounts, PLAIN, Tree, path_of};
use super::restrict::Writable;
use super::{
    FILES, NO_DIRECTORY, PROGRAMS, RUNTIME, SOCKET_NAME, SYSTEM, Sandbox, SystemView, missing, sys,
};
use crate::runner::protocol::context;

/// The parts of `/sys` that describe the hardware. The others show cgroups, mounts and traces.
const HARDWARE: [&str; 6] = [
    "/sys/block",
    "/sys/bus",
    "/sys/class",
    "/sys/dev",
    "/sys/devices",
    "/sys/kernel/mm",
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
const HOSTS: &str = "/etc/hosts";
const TERMINALS: &str = "/dev/pts";
/// The size of `/tmp` is the task's memory, up to this.
const TMP_BYTES_MAX: u64 = 1 << 30;
const TMP_BYTES_PER_FILE: u64 = 4096;

pub struct Root<'a> {
    sandbox: &'a Sandbox,
    trees: Vec<Tree>,
    /// Each with its destination.
    links: Vec<(PathBuf, PathBuf)>,
    /// The task's limit. Each tree takes a descriptor until it is attached.
    open_files: Rlimit,
}

impl<'a> Root<'a> {
    pub fn begin(sandbox: &'a Sandbox) -> io::Result<Self> {
        mount::mount_change(
            "/",
            MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
        )?;
        let open_files = getrlimit(Resource::Nofile);
        let current = open_files.maximum;
        setrlimit(
            Resource::Nofile,
            Rlimit {
                current,
                ..open_files
            },
        )?;
        Ok(Self {
            open_files,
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
        let mut attributes = MountAttrFlags::MOUNT_ATTR_NOSUID;
        attributes.set(MountAttrFlags::MOUNT_ATTR_RDONLY, !is_writable);
        let copy = || {
            let mount = mounts::detach(directory, path)?;
            sys::set_mount_attributes(mount.as_fd(), attributes).map(|()| mount)
        };
        let mount = copy().map_err(context(format!("cannot mount {}", target.display())))?;
        let at = self.trees.len();
        self.trees.push(Tree {
            mount,
            secrets: Vec::new(),
            is_system: false,
            is_files: false,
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
        if sandbox.has_terminals {
            self.add((CWD, Path::new("/dev/tty")), "/dev/tty".into(), true)?;
            self.links.push(("/dev/ptmx".into(), "pts/ptmx".into()));
        }
        for path in HARDWARE
            .map(Path::new)
            .into_iter()
            .filter(|path| path.exists())
        {
            self.add((CWD, path), path.into(), false)?;
        }
        self.add(
            (CWD, &sandbox.socket),
            Path::new(RUNTIME).join(SOCKET_NAME),
            false,
        )?;
        if let Some(files) = &sandbox.files {
            self.add((CWD, files), FILES.into(), true)?.is_files = true;
        }
        if let Some(program) = sandbox.program.as_ref().filter(|path| path.exists()) {
            self.add((CWD, program), Path::new(PROGRAMS).join("dbos"), false)?;
            if let Some(server) = server_of(program) {
                self.add((CWD, &server), Path::new(PROGRAMS).join(SERVER), false)?;
            }
            if let Some(libraries) = prebuilt_libraries() {
                self.add((CWD, &libraries), libraries.clone(), false)?;
            }
        }
        let aliases = sandbox.aliases.iter();
        self.links
            .extend(aliases.map(|name| (Path::new(PROGRAMS).join(name), "dbos".into())));
        // It is often a link into /run.
        let resolver = sandbox
            .shares_network()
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
        let sandbox = self.sandbox;
        let grants = sandbox.open_grants()?;
        if let Some(rootfs) = &sandbox.grants.rootfs {
            self.add_rootfs(rootfs)?;
        } else if let Some(view) = &sandbox.system {
            self.add_view(view, &grants)?;
        } else {
            let root = File::open("/")?.into();
            self.add_system(&root, Path::new("/"), SYSTEM.map(Into::into).into())?;
        }
        for Granted {
            given,
            path,
            file,
            is_writable,
        } in grants
        {
            self.add((&file, Path::new("")), path.clone(), is_writable)?
                .secrets = secrets_in(sandbox, &path, &path);
            self.links.push((given, path));
        }
        Ok(())
    }

    fn add_rootfs(&mut self, rootfs: &str) -> io::Result<()> {
        let Granted { file, path, .. } = self.sandbox.open_grant(rootfs, false)?;
        let entries = fs::read_dir(path_of(&file))
            .map_err(context(rootfs))?
            .flatten();
        // An empty directory would only be in the way of a granted path.
        let is_empty = |entry: &fs::DirEntry| {
            !entry.path().is_symlink()
                && fs::read_dir(entry.path()).is_ok_and(|mut all| all.next().is_none())
        };
        let names = entries
            .filter(|entry| !is_empty(entry))
            .map(|entry| entry.file_name())
            .filter(|name| !OWN.iter().any(|provided| name == provided));
        self.add_system(&file, &path, names.collect())
    }

    fn add_view(&mut self, view: &SystemView, grants: &[Granted]) -> io::Result<()> {
        let sandbox = self.sandbox;
        let copy = File::open(&view.copy)?.into();
        self.add_system(&copy, &view.copy, SYSTEM.map(Into::into).into())?;
        let is_granted = |path: &Path| grants.iter().any(|grant| path.starts_with(&grant.path));
        for path in view.mounted.iter().filter(|path| !is_granted(path)) {
            // The file may have changed since it was listed.
            if let Some(file) = open_public(path, OFlags::PATH) {
                let tree = self.add((&file, Path::new("")), path.clone(), false)?;
                tree.secrets = secrets_in(sandbox, path, path);
                tree.is_system = true;
            }
        }
        Ok(())
    }

    /// Adds these entries of `directory`, which is at `path`, to the root.
    fn add_system(
        &mut self,
        directory: &OwnedFd,
        path: &Path,
        names: Vec<OsString>,
    ) -> io::Result<()> {
        let sandbox = self.sandbox;
        for name in names.into_iter().map(PathBuf::from) {
            let source = path.join(&name);
            let target = Path::new("/").join(&name);
            match fs::read_link(path_of(directory).join(&name)) {
                Ok(destination) => self.links.push((target, destination)),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(_) if sandbox.secrets.contains(&source) => {}
                Err(_) => {
                    let tree = self.add((directory, &name), target, false)?;
                    tree.secrets = secrets_in(sandbox, &source, &tree.target);
                    tree.is_system = source == tree.target;
                }
            }
        }
        Ok(())
    }

    /// Makes it this process's root.
    pub fn enter(mut self, memory: u64, has_environments: bool) -> io::Result<Writable> {
        let own_umask = umask(Mode::from_bits_truncate(0o022));
        switch_root(memory.clamp(1 << 20, TMP_BYTES_MAX))?;
        // Parents come before their children.
        self.trees.sort_by(|a, b| a.target.cmp(&b.target));
        let mut mounts = Mounts::default();
        for tree in &self.trees {
            let failed = context(format!("cannot mount {}", tree.target.display()));
            mounts.attach(tree).map_err(failed)?;
        }
        if self.sandbox.is_kept_apart() {
            self.hide_trunk(&mut mounts)?;
        }
        self.add_same_paths(&mut mounts)?;
        add_host_names(&self.sandbox.host_lines())?;
        let terminals = self
            .sandbox
            .has_terminals
            .then(mount_terminals)
            .transpose()?;
        if let Some((path, text)) = &self.sandbox.authorities {
            let copy = Path::new(RUNTIME).join("ca.crt");
            fs::write(&copy, text)?;
            self.links.push((path.clone(), copy));
        }
        fs::create_dir(NO_DIRECTORY)?;
        if has_environments {
            missing::create_failing_python()?;
        }
        self.links
            .extend(LINKS.map(|(path, destination)| (path.into(), destination.into())));
        for (path, destination) in &self.links {
            // A mount at the same place wins.
            let _ = mounts.link(path, destination);
        }
        mounts.finish()?;
        if !self.sandbox.works_in_scratch {
            mounts::seal_placeholders("/tmp".as_ref())?;
        }
        setrlimit(Resource::Nofile, self.open_files)?;
        umask(own_umask);
        let writable = self.trees.into_iter().filter(|tree| tree.is_writable);
        let (files, others): (Vec<_>, Vec<_>) = writable.partition(|tree| tree.is_files);
        let paths = others.into_iter().map(|tree| tree.target);
        let files = files.into_iter().map(|tree| tree.mount);
        Ok(Writable {
            paths: paths.chain(["/tmp".into()]).collect(),
            mounts: files.chain(terminals).collect(),
        })
    }

    /// Covers the mounts of the cluster's files that have come in below other directories.
    fn hide_trunk(&self, mounts: &mut Mounts) -> io::Result<()> {
        let secrets = Vec::from_iter(self.trees.iter().flat_map(|tree| &tree.secrets));
        let mut covered: Vec<&Path> = vec![FILES.as_ref()];
        let all = FileMounts::list()?;
        let mut points = Vec::from_iter(all.points_of(&self.sandbox.cluster));
        points.sort();
        for point in points {
            if covered.iter().any(|above| point.starts_with(above))
                || secrets.iter().any(|secret| point.starts_with(secret))
            {
                continue;
            }
            match mounts.cover(point) {
                // The task cannot get there either.
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
                hidden => hidden.map_err(context(format!("cannot hide {}", point.display())))?,
            }
            covered.push(point);
        }
        Ok(())
    }

    /// Shows the task's files where its submitter has them. A path stays out if the files lack its
    /// directory, or if it would be new in a directory of the system. With `--only`, these mounts
    /// replace that of all files, and each named directory must exist.
    fn add_same_paths(&mut self, mounts: &mut Mounts) -> io::Result<()> {
        let (sandbox, first) = (self.sandbox, self.trees.len());
        for same in &sandbox.same_paths {
            let added = open_in_files(&same.directory).and_then(|directory| {
                let place = (&directory, Path::new(""));
                self.add(place, same.point.clone(), !same.is_read_only)
            });
            match added {
                Ok(tree) => tree.is_files = true,
                Err(error) if same.point.starts_with(FILES) => {
                    let name = same.directory.display();
                    return Err(context(format!(
                        "--only: cannot open /{name} in the job's files"
                    ))(error));
                }
                Err(_) => {}
            }
        }
        let mut added = self.trees.split_off(first);
        if sandbox.grants.is_limited() && sandbox.files.is_some() {
            mount::unmount(FILES, UnmountFlags::DETACH)?;
            self.trees.retain(|tree| !tree.is_files);
        }
        added.retain(|tree| mounts.attach(tree).is_ok());
        self.trees.extend(added);
        Ok(())
    }
}

/// Opens a directory of the task's files. It follows no link, which could lead out of them.
fn open_in_files(directory: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let files = rustix::fs::open(FILES, flags, Mode::empty())?;
    if directory.as_os_str().is_empty() {
        return Ok(files);
    }
    let resolve = ResolveFlags::NO_SYMLINKS | ResolveFlags::BENEATH;
    Ok(rustix::fs::openat2(
        files,
        directory,
        flags,
        Mode::empty(),
        resolve,
    )?)
}

/// Puts `lines` at the start of `/etc/hosts`.
fn add_host_names(lines: &str) -> io::Result<()> {
    // With another root directory, the file may be missing. The proxy still finds the hosts.
    if lines.is_empty() || !Path::new(HOSTS).exists() {
        return Ok(());
    }
    let copy = Path::new(RUNTIME).join("hosts");
    fs::write(&copy, [lines.as_bytes(), &fs::read(HOSTS)?].concat())?;
    Ok(mount::mount_bind(&copy, HOSTS)?)
}

/// Gives the sandbox terminals of its own, and returns their directory.
fn mount_terminals() -> io::Result<OwnedFd> {
    fs::create_dir(TERMINALS)?;
    let flags = MountFlags::NOSUID | MountFlags::NOEXEC;
    mount::mount(
        "devpts",
        TERMINALS,
        "devpts",
        flags,
        c"ptmxmode=666,mode=620,max=64",
    )?;
    Ok(File::open(TERMINALS)?.into())
}

/// The secrets below `source`, by the paths that they have once it is mounted at `target`.
fn secrets_in(sandbox: &Sandbox, source: &Path, target: &Path) -> Vec<PathBuf> {
    let below = sandbox
        .secrets
        .iter()
        .flat_map(|secret| secret.strip_prefix(source));
    below.map(|rest| target.join(rest)).collect()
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

/// The directory in the build's cache from which a quick build of this program loads the libraries
/// that RocksDB needs. Any other directory of libraries may also hold private files.
fn prebuilt_libraries() -> Option<PathBuf> {
    let maps = std::fs::read_to_string("/proc/self/maps").ok()?;
    let is_prebuilt =
        |line: &&str| line.contains("/dbos/rocksdb/") && line.contains("/lib/libsnappy.so");
    let line = maps.lines().find(is_prebuilt)?;
    Some(Path::new(&line[line.find('/')?..]).parent()?.to_owned())
}

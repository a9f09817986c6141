//! What a sandboxed task may reach beyond the system's directories.

use std::fs::File;
use std::io::{self, Error};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};
use serde::{Deserialize, Serialize};

use super::file_mounts::{FileMounts, SamePath};
use super::hosts::AllowedHost;
use super::{FILES, RUNTIME, Sandbox};
use crate::runner::protocol::context;

const RULE_HINT: &str = "an administrator allows it with `dbos job sandbox`";

/// The grants that a job asks for, or the most that a rule allows. The paths are absolute.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct Grants {
    /// Files and directories of the worker that the task may read and execute.
    pub allow_read: Vec<String>,
    /// Those that it may also change.
    pub allow_write: Vec<String>,
    /// The task shares the worker's network. In a branch it gets any host through the worker.
    pub allow_network: bool,
    /// The hosts to which the worker relays the task's connections.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allow_host: Vec<AllowedHost>,
    /// A directory whose contents replace the system's directories.
    pub rootfs: Option<String>,
    /// Unless it is empty, the task has no other of its owner's directories, which are absolute paths, and
    /// no other databases.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<String>,
}

/// A granted path that has passed the checks.
pub(super) struct Granted {
    pub given: PathBuf,
    /// Without symbolic links.
    pub path: PathBuf,
    pub file: OwnedFd,
    pub is_writable: bool,
}

/// True if the sandbox has a directory of its own at `path`, which nothing may cover.
pub(super) fn is_provided(path: &Path) -> bool {
    Path::new(RUNTIME).starts_with(path)
        || path.starts_with(RUNTIME)
        || path.starts_with("/proc")
        || ["/tmp", "/dev"].map(Path::new).contains(&path)
}

/// Opens a path without symbolic links, if any Unix user may read the file.
pub fn open_public(path: &Path, flags: OFlags) -> Option<File> {
    let flags = flags | OFlags::CLOEXEC;
    let opened = rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS);
    let file = File::from(opened.ok()?);
    (file.metadata().ok()?.mode() & 0o004 != 0).then_some(file)
}

impl Grants {
    /// What to ask for on behalf of a job that takes all that `rules` allow.
    pub(crate) fn allowed_by(rules: &[Self], cwd: Option<&Path>) -> Self {
        let paths = rules
            .iter()
            .flat_map(|rule| rule.allow_read.iter().chain(&rule.allow_write));
        // The task's user may be able to reach its directory, but not the allowed one above.
        let cwd = cwd.map(|cwd| cwd.to_string_lossy().into_owned());
        let paths = std::collections::BTreeSet::from_iter(paths.cloned().chain(cwd));
        let hosts = rules.iter().flat_map(|rule| &rule.allow_host);
        let hosts = hosts.filter(|host| rules.iter().all(|rule| rule.covers_host(host)));
        Self {
            allow_host: hosts.cloned().collect(),
            allow_write: paths.into_iter().collect(),
            allow_network: rules.iter().all(|rule| rule.allow_network),
            ..Self::default()
        }
    }

    /// True if these grants reach all ports of `host` that it names.
    pub fn covers_host(&self, host: &AllowedHost) -> bool {
        self.allow_network || self.allow_host.iter().any(|allowed| allowed.covers(host))
    }

    pub(crate) fn covers(&self, path: &Path, writes: bool) -> bool {
        let readable = self
            .allow_read
            .iter()
            .chain(&self.rootfs)
            .filter(|_| !writes);
        readable
            .chain(&self.allow_write)
            .any(|allowed| path.starts_with(allowed))
    }
}

impl Sandbox {
    pub(super) fn check_network(&self) -> io::Result<()> {
        if self.grants.allow_network && self.rules.iter().any(|rule| !rule.allow_network) {
            return Err(Error::other(format!(
                "the network is not allowed; {RULE_HINT}"
            )));
        }
        let is_beyond_rules =
            |host: &&AllowedHost| !self.rules.iter().all(|rule| rule.covers_host(host));
        match self.grants.allow_host.iter().find(is_beyond_rules) {
            Some(host) => Err(Error::other(format!(
                "the host {host} is not allowed; {RULE_HINT}"
            ))),
            None => Ok(()),
        }
    }

    /// Opens the paths of `--allow-read` and `--allow-write`.
    pub(super) fn open_grants(&self) -> io::Result<Vec<Granted>> {
        // A link on the mount may lead to a directory of the machine.
        let leaves_mount =
            |given| std::fs::canonicalize(given).is_ok_and(|path| !self.has_same_path(&path));
        let is_needed = |given: &&String| {
            !self.has_same_path(given.as_ref()) || leaves_mount(given.to_string())
        };
        let writable = self.grants.allow_write.iter().filter(is_needed);
        if self.takes_allowed {
            let open = |given: &String| {
                let for_writing = self.open_grant(given, true);
                for_writing.or_else(|_| self.open_grant(given, false))
            };
            return Ok(writable.flat_map(open).collect());
        }
        let readable = self.grants.allow_read.iter().filter(is_needed);
        readable
            .map(|given| self.open_grant(given, false))
            .chain(writable.map(|given| self.open_grant(given, true)))
            .collect()
    }

    /// The checks apply to what was opened, because another task may replace a link at any moment.
    pub(super) fn open_grant(&self, given: &str, writes: bool) -> io::Result<Granted> {
        let open = || {
            // The worker's user may be unable to open a path on a mount.
            let is_link_on_mount = self.has_same_path(given.as_ref());
            if !is_link_on_mount {
                self.keep_from_trunk(Path::new(given))?;
            }
            let file = rustix::fs::open(given, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
            let path = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
            if let Some(reason) = self.objection(&path, writes) {
                return Err(Error::other(reason));
            }
            self.keep_from_trunk(&path)?;
            Ok(Granted {
                given: if is_link_on_mount {
                    path.clone()
                } else {
                    given.into()
                },
                path,
                file,
                is_writable: writes,
            })
        };
        let verb = if writes { "write" } else { "read" };
        open().map_err(context(format!("cannot let the task {verb} {given}")))
    }

    /// True if the task's own files are at `path`, which then needs no grant.
    pub(super) fn has_same_path(&self, path: &Path) -> bool {
        let is_below = |same: &SamePath| path.starts_with(&same.point);
        path.iter().all(|name| name != "..") && self.same_paths.iter().any(is_below)
    }

    /// Through a mount of the cluster's files, a task would read and write past its branch.
    fn keep_from_trunk(&self, path: &Path) -> io::Result<()> {
        if !self.is_kept_apart() || path.iter().any(|name| name == "..") {
            return Ok(());
        }
        let mounts = FileMounts::list()?;
        let Some(point) = mounts
            .points_of(&self.cluster)
            .find(|point| path.starts_with(point))
        else {
            return Ok(());
        };
        if self.grants.is_limited() {
            return Err(Error::other(
                "it is on a mount of the cluster's files, and outside --only",
            ));
        }
        Err(Error::other(format!(
            "{} is a mount of the cluster's files, which is outside the job's branch; the branch's \
             files are in {FILES}, and wherever the submitter has mounted them",
            point.display()
        )))
    }

    fn objection(&self, path: &Path, writes: bool) -> Option<String> {
        // A task could move a secret out of its hidden place by renaming a directory above it.
        let exposes =
            |secret: &&PathBuf| path.starts_with(secret) || writes && secret.starts_with(path);
        if !self.rules.iter().all(|rule| rule.covers(path, writes)) {
            Some(format!("it is not allowed; {RULE_HINT}"))
        } else if is_provided(path) || writes && path.starts_with("/sys") {
            Some(
                "the sandbox has its own; name a file or a directory elsewhere, or further down"
                    .into(),
            )
        } else {
            let secret = self.secrets.iter().find(exposes)?;
            Some(format!(
                "{} belongs to the cluster or the worker",
                secret.display()
            ))
        }
    }
}

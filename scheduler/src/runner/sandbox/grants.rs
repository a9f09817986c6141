//! What a sandboxed task may reach beyond the system's directories.

use std::io::{self, Error};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};

use super::{RUNTIME, Sandbox};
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
    /// The task shares the worker's network.
    pub allow_network: bool,
    /// A directory whose contents replace the system's directories.
    pub rootfs: Option<String>,
}

impl Grants {
    fn covers(&self, path: &Path, writes: bool) -> bool {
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
        Ok(())
    }

    /// Opens a granted path, and returns it without symbolic links. The checks apply to what was
    /// opened, because another task may replace a link at any moment.
    pub(super) fn open_grant(&self, given: &str, writes: bool) -> io::Result<(OwnedFd, PathBuf)> {
        let open = || {
            let file = rustix::fs::open(given, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
            let path = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
            self.objection(&path, writes)
                .map_or(Ok((file, path)), |reason| Err(Error::other(reason)))
        };
        let verb = if writes { "write" } else { "read" };
        open().map_err(context(format!("cannot let the task {verb} {given}")))
    }

    fn objection(&self, path: &Path, writes: bool) -> Option<String> {
        // A task could move a secret out of its hidden place by renaming a directory above it.
        let exposes =
            |secret: &&PathBuf| path.starts_with(secret) || writes && secret.starts_with(path);
        let is_own =
            Path::new(RUNTIME).starts_with(path) || ["/tmp", "/dev"].map(Path::new).contains(&path);
        if !self.rules.iter().all(|rule| rule.covers(path, writes)) {
            Some(format!("it is not allowed; {RULE_HINT}"))
        } else if is_own || path.starts_with("/proc") || writes && path.starts_with("/sys") {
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

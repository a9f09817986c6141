//! Runs a task that its worker does not trust.
//!
//! The runner leaves the worker's network (`dedicated`), and forks into new user, mount, pid and
//! IPC namespaces. The child is process 1 there. It refuses the task if one of its steps fails:
//!
//! 1. It waits until the runner has mapped its ids and moved it into the task's cgroup.
//! 2. It builds a new root directory (`root`, `mounts`), from the paths that the task may have
//!    (`grants`, `file_mounts`, `only`).
//! 3. It gives up its capabilities, and applies Landlock and a seccomp filter (`restrict`).
//! 4. It checks that the task has its directory (`missing`).
//! 5. It starts the command, and reports its status. It forwards the task's connections to the worker
//!    (`network`). For a service it also forwards the port and runs the health checks (`service`).
//!
//! Linux kills all processes of the namespace when process 1 ends.
//!
//! Left out: a defence against faults of Linux itself, and limits on the disk space of granted
//! directories. The distribution's directories, such as `/usr/lib`, are mounted whole, because
//! hiding single files there would take a walk of the tree for each task.

mod dedicated;
mod file_mounts;
mod grants;
mod hosts;
mod init;
mod missing;
mod mounts;
mod network;
mod only;
mod restrict;
mod root;
mod service;
mod sys;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::jobs::agent::TaskLogin;
pub use file_mounts::{FileMounts, SamePath};
pub use grants::{Grants, open_public};
pub use hosts::AllowedHost;
pub use init::Init;
pub use missing::is_scratch;
pub use network::{Forward, Route};
pub use service::Service;

/// Where a task finds what its worker provides. The last part is `dbos_client::RELAY_DIRECTORY`.
pub const RUNTIME: &str = "/run/dbos-task";
pub const SOCKET_NAME: &str = ".s.PGSQL.5432";
/// The user in a task's own URLs. It stands for the task's owner.
pub const TASK_USER: &str = "task";
pub const FILES: &str = "/run/dbos-task/files";
pub const PROGRAMS: &str = "/run/dbos-task/bin";
/// Empty and read-only. A task that lacks its directory runs here.
const NO_DIRECTORY: &str = "/run/dbos-task/read-only";
/// The system's directories.
pub const SYSTEM: [&str; 9] = [
    "bin", "etc", "lib", "lib32", "lib64", "nix", "opt", "sbin", "usr",
];

/// What any Unix user may read of the system's directories.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SystemView {
    /// A directory with a copy of each of [`SYSTEM`].
    pub copy: PathBuf,
    /// The files and trees that are mounted instead of copied.
    pub mounted: Vec<PathBuf>,
}

/// What the connections at one socket may do.
#[derive(Clone)]
pub struct Terms {
    /// None if the job has no owner. The connections then use the worker's own login.
    pub login: Option<TaskLogin>,
    /// Startup settings that the task cannot change.
    pub options: String,
    /// Only the hosts, the network and the databases count.
    pub grants: Grants,
}

/// What sandboxes need of the program that runs the worker.
pub trait Host: Send + Sync {
    /// Serves the connections that arrive at `listener`, each by its [`Route`], until it is dropped.
    /// `is_used` is set before the first one is served.
    fn relay(
        &self,
        listener: tokio::net::UnixListener,
        terms: Terms,
        is_used: Arc<AtomicBool>,
    ) -> BoxFuture<'static, ()>;
    /// The scheduler's database.
    fn database(&self) -> &str;
    /// The user of the worker's own login.
    fn user(&self) -> &str;
    /// As `Client::fingerprint`.
    fn fingerprint(&self) -> Option<&str>;
    /// The hosts and ports at which clients outside reach the database.
    fn addresses(&self) -> Vec<(String, u16)>;
    /// The path and the text of the certificates with which a client verifies a secure local cluster.
    fn authorities(&self) -> Option<(PathBuf, String)>;
    /// The files and directories with the cluster's data and the worker's credentials.
    fn secrets(&self) -> Vec<PathBuf>;
    /// The program `dbos`.
    fn program(&self) -> Option<&Path>;
}

/// The sandbox of one attempt. All paths are the worker's.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Sandbox {
    pub job_id: i64,
    pub grants: Grants,
    /// Each of these must cover the grants.
    pub rules: Vec<Grants>,
    /// The task gets each path of `grants.allow_write` as far as it can have it: for writing, for
    /// reading or not at all.
    #[serde(default)]
    pub takes_allowed: bool,
    /// The submitter has named the task's directory, so no other will do.
    #[serde(default)]
    pub needs_directory: bool,
    /// If the task lacks its directory, it runs in `/tmp`.
    #[serde(default)]
    pub works_in_scratch: bool,
    /// The task's files and rows are those of a branch.
    #[serde(default)]
    pub is_in_branch: bool,
    /// Without it, the task has another Unix user than the worker, and that user's rights.
    pub system: Option<SystemView>,
    /// The job is an administrator's, so its grants may name all that the worker can reach.
    pub is_trusted: bool,
    /// No grant shows these paths, which have no symbolic links.
    pub secrets: Vec<PathBuf>,
    /// The socket of the database.
    pub socket: PathBuf,
    /// The mount of the owner's files.
    pub files: Option<PathBuf>,
    /// Where the submitter has those files mounted.
    #[serde(default)]
    pub same_paths: Vec<SamePath>,
    /// The cluster's fingerprint.
    #[serde(default)]
    pub cluster: String,
    #[serde(default)]
    pub forwards: Vec<Forward>,
    /// As [`Host::authorities`]. The cluster's URLs name that file, whose directory is hidden.
    #[serde(default)]
    pub authorities: Option<(PathBuf, String)>,
    /// The task may open terminals.
    #[serde(default)]
    pub has_terminals: bool,
    pub program: Option<PathBuf>,
    /// Further names of the program.
    pub aliases: Vec<String>,
    pub service: Option<Service>,
}

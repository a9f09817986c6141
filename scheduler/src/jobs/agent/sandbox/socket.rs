//! The sockets of sandboxes, in a directory that all workers of one Unix user share.
//!
//! Every sandbox hides that one directory, and with it the sockets and mounts of all other tasks.
//! It holds mounts of users' files, so only the copies of `system` are removed recursively.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, Error};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::os::unix::net;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::net::UnixListener;
use tokio::task::JoinHandle;

use crate::jobs::agent::TaskLogin;
use crate::runner::{Grants, Host, Terms};

/// It is in memory, where a socket costs least and no cleaner of old files comes by.
pub fn directory() -> PathBuf {
    format!(
        "/dev/shm/dbos-sandboxes-{}",
        rustix::process::geteuid().as_raw()
    )
    .into()
}

/// A new name in the directory. It starts with the worker's pid.
pub fn new_path() -> io::Result<PathBuf> {
    let directory = directory();
    let created = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory);
    let is_private = |found: fs::Metadata| {
        found.is_dir()
            && found.uid() == rustix::process::geteuid().as_raw()
            && found.mode() & 0o777 == 0o700
    };
    if !created
        .and_then(|()| directory.symlink_metadata())
        .is_ok_and(is_private)
    {
        return Err(Error::other(format!(
            "a sandbox needs {} as the worker's own directory, with mode 0700",
            directory.display()
        )));
    }
    let random = uuid::Uuid::new_v4().as_u64_pair().1;
    Ok(directory.join(format!("{}-{random:x}", std::process::id())))
}

/// The paths of workers that have ended.
pub fn abandoned_paths() -> impl Iterator<Item = PathBuf> {
    let has_ended = |entry: &fs::DirEntry| {
        let name = entry.file_name();
        let pid = name.to_str().and_then(|name| name.split('-').next());
        pid.is_some_and(|pid| !Path::new("/proc").join(pid).exists())
    };
    fs::read_dir(directory())
        .into_iter()
        .flatten()
        .flatten()
        .filter(has_ended)
        .map(|entry| entry.path())
}

/// As whom, and where, the connections of a sandbox log in.
#[derive(Clone)]
pub struct Identity {
    pub host: Arc<dyn Host>,
    /// None for the host's own.
    pub login: Option<TaskLogin>,
    /// The role for which `login` acts.
    pub owner: Option<String>,
    /// As `POOL/ID`.
    pub job: Option<String>,
    pub task_index: Option<i64>,
    pub branch: Option<String>,
}

/// A socket to the database. Dropping it closes all its connections.
pub struct Relay {
    path: PathBuf,
    listener: net::UnixListener,
    /// None unless the task's own programs connect here.
    grants: Option<Grants>,
    /// None while it is paused.
    task: Option<JoinHandle<()>>,
    is_used: Arc<AtomicBool>,
}

impl Relay {
    /// With `grants`, the task's own programs connect here. The connections of its mount and its worker
    /// do not count towards a quota.
    pub fn open(identity: &Identity, path: PathBuf, grants: Option<Grants>) -> io::Result<Self> {
        let listener = net::UnixListener::bind(&path)?;
        listener.set_nonblocking(true)?;
        let mut relay = Self {
            path,
            listener,
            grants,
            task: None,
            is_used: Arc::default(),
        };
        // The task may be another Unix user. The directory keeps all others out.
        fs::set_permissions(&relay.path, Permissions::from_mode(0o666))?;
        relay.serve(identity)?;
        Ok(relay)
    }

    /// Serves the socket of a relay that is new or paused.
    pub fn serve(&mut self, identity: &Identity) -> io::Result<()> {
        let client = if self.grants.is_some() {
            "task"
        } else {
            "mount"
        };
        let mut options = format!("-c dbos.relay={client}");
        for (name, value) in [("login_job", &identity.job), ("branch", &identity.branch)] {
            options.extend(value.iter().map(|value| format!(" -c dbos.{name}={value}")));
        }
        // The tasks of a job may share a mount.
        if let Some(index) = identity.task_index.filter(|_| self.grants.is_some()) {
            options += &format!(" -c {}={index}", dbos_client::attribution::TASK_INDEX);
        }
        let listener = UnixListener::from_std(self.listener.try_clone()?)?;
        let terms = Terms {
            login: identity.login.clone(),
            options,
            grants: self.grants.clone().unwrap_or_default(),
        };
        let is_used = Arc::clone(&self.is_used);
        let serving = identity.host.relay(listener, terms, is_used);
        self.task = Some(tokio::spawn(serving));
        Ok(())
    }

    /// Closes all connections. A client that connects from now on waits for [`Relay::serve`].
    pub async fn pause(&mut self) {
        if let Some(task) = self.task.take() {
            task.abort();
            let _ = task.await;
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// True once a client has connected.
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::SeqCst)
    }

    /// Where the attempt may have the socket of its health checks.
    pub fn check_path(&self) -> PathBuf {
        self.path.with_extension("check")
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.iter().for_each(JoinHandle::abort);
        let _ = fs::remove_file(&self.path);
        let _ = fs::remove_file(self.check_path());
    }
}

//! Who may change a cluster. Both locks are files beside the cluster's folder, which the system
//! releases when a process dies.
//!
//! * The **command lock**, `NAME.lock`, is held for a whole command, because commands write down at
//!   their end what they read at their beginning. Its holder may wait for nodes.
//! * The **nodes lock**, `NAME.nodes.lock`, is held while nodes are started or stopped, or their
//!   files change. Its holder never waits for a node to serve, nor for the command lock.
//!
//! Starting a dead node needs only the nodes lock, so it never waits for a command that is waiting
//! for that node. Commands that only look take neither lock, nor do `kill`, `pause` and `resume`.

use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result, notify};

use crate::environment::home;
use crate::home::ClusterSpec;
use crate::machines::TOKEN_PREFIX;
use crate::{process, startable};

/// From then on a command says for whom it waits.
const TOLD_AFTER: Duration = Duration::from_secs(2);
/// How often a command that waits for the command lock looks for dead nodes.
const NODE_CHECK: Duration = Duration::from_secs(1);
const LOOK: Duration = Duration::from_millis(20);
/// Room for the files that a command writes.
const COMMAND_BYTES: u64 = 1 << 20;
/// Stands for no cluster, but for the choice of a new one's ports.
pub const PORTS: &str = ".ports";

/// Given back when it is dropped.
#[derive(Debug)]
pub struct Lock {
    path: PathBuf,
    _file: File,
}

/// Makes room on a full disk, from the files that the cluster's nodes have set aside for their start.
fn shorten_ballast(name: &str) {
    let Ok(Some(spec)) = ClusterSpec::load(name) else {
        return;
    };
    for node in spec.ids() {
        let ballast = File::options()
            .write(true)
            .open(spec.data_dir(node).join("BALLAST"));
        // Without a ballast, the command's next write reports the full disk.
        let _ = ballast
            .and_then(|file| file.set_len(file.metadata()?.len().saturating_sub(COMMAND_BYTES)));
    }
}

/// A wait for a lock, which soon says for whom it waits.
struct Wait<'a> {
    name: &'a str,
    began: Instant,
    is_told: bool,
}

impl<'a> Wait<'a> {
    fn new(name: &'a str) -> Self {
        Self {
            name,
            began: Instant::now(),
            is_told: false,
        }
    }

    fn try_take(&mut self) -> Result<Option<Lock>> {
        let name = self.name;
        let lock = Lock::try_take(name)?;
        if lock.is_none() && !self.is_told && self.began.elapsed() > TOLD_AFTER {
            let holder = fs::read_to_string(path(name)?).unwrap_or_default();
            notify(format!(
                "waiting for {holder}, which holds the lock on {name}"
            ));
            self.is_told = true;
        }
        Ok(lock)
    }
}

/// Starts the nodes that do not run, unless `dbos down` has stopped the cluster. `tried` keeps a
/// node that fails at each start from being started for ever.
fn start_dead_nodes(name: &str, tried: &mut Vec<u16>) -> Result<()> {
    let Some(_lock) = Lock::try_nodes(name)? else {
        return Ok(());
    };
    let Some(spec) = ClusterSpec::load(name)?.filter(|spec| !process::are_stopped(spec)) else {
        return Ok(());
    };
    let mut dead = spec.ids();
    dead.retain(|node| !tried.contains(node) && process::running(&spec, *node).is_none());
    if dead.is_empty() {
        return Ok(());
    }
    tried.extend(dead);
    for node in startable::nodes(&spec)? {
        process::start(&spec, node)?;
        notify(format!("started node {node}"));
    }
    Ok(())
}

impl Lock {
    /// The command lock. Waits until nobody else has it.
    pub async fn take(name: &str) -> Result<Self> {
        let mut wait = Wait::new(name);
        loop {
            if let Some(lock) = wait.try_take()? {
                return Ok(lock);
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// As [`Lock::take`], for a command that starts all nodes. It starts the dead ones while it
    /// waits, because the holder may be waiting for them.
    pub(crate) async fn take_starting_nodes(name: &str) -> Result<Self> {
        let mut taken = std::pin::pin!(Self::take(name));
        let mut tried = Vec::new();
        loop {
            if let Ok(lock) = tokio::time::timeout(NODE_CHECK, &mut taken).await {
                return lock;
            }
            // The command meets the same obstacle once it has the lock, and fails then.
            let _ = start_dead_nodes(name, &mut tried);
        }
    }

    /// The nodes lock. This blocks the thread until nobody else has it.
    pub(crate) fn nodes(name: &str) -> Result<Self> {
        let name = nodes_name(name);
        let mut wait = Wait::new(&name);
        loop {
            if let Some(lock) = wait.try_take()? {
                return Ok(lock);
            }
            std::thread::sleep(LOOK);
        }
    }

    /// The nodes lock, or `None` if another process holds it.
    pub(crate) fn try_nodes(name: &str) -> Result<Option<Self>> {
        Self::try_take(&nodes_name(name))
    }

    /// The command lock, or `None` if another process holds it.
    pub fn try_take(name: &str) -> Result<Option<Self>> {
        let (home, path) = (home()?, path(name)?);
        let failed = |error: std::io::Error| {
            Failure::new(format!("cannot lock {}: {error}", path.display()))
                .hint("make this folder writable, or set XDG_DATA_HOME to one that is")
        };
        if rustix::fs::statvfs(&home)
            .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) < COMMAND_BYTES)
        {
            shorten_ballast(name);
        }
        loop {
            fs::create_dir_all(&home).map_err(failed)?;
            let mut options = File::options();
            let mut file = match options.create(true).append(true).open(&path) {
                // The folder went with the last cluster just now.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                file => file.map_err(failed)?,
            };
            match file.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => return Ok(None),
                Err(TryLockError::Error(error)) => return Err(failed(error)),
            }
            // Who had it has removed the file: others would not meet us at this one.
            let ours = file.metadata().map_err(failed)?;
            if !fs::metadata(&path).is_ok_and(|found| found.ino() == ours.ino()) {
                continue;
            }
            let args = std::env::args_os().skip(1);
            let words = args.map(|arg| arg.display().to_string());
            let words: Vec<String> = words.filter(|word| !word.contains(TOKEN_PREFIX)).collect();
            file.set_len(0).map_err(failed)?;
            write!(
                file,
                "process {} (dbos {})",
                std::process::id(),
                words.join(" ")
            )
            .map_err(failed)?;
            return Ok(Some(Self { path, _file: file }));
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
        // Only if it is empty.
        let _ = self.path.parent().map(fs::remove_dir);
    }
}

/// No cluster's name has a dot.
fn nodes_name(name: &str) -> String {
    format!("{name}.nodes")
}

fn path(name: &str) -> Result<PathBuf> {
    Ok(home()?.join(format!("{name}.lock")))
}

impl ClusterSpec {
    /// An existing cluster and its command lock. Until that is dropped, others only start its nodes.
    pub async fn locked(name: &str) -> Result<(Self, Lock)> {
        // No lock file is made for a cluster that does not exist.
        Self::existing(name)?;
        let lock = Lock::take(name).await?;
        Ok((Self::existing(name)?, lock))
    }
}

//! Who may change a cluster: one command at a time, the others wait.
//!
//! A lock on the file `NAME.lock` beside the cluster's folder, which the system takes back from a process that dies. It is held for a
//! whole command, `cluster add` say, because commands write down at their end what they read at their beginning. Those that only look
//! take none, nor do those that send signals: `kill`, `pause`, `resume`.

use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result, notify};

use crate::environment::home;
use crate::home::ClusterSpec;
use crate::machines::TOKEN_PREFIX;

/// From then on a command says for whom it waits.
const TOLD_AFTER: Duration = Duration::from_secs(2);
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

impl Lock {
    /// Waits until nobody else has it.
    pub async fn take(name: &str) -> Result<Self> {
        let began = Instant::now();
        let mut told = false;
        loop {
            if let Some(lock) = Self::try_take(name)? {
                return Ok(lock);
            }
            if !told && began.elapsed() > TOLD_AFTER {
                let holder = fs::read_to_string(path(name)?).unwrap_or_default();
                notify(format!(
                    "waiting for {holder}, which holds the lock on {name}"
                ));
                told = true;
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// `None` if somebody else has it.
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

fn path(name: &str) -> Result<PathBuf> {
    Ok(home()?.join(format!("{name}.lock")))
}

impl ClusterSpec {
    /// An existing cluster and its lock. Nothing else changes the cluster until that is dropped.
    pub async fn locked(name: &str) -> Result<(Self, Lock)> {
        // No lock file is made for a cluster that does not exist.
        Self::existing(name)?;
        let lock = Lock::take(name).await?;
        Ok((Self::existing(name)?, lock))
    }
}

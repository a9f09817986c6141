//! A temporary one-node cluster that admits only this Unix user and root.
//!
//! A shell (keeper.sh) ends the node and removes its files when a pipe from this process closes, so
//! also after kill -9. If the shell dies too, the next restore removes the files.

use std::fs::{self, File, Permissions};
use std::io::Read;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Progress, Result, cannot, db, program};
use tempfile::TempDir;

const PREFIX: &str = "dbos-partial-restore-";
const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_PAUSE: Duration = Duration::from_millis(50);
const READY: &str = "SELECT data_dir FROM dbos.nodes, dbos.partitions WHERE leader IS NOT NULL";

pub struct Scratch {
    pub urls: Vec<String>,
    keeper: Child,
    directory: TempDir,
    _lock: File,
}

impl Scratch {
    pub async fn start() -> Result<Self> {
        let _progress = Progress::start("starting a temporary node");
        // /tmp is often in memory.
        let parent = std::env::var_os("TMPDIR").filter(|own| !own.is_empty());
        let parent = PathBuf::from(parent.unwrap_or("/var/tmp".into()));
        let action = format!("start a temporary node in {}", parent.display());
        let mut node = Self::spawn(&parent).map_err(cannot(&action))?;
        node.wait_until_ready().await.map_err(cannot(&action))?;
        Ok(node)
    }

    fn spawn(parent: &Path) -> std::io::Result<Self> {
        remove_abandoned(parent);
        let directory = tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent.canonicalize()?)?;
        let lock = File::open(&directory)?;
        lock.lock()?;
        let port = dbos_client::ports::free(2);
        let [sql, peer] = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
        let settings = include_str!("scratch.toml");
        let config = format!("{settings}nodes = [{{ id = 1, peer = '{peer}', sql = '{sql}' }}]\n");
        fs::write(directory.path().join("config.toml"), config)?;
        let keeper = Command::new("/bin/sh")
            .args(["-c", include_str!("keeper.sh"), "sh"])
            .arg(program::path()?)
            .env("SCRATCH", directory.path())
            .current_dir(&directory)
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        // The environment's demands and settings are meant for the running cluster.
        let url = format!("postgres://dbos@{sql}/dbos?sslmode=disable&options=")
            + &dbos_client::without_inherited_demands();
        Ok(Self {
            urls: vec![url],
            keeper,
            directory,
            _lock: lock,
        })
    }

    async fn wait_until_ready(&mut self) -> Result<()> {
        let stderr = self.keeper.stderr.take();
        let output = std::thread::spawn(move || {
            let mut text = String::new();
            stderr?.read_to_string(&mut text).ok().map(|_| text)
        });
        let started = Instant::now();
        while !self.is_ready().await.unwrap_or(false) {
            if output.is_finished() {
                let text = output.join().ok().flatten().unwrap_or_default();
                return Err(Failure::new(format!("it has ended: {}", text.trim())));
            } else if started.elapsed() > START_TIMEOUT {
                return Err(Failure::new("it does not respond"));
            }
            tokio::time::sleep(POLL_PAUSE).await;
        }
        Ok(())
    }

    /// Another cluster may have taken the port first, and must not receive the backup.
    async fn is_ready(&self) -> Result<bool> {
        let row = db::connect(&self.urls).await?.query_one(READY, &[]).await?;
        Ok(Path::new(row.try_get::<_, &str>(0)?).starts_with(&self.directory))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // This closes the keeper's standard input first.
        let _ = self.keeper.wait();
    }
}

/// A command locks its directory before it puts a file there.
fn remove_abandoned(parent: &Path) {
    let user = rustix::process::geteuid().as_raw();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry
                .metadata()
                .is_ok_and(|own| own.is_dir() && own.uid() == user)
            && fs::read_dir(entry.path()).is_ok_and(|mut files| files.next().is_some())
            && File::open(entry.path()).is_ok_and(|own| own.try_lock().is_ok())
        {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

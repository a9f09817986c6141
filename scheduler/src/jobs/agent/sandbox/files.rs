//! The mounts of owners' files: one `dbos fs mount` for each job, which its tasks on a worker share.
//!
//! A mount reaches the database through a relay of its own, so provenance names its job.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Error};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dbos_client::{RELAY_DIRECTORY, url_encode};
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

use super::socket::{self, Relay};
use crate::runner::{self, Account, Host, SOCKET_NAME};

/// A mount stays for so many polls after its last task, for the job's next one.
const IDLE_POLLS: u32 = 10;
const POLL: Duration = Duration::from_millis(100);
const START_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const MOUNT_POINT: &str = "files";

type Slot = Arc<OnceCell<Arc<Mount>>>;
type OpenRelay<'a> = &'a (dyn Fn(PathBuf) -> io::Result<Relay> + Sync);

/// The mounts of one registration of a worker, by job.
#[derive(Clone, Default)]
pub struct Sandboxes(Arc<Mutex<HashMap<i64, Slot>>>);

/// What the sandboxes of one job share.
pub struct Mount {
    /// The server's directory, or why there is no server.
    home: Result<PathBuf, String>,
    pub secrets: Vec<PathBuf>,
    pub program: Option<PathBuf>,
    /// The limit of a task without `--memory`: half of the machine's.
    pub default_memory: u64,
}

impl Mount {
    pub fn directory(&self) -> Result<PathBuf, &String> {
        self.home.as_ref().map(|home| home.join(MOUNT_POINT))
    }
}

impl Sandboxes {
    fn jobs(&self) -> MutexGuard<'_, HashMap<i64, Slot>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The job's mount, whose files appear to belong to `account` or to the worker's user.
    pub(super) async fn mount(
        &self,
        job_id: i64,
        host: &Arc<dyn Host>,
        account: Option<&Account>,
        open: OpenRelay<'_>,
    ) -> Arc<Mount> {
        let slot = self.jobs().entry(job_id).or_default().clone();
        let start = async || {
            let server = Server::start(&**host, account, open).await;
            let home = server
                .as_ref()
                .map(|server| server.home.0.clone())
                .map_err(Error::to_string);
            tokio::spawn(self.clone().stop_when_idle(job_id, server.ok()));
            let secrets = host.secrets().into_iter().chain([socket::directory()]);
            Arc::new(Mount {
                home,
                secrets: secrets
                    .map(|path| path.canonicalize().unwrap_or(path))
                    .collect(),
                program: host.program().and_then(|path| path.canonicalize().ok()),
                default_memory: dbos_operation::machine::memory() / 2,
            })
        };
        slot.get_or_init(start).await.clone()
    }

    /// Also forgets a server that has ended or never started, so that a later task tries again.
    async fn stop_when_idle(self, job_id: i64, mut server: Option<Server>) {
        let is_used = |slot: &Slot| {
            Arc::strong_count(slot) > 1
                || slot.get().is_some_and(|mount| Arc::strong_count(mount) > 1)
        };
        let mut idle_polls = 0;
        while idle_polls < IDLE_POLLS {
            sleep(POLL).await;
            let runs = server
                .as_mut()
                .is_some_and(|own| matches!(own.process.try_wait(), Ok(None)));
            let mut jobs = self.jobs();
            idle_polls = if runs && jobs.get(&job_id).is_some_and(is_used) {
                0
            } else {
                idle_polls + 1
            };
            if idle_polls == IDLE_POLLS {
                jobs.remove(&job_id);
            }
        }
        if let Some(server) = server {
            server.stop().await;
        }
    }
}

/// The process of a mount. It gets SIGTERM if the worker dies.
struct Server {
    process: Child,
    _relay: Relay,
    home: Home,
}

impl Server {
    async fn start(
        host: &dyn Host,
        account: Option<&Account>,
        open: OpenRelay<'_>,
    ) -> io::Result<Self> {
        let home = Home(socket::new_path()?);
        socket::abandoned_paths().for_each(|path| drop(Home(path)));
        let device = File::options().read(true).write(true).open("/dev/fuse");
        device
            .map_err(|error| Error::other(format!("the worker cannot open /dev/fuse: {error}")))?;
        let (sockets, directory) = (home.0.join(RELAY_DIRECTORY), home.0.join(MOUNT_POINT));
        [&sockets, &directory]
            .into_iter()
            .try_for_each(fs::create_dir_all)?;
        let relay = open(sockets.join(SOCKET_NAME))?;
        let mut process = command(host, account, &sockets)?.arg(directory).spawn()?;
        let mut ready = String::new();
        if let Some(output) = process.stdout.take() {
            let _ = timeout(START_TIMEOUT, BufReader::new(output).read_line(&mut ready)).await;
        }
        if ready.is_empty() {
            let _ = process.start_kill();
            let output = process.wait_with_output().await?.stderr;
            let output = String::from_utf8_lossy(&output);
            let cause = output.lines().find_map(|line| line.strip_prefix("dbos: "));
            return Err(Error::other(cause.unwrap_or("the mount has not started")));
        }
        if let Some(log) = process.stderr.take() {
            tokio::spawn(async move {
                let mut lines = BufReader::new(log).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    dbos_operation::notify(line);
                }
            });
        }
        Ok(Self {
            process,
            _relay: relay,
            home,
        })
    }

    async fn stop(mut self) {
        if let Some(pid) = self.process.id().and_then(|pid| Pid::from_raw(pid as i32)) {
            let _ = kill_process(pid, Signal::TERM);
        }
        if timeout(STOP_TIMEOUT, self.process.wait()).await.is_err() {
            let _ = self.process.kill().await;
        }
    }
}

fn command(host: &dyn Host, account: Option<&Account>, sockets: &Path) -> io::Result<Command> {
    let program = host
        .program()
        .ok_or_else(|| Error::other("the worker cannot find its program"))?;
    let own = (
        rustix::process::geteuid().as_raw(),
        rustix::process::getegid().as_raw(),
    );
    let (uid, gid) = account.map_or(own, |account| (account.uid, account.gid));
    let (sockets, database) = (
        url_encode(sockets.as_os_str().as_encoded_bytes()),
        url_encode(host.database()),
    );
    let mut command = Command::new(program);
    command
        .args(["fs", "mount", &format!("--owner={uid}:{gid}")])
        .arg(format!("--stop-timeout-s={}", STOP_TIMEOUT.as_secs()))
        .args(account.map(|_| "--allow-other"));
    command.arg(format!(
        "--target=postgresql://{}@{sockets}/{database}",
        super::USER
    ));
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"PG"))
    {
        command.env_remove(name);
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    runner::end_with_parent(command.as_std_mut());
    Ok(command)
}

/// A server's directory, or any abandoned path. Dropping it removes what a server leaves.
struct Home(PathBuf);

impl Drop for Home {
    fn drop(&mut self) {
        let (sockets, directory) = (self.0.join(RELAY_DIRECTORY), self.0.join(MOUNT_POINT));
        let _ = unmount(&directory, UnmountFlags::DETACH);
        for path in [&sockets.join(SOCKET_NAME), &sockets, &directory, &self.0] {
            let _ = fs::remove_dir(path).or_else(|_| fs::remove_file(path));
        }
    }
}

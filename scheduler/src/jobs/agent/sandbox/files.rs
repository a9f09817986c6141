//! The mounts of owners' files: one `dbos fs mount` for each job, which its tasks on a worker share.
//!
//! A mount reaches the database through a relay of its own, so provenance names its job. An attempt of
//! an atomic job has a mount to itself (`spares`). Each mount connects at its first request, so a task that uses
//! no files costs the database nothing. A mount that fails then ends, and a later task gets a new one.

use std::collections::HashMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Error};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use dbos_client::{RELAY_DIRECTORY, url_encode};
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};
use tokio::sync::{OnceCell, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::socket::{self, Identity, Relay};
use super::system::SystemCopy;
use crate::runner::{self, Account, Host, SOCKET_NAME, TASK_USER};

/// A mount stays for so many polls after its last task, for the job's next one.
const IDLE_POLLS: u32 = 10;
const POLL: Duration = Duration::from_millis(100);
const START_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const MOUNT_POINT: &str = "files";
/// The start of the line with which a server fails.
const FAILURE: &str = "dbos: ";
/// The tasks of a job share one listing of the system's directories for this long.
const LISTING_AGE_MAX: Duration = Duration::from_secs(1);

type Slot = Arc<OnceCell<Arc<Mount>>>;
/// A job, and its named branch.
type Key = (i64, Option<String>);

/// The mounts of one registration of a worker, by job.
#[derive(Clone, Default)]
pub struct Sandboxes(Arc<Mutex<HashMap<Key, Slot>>>);

/// What the sandboxes of one job share.
pub struct Mount {
    /// The server's directory, or why there is no server.
    home: Result<PathBuf, String>,
    failure: Option<watch::Receiver<Option<String>>>,
    pub secrets: Vec<PathBuf>,
    pub program: Option<PathBuf>,
    /// The limit of a task without `--memory`: half of the machine's.
    pub default_memory: u64,
    system: tokio::sync::Mutex<Option<(Instant, Arc<SystemCopy>)>>,
    /// Asks the server's keeper to stop it at once. The keeper holds the receiver until then.
    stop: watch::Sender<()>,
}

impl Mount {
    pub(super) fn new(host: &dyn Host, server: Result<&Server, &Error>) -> Self {
        let secrets = host.secrets().into_iter().chain([socket::directory()]);
        Self {
            home: server
                .map(|server| server.endpoint.home.0.clone())
                .map_err(Error::to_string),
            failure: server.ok().map(|server| server.failure.clone()),
            secrets: secrets
                .map(|path| path.canonicalize().unwrap_or(path))
                .collect(),
            program: host.program().and_then(|path| path.canonicalize().ok()),
            default_memory: dbos_operation::machine::memory() / 2,
            system: tokio::sync::Mutex::default(),
            stop: watch::Sender::new(()),
        }
    }

    /// The system's directories, for a task that runs as the worker's user.
    pub(super) async fn system(&self) -> io::Result<Arc<SystemCopy>> {
        let mut latest = self.system.lock().await;
        if let Some((listed_at, copy)) = &*latest
            && listed_at.elapsed() < LISTING_AGE_MAX
        {
            return Ok(Arc::clone(copy));
        }
        let copy = SystemCopy::current(self.secrets.clone()).await?;
        *latest = Some((Instant::now(), Arc::clone(&copy)));
        Ok(copy)
    }

    pub fn directory(&self) -> Result<PathBuf, &String> {
        self.home.as_ref().map(|home| home.join(MOUNT_POINT))
    }

    /// True if the server has started, and has unmounted since. This sends it no request.
    fn has_ended(&self) -> bool {
        let device = |path: &Path| {
            let found = statx(CWD, path, AtFlags::STATX_DONT_SYNC, StatxFlags::empty());
            found.map(|found| (found.stx_dev_major, found.stx_dev_minor))
        };
        let is_bare = |home: &PathBuf| device(&home.join(MOUNT_POINT)) == device(home);
        self.home.as_ref().is_ok_and(is_bare)
    }

    /// Why the server has ended, if it has.
    pub(super) async fn failure(&self) -> Option<String> {
        let mut failure = self.failure.clone().filter(|_| self.has_ended())?;
        // The server unmounts before it reports the cause.
        let _ = timeout(STOP_TIMEOUT, failure.wait_for(Option::is_some)).await;
        let cause = failure.borrow().clone();
        Some(cause.unwrap_or_else(|| "its process has ended".to_owned()))
    }
}

impl Sandboxes {
    fn jobs(&self) -> MutexGuard<'_, HashMap<Key, Slot>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The job's mount, whose files appear to belong to `account` or to the worker's user.
    pub(super) async fn mount(
        &self,
        job_id: i64,
        identity: &Identity,
        account: Option<&Account>,
    ) -> Arc<Mount> {
        let key = (job_id, identity.branch.clone());
        let slot = self.slot(key.clone());
        let start = async || {
            let server = Server::start(identity, account, false).await;
            let mount = Mount::new(&*identity.host, server.as_ref());
            let own = Arc::downgrade(&slot);
            let stop = mount.stop.subscribe();
            tokio::spawn(self.clone().stop_when_idle(key, own, server.ok(), stop));
            Arc::new(mount)
        };
        slot.get_or_init(start).await.clone()
    }

    /// Stops the mount now, unless another task uses it.
    pub(super) async fn release(&self, mount: Arc<Mount>) {
        let stop = {
            let mut jobs = self.jobs();
            let stop = mount.stop.clone();
            let address = Arc::as_ptr(&mount);
            drop(mount);
            let is_unused = |slot: &Slot| {
                let is_it = |held: &Arc<Mount>| {
                    Arc::as_ptr(held) == address && Arc::strong_count(held) == 1
                };
                Arc::strong_count(slot) == 1 && slot.get().is_some_and(is_it)
            };
            if jobs.extract_if(|_, slot| is_unused(slot)).count() == 0 {
                return;
            }
            stop
        };
        stop.send_replace(());
        stop.closed().await;
    }

    /// The job's slot. One whose mount has ended is replaced.
    fn slot(&self, key: Key) -> Slot {
        let mut jobs = self.jobs();
        let slot = jobs.entry(key).or_default();
        if slot.get().is_some_and(|mount| mount.has_ended()) {
            *slot = Slot::default();
        }
        slot.clone()
    }

    /// Also forgets a server that has ended or never started, so that a later task tries again.
    async fn stop_when_idle(
        self,
        key: Key,
        own: Weak<OnceCell<Arc<Mount>>>,
        mut server: Option<Server>,
        mut stop: watch::Receiver<()>,
    ) {
        let is_own = |slot: &&Slot| Arc::as_ptr(slot) == own.as_ptr();
        let is_used = |slot: &Slot| {
            Arc::strong_count(slot) > 1
                || slot.get().is_some_and(|mount| Arc::strong_count(mount) > 1)
        };
        let mut idle_polls = 0;
        while idle_polls < IDLE_POLLS {
            if timeout(POLL, stop.changed()).await.is_ok() {
                break;
            }
            let runs = server.as_mut().is_some_and(Server::is_running);
            let mut jobs = self.jobs();
            let slot = jobs.get(&key).filter(is_own);
            idle_polls = if runs && slot.is_some_and(is_used) {
                0
            } else {
                idle_polls + 1
            };
            if idle_polls == IDLE_POLLS && slot.is_some() {
                jobs.remove(&key);
            }
        }
        if let Some(server) = server {
            let _ = server.stop(&mut String::new()).await;
        }
    }
}

/// A relay for a client on the worker's side, in a directory of its own.
pub struct Endpoint {
    pub url: String,
    relay: Relay,
    home: Home,
}

impl Endpoint {
    pub fn open(identity: &Identity) -> io::Result<Self> {
        let home = Home(socket::new_path()?);
        let sockets = home.0.join(RELAY_DIRECTORY);
        fs::create_dir_all(&sockets)?;
        let (host, database) = (
            url_encode(sockets.as_os_str().as_encoded_bytes()),
            url_encode(identity.host.database()),
        );
        Ok(Self {
            url: format!("postgresql://{TASK_USER}@{host}/{database}"),
            relay: Relay::open(identity, sockets.join(SOCKET_NAME), None)?,
            home,
        })
    }
}

/// The process of a mount. It gets SIGTERM if the worker dies.
pub(super) struct Server {
    process: Child,
    output: BufReader<ChildStdout>,
    /// Passes on its standard error, and returns the cause of a failure.
    log: JoinHandle<Option<String>>,
    /// The same cause, as soon as it is printed.
    failure: watch::Receiver<Option<String>>,
    endpoint: Endpoint,
}

impl Server {
    /// A private server is killed when it is dropped, and reports the paths that were used. That of a
    /// job writes back: nothing in its branch counts before the merge, and the attempt can run again.
    pub async fn start(
        identity: &Identity,
        account: Option<&Account>,
        is_private: bool,
    ) -> io::Result<Self> {
        let endpoint = Endpoint::open(identity)?;
        socket::abandoned_paths().for_each(|path| drop(Home(path)));
        let device = File::options().read(true).write(true).open("/dev/fuse");
        device
            .map_err(|error| Error::other(format!("the worker cannot open /dev/fuse: {error}")))?;
        let directory = endpoint.home.0.join(MOUNT_POINT);
        fs::create_dir_all(&directory)?;
        let covered = File::open(&directory)?;
        let mut command = command(&*identity.host, account, &endpoint.url)?;
        command
            .args(is_private.then_some("--print-inputs"))
            .args((is_private && identity.job.is_some()).then_some("--write-back"))
            .kill_on_drop(is_private);
        let mut process = command.arg(directory).spawn()?;
        let mut output = BufReader::new(process.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        let mut ready = String::new();
        let _ = timeout(START_TIMEOUT, output.read_line(&mut ready)).await;
        if ready.is_empty() {
            let _ = process.start_kill();
            let output = process.wait_with_output().await?.stderr;
            let output = String::from_utf8_lossy(&output);
            let cause = output.lines().find_map(|line| line.strip_prefix(FAILURE));
            return Err(Error::other(cause.unwrap_or("the mount has not started")));
        }
        // A task that starts just after the mount has ended must not seem to store files.
        covered.set_permissions(Permissions::from_mode(0o500))?;
        let (failed, failure) = watch::channel(None);
        let errors = process.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let log = tokio::spawn(async move {
            let mut lines = BufReader::new(errors).lines();
            let mut cause = None;
            while let Ok(Some(line)) = lines.next_line().await {
                cause = line.strip_prefix(FAILURE).map(String::from).or(cause);
                failed.send_replace(cause.clone());
                dbos_operation::notify(line);
            }
            cause
        });
        Ok(Self {
            process,
            output,
            log,
            failure,
            endpoint,
        })
    }

    /// True if the process has served no request, and so knows nothing of its branch. It then reaches
    /// no branch until [`Server::resume`].
    pub async fn pause_if_unused(&mut self) -> bool {
        if self.endpoint.relay.is_used() {
            return false;
        }
        self.endpoint.relay.pause().await;
        // It may have connected meanwhile, for a process of the task that has been killed.
        !self.endpoint.relay.is_used() && self.is_running()
    }

    /// Leads its connections to the branch of `identity`.
    pub fn resume(&mut self, identity: &Identity) -> io::Result<()> {
        self.endpoint.relay.serve(identity)
    }

    pub fn is_running(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }

    fn terminate(&self) {
        if let Some(pid) = self.process.id().and_then(|pid| Pid::from_raw(pid as i32)) {
            let _ = kill_process(pid, Signal::TERM);
        }
    }

    /// For a worker that exits. The process unmounts by itself, which it could not if it were killed.
    pub fn abandon(self) {
        self.terminate();
        std::mem::forget(self.process);
    }

    /// Ends the process. Adds what it prints at its end to `printed`. Fails unless all writes are stored.
    pub async fn stop(mut self, printed: &mut String) -> io::Result<()> {
        self.terminate();
        let ended = async {
            self.output.read_to_string(printed).await?;
            self.process.wait().await
        };
        if matches!(timeout(STOP_TIMEOUT, ended).await, Ok(Ok(status)) if status.success()) {
            return Ok(());
        }
        let _ = self.process.kill().await;
        let cause = timeout(POLL, self.log).await.ok().and_then(Result::ok);
        let cause = cause.flatten().map(|cause| format!(": {cause}"));
        Err(Error::other(format!(
            "the mount of $DBOS_FILES has failed, and may have lost writes{}",
            cause.unwrap_or_default()
        )))
    }
}

fn command(host: &dyn Host, account: Option<&Account>, url: &str) -> io::Result<Command> {
    let program = host
        .program()
        .ok_or_else(|| Error::other("the worker cannot find its program"))?;
    let own = (
        rustix::process::geteuid().as_raw(),
        rustix::process::getegid().as_raw(),
    );
    let (uid, gid) = account.map_or(own, |account| (account.uid, account.gid));
    let server = dbos_operation::program::server_of(program);
    let mut command = Command::new(server.as_deref().unwrap_or(program));
    command
        .arg0(program)
        .args([
            "fs",
            "mount",
            "--on-demand",
            &format!("--owner={uid}:{gid}"),
        ])
        .arg(format!("--stop-timeout-s={}", STOP_TIMEOUT.as_secs()))
        .args(account.map(|_| "--allow-other"));
    command.arg(format!("--target={url}"));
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

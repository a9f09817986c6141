//! The worker's side of its runners.

use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::fchown;
use std::path::PathBuf;
use std::pin::pin;
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::process::Rlimit;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::process::{Child, ChildStderr, ChildStdout, Command};
use tokio::sync::watch;

use super::cgroup::{Delegation, Group};
use super::protocol::{Amendments, Cause, Deadline, Ended, Request, Start, context, encode};
use super::{Account, Host, Processors, Sandbox, sys, tree};

/// The name of a runner in process listings.
pub const RUNNER_NAME: &str = "task-runner";

/// Where the output of a runner's tasks goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// To the worker's own standard output and error.
    Inherited,
    Piped,
}

/// The read ends of the pipes that all tasks of one runner write to.
pub struct Pipes {
    pub stdout: ChildStdout,
    pub stderr: ChildStderr,
}

/// Starts runners and keeps the idle ones. Clones share them.
#[derive(Clone)]
pub struct Runners {
    program: PathBuf,
    args: Vec<OsString>,
    cgroup: Option<Delegation>,
    hidden: &'static [&'static str],
    open_files: Option<Rlimit>,
    pub(crate) processors: Option<Processors>,
    pub(crate) host: Option<Arc<dyn Host>>,
    pub(crate) cluster: Option<String>,
    pub(crate) location: Option<ClusterLocation>,
    idle: Arc<Mutex<Vec<Runner>>>,
}

/// How a task without a login reaches its worker's cluster.
#[derive(Clone)]
pub struct ClusterLocation {
    /// The worker's `XDG_DATA_HOME`, if the cluster is a local one.
    pub data_home: Option<String>,
    /// URLs without a password, separated by commas.
    pub urls: String,
    /// One URL, for drivers.
    pub task_url: String,
}

/// One runner process. Dropping it makes the runner kill its task and exit.
pub struct Runner {
    pub link: Link,
    pub pipes: Option<Pipes>,
    tenant: Tenant,
}

/// Whose tasks a runner serves. A task can keep the runner's pipes open, so that never changes.
#[derive(PartialEq, Eq)]
struct Tenant {
    /// The Unix user, unless that is the worker's own.
    uid: Option<u32>,
    /// The job, if it is sandboxed, and whether the runner has left the worker's network.
    job: Option<(i64, bool)>,
}

impl Tenant {
    fn of(account: Option<&Account>, sandbox: Option<&Sandbox>) -> Self {
        Self {
            uid: account.map(|account| account.uid),
            job: sandbox.map(|sandbox| (sandbox.job_id, sandbox.isolates_runner())),
        }
    }
}

pub struct Link {
    /// For the next task.
    pub amendments: Option<watch::Receiver<Amendments>>,
    process: Child,
    pub pid: i32,
    socket: BufReader<UnixStream>,
    cgroup: Option<Delegation>,
}

impl Runners {
    /// `program` with `args` must call [`serve`](super::serve()), as `dbos runner` does.
    pub fn new(program: PathBuf, args: Vec<OsString>, cgroup: Option<Delegation>) -> Self {
        Self {
            program,
            args,
            cgroup,
            hidden: &[],
            open_files: None,
            processors: None,
            host: None,
            cluster: None,
            location: None,
            idle: Arc::default(),
        }
    }

    /// Names the worker's local cluster, which a task's `dbos` commands then use by default.
    pub fn with_cluster(self, cluster: Option<String>) -> Self {
        Self { cluster, ..self }
    }

    /// Tells tasks where the worker's cluster is, whatever environment they inherit.
    pub fn with_location(self, location: Option<ClusterLocation>) -> Self {
        Self { location, ..self }
    }

    /// Keeps these environment variables of the worker from its runners and their tasks.
    pub fn hiding(self, hidden: &'static [&'static str]) -> Self {
        Self { hidden, ..self }
    }

    /// Gives runners and their tasks this limit of open files, instead of the worker's own.
    pub fn with_open_files(self, limit: Rlimit) -> Self {
        Self {
            open_files: Some(limit),
            ..self
        }
    }

    /// Confines each task whose job names its processors to so many of these.
    pub fn confining_to(self, processors: Option<Processors>) -> Self {
        Self { processors, ..self }
    }

    /// Lets tasks run in a sandbox. Without a host, such tasks are refused.
    pub fn with_sandbox_host(self, host: Arc<dyn Host>) -> Self {
        Self {
            host: Some(host),
            ..self
        }
    }

    /// What enforces memory and processor limits: `cgroup` or `rlimit`.
    pub fn limits(&self) -> &'static str {
        self.cgroup.as_ref().map_or("rlimit", |_| "cgroup")
    }

    /// A runner for `start`.
    pub(crate) fn take(&self, output: Output, start: &Start) -> io::Result<Runner> {
        let tenant = Tenant::of(start.account.as_ref(), start.sandbox.as_ref());
        self.take_for(output, tenant)
    }

    /// Starts a runner for a job's sandbox, unless one is idle. Its process then starts while the
    /// caller prepares the task's files.
    pub(crate) fn start_ahead(&self, account: Option<&Account>, sandbox: &Sandbox) {
        // `take` reports an error that lasts.
        if let Ok(runner) = self.take_for(Output::Piped, Tenant::of(account, Some(sandbox))) {
            self.put_back(runner);
        }
    }

    fn take_for(&self, output: Output, tenant: Tenant) -> io::Result<Runner> {
        let mut idle = self.idle();
        let suits = |runner: &Runner| {
            runner.tenant == tenant && runner.pipes.is_some() == (output == Output::Piped)
        };
        while let Some(at) = idle.iter().rposition(suits) {
            let mut runner = idle.swap_remove(at);
            if matches!(runner.link.process.try_wait(), Ok(None)) {
                return Ok(runner);
            }
        }
        // The new runner replaces another user's, so that idle runners do not add up over all users.
        if let Some(at) = idle.iter().position(|runner| runner.tenant != tenant) {
            idle.remove(at);
        }
        self.start(output, tenant)
            .map_err(context("cannot start a runner"))
    }

    /// Keeps a runner whose task has ended.
    pub(crate) fn put_back(&self, runner: Runner) {
        self.idle().push(runner);
    }

    /// Runs a task whose output nobody stores.
    pub(crate) async fn run(
        &self,
        start: Start,
        lease: watch::Receiver<Deadline>,
        stop: impl Future<Output = ()>,
    ) -> Ended {
        let mut runner = match self.take(Output::Inherited, &start) {
            Ok(runner) => runner,
            Err(error) => return Ended::not_started(&error),
        };
        let ended = runner.link.run(start, lease, stop).await;
        self.put_back(runner);
        ended
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Runner>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn start(&self, output: Output, tenant: Tenant) -> io::Result<Runner> {
        let uid = tenant.uid;
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let mut command = Command::new(&self.program);
        command.arg0(RUNNER_NAME).args(&self.args);
        for name in self.hidden {
            command.env_remove(name);
        }
        sys::in_new_session(command.as_std_mut(), self.open_files);
        if output == Output::Piped {
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
        }
        if uid.is_some() {
            // A task must not inherit a directory that its user could not reach.
            command.current_dir("/");
        }
        let mut process = command.stdin(OwnedFd::from(theirs)).spawn()?;
        let pid = process.id().unwrap_or_default() as i32;
        let pipes = process.stdout.take().zip(process.stderr.take());
        // A task reopens the pipes when it writes to /dev/stdout or /dev/stderr.
        if let (Some((stdout, stderr)), Some(_)) = (&pipes, uid) {
            fchown(stdout, uid, None)?;
            fchown(stderr, uid, None)?;
        }
        Ok(Runner {
            tenant,
            pipes: pipes.map(|(stdout, stderr)| Pipes { stdout, stderr }),
            link: Link {
                amendments: None,
                process,
                pid,
                socket: BufReader::new(UnixStream::from_std(ours)?),
                cgroup: self.cgroup.clone(),
            },
        })
    }
}

impl Link {
    /// Runs a task until none of its processes is left. `stop` asks it to end with SIGTERM.
    pub async fn run(
        &mut self,
        mut start: Start,
        lease: watch::Receiver<Deadline>,
        stop: impl Future<Output = ()>,
    ) -> Ended {
        start.cgroup = self.cgroup.as_ref().map(Delegation::new_group);
        let group = start.cgroup.clone();
        match self.converse(start, lease, stop).await {
            Ok(ended) => ended,
            Err(_) => self.clean_up(group.map(Group)).await,
        }
    }

    async fn converse(
        &mut self,
        start: Start,
        mut lease: watch::Receiver<Deadline>,
        stop: impl Future<Output = ()>,
    ) -> io::Result<Ended> {
        let mut request = Request::Start(Box::new(start), *lease.borrow_and_update());
        let (mut stop, mut stopped) = (pin!(stop), false);
        let mut line = Vec::new();
        let mut amendments = self
            .amendments
            .take()
            .unwrap_or_else(|| watch::channel(Amendments::default()).1);
        loop {
            self.socket.write_all(&encode(&request)?).await?;
            request = tokio::select! {
                read = self.socket.read_until(b'\n', &mut line) => {
                    read?;
                    return Ok(serde_json::from_slice(&line)?);
                }
                Ok(()) = lease.changed() => Request::Renew(*lease.borrow_and_update()),
                Ok(()) = amendments.changed() => Request::Amend(amendments.borrow_and_update().clone()),
                () = &mut stop, if !stopped => {
                    stopped = true;
                    Request::Stop
                }
            };
        }
    }

    /// Kills what a dead runner has left. The runner is reaped last, so its pid, which is the id of
    /// the session, cannot be reused meanwhile.
    async fn clean_up(&mut self, group: Option<Group>) -> Ended {
        while group.as_ref().is_some_and(Group::kill) || tree::kill_session(self.pid) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        let _ = self.process.kill().await;
        Ended {
            signal: Some(libc::SIGKILL),
            detail: Some("the task's runner process died".into()),
            ..Ended::because(Cause::Signal)
        }
    }
}

//! Attributes each read and each change to the job whose process has asked for it.
//!
//! FUSE names the calling thread. If that descends from a worker's runner, the runner's
//! [name](RUNNER_PREFIX) has the job. The request then runs [`acting`] for that job: it uses connections
//! that name the job, and no content that another job has cached or buffered.
//!
//! Only `/proc/PID/status` is read. Most other files there wait for locks that the caller may hold while
//! it waits for this mount.

use std::collections::HashMap;
use std::io::Read;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use dbfs::posix::Volume;
use dbos_client::attribution::{Job, RUNNER_PREFIX, job_of_runner};

use crate::lock;

/// Linux does not reuse a thread's id so soon.
const THREAD_AGE_MAX: Duration = Duration::from_secs(1);
const ANCESTORS_MAX: usize = 256;
/// So many jobs keep their connections, each until it has been idle for `IDLE_MAX`.
const JOBS_MAX: usize = 32;
const IDLE_MAX: Duration = Duration::from_secs(3);

/// `None` for a process of no job.
pub(crate) type Caller = Option<Job>;

/// The nearest ancestor of a process that has a runner's name.
#[derive(Clone, Copy)]
pub(crate) struct Runner {
    pub pid: u32,
    pub job: Option<Job>,
}

tokio::task_local! {
    static CURRENT: Caller;
}

pub(crate) fn current() -> Caller {
    CURRENT.try_with(|caller| *caller).ok().flatten()
}

pub(crate) fn acting<F: Future>(caller: Caller, request: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(caller, request)
}

/// As [`acting`], for a request that does not wait.
pub(crate) fn acting_now<T>(caller: Caller, request: impl FnOnce() -> T) -> T {
    CURRENT.sync_scope(caller, request)
}

pub(crate) struct Callers {
    own: Volume,
    /// False if all requests count as the mount's own.
    is_shared: bool,
    threads: Mutex<HashMap<u32, (Option<Runner>, Instant)>>,
    /// Each with the time of its last use.
    volumes: Mutex<HashMap<Job, (Volume, Instant)>>,
}

impl Callers {
    pub fn new(own: Volume, is_shared: bool) -> Self {
        Self {
            own,
            is_shared,
            threads: Mutex::default(),
            volumes: Mutex::default(),
        }
    }

    pub fn of(&self, thread: u32) -> Caller {
        self.is_shared.then(|| self.runner_of(thread))??.job
    }

    pub fn runner_of(&self, thread: u32) -> Option<Runner> {
        (thread != 0).then(|| self.find(thread, ANCESTORS_MAX))?
    }

    fn find(&self, thread: u32, ancestors_left: usize) -> Option<Runner> {
        let known = lock(&self.threads).get(&thread).copied();
        if let Some((caller, _)) = known.filter(|(_, at)| at.elapsed() < THREAD_AGE_MAX) {
            return caller;
        }
        let Status { name, parent, .. } = status_of(thread)?;
        // A runner goes on to other jobs, so it is not remembered.
        if name.starts_with(RUNNER_PREFIX) {
            let job = job_of_runner(&name);
            return Some(Runner { pid: thread, job });
        }
        let caller = self.find(parent, ancestors_left.checked_sub(1)?);
        lock(&self.threads).insert(thread, (caller, Instant::now()));
        caller
    }

    /// The volume of the [`current`] caller.
    pub fn volume(&self) -> Volume {
        let Some(job) = current() else {
            return self.own.clone();
        };
        let mut all = lock(&self.volumes);
        let volume = all
            .remove(&job)
            .map_or_else(|| self.own.clone().for_job(job), |(kept, _)| kept);
        if all.len() >= JOBS_MAX {
            let oldest = all.values().map(|(_, used)| *used).min();
            all.retain(|_, (_, used)| Some(*used) != oldest);
        }
        all.insert(job, (volume.clone(), Instant::now()));
        volume
    }

    pub fn sweep(&self) {
        lock(&self.threads).retain(|_, (_, at)| at.elapsed() < THREAD_AGE_MAX);
        lock(&self.volumes).retain(|_, (_, used)| used.elapsed() < IDLE_MAX);
    }
}

/// False if this process cannot see one of the threads.
pub(crate) fn is_same_process(first: u32, second: u32) -> bool {
    let process = |thread| Some(status_of(thread)?.process);
    first != 0 && (first == second || process(first).is_some_and(|id| Some(id) == process(second)))
}

struct Status {
    name: String,
    process: u32,
    parent: u32,
}

/// `None` for a thread that this process cannot see.
fn status_of(thread: u32) -> Option<Status> {
    let (mut file, mut head) = (
        std::fs::File::open(format!("/proc/{thread}/status")).ok()?,
        [0; 512],
    );
    let length = file.read(&mut head).ok()?;
    let status = String::from_utf8_lossy(&head[..length]);
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
    Some(Status {
        name: field("Name:\t")?.into(),
        process: field("Tgid:\t")?.parse().ok()?,
        parent: field("PPid:\t")?.parse().ok()?,
    })
}

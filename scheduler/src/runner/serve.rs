//! The runner process.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use dbos_client::attribution;
use rustix::process::{
    Pid, PidfdFlags, Resource, Signal, getpid, pidfd_open, prlimit, set_child_subreaper,
};

use super::cgroup::Group;
use super::environment::LastEnvironment;
use super::protocol::{Amendments, Cause, Deadline, Ended, Request, Start, encode};
use super::resident::Watch;
use super::sandbox::Init;
use super::sys::{self, Reaped};
use super::tree::Drain;
use super::{launch, tree};

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);
/// How often the runner looks for ended processes while no pidfd announces them.
const POLL: Duration = Duration::from_millis(5);
/// How often a draining task is searched for orphans.
const DRAIN_POLL: Duration = Duration::from_millis(100);
/// How long the runner waits for the next renewal after it has read an expired one. A worker whose
/// socket was full needs a moment to send its current lease.
const BACKLOG_WAIT: Duration = Duration::from_millis(200);

/// Runs the tasks that arrive on standard input, a socket, until the worker closes it.
pub fn serve() -> io::Result<()> {
    set_child_subreaper(Some(getpid()))?;
    sys::close_descriptors_on_exec();
    sys::reset_signals();
    set_name(super::RUNNER_NAME)?;
    // Tasks inherit this, so Linux kills the largest of them before a node or a worker.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut worker = Worker(BufReader::with_capacity(64 << 10, socket));
    let mut environment = LastEnvironment::default();
    while let Some(request) = worker.receive() {
        // Any other request concerns a task that has ended meanwhile.
        if let Request::Start(start, lease) = request {
            let options = start.variables.get(attribution::VARIABLE);
            set_name(&attribution::runner_name(
                options.map_or("", String::as_str),
            ))?;
            let ended = run(&mut worker, &start, &mut environment, lease);
            set_name(super::RUNNER_NAME)?;
            if start.has_ranks {
                crate::steps::pmix::sweep();
            }
            let ended = ended.unwrap_or_else(|error| Ended::not_started(&error));
            if worker.0.get_mut().write_all(&encode(&ended)?).is_err() {
                break;
            }
        }
    }
    Ok(())
}

/// With another name than the worker's, a runner survives `pkill dbos` and can clean up.
fn set_name(name: &str) -> io::Result<()> {
    Ok(rustix::thread::set_name(&std::ffi::CString::new(name)?)?)
}

struct Worker(BufReader<UnixStream>);

impl Worker {
    /// `None` if the worker is gone.
    fn receive(&mut self) -> Option<Request> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line).ok()?;
        serde_json::from_slice(&line).ok()
    }

    fn has_request(&self, exit: Option<&OwnedFd>, timeout: Duration) -> bool {
        let socket = self.0.get_ref().as_fd();
        !self.0.buffer().is_empty() || sys::wait_readable(socket, exit.map(AsFd::as_fd), timeout)
    }
}

/// What the worker has said about the current task.
struct Orders<'a> {
    worker: &'a mut Worker,
    lease: Deadline,
    is_stopped: bool,
    amendments: Option<Amendments>,
}

impl Orders<'_> {
    /// Waits up to `timeout` for a request or for `exit`. It then reads all queued requests,
    /// because only the newest renewal says whether the lease has run out.
    fn update(&mut self, mut exit: Option<&OwnedFd>, mut timeout: Duration) {
        while self.worker.has_request(exit.take(), timeout) {
            match self.worker.receive() {
                Some(Request::Renew(deadline)) => self.lease = deadline,
                Some(Request::Stop) => self.is_stopped = true,
                Some(Request::Amend(new)) => self.amendments = Some(new),
                Some(Request::Start(..)) | None => self.lease = Deadline::PAST,
            }
            if self.lease == Deadline::PAST {
                return;
            }
            let is_expired = self.lease.left().is_zero();
            timeout = if is_expired {
                BACKLOG_WAIT
            } else {
                Duration::ZERO
            };
        }
    }

    /// Why the task must not run any more.
    fn objection(&self) -> Option<Cause> {
        if self.lease.left().is_zero() {
            return Some(Cause::WorkerLost);
        }
        self.is_stopped.then_some(Cause::Stopped)
    }
}

fn run(
    worker: &mut Worker,
    start: &Start,
    environment: &mut LastEnvironment,
    lease: Deadline,
) -> io::Result<Ended> {
    if lease.left().is_zero() {
        return Ok(Ended::because(Cause::WorkerLost));
    }
    let stored = start.environment.as_deref();
    let stored = stored.map(|text| environment.parse(text)).transpose()?;
    let group = start.cgroup.as_deref();
    let group = group.map(|path| Group::create(path, start.cpus, start.memory));
    let group = group.transpose()?;
    let mut orders = Orders {
        worker,
        lease,
        is_stopped: false,
        amendments: None,
    };
    let mut objection = None;
    let launched = launch::spawn(start, stored, group.as_ref(), &mut |timeout| {
        orders.update(None, timeout);
        objection = orders.objection();
        objection.map_or(Ok(()), |_| Err(io::ErrorKind::Interrupted.into()))
    });
    if let Some(cause) = objection {
        // A stop has the same exit code whether or not the process had started.
        return Ok(Ended {
            signal: (cause == Cause::Stopped).then_some(libc::SIGTERM),
            ..Ended::because(cause)
        });
    }
    let mut launched = launched?;
    let mut task = Task {
        pid: launched.pid,
        sandbox: launched.sandbox.take(),
        detail: None,
        status: None,
        interrupted: None,
        cpu_s: 0.0,
        peak_memory: 0,
        signals_sent: 0,
    };
    task.supervise(&mut orders, start);
    task.sandbox.iter().for_each(Init::kill);
    if task.reap() {
        // After a lost lease, the next attempt may start a second later.
        let is_lost = task.interrupted == Some(Cause::WorkerLost);
        super::fuse::stop_servers(if is_lost { GRACE / 20 } else { GRACE });
    }
    while task.reap() {
        if !group.as_ref().is_some_and(Group::kill) {
            tree::signal_descendants(&[Signal::KILL]);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    let mut ended = task.ended();
    if let Some(group) = &group {
        group.account(&mut ended);
    }
    launched.finish(start, ended.cause);
    Ok(ended)
}

/// The end of the time limit, and the moment of the warning. A task gets at least half of a short limit
/// to install its handler.
fn deadlines(
    began: Deadline,
    limit: Option<Duration>,
    start: &Start,
) -> (Deadline, Option<Deadline>) {
    let warn_at = limit.zip(start.warning).map(|(limit, warning)| {
        let before = Duration::try_from_secs_f64(warning.before_s).unwrap_or_default();
        began.plus(if before < limit {
            limit - before
        } else {
            limit / 2
        })
    });
    (began.plus(limit.unwrap_or(Duration::MAX)), warn_at)
}

struct Task {
    /// The first process.
    pid: i32,
    /// With a sandbox, `pid` is its process 1, which reports the status of the command.
    sandbox: Option<Init>,
    status: Option<ExitStatus>,
    detail: Option<String>,
    /// Why the runner has signalled the task.
    interrupted: Option<Cause>,
    cpu_s: f64,
    peak_memory: u64,
    signals_sent: usize,
}

impl Task {
    /// Returns when the task's remaining processes, if any, must be killed.
    fn supervise(&mut self, orders: &mut Orders<'_>, start: &Start) {
        let exit = Pid::from_raw(self.pid).map(|pid| pidfd_open(pid, PidfdFlags::empty()));
        let exit = self
            .sandbox
            .as_ref()
            .map_or(exit.and_then(Result::ok), Init::readiness);
        let mut watch = Watch::new(start);
        // The end of the time limit, and after SIGTERM the end of the grace period.
        let began = Deadline::now();
        let (mut due, mut warn_at) = deadlines(began, start.time_limit, start);
        let grace = start.grace.unwrap_or(GRACE);
        let mut drain: Option<Drain> = None;
        let mut next_search = Deadline::PAST;
        loop {
            if let Some(new) = orders.amendments.take() {
                self.amend(&new, start);
                let moved = deadlines(began, new.time_limit, start);
                if self.interrupted.is_none() && moved.0 != due {
                    (due, warn_at) = moved;
                }
            }
            if let Some((_, warning)) = warn_at.take_if(|at| at.left().is_zero()).zip(start.warning)
            {
                warning.send(self.pid, self.sandbox.is_some());
            }
            let exit = exit.as_ref().filter(|_| self.status.is_none());
            let wake = drain
                .as_ref()
                .map_or(due, |_| due.min(next_search))
                .min(warn_at.unwrap_or(due));
            let timeout = exit.map_or(POLL, |_| orders.lease.min(wake).min(watch.due).left());
            orders.update(exit, timeout);
            // After SIGTERM all processes get the grace period, even if the first has ended.
            if !self.reap() || self.status.is_some() && self.interrupted.is_none() {
                return;
            }
            if let Some((cause, detail)) = watch.check() {
                self.interrupted.get_or_insert(cause);
                (self.detail, self.peak_memory) = (Some(detail), watch.peak_memory);
                return;
            }
            let mut cause = orders.objection();
            if cause == Some(Cause::WorkerLost) {
                self.interrupted.get_or_insert(Cause::WorkerLost);
                return;
            }
            if due.left().is_zero() {
                if self.interrupted.is_none() {
                    cause = Some(Cause::TimeLimit);
                } else if drain.take().is_some_and(Drain::signal_rest) {
                    due = Deadline::now().plus(grace);
                } else {
                    return;
                }
            }
            if cause.is_some() && self.interrupted.is_none() {
                self.interrupted = cause;
                due = Deadline::now().plus(grace);
                if start.drains {
                    drain = Some(Drain::default());
                } else {
                    super::signals::terminate();
                }
            }
            if let Some(drain) = drain.as_mut().filter(|_| next_search.left().is_zero()) {
                drain.signal_unattended();
                next_search = Deadline::now().plus(DRAIN_POLL);
            }
        }
    }

    fn amend(&mut self, new: &Amendments, start: &Start) {
        for signal in new.signals.iter().skip(self.signals_sent) {
            signal.send(self.pid, self.sandbox.is_some());
        }
        self.signals_sent = new.signals.len();
        if start.cgroup.is_none() && start.time_limit.is_some() {
            let longest = new.time_limit.and(new.time_limit.max(start.time_limit));
            let limit = launch::cpu_limit(
                longest.map(|own| own + start.grace.unwrap_or_default()),
                start.cpus,
            );
            for pid in tree::descendants() {
                // The process may have ended.
                let _ = prlimit(Pid::from_raw(pid), Resource::Cpu, limit);
            }
        }
    }

    /// Collects the processes that have ended. Returns true if others are left.
    fn reap(&mut self) -> bool {
        loop {
            let reaped = sys::reap();
            self.status = self.status.or_else(|| self.sandbox.as_mut()?.status());
            match reaped {
                Reaped::AllRunning => return true,
                Reaped::NoChildren => return false,
                Reaped::Child {
                    pid,
                    status,
                    cpu_s,
                    peak_memory,
                } => {
                    self.status = self.status.or((pid == self.pid).then_some(status));
                    self.cpu_s += cpu_s;
                    self.peak_memory = self.peak_memory.max(peak_memory);
                }
            }
        }
    }

    fn ended(self) -> Ended {
        if let Some(refusal) = self.sandbox.and_then(Init::refusal) {
            return refusal;
        }
        let signal = self.status.and_then(|status| status.signal());
        let cause = match signal {
            Some(libc::SIGXCPU) => Cause::CpuLimit,
            Some(_) => Cause::Signal,
            None => Cause::Exit,
        };
        Ended {
            cause: self.interrupted.unwrap_or(cause),
            exit_code: self.status.and_then(|status| status.code()),
            signal,
            cpu_s: Some(self.cpu_s),
            peak_memory: Some(self.peak_memory),
            detail: self.detail,
        }
    }
}

//! The runner process.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{
    Pid, PidfdFlags, Signal, getpid, getsid, pidfd_open, set_child_subreaper, setsid,
};

use super::cgroup::Group;
use super::protocol::{Cause, Deadline, Ended, Request, Start, encode};
use super::sys::{self, Reaped};
use super::{launch, tree};

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);
/// How often the runner looks for ended processes while no pidfd announces them.
const POLL: Duration = Duration::from_millis(5);

/// Runs the tasks that arrive on standard input, a socket, until the worker closes it.
pub fn serve() -> io::Result<()> {
    // A worker of an older build leaves this to the runner.
    if getsid(None)? != getpid() {
        setsid()?;
    }
    set_child_subreaper(Some(getpid()))?;
    // With another name than the worker's, a runner survives `pkill dbos` and can clean up.
    rustix::thread::set_name(c"task-runner")?;
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut worker = Worker(BufReader::with_capacity(64 << 10, socket));
    while let Some(request) = worker.receive() {
        // Any other request concerns a task that has ended meanwhile.
        if let Request::Start(start, lease) = request {
            let ended = run(&mut worker, &start, lease);
            let ended = ended.unwrap_or_else(|error| Ended::not_started(&error));
            if worker.0.get_mut().write_all(&encode(&ended)?).is_err() {
                break;
            }
        }
    }
    Ok(())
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

fn run(worker: &mut Worker, start: &Start, lease: Deadline) -> io::Result<Ended> {
    if lease.left().is_zero() {
        return Ok(Ended::because(Cause::WorkerLost));
    }
    let group = start.cgroup.as_deref();
    let group = group.map(|path| Group::create(path, start.cpus, start.memory));
    let group = group.transpose()?;
    let mut task = Task {
        pid: launch::spawn(start, group.as_ref())?,
        status: None,
        interrupted: None,
        cpu_s: 0.0,
        peak_memory: 0,
    };
    task.supervise(worker, lease, start.time_limit);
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
    Ok(ended)
}

struct Task {
    /// The first process.
    pid: i32,
    status: Option<ExitStatus>,
    /// Why the runner has signalled the task.
    interrupted: Option<Cause>,
    cpu_s: f64,
    peak_memory: u64,
}

impl Task {
    /// Returns when the task's remaining processes, if any, must be killed.
    fn supervise(&mut self, worker: &mut Worker, mut lease: Deadline, limit: Option<Duration>) {
        let exit = Pid::from_raw(self.pid).map(|pid| pidfd_open(pid, PidfdFlags::empty()));
        let exit = exit.and_then(Result::ok);
        // The end of the time limit, and after SIGTERM the end of the grace period.
        let mut due = Deadline::now().plus(limit.unwrap_or(Duration::MAX));
        loop {
            let exit = exit.as_ref().filter(|_| self.status.is_none());
            let timeout = exit.map_or(POLL, |_| lease.min(due).left());
            let mut cause = None;
            if worker.has_request(exit, timeout) {
                match worker.receive() {
                    Some(Request::Renew(deadline)) => lease = deadline,
                    Some(Request::Stop) => cause = Some(Cause::Stopped),
                    Some(Request::Start(..)) | None => lease = Deadline::PAST,
                }
            }
            // After SIGTERM all processes get the grace period, even if the first has ended.
            if !self.reap() || self.status.is_some() && self.interrupted.is_none() {
                return;
            }
            if lease.left().is_zero() {
                self.interrupted.get_or_insert(Cause::WorkerLost);
                return;
            }
            if due.left().is_zero() {
                if self.interrupted.is_some() {
                    return;
                }
                cause = Some(Cause::TimeLimit);
            }
            if cause.is_some() && self.interrupted.is_none() {
                self.interrupted = cause;
                tree::signal_descendants(&[Signal::TERM, Signal::CONT]);
                due = Deadline::now().plus(GRACE);
            }
        }
    }

    /// Collects the processes that have ended. Returns true if others are left.
    fn reap(&mut self) -> bool {
        loop {
            match sys::reap() {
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

    fn ended(&self) -> Ended {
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
            detail: None,
        }
    }
}

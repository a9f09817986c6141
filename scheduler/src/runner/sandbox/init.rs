//! Process 1 of a sandbox, and the runner's hold on it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::io::Errno;
use rustix::process::{self, DumpableBehavior, Pid, PidfdFlags, Signal, WaitOptions};
use serde::{Deserialize, Serialize};

use super::network::Forwards;
use super::root::Root;
use super::service::{Checks, Listeners};
use super::{Sandbox, dedicated, missing, restrict, sys};
use crate::runner::Account;
use crate::runner::environment::Variables;
use crate::runner::launch::{Launched, start_process};
use crate::runner::protocol::{Ended, Start, context, encode};

pub(super) const NO_NAMESPACES: &str = "Linux refuses the namespaces of a sandbox (see the settings \
    user.max_user_namespaces and kernel.apparmor_restrict_unprivileged_userns; for the latter, load \
    the AppArmor profile lib/dbos/apparmor/dbos of the installation)";

/// The only message of process 1.
#[derive(Deserialize, Serialize)]
enum Report {
    Refused(Ended),
    /// With the command's status, as `wait` gives it.
    Ended(i32),
}

/// What process 1 learns outside about the parts of the machine that the task may lack.
struct Expected {
    environments: Vec<PathBuf>,
    directory_hint: String,
    /// False if an earlier task has warned of what the job lacks.
    warns: bool,
}

/// Process 1, as the runner sees it.
pub struct Init {
    pub pid: i32,
    pidfd: OwnedFd,
    channel: UnixStream,
    received: Vec<u8>,
}

impl Init {
    /// `procs` is the file through which the sandbox enters its cgroup.
    pub fn start(
        start: &Start,
        sandbox: &Sandbox,
        stored: Option<&Variables>,
        procs: Option<File>,
    ) -> io::Result<Self> {
        static HAS_WARNED: AtomicBool = AtomicBool::new(false);
        sandbox.check_network()?;
        let filter = dedicated::prepare(sandbox)?;
        let (mut channel, theirs) = UnixStream::pair()?;
        let listeners = Listeners::bind(sandbox)?;
        let mut forwards = Forwards::default();
        if sandbox.isolates_runner() {
            forwards = Forwards::bind(sandbox)?;
        }
        let kept = listeners.descriptors().chain(forwards.descriptors());
        let kept = Vec::from_iter(kept.chain([theirs.as_raw_fd()]));
        let mut namespaces =
            libc::CLONE_NEWUSER | libc::CLONE_NEWNS | libc::CLONE_NEWPID | libc::CLONE_NEWIPC;
        if !sandbox.shares_network() && !sandbox.isolates_runner() {
            namespaces |= libc::CLONE_NEWNET;
        }
        // This runner serves one job, whose further tasks would only repeat the warnings.
        let warns = !HAS_WARNED.swap(true, Ordering::Relaxed);
        let run = move || {
            let expected = Expected {
                environments: missing::environments(start, sandbox),
                directory_hint: missing::directory_hint(start, sandbox),
                warns,
            };
            let confined = confine(start, sandbox, &theirs, filter, &expected, &mut forwards)
                .map_err(context("cannot set up the sandbox"));
            let launched =
                confined.and_then(|()| launch(start, sandbox, stored, listeners, &expected));
            // Until then, the listeners queue their connections.
            match launched.and_then(|launched| forwards.serve().map(|()| launched)) {
                Ok((command, checks)) => reap(command, &checks, &theirs),
                Err(error) => send(&theirs, &Report::Refused(Ended::not_started(&error))),
            }
        };
        let pid = sys::fork_into(namespaces, &kept, run).map_err(context(NO_NAMESPACES))?;
        let handle = Pid::from_raw(pid).ok_or(Errno::SRCH)?;
        // After an error the channel is closed, which ends the child.
        let release = move || {
            let pidfd = process::pidfd_open(handle, PidfdFlags::empty())?;
            Ids::of(start.account.as_ref())
                .map(pid)
                .map_err(context(NO_NAMESPACES))?;
            if let Some(mut procs) = procs {
                procs.write_all(pid.to_string().as_bytes())?;
            }
            channel.set_nonblocking(true)?;
            channel.write_all(&[0])?;
            Ok(Self {
                pid,
                pidfd,
                channel,
                received: Vec::new(),
            })
        };
        release().inspect_err(|_| _ = process::waitpid(Some(handle), WaitOptions::empty()))
    }

    /// A descriptor that becomes readable when the command has ended.
    pub fn readiness(&self) -> Option<OwnedFd> {
        self.channel.try_clone().ok().map(Into::into)
    }

    fn report(&mut self) -> Option<Report> {
        // The channel does not block, and the bytes before that error are kept.
        let _ = self.channel.read_to_end(&mut self.received);
        serde_json::from_slice(&self.received).ok()
    }

    /// The status of the command, once it has ended.
    pub fn status(&mut self) -> Option<ExitStatus> {
        match self.report()? {
            Report::Ended(status) => Some(ExitStatus::from_raw(status)),
            Report::Refused(_) => None,
        }
    }

    /// Why the command has not started.
    pub fn refusal(mut self) -> Option<Ended> {
        match self.report()? {
            Report::Refused(ended) => Some(ended),
            Report::Ended(_) => None,
        }
    }

    /// Kills all processes of the sandbox, and waits for their end.
    pub fn kill(&self) {
        let _ = process::pidfd_send_signal(&self.pidfd, Signal::KILL);
        crate::runner::sys::wait_readable(self.pidfd.as_fd(), None, std::time::Duration::MAX);
    }
}

/// The ids of a user namespace. They are the same as outside, and no other id exists there.
pub(super) struct Ids {
    uid: u32,
    groups: BTreeSet<u32>,
    are_own: bool,
}

impl Ids {
    /// Those of `account`, or else of this process.
    pub fn of(account: Option<&Account>) -> Self {
        let own = (
            process::geteuid().as_raw(),
            process::getegid().as_raw(),
            &[][..],
        );
        let (uid, gid, others) = account.map_or(own, |user| (user.uid, user.gid, &user.groups));
        Self {
            uid,
            groups: others.iter().copied().chain([gid]).collect(),
            are_own: account.is_none(),
        }
    }

    /// Gives them to the new namespace of a process in `/proc`.
    pub fn map(&self, process: impl std::fmt::Display) -> io::Result<()> {
        if self.uid == 0 {
            return Err(io::Error::other("a sandboxed task cannot run as root"));
        }
        let write = |file: &str, text: &str| fs::write(format!("/proc/{process}/{file}"), text);
        let line = |id: &u32| format!("{id} {id} 1\n");
        if self.are_own {
            write("setgroups", "deny")?;
        }
        write("uid_map", &line(&self.uid))?;
        write("gid_map", &String::from_iter(self.groups.iter().map(line)))
    }
}

fn confine(
    start: &Start,
    sandbox: &Sandbox,
    mut runner: &UnixStream,
    filter: &restrict::Filter,
    expected: &Expected,
    forwards: &mut Forwards,
) -> io::Result<()> {
    runner.read_exact(&mut [0])?;
    let mut root = Root::begin(sandbox).map_err(context(NO_NAMESPACES))?;
    root.add_provided()?;
    let become_user = || {
        start
            .account
            .as_ref()
            .map_or(Ok(()), |account| account.assume())
    };
    if sandbox.is_trusted {
        root.add_granted().and_then(|()| become_user())?;
    } else {
        become_user().and_then(|()| root.add_granted())?;
    }
    // A change of the user resets both. This process has a copy of the runner's memory.
    process::set_parent_process_death_signal(Some(Signal::KILL))?;
    process::set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    if sandbox.has_terminals {
        // Otherwise `/dev/tty` would be the worker's terminal.
        process::setsid()?;
    }
    let writable = root.enter(start.memory, !expected.environments.is_empty())?;
    if !sandbox.shares_network() && !sandbox.isolates_runner() {
        sys::start_loopback().map_err(context("cannot start the loopback interface"))?;
        *forwards = Forwards::bind(sandbox)?;
    }
    restrict::apply(writable, filter, start)
}

fn launch(
    start: &Start,
    sandbox: &Sandbox,
    stored: Option<&Variables>,
    listeners: Listeners,
    expected: &Expected,
) -> io::Result<(Launched, Checks)> {
    let mut start = start.clone();
    let of_directory = missing::choose_directory(&mut start, sandbox, &expected.directory_hint)?;
    let of_environments = missing::replace_environments(&mut start, &expected.environments);
    let mut warnings = missing::keep_output(&mut start, sandbox)?;
    if expected.warns {
        warnings.extend(of_directory);
        warnings.extend(of_environments);
    }
    let warnings = String::from_iter(warnings.iter().map(|text| format!("dbos: {text}\n")));
    io::stderr().write_all(warnings.as_bytes())?;
    let checks = listeners.serve(&start, stored)?;
    let mut pause = |time| {
        std::thread::sleep(time);
        Ok(())
    };
    let command = match start_process(&start, stored, None, &mut pause) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let hint = "a sandbox needs --allow-read for your paths, or --sandbox for a script";
            return Err(io::Error::new(error.kind(), format!("{error}; {hint}")));
        }
        started => started?,
    };
    command.note(&warnings);
    Ok((command, checks))
}

/// Collects processes until none is left. After a stop, the others may outlive the command.
fn reap(command: Launched, checks: &Checks, runner: &UnixStream) {
    // Dropping it removes the copy of its script, which may be in a granted directory.
    let mut command = Some(command);
    loop {
        match process::wait(WaitOptions::empty()) {
            Ok(Some((pid, status)))
                if command
                    .take_if(|first| first.pid == pid.as_raw_pid())
                    .is_some() =>
            {
                send(runner, &Report::Ended(status.as_raw()));
            }
            Ok(Some((pid, status))) => checks.ended(pid, status.exit_status() == Some(0)),
            Ok(None) | Err(Errno::INTR) => {}
            Err(_) => return,
        }
    }
}

fn send(mut runner: &UnixStream, report: &Report) {
    // Without a runner, this process is about to be killed.
    let _ = encode(report).and_then(|line| runner.write_all(&line));
}

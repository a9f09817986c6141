//! A background process of this program: started detached, found again, signalled.
//!
//! The command line identifies the process. The pid file only says where to look first.

use std::ffi::OsString;
use std::fs;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result, cannot};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, setsid, waitpid};

use crate::cgroups;

/// How long a process may take to disappear after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);
/// More than a daemon's command line has: two paths and a few words.
const COMMAND_BYTES_MAX: usize = 16 << 10;
/// Environment variable that a daemon's descendants inherit. Its value is the daemon's pid file.
const ANCESTOR_VARIABLE: &str = "DBOS_DAEMON";
/// Lines of the log that an error message quotes.
const LOG_TAIL_LINES: usize = 5;

/// A node or the background worker, running or not.
pub struct Daemon {
    /// Its name in messages.
    pub label: String,
    /// Its arguments, which no other daemon shares.
    pub args: Vec<OsString>,
    /// Its group among the [`cgroups`].
    pub cgroup: &'static str,
    pub pid_path: PathBuf,
    /// Receives its standard output and standard error.
    pub log_path: PathBuf,
}

impl Daemon {
    /// Its pid if it is running or paused, even if its starter died before writing the pid file.
    pub fn pid(&self) -> Option<u32> {
        let recorded = self.recorded_pid();
        let is_it = |pid: &u32| command_line(*pid).is_ok_and(|line| has_args(&line, &self.args));
        recorded.or_else(|| all_pids().find(is_it))
    }

    /// As [`Daemon::pid`], without a search among all processes.
    pub fn recorded_pid(&self) -> Option<u32> {
        read_pid(&self.pid_path).filter(|pid| runs(*pid, &self.args))
    }

    /// A command that stops a process removes its pid file.
    pub fn has_died(&self) -> bool {
        self.pid_path.exists() && self.pid().is_none()
    }

    pub fn is_paused(&self) -> bool {
        self.pid().and_then(state) == Some('T')
    }

    /// True if it is running although it was killed, or an interrupted command has asked it to stop.
    pub fn is_stopping(&self) -> bool {
        let killed = read_pid(&self.pid_path).filter(|pid| is_killed(*pid));
        let ending = killed.or_else(|| read_pid(&self.stopping_path()));
        ending.is_some_and(|pid| Some(pid) == self.pid())
    }

    fn stopping_path(&self) -> PathBuf {
        self.pid_path.with_extension("stopping")
    }

    /// Starts it in a session of its own, which no terminal signal reaches.
    ///
    /// A process group would not do. When the starter exits, the group is orphaned, and POSIX
    /// sends SIGHUP to an orphaned group that has a paused member.
    pub fn start(&self) -> Result<u32> {
        let binary = dbos_operation::program::path()?;
        let mut options = fs::File::options();
        let log = options.create(true).append(true).open(&self.log_path);
        let log = log.map_err(cannot(format!("write {}", self.log_path.display())))?;
        let _ = fs::remove_file(self.stopping_path());
        let mut command = Command::new(binary);
        command
            .args(&self.args)
            .env(ANCESTOR_VARIABLE, &self.pid_path)
            .env_remove(super::machines::TOKEN_VARIABLE)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        dbos_client::remove_connection_variables(&mut command);
        command.envs(cgroups::group("tasks").map(|path| (cgroups::CGROUP_VARIABLE, path)));
        in_new_session(&mut command);
        let child = command
            .spawn()
            .map_err(cannot(format!("start {}", binary.display())))?;
        fs::write(&self.pid_path, child.id().to_string())?;
        if let Some(group) = cgroups::group(self.cgroup) {
            // This fails if the process has ended already, which its caller finds out.
            let _ = fs::write(group.join("cgroup.procs"), child.id().to_string());
        }
        Ok(child.id())
    }

    /// Returns false if it is not running.
    pub fn signal(&self, which: Signal) -> Result<bool> {
        self.pid()
            .map_or(Ok(false), |pid| signal(pid, which).map(|()| true))
    }

    /// Asks it to stop, without waiting.
    pub fn terminate(&self, pid: u32) -> Result<()> {
        // A full disk must not prevent the stop.
        let _ = fs::write(self.stopping_path(), pid.to_string());
        signal(pid, Signal::TERM)?;
        // A paused process handles the signal only after it is resumed.
        signal(pid, Signal::CONT)
    }

    /// Returns false on timeout. Takes the pid, because an exiting process has no command line.
    pub fn wait_for_exit(&self, pid: u32, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while runs(pid, &self.args) {
            if Instant::now() > deadline {
                return false;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        true
    }

    /// Sends SIGKILL and waits for the exit. Returns false if it was not running.
    pub fn kill(&self) -> Result<bool> {
        let Some(pid) = self.pid() else {
            return Ok(false);
        };
        signal(pid, Signal::KILL)?;
        match self.wait_for_exit(pid, KILL_TIMEOUT) {
            true => Ok(true),
            false => Err(Failure::new(format!("{} is still running", self.label))),
        }
    }

    /// Kills it and the other processes of its session, which may have outlived it.
    pub fn kill_with_descendants(&self) -> Result<()> {
        let leader = self.pid().or_else(|| read_pid(&self.pid_path));
        // The pid file goes last, so nothing is left. Each search below reads all processes.
        if leader.is_none() && !self.pid_path.exists() {
            self.remove_pid_files();
            return Ok(());
        }
        let is_left = |pid: &u32| {
            *pid != std::process::id() && session(*pid) == leader && state(*pid) != Some('Z')
        };
        // The recorded pid may have been reused, so the session id alone proves nothing. One marked
        // member proves it for all, including those that have cleared their environment.
        let is_ours = self.kill()?
            || all_pids()
                .filter(is_left)
                .any(|pid| self.is_ancestor_of(pid));
        let deadline = Instant::now() + KILL_TIMEOUT;
        while leader.is_some() && is_ours && Instant::now() < deadline {
            let left: Vec<u32> = all_pids().filter(is_left).collect();
            if left.is_empty() {
                break;
            }
            left.iter().try_for_each(|pid| signal(*pid, Signal::KILL))?;
            std::thread::sleep(Duration::from_millis(10));
        }
        // A worker's runners have sessions of their own. They exit when they have killed their tasks.
        let runner = [scheduler::runner::RUNNER_NAME.as_bytes(), b"\0"].concat();
        let is_runner = |pid: u32| command_line(pid).is_ok_and(|line| line.starts_with(&runner));
        while Instant::now() < deadline
            && all_pids().any(|pid| is_runner(pid) && self.is_ancestor_of(pid))
        {
            std::thread::sleep(Duration::from_millis(10));
        }
        self.remove_pid_files();
        Ok(())
    }

    fn is_ancestor_of(&self, pid: u32) -> bool {
        let path = self.pid_path.as_os_str().as_bytes();
        let entry = [ANCESTOR_VARIABLE.as_bytes(), b"=", path].concat();
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|e| e == entry)
    }

    pub fn remove_pid_files(&self) {
        let _ = fs::remove_file(&self.pid_path);
        let _ = fs::remove_file(self.stopping_path());
    }

    /// An error that says what happened to it and quotes the end of its log.
    pub fn failure(&self, what: &str) -> Failure {
        let log = self.log_tail(LOG_TAIL_LINES);
        let mut tail: Vec<&str> = log.lines().collect();
        // The trace lines before the final error message repeat it.
        let message = tail.iter().position(|line| line.starts_with("dbos: "));
        tail.drain(..message.unwrap_or(0));
        Failure::new(format!("{} {what}:\n{}", self.label, tail.join("\n")))
            .in_lines()
            .hint(format!("the full log is {}", self.log_path.display()))
    }

    /// The last lines of the log, within its last 64 KiB.
    pub fn log_tail(&self, lines: usize) -> String {
        let read_end = || {
            let mut file = fs::File::open(&self.log_path)?;
            let start = file.metadata()?.len().saturating_sub(64 << 10);
            file.seek(SeekFrom::Start(start))?;
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes).map(|_| bytes)
        };
        let bytes = read_end().unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let all: Vec<&str> = text.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }
}

/// Detaches a background process from its starter's terminal, descriptors and raised limits.
#[allow(unsafe_code, reason = "stable Rust has no safe way to start a session")]
pub fn in_new_session(command: &mut Command) {
    scheduler::runner::close_descriptors_on_exec();
    dbos_operation::inherited::pass_open_files(command);
    // SAFETY: the closure runs between fork and exec. It makes one async-signal-safe system call,
    // and neither allocates nor takes a lock.
    unsafe { command.pre_exec(|| setsid().map(drop).map_err(Into::into)) };
}

fn read_pid(path: &Path) -> Option<u32> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

fn all_pids() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// True if `pid` is alive and still belongs to the process that was started with `args`.
fn runs(pid: u32, args: &[OsString]) -> bool {
    let Some(handle) = i32::try_from(pid).ok().and_then(Pid::from_raw) else {
        return false;
    };
    // A child of this very process that ended stays a zombie until somebody asks.
    let _ = waitpid(Some(handle), WaitOptions::NOHANG);
    // Read once: a process that is ending loses it between two looks, and would pass for somebody else's.
    match command_line(pid) {
        // A process that is ending has no command line any more, but holds its ports and files until all its threads are gone; the
        // first one is a zombie before.
        Ok(command) if command.is_empty() => match state(pid) {
            Some('Z') => threads(pid) > 1,
            state => state.is_some(),
        },
        Ok(command) => has_args(&command, args),
        Err(_) if cfg!(target_os = "linux") => false,
        Err(_) => rustix::process::test_kill_process(handle).is_ok(),
    }
}

/// By one system call: read in pieces, that of a process which is ending may break off after any of them.
fn command_line(pid: u32) -> std::io::Result<Vec<u8>> {
    let mut command = vec![0; COMMAND_BYTES_MAX];
    let length = fs::File::open(format!("/proc/{pid}/cmdline"))?.read(&mut command)?;
    command.truncate(length);
    Ok(command)
}

fn has_args(command: &[u8], args: &[OsString]) -> bool {
    let mut words = command.split(|byte| *byte == 0).skip(1);
    args.iter().all(|arg| words.next() == Some(arg.as_bytes()))
}

fn session(pid: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // After the program's name come the state, the parent, the process group and the session.
    let session = stat.rsplit(')').next()?.split_whitespace().nth(3)?;
    session.parse().ok()
}

/// `T` is stopped by a signal, `Z` has ended. `None` for a process that is gone, and for a thread of the system, which may
/// have got the number.
fn state(pid: u32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit(')').next()?.split_whitespace();
    let state = fields.next()?.chars().next()?;
    let parent = fields.next()?;
    (parent != "2" && state != 'X').then_some(state)
}

/// A large process takes many milliseconds to exit. SIGKILL stays pending meanwhile.
fn is_killed(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let pending = status.lines().find_map(|line| line.strip_prefix("ShdPnd:"));
    let pending = pending.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    pending.is_some_and(|mask| mask & (1 << (Signal::KILL.as_raw() - 1)) != 0)
}

fn threads(pid: u32) -> usize {
    fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count)
}

fn signal(pid: u32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(pid as i32).ok_or_else(|| Failure::new("no such process"))?;
    match kill_process(pid, signal) {
        Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
        Err(error) => Err(Failure::new(format!("cannot signal process: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_killed_process_runs_until_it_has_ended() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("node.toml");
        let args = ["node".into(), "--config".into(), config.into_os_string()];
        fs::write(dir.path().join("node"), "echo; read line").unwrap();
        for _ in 0..300 {
            let mut child = Command::new("sh")
                .args(&args)
                .current_dir(&dir)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
            assert!(runs(child.id(), &args));
            assert!(!is_killed(child.id()));
            child.kill().unwrap();
            assert!(is_killed(child.id()));
            while runs(child.id(), &args) {}
            assert!(matches!(state(child.id()), None | Some('Z')));
            // `runs` may have done it.
            let _ = child.wait();
        }
    }
}

//! Starts the first process of a task.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, umask};

use super::cgroup::Group;
use super::environment::Variables;
use super::protocol::{Cause, ScriptMode, Start, context};
use super::redirect::{self, Pause};
use super::sandbox::Init;
use super::script::{self, PrivateCopy};
use super::sys;

const DEFAULT_PATH: &str = "/usr/local/bin:/usr/bin:/bin";

/// The first process of a task, and what lasts until the task ends.
pub struct Launched {
    pub pid: i32,
    script: Option<PrivateCopy>,
    error_file: Option<File>,
    /// The process is the first of a sandbox.
    pub sandbox: Option<Init>,
}

impl Launched {
    /// Writes to the task's error file, if it has one.
    pub(super) fn note(&self, text: &str) {
        if let Some(mut file) = self.error_file.as_ref() {
            let _ = file.write_all(text.as_bytes());
        }
    }

    /// Notes in the task's error file why the task was stopped, and removes the script's copy.
    pub fn finish(self, start: &Start, cause: Cause) {
        let reason = match cause {
            Cause::TimeLimit => Some("it reached its time limit"),
            Cause::CpuLimit => Some("it reached its limit of processor time"),
            Cause::OutOfMemory => Some("it ran out of memory"),
            Cause::Stopped => Some("it was cancelled, or the scheduler stopped it"),
            _ => None,
        };
        if let (Some(mut file), Some(reason)) = (self.error_file, reason) {
            let _ = file.write_all(format!("dbos: the task ended early: {reason}\n").as_bytes());
        }
        // The path is under the user's control, so root must not follow it.
        if let (Some(account), Some(script)) = (&start.account, self.script) {
            let _ = account.act(move || {
                drop(script);
                Ok(())
            });
        }
    }
}

/// The process leads a new process group. `stored` is the parsed [`Start::environment`].
pub fn spawn(
    start: &Start,
    stored: Option<&Variables>,
    group: Option<&Group>,
    pause: &mut Pause<'_>,
) -> io::Result<Launched> {
    // Tasks share these descriptors, and an earlier one may have made them non-blocking.
    for output in [io::stdout().as_fd(), io::stderr().as_fd()] {
        let _ = rustix::io::ioctl_fionbio(output, false);
    }
    let procs = group.map(Group::procs).transpose()?;
    let own_umask = start
        .umask
        .map(|mask| umask(Mode::from_bits_truncate(mask)));
    let launch = || match (&start.sandbox, &start.account) {
        (Some(sandbox), _) => Init::start(start, sandbox, stored, procs).map(|init| Launched {
            pid: init.pid,
            script: None,
            error_file: None,
            sandbox: Some(init),
        }),
        (None, Some(account)) => account.act(|| start_process(start, stored, procs, pause)),
        (None, None) => start_process(start, stored, procs, pause),
    };
    let launched = super::affinity::confined(&start.processors, launch);
    own_umask.map(umask);
    launched
}

/// `procs` is the file through which the process enters its cgroup.
pub(super) fn start_process(
    start: &Start,
    stored: Option<&Variables>,
    procs: Option<File>,
    pause: &mut Pause<'_>,
) -> io::Result<Launched> {
    let Some((name, arguments)) = start.command.split_first() else {
        return Err(io::Error::other("the command is empty"));
    };
    let cwd = start.cwd.as_deref().unwrap_or(Path::new("."));
    let unusable = format!("cannot enter the directory {}", cwd.display());
    fs::metadata(cwd.join(".")).map_err(context(unusable))?;
    let search_path = match (start.variables.get("PATH"), stored) {
        (Some(path), _) => Some(path.into()),
        (None, Some(stored)) => stored.get("PATH").map(Into::into),
        (None, None) => std::env::var_os("PATH"),
    };
    let search_path = search_path.unwrap_or_else(|| DEFAULT_PATH.into());
    let (mut command, script) = command_of(start, name, cwd, &search_path)?;
    command.args(arguments).stdin(Stdio::null());
    if let Some(stored) = stored {
        command.env_clear().envs(stored);
    }
    if let Some(cwd) = &start.cwd {
        command.current_dir(cwd).env("PWD", cwd);
    }
    command.envs(&start.variables).process_group(0);
    let error_file = redirect::apply(&mut command, start, cwd, pause)?;
    let mut limits = start.limits.clone();
    if procs.is_some() {
        sys::confine(&mut command, procs, Vec::new());
    } else if let Some(limit) = start.time_limit.filter(|_| start.cgroup.is_none()) {
        let limit = cpu_limit(Some(limit + start.grace.unwrap_or_default()), start.cpus);
        limits.bound_processor_time(limit.current);
    }
    limits.apply(&mut command)?;
    // The steps above may have waited for a slow file system.
    pause(Duration::ZERO)?;
    let child = command.spawn();
    Ok(Launched {
        pid: child.map_err(context(format!("cannot start {name}")))?.id() as i32,
        script,
        error_file,
        sandbox: None,
    })
}

fn command_of(
    start: &Start,
    name: &str,
    cwd: &Path,
    search_path: &OsString,
) -> io::Result<(Command, Option<PrivateCopy>)> {
    let local = std::path::absolute(cwd.join(name))?;
    if start.script_mode == ScriptMode::InPlace && local.is_file() {
        return script::in_place(&local, Path::new(name));
    }
    let program = find_program(name, cwd, search_path);
    let Some(text) = &start.script else {
        return execute(&program?, name);
    };
    let original = program.unwrap_or(local);
    if start.script_mode == ScriptMode::Latin1 {
        let bytes: Vec<u8> = text.chars().map(|letter| letter as u8).collect();
        return script::stored(&bytes, &original);
    }
    script::stored(text.as_bytes(), &original)
}

fn is_program(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|m| m.is_file() && m.permissions().mode() & 0o111 != 0)
}

fn find_program(name: &str, cwd: &Path, search_path: &OsString) -> io::Result<PathBuf> {
    if name.contains('/') {
        return std::path::absolute(cwd.join(name));
    }
    let mut candidates = std::env::split_paths(search_path).map(|dir| cwd.join(dir).join(name));
    if let Some(path) = candidates.find(|path| is_program(path)) {
        return std::path::absolute(path);
    }
    let hint = match name.contains(' ') {
        true => "; to run a shell line, use sh -c 'LINE'",
        false => "",
    };
    let message = format!("cannot start {name}: no such program in PATH{hint}");
    Err(io::Error::new(ErrorKind::NotFound, message))
}

/// Linux cannot execute a script that lacks a `#!` line, or has a carriage return in it.
fn execute(path: &Path, name: &str) -> io::Result<(Command, Option<PrivateCopy>)> {
    let mut head = Vec::with_capacity(256);
    if is_program(path) {
        let _ = File::open(path).and_then(|file| file.take(256).read_to_end(&mut head));
    }
    let is_text = !head.is_empty() && !head.contains(&0);
    let first_line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    if is_text && (!head.starts_with(b"#!") || first_line.contains(&b'\r')) {
        return script::in_place(path, path);
    }
    let mut command = Command::new(path);
    command.arg0(name);
    Ok((command, None))
}

/// The processor time of each process of the task. Only the soft limit is set, because the time limit
/// may be extended.
pub(super) fn cpu_limit(time_limit: Option<Duration>, cpus: u32) -> Rlimit {
    let own = getrlimit(Resource::Cpu);
    // The extra second lets the time limit end a task that keeps to its cpus.
    let cpu_s = time_limit
        .filter(|_| cpus > 0)
        .map(|limit| (limit.as_secs_f64() * f64::from(cpus)).ceil() as u64 + 1);
    Rlimit {
        current: cpu_s.into_iter().chain(own.current).min(),
        ..own
    }
}

//! Starts the first process of a task.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::fs::{MemfdFlags, Mode, memfd_create};
use rustix::process::{Resource, Rlimit, getrlimit, umask};

use super::cgroup::Group;
use super::protocol::{Start, context};
use super::sys;

const BOM: &str = "\u{feff}";
const DEFAULT_PATH: &str = "/usr/local/bin:/usr/bin:/bin";
/// Linux limits one argument to 128 KiB.
const ARGUMENT_BYTES_MAX: usize = 120 << 10;

/// A script without its byte-order mark and with LF line ends.
pub fn script_text(text: &str) -> String {
    text.trim_start_matches(BOM).replace("\r\n", "\n")
}

/// Returns the pid. The process leads a new process group.
pub fn spawn(start: &Start, group: Option<&Group>) -> io::Result<i32> {
    // Tasks share these descriptors, and an earlier one may have made them non-blocking.
    for output in [io::stdout().as_fd(), io::stderr().as_fd()] {
        let _ = rustix::io::ioctl_fionbio(output, false);
    }
    let procs = group.map(Group::procs).transpose()?;
    let own_umask = start
        .umask
        .map(|mask| umask(Mode::from_bits_truncate(mask)));
    let pid = match &start.account {
        Some(account) => account.act(|| start_process(start, procs)),
        None => start_process(start, procs),
    };
    own_umask.map(umask);
    pid
}

/// `procs` is the file through which the process enters its cgroup.
fn start_process(start: &Start, procs: Option<File>) -> io::Result<i32> {
    let Some((name, arguments)) = start.command.split_first() else {
        return Err(io::Error::other("the command is empty"));
    };
    let cwd = start.cwd.as_deref().unwrap_or(Path::new("."));
    let unusable = format!("cannot enter the directory {}", cwd.display());
    fs::metadata(cwd.join(".")).map_err(context(unusable))?;
    let stored = start.environment.as_deref().map(serde_json::from_str);
    let stored: Option<BTreeMap<String, String>> = stored.transpose()?;
    let search_path = match (start.variables.get("PATH"), &stored) {
        (Some(path), _) => Some(path.into()),
        (None, Some(stored)) => stored.get("PATH").map(Into::into),
        (None, None) => std::env::var_os("PATH"),
    };
    let search_path = search_path.unwrap_or_else(|| DEFAULT_PATH.into());
    let (mut command, _script_file) = match &start.script {
        Some(script) => interpret(script, name, None)?,
        None => execute(&find_program(name, cwd, &search_path)?, name)?,
    };
    command.args(arguments).stdin(Stdio::null());
    if let Some(stored) = stored {
        command.env_clear().envs(stored);
    }
    if let Some(cwd) = &start.cwd {
        command.current_dir(cwd).env("PWD", cwd);
    }
    command.envs(&start.variables).process_group(0);
    redirect(&mut command, start, cwd)?;
    // A command without a pre_exec hook uses posix_spawn, which is faster than fork.
    match (procs, rlimits(start)) {
        (Some(procs), _) => sys::confine(&mut command, Some(procs), Vec::new()),
        (None, limits) if !limits.is_empty() => sys::confine(&mut command, None, limits),
        (None, _) => {}
    }
    let child = command.spawn();
    Ok(child.map_err(context(format!("cannot start {name}")))?.id() as i32)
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
fn execute(path: &Path, name: &str) -> io::Result<(Command, Option<File>)> {
    let mut head = Vec::with_capacity(256);
    if is_program(path) {
        let _ = File::open(path).and_then(|file| file.take(256).read_to_end(&mut head));
    }
    let is_text = !head.is_empty() && !head.contains(&0);
    let first_line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    if is_text && (!head.starts_with(b"#!") || first_line.ends_with(b"\r")) {
        let text = fs::read_to_string(path).map_err(context(format!("cannot start {name}")))?;
        return interpret(&script_text(&text), name, Some(path));
    }
    let mut command = Command::new(path);
    command.arg0(name);
    Ok((command, None))
}

/// Runs the text with the interpreter of its `#!` line. The file must stay open until the spawn.
fn interpret(script: &str, name: &str, path: Option<&Path>) -> io::Result<(Command, Option<File>)> {
    let first_line = script.lines().next().unwrap_or_default();
    let line = first_line.strip_prefix("#!").unwrap_or("/bin/sh").trim();
    let (interpreter, argument) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    let mut command = Command::new(interpreter);
    command.args(Some(argument.trim()).filter(|argument| !argument.is_empty()));
    let is_shell = line
        .split(['/', ' ', '\t'])
        .any(|word| ["sh", "bash", "dash", "ksh", "zsh"].contains(&word));
    // This form keeps $0, by which scripts find the files beside them.
    if is_shell && script.len() <= ARGUMENT_BYTES_MAX {
        command.args(["-c", script, name]);
        return Ok((command, None));
    }
    // Other interpreters accept the file as it is, and find its neighbours by its path.
    if let Some(path) = path.filter(|_| !is_shell) {
        command.arg(path);
        return Ok((command, None));
    }
    let mut file = File::from(memfd_create("script", MemfdFlags::empty())?);
    file.write_all(script.as_bytes())?;
    command.arg(format!("/dev/fd/{}", file.as_raw_fd()));
    Ok((command, Some(file)))
}

fn redirect(command: &mut Command, start: &Start, cwd: &Path) -> io::Result<()> {
    let open = |path: &PathBuf| {
        let file = File::options()
            .create(true)
            .append(true)
            .open(cwd.join(path));
        let file = file.map_err(context(format!("cannot write {}", path.display())))?;
        if start.truncate_files && file.metadata()?.is_file() {
            file.set_len(0)?;
        }
        io::Result::Ok(file)
    };
    if let Some(path) = &start.stdout {
        command.stdout(open(path)?);
    }
    if let Some(path) = &start.stderr {
        command.stderr(open(path)?);
    }
    Ok(())
}

/// Limits for each process of the task. They never exceed the runner's own.
fn rlimits(start: &Start) -> Vec<(Resource, Rlimit)> {
    let limit = |resource, soft: u64, hard: u64| {
        let ceiling = getrlimit(resource).maximum.unwrap_or(u64::MAX);
        let (current, maximum) = (Some(soft.min(ceiling)), Some(hard.min(ceiling)));
        (resource, Rlimit { current, maximum })
    };
    let mut limits = Vec::new();
    if start.memory > 0 {
        limits.push(limit(Resource::Data, start.memory, start.memory));
    }
    if let Some(time_limit) = start.time_limit.filter(|_| start.cpus > 0) {
        // The extra second lets the time limit end a task that keeps to its cpus.
        let cpu_s = (time_limit.as_secs_f64() * f64::from(start.cpus)).ceil() as u64 + 1;
        limits.push(limit(Resource::Cpu, cpu_s, cpu_s + 5));
    }
    limits
}

//! Messages between a worker and a runner. Each is one line of JSON.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::{Account, TaskSignal};

/// Time since the machine booted, which all its processes share and which includes suspension.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(Duration);

impl Deadline {
    pub const PAST: Self = Self(Duration::ZERO);

    pub fn now() -> Self {
        let now = clock_gettime(ClockId::Boottime);
        Self(Duration::try_from(now).unwrap_or_default())
    }

    pub fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }

    pub fn left(self) -> Duration {
        self.0.saturating_sub(Self::now().0)
    }
}

#[derive(Debug, Deserialize, Serialize)]
pub enum Request {
    /// Runs a task until the deadline of the lease at most. The response is [`Ended`].
    Start(Box<Start>, Deadline),
    Renew(Deadline),
    /// SIGTERM, and SIGKILL after a grace period.
    Stop,
    Amend(Amendments),
}

/// What can change while a task runs.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Amendments {
    pub time_limit: Option<Duration>,
    /// All signals so far. The runner sends each once.
    pub signals: Vec<TaskSignal>,
}

/// What to run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Start {
    pub command: Vec<String>,
    /// The text of the script that `command[0]` names, if it was stored at submission.
    pub script: Option<String>,
    pub script_mode: ScriptMode,
    pub cwd: Option<PathBuf>,
    /// A JSON object that replaces the worker's environment.
    pub environment: Option<String>,
    /// Added to the environment.
    pub variables: BTreeMap<String, String>,
    pub stdin: Option<PathBuf>,
    /// The bytes of standard input, in place of a file.
    pub input: Option<Vec<u8>>,
    /// Files that receive the output instead of the worker.
    pub stdout: Option<PathBuf>,
    pub stderr: Option<PathBuf>,
    pub truncate_stdout: bool,
    pub truncate_stderr: bool,
    /// Further names for those files: a symbolic link and its file.
    #[serde(default)]
    pub output_links: Vec<(PathBuf, PathBuf)>,
    /// At a stop, a process that handles SIGTERM gets time to end its own children.
    pub drains: bool,
    /// The task may run the ranks of an MPI program, whose files must not outlast it.
    #[serde(default)]
    pub has_ranks: bool,
    pub umask: Option<u32>,
    #[serde(default)]
    pub limits: super::Limits,
    /// 0 means no limit, as for `memory`.
    pub cpus: u32,
    pub memory: u64,
    /// The only processors to run on. Empty for all of the worker's.
    #[serde(default)]
    pub processors: Vec<usize>,
    pub time_limit: Option<Duration>,
    pub warning: Option<TaskSignal>,
    /// The time between SIGTERM and SIGKILL, in place of the default.
    pub grace: Option<Duration>,
    /// A group that the runner creates for the task. Without one, the runner measures the task's
    /// memory, and limits its processor time with an rlimit.
    pub cgroup: Option<PathBuf>,
    /// The Unix user to run as, instead of the runner's own.
    pub account: Option<Account>,
    pub sandbox: Option<super::Sandbox>,
}

impl Start {
    /// A silent command in this task's directory and environment.
    pub fn health_check(&self, command: Vec<String>) -> Self {
        Self {
            command,
            script: None,
            warning: None,
            grace: None,
            stdout: Some("/dev/null".into()),
            stderr: Some("/dev/null".into()),
            output_links: Vec::new(),
            ..self.clone()
        }
    }
}

/// How to read [`Start::script`].
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub enum ScriptMode {
    #[default]
    Utf8,
    /// Each character stands for one byte.
    Latin1,
    /// The file that `command[0]` names runs instead, if it exists.
    InPlace,
}

/// The values of `sched.attempt.cause` that a worker reports.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    #[default]
    Exit,
    Signal,
    TimeLimit,
    CpuLimit,
    OutOfMemory,
    NotStarted,
    Stopped,
    /// The lease ran out.
    WorkerLost,
    /// The worker did not start the attempt, because it drains or the replica's port is taken.
    Returned,
    /// The command of an atomic task succeeded, but its branch conflicts with the trunk.
    Conflict,
    /// As `Conflict`, for any other reason.
    NotMerged,
}

/// How a task ended. None of its processes is left.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Ended {
    pub cause: Cause,
    pub exit_code: Option<i32>,
    pub signal: Option<i32>,
    pub cpu_s: Option<f64>,
    pub peak_memory: Option<u64>,
    pub detail: Option<String>,
}

impl Ended {
    pub fn because(cause: Cause) -> Self {
        Self {
            cause,
            ..Self::default()
        }
    }

    /// The task was stopped because it had asked to end with `code`, if there is one.
    pub fn or_aborted(mut self, code: Option<u8>) -> Self {
        if let Some(code) = code {
            (self.cause, self.exit_code, self.signal) = (Cause::Exit, Some(code.into()), None);
        }
        self
    }

    /// The exit codes are a shell's: 127 if something is missing, otherwise 126.
    pub fn not_started(error: &std::io::Error) -> Self {
        let is_missing = error.kind() == std::io::ErrorKind::NotFound;
        Self {
            exit_code: Some(if is_missing { 127 } else { 126 }),
            detail: Some(error.to_string().replace('\0', "\\0")),
            ..Self::because(Cause::NotStarted)
        }
    }
}

pub fn encode(message: &impl Serialize) -> std::io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

/// Puts what failed in front of an error's message.
pub fn context(what: impl std::fmt::Display) -> impl FnOnce(std::io::Error) -> std::io::Error {
    move |error| std::io::Error::new(error.kind(), format!("{what}: {error}"))
}

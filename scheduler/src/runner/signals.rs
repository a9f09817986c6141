//! The signals that an owner sends to a running task.

use std::collections::HashSet;

use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::tree;

/// The names of the processes whose children are the tasks of steps.
pub const STEP_CLIENT: &std::ffi::CStr = c"srun-step";
pub const STEP_SERVER: &std::ffi::CStr = c"step-server";

/// Asks all processes of a task to end. A step's client would pass the signal on to tasks that have
/// it already, and it ends with them.
pub(super) fn terminate() {
    tree::walk(|process| {
        if process.comm.as_bytes() != STEP_CLIENT.to_bytes() {
            tree::send(process.pid, Signal::TERM);
        }
        tree::send(process.pid, Signal::CONT);
        true
    });
}

const NAMES: [(&str, i32); 15] = [
    ("HUP", libc::SIGHUP),
    ("INT", libc::SIGINT),
    ("QUIT", libc::SIGQUIT),
    ("ABRT", libc::SIGABRT),
    ("KILL", libc::SIGKILL),
    ("USR1", libc::SIGUSR1),
    ("USR2", libc::SIGUSR2),
    ("ALRM", libc::SIGALRM),
    ("TERM", libc::SIGTERM),
    ("CONT", libc::SIGCONT),
    ("STOP", libc::SIGSTOP),
    ("TSTP", libc::SIGTSTP),
    ("URG", libc::SIGURG),
    ("XCPU", libc::SIGXCPU),
    ("WINCH", libc::SIGWINCH),
];

/// Which processes of a task get a signal.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Recipients {
    /// The command itself.
    #[default]
    First,
    /// Those that `srun` has started, with their descendants.
    Steps,
    All,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq)]
pub struct TaskSignal {
    pub number: i32,
    pub to: Recipients,
    /// For a warning: how long before the time limit it comes.
    #[serde(default)]
    pub before_s: f64,
}

impl TaskSignal {
    /// Reads `USR1`, `SIGUSR1` or `10`.
    pub fn number_of(text: &str) -> Result<i32, String> {
        let name = text.to_ascii_uppercase();
        let named = NAMES
            .iter()
            .find(|own| own.0 == name.trim_start_matches("SIG"));
        let number = named
            .map(|own| own.1)
            .or(text.parse().ok())
            .filter(|number| (1..32).contains(number));
        number.ok_or_else(|| "expected a signal such as USR1, TERM or 10".into())
    }

    /// Reads a warning: a signal, and after `@` the time before the limit. That is 60 seconds by default.
    pub fn warning(text: &str) -> Result<Self, String> {
        let (name, time) = text.split_once('@').unwrap_or((text, "60"));
        let before_s = match time.parse::<u16>() {
            Ok(seconds) => seconds.into(),
            Err(_) => dbos_text::times::duration(time)?.as_secs_f64(),
        };
        Ok(Self {
            number: Self::number_of(name)?,
            to: Recipients::First,
            before_s,
        })
    }

    /// `first` is the runner's child. In a sandbox, that is the parent of the command.
    pub(super) fn send(&self, first: i32, is_sandboxed: bool) {
        let Some(signal) = Signal::from_named_raw(self.number) else {
            return;
        };
        let (mut in_steps, mut command) = (HashSet::new(), (!is_sandboxed).then_some(first));
        tree::walk(|process| {
            if process.ppid == first {
                command.get_or_insert(process.pid);
            }
            let is_host = [STEP_CLIENT, STEP_SERVER]
                .iter()
                .any(|name| name.to_bytes() == process.comm.as_bytes());
            let is_step = is_host || in_steps.contains(&process.ppid);
            in_steps.extend(is_step.then_some(process.pid));
            let is_meant = match self.to {
                Recipients::First => command == Some(process.pid),
                Recipients::Steps => is_step,
                Recipients::All => !is_sandboxed || process.pid != first,
            };
            if is_meant && !is_host {
                tree::send(process.pid, signal);
            }
            true
        });
    }
}

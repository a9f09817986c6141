//! Runs the command of one task.

use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::sync::{oneshot, watch};

use super::{EXIT_NOT_STARTED, EXIT_SIGNALLED};
use crate::Task;
use crate::runner::{Cause, Deadline, Runners, Start};

const EXIT_CANCELLED: i32 = EXIT_SIGNALLED + libc::SIGTERM;

/// Runners, and the lease after which they kill their tasks.
pub type Supervision = (Runners, watch::Receiver<Deadline>);

/// Returns the task's exit code, or `None` if it was killed because the lease ran out.
pub async fn execute(
    task: Task,
    supervision: Option<Supervision>,
    cancel: oneshot::Receiver<()>,
) -> Option<i32> {
    let command = task.command.trim();
    let variables = [
        ("DBOS_TASK_ID".to_owned(), task.task_id.to_string()),
        ("DBOS_ATTEMPT".to_owned(), task.attempts.to_string()),
    ];
    let cancel = async { drop(cancel.await) };
    match (spin_of(command), supervision) {
        _ if command.is_empty() => Some(0),
        (Some(duration), _) => Some(unless_cancelled(spin(duration), cancel).await),
        (None, None) => Some(unless_cancelled(run_child(command, variables), cancel).await),
        (None, Some((runners, lease))) => {
            let start = Start {
                command: ["sh", "-c", command].map(Into::into).to_vec(),
                variables: variables.into(),
                ..Start::default()
            };
            let ended = runners.run(start, lease, cancel).await;
            (ended.cause != Cause::WorkerLost).then(|| exit_code(ended.exit_code, ended.signal))
        }
    }
}

async fn unless_cancelled(work: impl Future<Output = i32>, cancel: impl Future) -> i32 {
    tokio::select! {
        code = work => code,
        _ = cancel => EXIT_CANCELLED,
    }
}

fn exit_code(code: Option<i32>, signal: Option<i32>) -> i32 {
    code.unwrap_or(EXIT_SIGNALLED + signal.unwrap_or(0))
}

/// `spin D`: D milliseconds.
fn spin_of(command: &str) -> Option<Duration> {
    let milliseconds = command.strip_prefix("spin ")?.trim().parse().ok()?;
    Some(Duration::from_millis(milliseconds))
}

async fn spin(duration: Duration) -> i32 {
    // Gone with this future: then nobody waits for the end.
    let wanted = Arc::new(());
    let still = Arc::downgrade(&wanted);
    let busy = tokio::task::spawn_blocking(move || {
        let until = Instant::now() + duration;
        while Instant::now() < until && still.strong_count() > 0 {
            std::hint::spin_loop();
        }
    });
    if busy.await.is_ok() {
        0
    } else {
        EXIT_NOT_STARTED
    }
}

/// The processes of a task that is not waited for any more end.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

async fn run_child(command: &str, variables: [(String, String); 2]) -> i32 {
    match status(command, variables).await {
        Ok(status) => exit_code(status.code(), status.signal()),
        Err(error) => {
            tracing::warn!(%error, "cannot start a task's process");
            EXIT_NOT_STARTED
        }
    }
}

async fn status(command: &str, variables: [(String, String); 2]) -> std::io::Result<ExitStatus> {
    let mut child = Command::new("sh")
        .arg("-c")
        .arg(command)
        .envs(variables)
        .stdin(Stdio::null())
        // Ctrl-C is for the worker alone.
        .process_group(0)
        .spawn()?;
    let mut group = Group(child.id().and_then(|id| Pid::from_raw(id as i32)));
    let status = child.wait().await;
    group.0 = None;
    status
}

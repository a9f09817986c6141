//! Ends a request that waits when its caller is being killed.
//!
//! Linux lets no process die before the mount has replied to its request. FUSE's interrupts do not
//! name the signal, and EINTR for a signal that a program handles would fail calls such as `stat`,
//! which no program retries. So, as on NFS, only a fatal signal ends a wait. `/proc` shows it.

use std::time::Duration;

use fuser::Errno;
use fuser::asynchronous::{RequestContext, Result};

/// How often a request that waits looks at its caller.
const POLL: Duration = Duration::from_millis(500);
/// The signals whose default action does not end a process.
const HARMLESS: [i32; 8] = [
    libc::SIGCHLD,
    libc::SIGCONT,
    libc::SIGSTOP,
    libc::SIGTSTP,
    libc::SIGTTIN,
    libc::SIGTTOU,
    libc::SIGURG,
    libc::SIGWINCH,
];

/// Runs `request`, and drops it with EINTR if the caller gets a fatal signal.
pub(crate) async fn killable<T>(
    context: &RequestContext,
    request: impl Future<Output = Result<T>>,
) -> Result<T> {
    killable_for(context.pid(), request).await
}

pub(crate) async fn killable_for<T>(
    caller: u32,
    request: impl Future<Output = Result<T>>,
) -> Result<T> {
    let killed = async {
        loop {
            tokio::time::sleep(POLL).await;
            if is_dying(caller) {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        result = request => result,
        () = killed => Err(Errno::EINTR),
    }
}

/// False for a thread that this process cannot see, such as one in an outer PID namespace.
fn is_dying(thread: u32) -> bool {
    let status = std::fs::read(format!("/proc/{thread}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let mask = |field: &str| {
        let digits = status.lines().find_map(|line| line.strip_prefix(field));
        digits
            .and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok())
            .unwrap_or(0)
    };
    let harmless: u64 = HARMLESS.iter().map(|signal| 1_u64 << (signal - 1)).sum();
    let survived = harmless | mask("SigBlk:") | mask("SigIgn:") | mask("SigCgt:");
    (mask("SigPnd:") | mask("ShdPnd:")) & !survived != 0
}

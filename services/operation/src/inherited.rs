//! Process state that the programs which `dbos` starts must not inherit from it.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The limit of open files that this process was started with.
pub fn open_files() -> Rlimit {
    static ORIGINAL: OnceLock<Rlimit> = OnceLock::new();
    *ORIGINAL.get_or_init(|| getrlimit(Resource::Nofile))
}

/// Raises this process's own limit. Users' programs keep the original one, because those that use
/// select(2) fail on high descriptors, and some close every possible descriptor.
pub fn raise_open_files() {
    let limit = open_files();
    let most = Rlimit {
        current: limit.maximum,
        ..limit
    };
    if let Err(error) = setrlimit(Resource::Nofile, most) {
        tracing::warn!("open files are bounded by {:?}: {error}", limit.current);
    }
}

/// Undoes [`raise_open_files`].
pub fn restore_open_files() {
    let _ = setrlimit(Resource::Nofile, open_files());
}

/// Gives the command the limit of open files that this process was started with.
#[allow(
    unsafe_code,
    reason = "stable Rust has no safe way to set a child's limits"
)]
pub fn pass_open_files(command: &mut Command) {
    let limit = open_files();
    let restore = move || {
        // This fails only if the hard limit has been lowered meanwhile.
        let _ = setrlimit(Resource::Nofile, limit);
        Ok(())
    };
    // SAFETY: the closure runs between fork and exec. It makes one async-signal-safe system call,
    // and neither allocates nor takes a lock.
    unsafe { command.pre_exec(restore) };
}

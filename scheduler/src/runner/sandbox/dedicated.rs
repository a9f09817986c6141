//! The parts of a sandbox that a runner sets up once, because they cost as much as all others.
//!
//! Such a runner serves the tasks of one job, one after another. It moves itself into an empty
//! network namespace, and refuses the system calls that building a sandbox does not need.

use std::io::{self, Error};
use std::sync::OnceLock;

use super::init::{Ids, NO_NAMESPACES};
use super::{Sandbox, restrict, sys};
use crate::runner::protocol::context;

impl Sandbox {
    /// A replica gets a namespace for each attempt, because its runner binds its port outside.
    pub fn isolates_runner(&self) -> bool {
        !self.shares_network() && self.service.is_none()
    }
}

/// Prepares this runner for its first sandbox. Returns the filter that each sandbox adds.
pub fn prepare(sandbox: &Sandbox) -> io::Result<&'static restrict::Filter> {
    static DONE: OnceLock<(bool, io::Result<restrict::Filter>)> = OnceLock::new();
    let isolates = sandbox.isolates_runner();
    let first = || {
        if isolates {
            leave_network().map_err(context(NO_NAMESPACES))?;
        }
        restrict::filter_runner()
    };
    match DONE.get_or_init(|| (isolates, first())) {
        (_, Err(error)) => Err(Error::other(error.to_string())),
        (is_isolated, Ok(filter)) if *is_isolated == isolates => Ok(filter),
        _ => Err(Error::other(
            "the runner is in the wrong network for this task",
        )),
    }
}

fn leave_network() -> io::Result<()> {
    if rustix::process::geteuid().is_root() {
        sys::unshare(libc::CLONE_NEWNET)?;
    } else {
        let own = Ids::of(None);
        sys::unshare(libc::CLONE_NEWUSER | libc::CLONE_NEWNET)?;
        own.map("self")?;
    }
    // A closed connection must not keep its port from the next task.
    let _ = std::fs::write("/proc/sys/net/ipv4/tcp_max_tw_buckets", "0");
    sys::start_loopback()
}

//! Lets the FUSE servers of an ended task unmount. SIGKILL would leave a dead mount point.

use std::path::Path;
use std::time::{Duration, Instant};

use procfs::process::{FDTarget, Process};
use rustix::process::Signal;

use super::tree;

const POLL: Duration = Duration::from_millis(10);

/// If the task has FUSE servers, kills its other processes, sends SIGTERM to the servers, and waits
/// up to `grace` for them to end.
pub fn stop_servers(grace: Duration) {
    let mut servers = tree::descendants();
    servers.retain(|pid| is_server(*pid));
    let deadline = Instant::now() + grace;
    let mut is_signalled = false;
    while !servers.is_empty() && Instant::now() < deadline {
        let running = tree::descendants();
        servers.retain(|pid| running.contains(pid) && !is_zombie(*pid));
        for pid in running {
            if !servers.contains(&pid) {
                tree::send(pid, Signal::KILL);
            } else if !is_signalled {
                tree::send(pid, Signal::TERM);
            }
        }
        is_signalled = true;
        std::thread::sleep(POLL);
    }
}

fn is_server(pid: i32) -> bool {
    let descriptors = Process::new(pid).and_then(|process| process.fd());
    let mut targets = descriptors
        .into_iter()
        .flatten()
        .flatten()
        .map(|fd| fd.target);
    targets.any(|target| matches!(target, FDTarget::Path(path) if path == Path::new("/dev/fuse")))
}

fn is_zombie(pid: i32) -> bool {
    let stat = Process::new(pid).and_then(|process| process.stat());
    stat.map_or(true, |stat| stat.state == 'Z')
}

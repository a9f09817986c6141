//! Finds and signals the processes of a task.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use procfs::process::{Stat, all_processes};
use rustix::process::{Pid, Signal, getpid, kill_process};

fn processes() -> impl Iterator<Item = Stat> {
    let all = all_processes().into_iter().flatten();
    all.filter_map(|process| process.ok()?.stat().ok())
}

pub fn send(pid: i32, signal: Signal) -> bool {
    Pid::from_raw(pid).is_some_and(|pid| kill_process(pid, signal).is_ok())
}

/// Visits the descendants of this process, parents first. `visit` returns false to skip the children.
pub fn walk(visit: impl FnMut(&Stat) -> bool) {
    walk_below(&[getpid().as_raw_pid()], visit);
}

fn walk_below(roots: &[i32], mut visit: impl FnMut(&Stat) -> bool) {
    let mut children: HashMap<i32, Vec<Stat>> = HashMap::new();
    for stat in processes() {
        children.entry(stat.ppid).or_default().push(stat);
    }
    let mut parents = roots.to_vec();
    while let Some(parent) = parents.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            if visit(&child) {
                parents.push(child.pid);
            }
        }
    }
}

/// All descendants of this process, parents first.
pub fn descendants() -> Vec<i32> {
    descendants_of(getpid().as_raw_pid())
}

fn descendants_of(root: i32) -> Vec<i32> {
    let mut found = Vec::new();
    walk_below(&[root], |process| {
        found.push(process.pid);
        true
    });
    found
}

/// The directories of a process's threads in `/proc`.
pub fn threads(pid: i32) -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten();
    entries.flatten().map(|entry| entry.path())
}

/// As [`descendants`], without reading all other processes. It may miss one while another ends.
pub fn sample_descendants() -> Vec<i32> {
    sample_tree(getpid().as_raw_pid())
}

/// As [`sample_descendants`], for any process.
pub fn sample_tree(root: i32) -> Vec<i32> {
    if !Path::new("/proc/thread-self/children").exists() {
        return descendants_of(root);
    }
    let (mut found, mut next) = (vec![root], 0);
    while let Some(parent) = found.get(next).copied() {
        for thread in threads(parent) {
            let children = std::fs::read_to_string(thread.join("children")).unwrap_or_default();
            found.extend(
                children
                    .split_whitespace()
                    .filter_map(|pid| pid.parse::<i32>().ok()),
            );
        }
        next += 1;
    }
    found.split_off(1)
}

/// Signals all descendants of this process, parents first.
pub fn signal_descendants(signals: &[Signal]) {
    walk(|process| {
        for signal in signals {
            send(process.pid, *signal);
        }
        true
    });
}

/// A stop in which a process that handles SIGTERM may end its own children. No process gets the
/// signal twice, because many programs take a second one as the order to quit at once.
#[derive(Default)]
pub struct Drain {
    /// By pid and start time: whether the process had a handler when it got SIGTERM.
    signalled: HashMap<(i32, u64), bool>,
}

impl Drain {
    /// Sends SIGTERM to each process that has no ancestor with a handler. Repeat it for orphans.
    pub fn signal_unattended(&mut self) {
        walk(|process| !self.signal(process));
    }

    /// Sends SIGTERM to all processes that have not had it. Returns false if there was none.
    pub fn signal_rest(mut self) -> bool {
        let before = self.signalled.len();
        walk(|process| {
            if process.state != 'Z' {
                self.signal(process);
            }
            true
        });
        self.signalled.len() > before
    }

    /// Returns true if the process handles SIGTERM. One that blocks it may use sigwait or signalfd.
    fn signal(&mut self, process: &Stat) -> bool {
        let entry = self.signalled.entry((process.pid, process.starttime));
        *entry.or_insert_with(|| {
            send(process.pid, Signal::TERM);
            send(process.pid, Signal::CONT);
            (process.sigcatch | process.blocked) & (1 << (libc::SIGTERM - 1)) != 0
        })
    }
}

/// Kills the processes of a session, and their descendants in other sessions. Returns false if no
/// member was alive.
pub fn kill_session(session: i32) -> bool {
    let members = processes().filter(|stat| stat.session == session && stat.state != 'Z');
    let members = Vec::from_iter(members.map(|stat| stat.pid));
    // A member's end would cut the link to its children.
    walk_below(&members, |process| {
        if process.session != session {
            send(process.pid, Signal::KILL);
        }
        true
    });
    let killed = members.iter().filter(|pid| send(**pid, Signal::KILL));
    killed.count() > 0
}

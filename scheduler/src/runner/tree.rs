//! Finds and signals the processes of a task.

use std::collections::{HashMap, HashSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use procfs::process::{Stat, all_processes};
use rustix::process::{Pid, Signal, getpid, kill_process};

use super::sys::processor_time;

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
    let root = getpid().as_raw_pid();
    if !lists_children() {
        return descendants_of(root);
    }
    let (mut found, mut next) = (vec![root], 0);
    while let Some(parent) = found.get(next).copied() {
        found.extend(children(parent));
        next += 1;
    }
    found.split_off(1)
}

fn lists_children() -> bool {
    Path::new("/proc/thread-self/children").exists()
}

fn children(parent: i32) -> Vec<i32> {
    let lists = threads(parent)
        .map(|thread| std::fs::read_to_string(thread.join("children")).unwrap_or_default());
    let lists = Vec::from_iter(lists);
    let pids = lists.iter().flat_map(|list| list.split_whitespace());
    pids.filter_map(|pid| pid.parse().ok()).collect()
}

/// Follows the descendants of a process, and tells which of them have run since its last walk.
///
/// A process that has not run has the same counters and descriptors, and has started no child. Its
/// processor clock shows that with one system call, so a sleeping process costs about a microsecond.
pub struct TreeWatch {
    root: i32,
    /// Each clock is read before anything else of its process.
    clocks: HashMap<i32, Duration>,
    childless: HashSet<i32>,
    /// A walk may miss a process while another ends, so one that has seen a change is repeated.
    has_seen_change: bool,
}

impl TreeWatch {
    pub fn new(root: i32) -> Self {
        Self {
            root,
            clocks: HashMap::new(),
            childless: HashSet::new(),
            has_seen_change: true,
        }
    }

    /// True if a walk would find that no descendant has run, as the last one has.
    pub fn is_still(&self) -> bool {
        let is_same = |(pid, clock): (&i32, &Duration)| processor_time(*pid) == Some(*clock);
        !self.has_seen_change && !self.clocks.is_empty() && self.clocks.iter().all(is_same)
    }

    /// The descendants, parents first, and whether each is new or has run.
    pub fn walk(&mut self) -> Vec<(i32, bool)> {
        let earlier = std::mem::take(&mut self.clocks);
        let was_childless = std::mem::take(&mut self.childless);
        let lists_children = lists_children();
        let mut waiting = VecDeque::from(if lists_children {
            children(self.root)
        } else {
            descendants_of(self.root)
        });
        let mut found = Vec::new();
        while let Some(pid) = waiting.pop_front() {
            let Some(clock) = processor_time(pid).filter(|_| !self.clocks.contains_key(&pid))
            else {
                continue;
            };
            let has_run = earlier.get(&pid) != Some(&clock);
            let before = waiting.len();
            if lists_children && (has_run || !was_childless.contains(&pid)) {
                waiting.extend(children(pid));
            }
            if waiting.len() == before {
                self.childless.insert(pid);
            }
            self.clocks.insert(pid, clock);
            found.push((pid, has_run));
        }
        self.has_seen_change =
            found.len() != earlier.len() || found.iter().any(|(_, has_run)| *has_run);
        found
    }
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

//! Finds and signals the processes of a task.

use std::collections::HashMap;

use procfs::process::{Stat, all_processes};
use rustix::process::{Pid, Signal, getpid, kill_process};

fn processes() -> impl Iterator<Item = Stat> {
    let all = all_processes().into_iter().flatten();
    all.filter_map(|process| process.ok()?.stat().ok())
}

pub fn send(pid: i32, signal: Signal) -> bool {
    Pid::from_raw(pid).is_some_and(|pid| kill_process(pid, signal).is_ok())
}

/// All descendants of this process, parents first.
pub fn descendants() -> Vec<i32> {
    let mut children: HashMap<i32, Vec<i32>> = HashMap::new();
    for stat in processes() {
        children.entry(stat.ppid).or_default().push(stat.pid);
    }
    let (mut found, mut parents) = (Vec::new(), vec![getpid().as_raw_pid()]);
    while let Some(parent) = parents.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            found.push(child);
            parents.push(child);
        }
    }
    found
}

/// Signals all descendants of this process, parents first.
pub fn signal_descendants(signals: &[Signal]) {
    for pid in descendants() {
        for signal in signals {
            send(pid, *signal);
        }
    }
}

/// Kills the processes of a session. Returns false if none was alive.
pub fn kill_session(session: i32) -> bool {
    let members = processes().filter(|stat| stat.session == session && stat.state != 'Z');
    members.filter(|stat| send(stat.pid, Signal::KILL)).count() > 0
}

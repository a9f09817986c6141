//! Finds and signals the processes of a task.

use std::collections::HashMap;

use procfs::process::{Stat, all_processes};
use rustix::process::{Pid, Signal, getpid, kill_process};

fn processes() -> impl Iterator<Item = Stat> {
    let all = all_processes().into_iter().flatten();
    all.filter_map(|process| process.ok()?.stat().ok())
}

fn send(pid: i32, signal: Signal) -> bool {
    Pid::from_raw(pid).is_some_and(|pid| kill_process(pid, signal).is_ok())
}

/// Signals all descendants of this process, parents first.
pub fn signal_descendants(signals: &[Signal]) {
    let mut children: HashMap<i32, Vec<i32>> = HashMap::new();
    for stat in processes() {
        children.entry(stat.ppid).or_default().push(stat.pid);
    }
    let mut parents = vec![getpid().as_raw_pid()];
    while let Some(parent) = parents.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            for signal in signals {
                send(child, *signal);
            }
            parents.push(child);
        }
    }
}

/// Kills the processes of a session. Returns false if none was alive.
pub fn kill_session(session: i32) -> bool {
    let members = processes().filter(|stat| stat.session == session && stat.state != 'Z');
    members.filter(|stat| send(stat.pid, Signal::KILL)).count() > 0
}

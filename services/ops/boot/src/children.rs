//! The children of process 1: those that it starts, and the orphans that it inherits.
//!
//! One `wait` for any child reaps them all, so nothing else in this process may wait for a child.

use std::collections::HashMap;
use std::process::Command;
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result, cannot};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group, wait};

use crate::{power, say};

const POLL: Duration = Duration::from_millis(200);
/// For `up --foreground` to stop the worker and then the node.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);
/// For the remaining processes, after each of SIGTERM and SIGKILL.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Default)]
pub struct Children {
    /// The started children. One that has ended has a value: whether it succeeded.
    started: HashMap<Pid, Option<bool>>,
}

impl Children {
    pub fn start(&mut self, command: &mut Command) -> Result<Pid> {
        let child = command.spawn().map_err(cannot("start a command"))?;
        let pid = Pid::from_child(&child);
        self.started.insert(pid, None);
        Ok(pid)
    }

    /// Runs a command to its end, and returns whether it succeeded.
    pub fn run(&mut self, command: &mut Command) -> Result<bool> {
        let pid = self.start(command)?;
        loop {
            self.pause(POLL)?;
            if let Some(succeeded) = self.take_outcome(pid) {
                return Ok(succeeded);
            }
        }
    }

    /// Whether the child succeeded, once it has ended.
    pub fn take_outcome(&mut self, pid: Pid) -> Option<bool> {
        let succeeded = (*self.started.get(&pid)?)?;
        self.started.remove(&pid);
        Some(succeeded)
    }

    /// Reaps children for `time`. Fails as interrupted when a shutdown is requested.
    pub fn pause(&mut self, time: Duration) -> Result<()> {
        self.reap_until(time, |_, _| power::is_shutdown_requested());
        match power::is_shutdown_requested() {
            true => Err(Failure::interrupted()),
            false => Ok(()),
        }
    }

    /// Stops the started children in good order, and then every other process.
    pub fn stop_all(&mut self) {
        for pid in self.running() {
            let _ = kill_process(pid, Signal::TERM);
        }
        self.reap_until(STOP_TIMEOUT, |this, _| this.running().next().is_none());
        for signal in [Signal::TERM, Signal::KILL] {
            // The group of process 1 stands for all other processes.
            let _ = kill_process_group(Pid::INIT, signal);
            if self.reap_until(SIGNAL_TIMEOUT, |_, has_children| !has_children) {
                return;
            }
        }
        say("some processes have not ended");
    }

    fn running(&self) -> impl Iterator<Item = Pid> {
        let running = self.started.iter().filter(|(_, ended)| ended.is_none());
        running.map(|(pid, _)| *pid)
    }

    /// Returns false on timeout. `is_done` also learns whether any child is left.
    fn reap_until(&mut self, timeout: Duration, is_done: impl Fn(&Self, bool) -> bool) -> bool {
        let began = Instant::now();
        loop {
            let has_children = self.reap();
            if is_done(self, has_children) {
                return true;
            }
            if began.elapsed() >= timeout {
                return false;
            }
            std::thread::sleep(POLL);
        }
    }

    /// Returns whether any child is left.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) => {
                    if let Some(outcome) = self.started.get_mut(&pid) {
                        outcome.get_or_insert(status.exit_status() == Some(0));
                    }
                }
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }
}

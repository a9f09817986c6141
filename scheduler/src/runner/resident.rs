//! Measures a running task, where Linux does not limit it.
//!
//! A task's memory is the anonymous and shared memory that its processes have in RAM. A page that
//! several of them share counts once. Reserved addresses and the page cache do not count.

use std::time::{Duration, Instant};

use super::protocol::{Cause, Deadline, Start};
use super::tree;

const INTERVAL: Duration = Duration::from_millis(50);
/// A slow measurement is followed by a pause of so many times its length, up to `INTERVAL_MAX`.
const PAUSE_FACTOR: u32 = 20;
const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// A sandbox with more processes is killed.
const PROCESSES_MAX: usize = 512;

/// The limits that the runner itself enforces.
pub struct Watch {
    /// 0 is no limit.
    memory: u64,
    counts_processes: bool,
    /// The time of the next measurement.
    pub due: Deadline,
    pub peak_memory: u64,
}

impl Watch {
    pub fn new(start: &Start) -> Self {
        let memory = if start.cgroup.is_some() {
            0
        } else {
            start.memory
        };
        let counts_processes = start.sandbox.is_some();
        let wait = if memory > 0 || counts_processes {
            INTERVAL
        } else {
            Duration::MAX
        };
        Self {
            memory,
            counts_processes,
            due: Deadline::now().plus(wait),
            peak_memory: 0,
        }
    }

    /// Measures if that is due. Returns why the task must be killed.
    pub fn check(&mut self) -> Option<(Cause, String)> {
        if !self.due.left().is_zero() {
            return None;
        }
        let (began, processes) = (Instant::now(), tree::sample_descendants());
        if self.counts_processes && processes.len() > PROCESSES_MAX {
            return Some((
                Cause::Signal,
                format!("a sandbox has at most {PROCESSES_MAX} processes"),
            ));
        }
        let bytes = if self.memory > 0 {
            self.measure(&processes)
        } else {
            0
        };
        self.due =
            Deadline::now().plus((began.elapsed() * PAUSE_FACTOR).clamp(INTERVAL, INTERVAL_MAX));
        let limit = self.memory;
        (bytes > limit).then(|| {
            self.peak_memory = bytes;
            (
                Cause::OutOfMemory,
                format!("the task had {bytes} bytes in memory, and --memory is {limit}"),
            )
        })
    }

    /// The exact figure walks the page tables, so it is taken only if a cheap bound is too high.
    fn measure(&self, processes: &[i32]) -> u64 {
        let bound = |pid: &i32| resident_bytes(*pid);
        let exact = |pid: &i32| {
            sum_of(*pid, "smaps_rollup", ["Pss_Anon:", "Pss_Shmem:"]).or_else(|| bound(pid))
        };
        let most = processes.iter().filter_map(bound).sum();
        if most <= self.memory {
            return most;
        }
        processes.iter().filter_map(exact).sum()
    }
}

/// One process's memory, including all pages that it shares with others.
pub fn resident_bytes(pid: i32) -> Option<u64> {
    sum_of(pid, "status", ["RssAnon:", "RssShmem:"])
}

/// The sum of some fields of a file in `/proc`, in bytes. The first thread may have ended.
fn sum_of(pid: i32, file: &str, fields: [&str; 2]) -> Option<u64> {
    tree::threads(pid).find_map(|thread| {
        let text = std::fs::read(thread.join(file)).ok()?;
        let text = String::from_utf8_lossy(&text);
        let bytes = |field: &str| {
            let value = text.lines().find_map(|line| line.strip_prefix(field))?;
            Some(value.split_whitespace().next()?.parse::<u64>().ok()? << 10)
        };
        fields.into_iter().map(bytes).sum()
    })
}

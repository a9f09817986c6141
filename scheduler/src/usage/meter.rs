//! What a process and its descendants have used between two readings of `/proc`.
//!
//! Linux adds a child's processor time and disk traffic to the parent that waits for it. The sum over
//! a tree therefore includes the processes that have ended.

use std::time::Instant;

use procfs::process::Process;
use serde_json::{Value, json};

use super::Connections;
use crate::runner::{resident_bytes, sample_tree};

/// A reading is repeated if a process ends during it, because its counters are then in neither place.
const READINGS_MAX: usize = 3;

pub struct Meter {
    pid: i32,
    /// The root is a runner, whose own processor time and memory are not its task's.
    is_runner: bool,
    read_at: Instant,
    last: Option<Reading>,
}

/// The use of one interval. `None` is a figure that could not be measured.
pub struct Usage {
    pub seconds: f64,
    cpu_s: f64,
    memory_bytes: u64,
    disk: Option<[u64; 2]>,
    network: Option<[u64; 2]>,
}

#[derive(Default)]
struct Reading {
    ticks: u64,
    memory_bytes: u64,
    /// Bytes read and written.
    disk: [u64; 2],
    is_disk_hidden: bool,
    connections: Connections,
}

impl Meter {
    /// Its first reading only sets the baseline.
    pub fn of_process(pid: i32) -> Self {
        Self {
            pid,
            is_runner: false,
            read_at: Instant::now(),
            last: None,
        }
    }

    /// It needs no reading at the task's start, so a short task costs nothing.
    pub(crate) fn of_task(runner: i32, started: Instant) -> Self {
        Self {
            pid: runner,
            is_runner: true,
            read_at: started,
            last: None,
        }
    }

    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// The use since the last reading, or `None` if the process is gone. It may block.
    pub fn read(&mut self, open: &Connections) -> Option<Usage> {
        if self.is_runner && self.last.is_none() {
            // The runner's counters hold its earlier tasks.
            let mut earlier = Reading::default();
            earlier.add(self.pid, true, &Connections::default())?;
            self.last = Some(earlier);
        }
        let now = self.read_tree(open)?;
        let seconds = std::mem::replace(&mut self.read_at, Instant::now())
            .elapsed()
            .as_secs_f64();
        let usage = self.last.as_ref().map(|last| now.since(last, seconds));
        self.last = Some(now);
        usage
    }

    fn read_tree(&self, open: &Connections) -> Option<Reading> {
        (1..=READINGS_MAX).find_map(|number| {
            let (descendants, mut reading) = (sample_tree(self.pid), Reading::default());
            reading.add(self.pid, self.is_runner, open)?;
            let mut is_whole = true;
            for pid in descendants {
                is_whole &= reading.add(pid, false, open).is_some();
            }
            (is_whole || number == READINGS_MAX).then_some(reading)
        })
    }
}

impl Reading {
    /// Returns `None` if the process has ended.
    fn add(&mut self, pid: i32, is_runner: bool, open: &Connections) -> Option<()> {
        let process = Process::new(pid).ok()?;
        let (io, stat) = (process.io(), process.stat().ok()?);
        self.ticks += (stat.cutime + stat.cstime).unsigned_abs();
        if !is_runner {
            self.ticks += stat.utime + stat.stime;
            self.memory_bytes += resident_bytes(pid).unwrap_or(0);
        }
        match io {
            Ok(io) => self.disk = sum(self.disk, [io.read_bytes, io.write_bytes]),
            Err(_) if stat.state == 'Z' => return None,
            Err(_) => self.is_disk_hidden = true,
        }
        let own = sockets(pid).filter_map(|inode| open.0.get_key_value(&inode));
        self.connections.0.extend(own);
        Some(())
    }

    fn since(&self, last: &Self, seconds: f64) -> Usage {
        let traffic = self.connections.0.iter().map(|(inode, now)| {
            growth(
                last.connections.0.get(inode).copied().unwrap_or_default(),
                *now,
            )
        });
        Usage {
            seconds,
            cpu_s: self.ticks.saturating_sub(last.ticks) as f64 / procfs::ticks_per_second() as f64,
            memory_bytes: self.memory_bytes,
            disk: (!self.is_disk_hidden && !last.is_disk_hidden)
                .then(|| growth(last.disk, self.disk)),
            network: traffic.reduce(sum),
        }
    }
}

impl Usage {
    /// An element of the samples that `dbos_usage.record` takes.
    pub fn sample(&self, kind: &str, id: i64, name: &str) -> Value {
        json!({
            "kind": kind, "id": id, "name": name, "seconds": self.seconds, "cpu_s": self.cpu_s,
            "memory_byte_s": self.memory_bytes as f64 * self.seconds,
            "read_bytes": self.disk.map(|[read, _]| read),
            "written_bytes": self.disk.map(|[_, written]| written),
            "received_bytes": self.network.map(|[received, _]| received),
            "sent_bytes": self.network.map(|[_, sent]| sent),
        })
    }
}

/// The inodes of a process's sockets. It touches none of its files, which may be on a hung mount.
fn sockets(pid: i32) -> impl Iterator<Item = u64> {
    let entries = std::fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten();
    entries.filter_map(|entry| {
        let target = entry.ok()?.path().read_link().ok()?;
        target
            .to_str()?
            .strip_prefix("socket:[")?
            .strip_suffix(']')?
            .parse()
            .ok()
    })
}

fn sum(a: [u64; 2], b: [u64; 2]) -> [u64; 2] {
    [a[0] + b[0], a[1] + b[1]]
}

fn growth(before: [u64; 2], after: [u64; 2]) -> [u64; 2] {
    [0, 1].map(|index| after[index].saturating_sub(before[index]))
}

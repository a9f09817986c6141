//! What a process and its descendants have used between two readings of `/proc`.
//!
//! Linux adds a child's processor time and disk traffic to the parent that waits for it. The sum over
//! a tree therefore includes the processes that have ended.

use std::collections::HashMap;
use std::time::Instant;

use procfs::process::Process;
use serde_json::{Value, json};

use super::Connections;
use crate::runner::{TreeWatch, resident_bytes};

/// A reading is repeated if a process ends during it, because its counters are then in neither place.
const READINGS_MAX: usize = 3;

pub struct Meter {
    pid: i32,
    /// The root is a runner, whose own processor time and memory are not its task's.
    is_runner: bool,
    read_at: Instant,
    last: Option<Reading>,
    watch: TreeWatch,
    /// Of each descendant, at the last reading.
    counters: HashMap<i32, Counters>,
}

/// Those of one process, with the children that it has waited for.
struct Counters {
    ticks: u64,
    memory_bytes: u64,
    /// `None` if Linux hides it.
    disk: Option<[u64; 2]>,
    sockets: Vec<u64>,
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
            watch: TreeWatch::new(pid),
            counters: HashMap::new(),
        }
    }

    /// It needs no reading at the task's start, so a short task costs nothing.
    pub(crate) fn of_task(runner: i32, started: Instant) -> Self {
        Self {
            is_runner: true,
            read_at: started,
            ..Self::of_process(runner)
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
            earlier.add(&Counters::read(self.pid, true)?, &Connections::default());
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

    fn read_tree(&mut self, open: &Connections) -> Option<Reading> {
        (1..=READINGS_MAX).find_map(|number| {
            let descendants = self.watch.walk();
            let mut earlier = std::mem::take(&mut self.counters);
            let mut reading = Reading::default();
            reading.add(&Counters::read(self.pid, self.is_runner)?, open);
            let mut is_whole = true;
            for (pid, has_run) in descendants {
                let unchanged = earlier.remove(&pid).filter(|_| !has_run);
                let Some(counters) = unchanged.or_else(|| Counters::read(pid, false)) else {
                    is_whole = false;
                    continue;
                };
                reading.add(&counters, open);
                self.counters.insert(pid, counters);
            }
            (is_whole || number == READINGS_MAX).then_some(reading)
        })
    }
}

impl Counters {
    /// Returns `None` if the process has ended.
    fn read(pid: i32, is_runner: bool) -> Option<Self> {
        let process = Process::new(pid).ok()?;
        let io = process.io();
        let stat = process.stat().ok()?;
        if io.is_err() && stat.state == 'Z' {
            return None;
        }
        let mut counters = Self {
            ticks: (stat.cutime + stat.cstime).unsigned_abs(),
            memory_bytes: 0,
            disk: io.ok().map(|io| [io.read_bytes, io.write_bytes]),
            sockets: sockets(pid).collect(),
        };
        if !is_runner {
            counters.ticks += stat.utime + stat.stime;
            counters.memory_bytes = resident_bytes(pid).unwrap_or(0);
        }
        Some(counters)
    }
}

impl Reading {
    fn add(&mut self, counters: &Counters, open: &Connections) {
        self.ticks += counters.ticks;
        self.memory_bytes += counters.memory_bytes;
        self.disk = sum(self.disk, counters.disk.unwrap_or_default());
        self.is_disk_hidden |= counters.disk.is_none();
        let connections = (counters.sockets.iter()).filter_map(|inode| open.0.get_key_value(inode));
        self.connections.0.extend(connections);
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

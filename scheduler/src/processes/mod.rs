//! Reads the processes of a task from `/proc`, as rows of `sched.process` and `sched.descriptor`.
//!
//! A round reads only the processes that have run since the last one, or whose files have moved.

mod command;
mod descriptors;
mod locks;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use procfs::process::{ProcState, Process as Entry, Stat};
use serde::Serialize;

use crate::runner::TreeWatch;
use descriptors::Descriptor;
pub use descriptors::{Round, SandboxFiles};

/// Of one task. One further row counts the others.
const PROCESSES_MAX: usize = 1024;
const DESCRIPTORS_MAX: usize = 4096;

/// Linux derives it from the clock, so another reading may differ.
static BOOT_S: LazyLock<Option<u64>> = LazyLock::new(|| procfs::boot_time_secs().ok());

/// The pid 0 stands for what is omitted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Key {
    pid: i32,
    fd: Option<i32>,
}

#[derive(Clone, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Row {
    Process(Process),
    Descriptor(Descriptor),
    OmittedDescriptors { omitted: usize },
}

#[derive(Clone, Default, PartialEq, Serialize)]
pub struct Process {
    parent_pid: Option<i32>,
    name: Option<String>,
    command: Option<String>,
    state: Option<&'static str>,
    threads: i64,
    cpu_s: f64,
    cpu_percent: f64,
    memory_bytes: u64,
    /// Since 1970.
    started_s: Option<f64>,
    omitted: Option<usize>,
}

struct Seen {
    process: Process,
    descriptors: descriptors::Listing,
}

/// The descendants of a runner.
pub struct ProcessTree {
    runner: i32,
    watch: TreeWatch,
    sandbox_files: Option<SandboxFiles>,
    /// Parents come before their children.
    order: Vec<i32>,
    seen: HashMap<i32, Seen>,
    read_at: Instant,
}

impl ProcessTree {
    pub fn new(runner: i32, sandbox_files: Option<SandboxFiles>) -> Self {
        Self {
            runner,
            watch: TreeWatch::new(runner),
            sandbox_files,
            order: Vec::new(),
            seen: HashMap::new(),
            read_at: Instant::now(),
        }
    }

    /// Returns false if no row has changed. It may block.
    pub fn refresh(&mut self, round: &mut Round<'_>) -> bool {
        let interval = std::mem::replace(&mut self.read_at, Instant::now()).elapsed();
        let has_moved = |(pid, seen): &(&i32, &Seen)| seen.descriptors.has_moved(**pid);
        let moved: HashSet<i32> = self
            .seen
            .iter()
            .filter(has_moved)
            .map(|(pid, _)| *pid)
            .collect();
        if moved.is_empty() && self.watch.is_still() {
            return false;
        }
        let mut earlier = std::mem::take(&mut self.seen);
        self.order.clear();
        for (pid, has_run) in self.watch.walk() {
            let seen = match earlier.remove(&pid) {
                Some(mut seen) if !has_run && !moved.contains(&pid) && self.is_current(&seen) => {
                    seen.process.cpu_percent = 0.0;
                    Some(seen)
                }
                other => self.read(pid, other.map(|seen| seen.process), interval, round),
            };
            if let Some(seen) = seen {
                self.seen.insert(pid, seen);
                self.order.push(pid);
            }
        }
        true
    }

    /// False for a process whose parent has ended, and for an omitted one that now gets a row.
    fn is_current(&self, seen: &Seen) -> bool {
        let parent = seen.process.parent_pid.unwrap_or_default();
        let has_parent = parent == self.runner || self.seen.contains_key(&parent);
        has_parent && (seen.process.command.is_some() || self.order.len() >= PROCESSES_MAX)
    }

    /// `None` if the process has ended.
    fn read(
        &self,
        pid: i32,
        earlier: Option<Process>,
        interval: Duration,
        round: &mut Round<'_>,
    ) -> Option<Seen> {
        let entry = Entry::new(pid).ok()?;
        let mut process = Process::of(&entry.stat().ok()?);
        process.measure_use(earlier.as_ref(), interval);
        let mut descriptors = descriptors::Listing::default();
        if self.order.len() < PROCESSES_MAX {
            process.command = command::of(pid).or_else(|| process.name.clone());
            descriptors = round.descriptors(&entry, self.sandbox_files.as_ref());
        }
        Some(Seen {
            process,
            descriptors,
        })
    }

    pub fn rows(&self) -> BTreeMap<Key, Row> {
        let mut rows = BTreeMap::new();
        let mut rest = Process::default();
        let mut room = DESCRIPTORS_MAX;
        let mut omitted = 0;
        for (position, &pid) in self.order.iter().enumerate() {
            let seen = &self.seen[&pid];
            if position >= PROCESSES_MAX {
                rest.add(&seen.process);
                continue;
            }
            rows.insert(Key { pid, fd: None }, Row::Process(seen.process.clone()));
            let listed = &seen.descriptors.listed;
            let kept = listed.len().min(room);
            for (fd, descriptor) in &listed[..kept] {
                rows.insert(
                    Key { pid, fd: Some(*fd) },
                    Row::Descriptor(descriptor.clone()),
                );
            }
            room -= kept;
            omitted += seen.descriptors.omitted + listed.len() - kept;
        }
        if rest.omitted.is_some() {
            rows.insert(Key { pid: 0, fd: None }, Row::Process(rest));
        }
        if omitted > 0 {
            rows.insert(
                Key {
                    pid: 0,
                    fd: Some(0),
                },
                Row::OmittedDescriptors { omitted },
            );
        }
        rows
    }
}

impl Process {
    fn of(stat: &Stat) -> Self {
        let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
        Self {
            parent_pid: Some(stat.ppid),
            name: Some(dbos_text::escape::line(&stat.comm)),
            state: Some(match stat.state() {
                Ok(ProcState::Running) => "running",
                Ok(ProcState::Waiting) => "waiting for I/O",
                Ok(ProcState::Stopped | ProcState::Tracing) => "stopped",
                Ok(ProcState::Zombie | ProcState::Dead) => "zombie",
                _ => "sleeping",
            }),
            threads: stat.num_threads,
            cpu_s: seconds(stat.utime + stat.stime),
            memory_bytes: stat.rss * procfs::page_size(),
            started_s: BOOT_S.map(|boot_s| boot_s as f64 + seconds(stat.starttime)),
            ..Self::default()
        }
    }

    /// Sets `cpu_percent` for the time since the earlier reading, or else since the process began.
    fn measure_use(&mut self, earlier: Option<&Self>, interval: Duration) {
        let share = match earlier.filter(|earlier| earlier.started_s == self.started_s) {
            Some(earlier) => (self.cpu_s - earlier.cpu_s) / interval.as_secs_f64(),
            None => {
                let now_s = chrono::Utc::now().timestamp_millis() as f64 / 1000.0;
                self.cpu_s / (now_s - self.started_s.unwrap_or_default()).max(1.0)
            }
        };
        self.cpu_percent = (share * 1000.0).round() / 10.0;
    }

    fn add(&mut self, other: &Self) {
        *self.omitted.get_or_insert(0) += 1;
        self.threads += other.threads;
        self.cpu_s += other.cpu_s;
        self.cpu_percent += other.cpu_percent;
        self.memory_bytes += other.memory_bytes;
    }
}

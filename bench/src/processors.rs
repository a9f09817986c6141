//! What the machine's processors did while a run was measured: whose time an operation takes, and how often somebody is woken for it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use procfs::process::{Process, Task, all_processes_with_root};
use procfs::{CurrentSI, KernelStats};
use serde::{Deserialize, Serialize};

/// Threads with less of the time than this are left out.
const SHARE_MIN: f64 = 0.01;
const PROCESSES: &str = "/proc";

/// Of all threads of the machine, the kernel's included. Those that ended meanwhile are told by process, without their waits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Processors {
    /// The part of all processors' time in which they ran threads.
    pub busy: f64,
    /// The part of it that the hypervisor gave to others while a thread here wanted it.
    #[serde(default)]
    pub stolen: f64,
    /// Threads of one name together, those that ran longest first.
    pub threads: Vec<Thread>,
}

/// Per successful operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Thread {
    /// Process and thread: `dbos` is a node's core with its sockets, `client` the load generator.
    pub name: String,
    /// Microseconds on a processor.
    pub run_us: f64,
    /// Microseconds in which it was ready and waited for a processor.
    pub wait_us: f64,
    /// How often it was given a processor.
    pub turns: f64,
}

impl fmt::Display for Processors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let threads = self.threads.iter();
        let threads: Vec<String> = threads
            .map(|t| format!("{} {:.1}", t.name, t.run_us))
            .collect();
        write!(f, "{}", threads.join(", "))
    }
}

/// Nanoseconds and numbers since a thread's start.
#[derive(Clone, Copy, Debug, Default)]
struct Used {
    run: u64,
    wait: u64,
    turns: u64,
}

impl Used {
    fn ticks(ticks: u64) -> Self {
        let run = ticks * tick_ns();
        Self {
            run,
            ..Self::default()
        }
    }
}

fn tick_ns() -> u64 {
    1_000_000_000 / procfs::ticks_per_second().max(1)
}

/// By process and thread; as thread [`WHOLE`] a process with all it ever ran, and as [`CHILDREN`] the load generator's processes
/// that ended.
type Sample = BTreeMap<(i32, i32), (String, Used)>;

const WHOLE: i32 = 0;
const CHILDREN: i32 = -1;
/// Both are counted in ticks. With less than these a difference says nothing.
const TICKS_MIN: u64 = 5;

struct Samples {
    before: Sample,
    after: Sample,
    elapsed: Duration,
    stolen: f64,
}

/// Watches from the end of the warm-up to the end of the run.
pub(crate) struct Watch {
    stop: Sender<()>,
    thread: JoinHandle<Option<Samples>>,
}

impl Watch {
    /// On a thread of its own: a look takes some milliseconds. `processes` replaces /proc.
    pub fn start(processes: Option<PathBuf>, warm_up: Duration, duration: Duration) -> Self {
        let processes = processes.unwrap_or_else(|| PROCESSES.into());
        let (stop, stopped) = channel();
        let thread = std::thread::spawn(move || {
            if stopped.recv_timeout(warm_up) != Err(RecvTimeoutError::Timeout) {
                return None;
            }
            let (before, start, clock) = (sample(&processes)?, Instant::now(), Ticks::now());
            let _ = stopped.recv_timeout(duration);
            let (elapsed, stolen) = (start.elapsed(), Ticks::now().stolen_since(clock));
            let after = sample(&processes)?;
            Some(Samples {
                before,
                after,
                elapsed,
                stolen,
            })
        });
        Self { stop, thread }
    }

    /// Behind the run, in which so many operations were completed. `None` if nothing was, or the run ended before it began.
    pub fn end(self, completed: u64) -> Option<Processors> {
        let _ = self.stop.send(());
        let samples = self.thread.join().ok()??;
        (completed > 0).then(|| samples.between(completed))
    }
}

impl Samples {
    fn between(self, completed: u64) -> Processors {
        let mut by_name: BTreeMap<String, Used> = BTreeMap::new();
        // Of the process at hand: what its threads ran that are still there. Its sums come first, so it is subtracted at the end.
        let mut ended: BTreeMap<i32, (String, u64)> = BTreeMap::new();
        for ((process, thread), (name, after)) in self.after {
            let before = self.before.get(&(process, thread));
            let before = before.map_or(Used::default(), |(_, used)| *used);
            let run = after.run.saturating_sub(before.run);
            if thread == WHOLE {
                ended.insert(process, (name, run));
                continue;
            }
            if thread != CHILDREN
                && let Some((_, rest)) = ended.get_mut(&process)
            {
                *rest = rest.saturating_sub(run);
            }
            let sum = by_name.entry(name).or_default();
            sum.run += run;
            sum.wait += after.wait.saturating_sub(before.wait);
            sum.turns += after.turns.saturating_sub(before.turns);
        }
        for (name, run) in ended.into_values() {
            if run >= TICKS_MIN * tick_ns() {
                by_name.entry(name).or_default().run += run;
            }
        }
        let total = by_name.values().map(|used| used.run).sum::<u64>() as f64;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let each = |number: u64| number as f64 / completed as f64;
        let mut threads: Vec<Thread> = by_name
            .into_iter()
            .filter(|(_, used)| used.run as f64 >= total * SHARE_MIN)
            .map(|(name, used)| Thread {
                name,
                run_us: each(used.run) / 1_000.0,
                wait_us: each(used.wait) / 1_000.0,
                turns: each(used.turns),
            })
            .collect();
        threads.sort_by(|a, b| b.run_us.total_cmp(&a.run_us));
        Processors {
            busy: total / (self.elapsed.as_nanos() as f64 * cores as f64),
            stolen: self.stolen,
            threads,
        }
    }
}

/// `None` where the system does not tell.
fn sample(processes: &Path) -> Option<Sample> {
    let own = i32::try_from(std::process::id()).ok()?;
    let mut sample = Sample::new();
    // Processes and threads may end while they are looked at.
    for process in all_processes_with_root(processes).ok()?.flatten() {
        let Ok(stat) = process.stat() else { continue };
        let name = if process.pid == own {
            "client"
        } else {
            &stat.comm
        };
        if stat.ppid != KERNEL {
            let all = Used::ticks(stat.utime + stat.stime);
            sample.insert(
                (process.pid, WHOLE),
                (format!("{name}, ended threads"), all),
            );
        }
        if process.pid == own {
            let ticks = stat.cutime + stat.cstime;
            let all = Used::ticks(u64::try_from(ticks).unwrap_or(0));
            sample.insert((own, CHILDREN), ("client's processes".into(), all));
        }
        for task in process.tasks().into_iter().flatten().flatten() {
            if let Some((thread, used)) = of(&process, &task) {
                let name = if stat.ppid == KERNEL {
                    "Linux".into()
                } else {
                    joined(name, &thread)
                };
                sample.insert((process.pid, task.tid), (name, used));
            }
        }
    }
    Some(sample)
}

/// What all processors did since the machine's start. Zeroes where the system does not tell.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ticks {
    /// Waiting for a disk is idle.
    idle: u64,
    busy: u64,
    /// The part of `busy` that the hypervisor took.
    stolen: u64,
}

impl Ticks {
    pub fn now() -> Self {
        let Ok(stat) = KernelStats::current() else {
            return Self::default();
        };
        let cpu = stat.total;
        let stolen = cpu.steal.unwrap_or(0);
        let interrupts = cpu.irq.unwrap_or(0) + cpu.softirq.unwrap_or(0);
        Self {
            idle: cpu.idle + cpu.iowait.unwrap_or(0),
            busy: cpu.user + cpu.nice + cpu.system + interrupts + stolen,
            stolen,
        }
    }

    /// The part of the time since `before` in which processors were busy.
    pub fn busy_since(self, before: Self) -> f64 {
        self.part_since(before, |ticks| ticks.busy)
    }

    fn stolen_since(self, before: Self) -> f64 {
        self.part_since(before, |ticks| ticks.stolen)
    }

    fn part_since(self, before: Self, of: fn(Self) -> u64) -> f64 {
        let since = |of: fn(Self) -> u64| of(self).saturating_sub(of(before));
        since(of) as f64 / since(|ticks| ticks.idle + ticks.busy).max(1) as f64
    }
}

/// Parent of the kernel's own threads.
const KERNEL: i32 = 2;

/// Name and use of a thread; the first of a process has no name of its own.
fn of(process: &Process, task: &Task) -> Option<(String, Used)> {
    let used = task.schedstat().ok()?;
    let name = match task.tid == process.pid {
        true => String::new(),
        false => task.stat().ok()?.comm,
    };
    let used = Used {
        run: used.sum_exec_runtime,
        wait: used.run_delay,
        turns: used.pcount,
    };
    Some((name, used))
}

/// Threads that are numbered get one name.
fn joined(process: &str, thread: &str) -> String {
    let thread = thread.trim_end_matches(|c: char| c.is_ascii_digit() || ":-_#".contains(c));
    match thread.is_empty() || thread == process {
        true => process.to_string(),
        false => format!("{process} {thread}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_busy_thread_is_seen() {
        let (before, start) = (sample(Path::new(PROCESSES)).unwrap(), Instant::now());
        let busy = std::thread::Builder::new().name("busy-7".into());
        let (told, tell) = channel();
        let spin = move || {
            while start.elapsed() < Duration::from_millis(300) {
                std::hint::spin_loop();
            }
            told.send(()).unwrap();
            std::thread::park();
        };
        let busy = busy.spawn(spin).unwrap();
        tell.recv().unwrap();
        let after = sample(Path::new(PROCESSES)).unwrap();
        let elapsed = start.elapsed();
        busy.thread().unpark();
        busy.join().unwrap();
        let ticks = |idle, busy, stolen| Ticks { idle, busy, stolen };
        let (earlier, later) = (ticks(50, 50, 10), ticks(100, 100, 35));
        assert_eq!(later.busy_since(earlier), 0.5);
        let samples = Samples {
            before,
            after,
            elapsed,
            stolen: later.stolen_since(earlier),
        };
        let seen = samples.between(10);
        let thread = seen.threads.iter().find(|t| t.name == "client busy");
        let thread = thread.unwrap_or_else(|| panic!("{seen:?}"));
        // It may have waited for a processor, and the hypervisor may have taken that.
        let us = (thread.run_us + thread.wait_us) * 10.0;
        assert!(
            us > 1_000.0 && us <= elapsed.as_micros() as f64 * 1.1,
            "{seen:?}"
        );
        // Begun behind the first look: it was given a processor once at least.
        assert!(thread.turns > 0.0 && seen.busy > 0.0, "{seen:?}");
        assert_eq!(seen.stolen, 0.25);
        assert!(Ticks::now().idle > 0);
    }

    #[test]
    fn a_run_that_ends_in_its_warm_up_has_nothing_to_say() {
        let watch = Watch::start(None, Duration::from_secs(60), Duration::from_secs(60));
        assert_eq!(watch.end(1), None);
    }

    #[test]
    fn numbered_threads_have_one_name() {
        assert_eq!(joined("dbos", "rocksdb:low1"), "dbos rocksdb:low");
        assert_eq!(joined("dbos", ""), "dbos");
        assert_eq!(joined("etcd", "etcd"), "etcd");
    }
}

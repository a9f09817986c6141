//! Detects a disk that has stopped completing writes.
//!
//! Threads register their operations, and every event loop samples the oldest one, because any
//! loop may itself be blocked. A sample adds at most one interval to an age, so a process that was
//! paused does not blame its disk.
//!
//! An apply or a flush may take long on a healthy disk. A long one therefore only starts a probe,
//! which writes and syncs one byte, and the probe's age counts.

use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// A disk is healthy again after this time without a slow write.
const HEALTHY_AFTER: Duration = Duration::from_secs(2);

/// The numbers are part of the peer protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskState {
    #[default]
    Healthy = 0,
    /// No stalled node counts on this one to take over.
    Slow = 1,
    Stalled = 2,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The operations under way, oldest first. Each thread has at most one.
#[derive(Default)]
pub struct Operations {
    next_id: AtomicU64,
    running: Mutex<Vec<u64>>,
}

/// Dropping it ends the operation.
pub struct Operation<'a>(&'a Operations, u64);

impl Operations {
    pub fn begin(&self) -> Operation<'_> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        lock(&self.running).push(id);
        Operation(self, id)
    }
}

impl Drop for Operation<'_> {
    fn drop(&mut self) {
        lock(&self.0.running).retain(|id| *id != self.1);
    }
}

/// What a node's threads are doing with its disk.
#[derive(Default)]
pub struct DiskWatch {
    /// Appends, syncs and probes.
    pub writes: Operations,
    /// Applies and flushes.
    pub state_work: Operations,
    state: Mutex<DiskState>,
    sampler: Mutex<Sampler>,
}

impl DiskWatch {
    /// One loop at a time samples and reports.
    pub fn sampler(&self) -> MutexGuard<'_, Sampler> {
        lock(&self.sampler)
    }

    pub fn state(&self) -> DiskState {
        *lock(&self.state)
    }

    pub fn is_stalled(&self) -> bool {
        self.state() == DiskState::Stalled
    }

    /// Blocks until the file system of `directory` has responded. An error is a response too.
    pub fn probe(&self, directory: &Path) {
        let _write = self.writes.begin();
        if let Ok(mut file) = tempfile::tempfile_in(directory) {
            let _ = file.write_all(&[0]).and_then(|()| file.sync_data());
        }
    }
}

#[derive(Default)]
struct Oldest {
    id: Option<u64>,
    age: Duration,
}

impl Oldest {
    fn sample(&mut self, operations: &Operations, step: Duration) -> Duration {
        let id = lock(&operations.running).first().copied();
        if id.is_some() && id == self.id {
            self.age += step;
        } else {
            (self.id, self.age) = (id, Duration::ZERO);
        }
        self.age
    }
}

/// Derives the state of a disk from samples.
#[derive(Default)]
pub struct Sampler {
    write: Oldest,
    state_work: Oldest,
    without_slow_write: Duration,
    sampled_at: Option<Instant>,
}

impl Sampler {
    /// Call it at least once per [`SAMPLE_INTERVAL`]. Returns true if a probe is due.
    pub fn sample(&mut self, disk: &DiskWatch, stalled_after: Duration) -> bool {
        let now = Instant::now();
        let previous = self.sampled_at.replace(now).unwrap_or(now);
        let step = SAMPLE_INTERVAL.min(now - previous);
        let age = self.write.sample(&disk.writes, step);
        let mut state = lock(&disk.state);
        self.without_slow_write += step;
        if age >= SLOW_AFTER {
            self.without_slow_write = Duration::ZERO;
            *state = DiskState::Slow.max(*state);
        }
        if age >= stalled_after {
            *state = DiskState::Stalled;
        } else if self.without_slow_write >= HEALTHY_AFTER {
            *state = DiskState::Healthy;
        }
        let is_due = self.state_work.sample(&disk.state_work, step) >= SLOW_AFTER;
        if is_due {
            self.state_work.age = Duration::ZERO;
        }
        is_due
    }
}

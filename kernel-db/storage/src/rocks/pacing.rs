//! Pauses in background work, so that it keeps no event loop from its core for long.
//!
//! A spill or a compaction computes for tens of milliseconds or more. Linux lets it go on although an
//! event loop waits for the same core, and neither a yield nor a lower priority prevents that. So it
//! sleeps after each short slice of work. That triples its duration, so it does not pause when time
//! matters:
//!
//! | While | Spills | Compactions |
//! |---|---|---|
//! | a flush, a checkpoint, a purge or a stop waits | no pauses | no pauses |
//! | large entries arrive, or apply has a backlog | no pauses | no pauses |
//! | memory is short, or a request waits for apply | no pauses | |
//! | a store has so many files that RocksDB may soon delay writes | | no pauses |
//!
//! The scans that look for garbage count as compactions. Applying the entries that have waited for a
//! spill counts as part of it.
//!
//! RocksDB offers no way to pause the flush of a memtable. A spill that may pause therefore bypasses
//! the memtable unless it is small.

use std::cell::Cell;
use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rocksdb::compaction_filter::{CompactionFilter, Decision};
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};

use crate::state::{AppliedEntry, Op};

const SLICE: Duration = Duration::from_micros(200);
const PAUSE: Duration = Duration::from_micros(400);
/// A step takes at most a few microseconds, and most take less than a look at the clock.
const STEPS_PER_LOOK: u32 = 16;

/// An entry of this size belongs to a large load.
const LARGE_ENTRY_BYTES: usize = 128 << 10;
/// If one call applies this much, apply is falling behind.
const BACKLOG_BYTES: usize = 4 << 20;
/// RocksDB begins to merge at 8 to 11 sorted files, and delays writes from 20 on.
const FILES_BEHIND: u64 = 12;

/// How long the pauses stay away after a large entry, after a request that waits for apply, and
/// after a spill that has found too many files.
const AFTER_LOAD: Duration = Duration::from_secs(1);
const AFTER_REQUEST: Duration = Duration::from_millis(250);
const AFTER_BEHIND: Duration = Duration::from_secs(30);
/// For so long after a spill, apply is taken to catch up on the entries that have waited for it.
const CATCH_UP: Duration = Duration::from_millis(250);

#[derive(Clone, Copy)]
pub(super) enum Background {
    Spill,
    Compaction,
}

/// Decides for all stores of a node whether background work may pause. They share their threads.
pub(super) struct Pacing {
    /// None: nothing pauses.
    is_memory_short: Option<fn() -> bool>,
    started: Instant,
    /// By [`Background`], the microseconds since `started` until which it does not pause.
    hurried_until_us: [AtomicU64; 2],
    /// The microseconds since `started` until which apply catches up.
    catches_up_until_us: AtomicU64,
    waiters: AtomicUsize,
    pauses: AtomicU64,
}

/// No background work of the node pauses until this is dropped.
#[must_use]
pub struct NoPauses(Arc<Pacing>);

impl Drop for NoPauses {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Pacing {
    pub fn new(is_memory_short: Option<fn() -> bool>) -> Arc<Self> {
        Arc::new(Self {
            is_memory_short,
            started: Instant::now(),
            hurried_until_us: Default::default(),
            catches_up_until_us: AtomicU64::new(0),
            waiters: AtomicUsize::new(0),
            pauses: AtomicU64::new(0),
        })
    }

    pub fn pauses(&self) -> u64 {
        self.pauses.load(Ordering::Relaxed)
    }

    pub fn suspend(self: &Arc<Self>) -> NoPauses {
        self.waiters.fetch_add(1, Ordering::Relaxed);
        NoPauses(Arc::clone(self))
    }

    /// A request waits for apply, which may wait for a spill.
    pub fn note_request(&self) {
        self.hurry(Background::Spill, AFTER_REQUEST);
    }

    /// These entries are about to be applied in one call.
    pub fn note_entries(&self, entries: &[AppliedEntry]) {
        let mut total = 0;
        let is_load = entries.iter().any(|entry| {
            let bytes: usize = entry.changes().map(|(_, op)| size_of_op(op)).sum();
            total += bytes;
            !entry.runs.is_empty() || bytes >= LARGE_ENTRY_BYTES || total >= BACKLOG_BYTES
        });
        if is_load {
            self.hurry(Background::Spill, AFTER_LOAD);
            self.hurry(Background::Compaction, AFTER_LOAD);
        }
    }

    /// A store has so many files on RocksDB's first level.
    pub fn note_files(&self, files: u64) {
        if files >= FILES_BEHIND {
            self.hurry(Background::Compaction, AFTER_BEHIND);
        }
    }

    /// A spill has ended.
    pub fn note_spill(&self) {
        let until_us = (self.started.elapsed() + CATCH_UP).as_micros() as u64;
        self.catches_up_until_us.store(until_us, Ordering::Relaxed);
    }

    /// Pauses if apply catches up after a spill, and if a spill would pause too.
    pub fn pause_in_catch_up(&self) -> bool {
        let until = Duration::from_micros(self.catches_up_until_us.load(Ordering::Relaxed));
        let pauses = self.started.elapsed() < until && self.may_pause(Background::Spill);
        if pauses {
            self.pause();
        }
        pauses
    }

    fn pause(&self) {
        self.pauses.fetch_add(1, Ordering::Relaxed);
        std::thread::sleep(PAUSE);
    }

    fn hurry(&self, work: Background, time: Duration) {
        let until_us = (self.started.elapsed() + time).as_micros() as u64;
        self.hurried_until_us[work as usize].fetch_max(until_us, Ordering::Relaxed);
    }

    fn may_pause(&self, work: Background) -> bool {
        let Some(is_memory_short) = self.is_memory_short else {
            return false;
        };
        let until_us = self.hurried_until_us[work as usize].load(Ordering::Relaxed);
        let frees_memory = matches!(work, Background::Spill);
        self.waiters.load(Ordering::Relaxed) == 0
            && self.started.elapsed() >= Duration::from_micros(until_us)
            && !(frees_memory && is_memory_short())
    }

    pub fn pacer(self: &Arc<Self>, work: Background) -> Pacer {
        Pacer {
            pacing: Arc::clone(self),
            work,
            steps: Cell::new(0),
            slice_started: Cell::new(Instant::now()),
        }
    }
}

fn size_of_op(op: &Op) -> usize {
    match op {
        Op::Put { key, value, .. } => key.len() + value.len(),
        Op::Delete { key } => key.len(),
        Op::DeleteRange { .. } => 0,
    }
}

/// Paces one spill, compaction or scan.
pub(crate) struct Pacer {
    pacing: Arc<Pacing>,
    work: Background,
    /// Since the last look at the clock.
    steps: Cell<u32>,
    slice_started: Cell<Instant>,
}

impl Pacer {
    pub(super) fn may_pause(&self) -> bool {
        self.pacing.may_pause(self.work)
    }

    /// Counts a small piece of work, and sleeps if it ends a slice.
    #[inline]
    pub fn step(&self) {
        self.steps.set(self.steps.get() + 1);
        if self.steps.get() == STEPS_PER_LOOK {
            self.look();
        }
    }

    fn look(&self) {
        self.steps.set(0);
        if self.slice_started.get().elapsed() < SLICE {
            return;
        }
        if self.may_pause() {
            self.pacing.pause();
        }
        self.slice_started.set(Instant::now());
    }
}

/// Gives each compaction a [`Pacer`] as its filter, which keeps every record. RocksDB's rate limiter
/// would not do: it counts bytes instead of time, and the bindings cannot lift it for a while.
pub(super) struct PacedCompactions(pub Arc<Pacing>);

impl CompactionFilterFactory for PacedCompactions {
    type Filter = Pacer;

    fn create(&mut self, _: CompactionFilterContext) -> Pacer {
        self.0.pacer(Background::Compaction)
    }

    fn name(&self) -> &CStr {
        c"pacing"
    }
}

impl CompactionFilter for Pacer {
    fn filter(&mut self, _level: u32, _key: &[u8], _value: &[u8]) -> Decision {
        self.step();
        Decision::Keep
    }

    fn name(&self) -> &CStr {
        c"pacing"
    }
}

//! Compares the resident set with the node's budget.
//!
//! The count of the heap misses fragmentation, the allocator's freed pages and RocksDB's buffers.
//! A thread therefore measures the resident set. Above half of the budget, the allocator returns
//! freed pages at once. Above three quarters, the caches give way.

use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use super::memory;

pub(super) static SET_FRUGAL: OnceLock<fn(bool)> = OnceLock::new();
static IS_FRUGAL: AtomicBool = AtomicBool::new(false);
static IS_HIGH: AtomicBool = AtomicBool::new(false);

/// True if the caches must give way.
pub(super) fn is_high() -> bool {
    IS_HIGH.load(Relaxed)
}

/// Measures the resident set, and trims the shared caches. True if it is over half of the budget.
pub fn check() -> bool {
    let (limit, ..) = memory::usage();
    let resident = resident_bytes().unwrap_or(0);
    let is_frugal = resident > limit / 2;
    if IS_FRUGAL.swap(is_frugal, Relaxed) != is_frugal
        && let Some(set_frugal) = SET_FRUGAL.get()
    {
        set_frugal(is_frugal);
    }
    IS_HIGH.store(resident > limit / 4 * 3, Relaxed);
    memory::trim_shared_caches();
    is_frugal
}

/// Bytes of physical memory that this process has. `None` where the system does not tell.
pub fn resident_bytes() -> Option<u64> {
    let pages = procfs::process::Process::myself().ok()?.statm().ok()?;
    Some(pages.resident * procfs::page_size())
}

//! Counts the bytes of the Rust heap, for the process and for each thread.
//!
//! An allocation adds its size to a thread-local number. The thread moves that number to the total
//! when it has reached [`PENDING_BYTES_MAX`], and when the thread ends.

#![allow(unsafe_code, reason = "GlobalAlloc is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicI64, Ordering};

const PENDING_BYTES_MAX: i64 = 128 << 10;
/// Added to `PENDING` while the thread has no `AtExit`, so that each change is flushed.
const UNREGISTERED: i64 = 1 << 60;
/// Allocators round a size up to about this.
const GRANULE_BYTES: usize = 16;

static TOTAL: AtomicI64 = AtomicI64::new(0);

thread_local! {
    static PENDING: Cell<i64> = const { Cell::new(UNREGISTERED) };
    static FLUSHED: Cell<i64> = const { Cell::new(0) };
    static AT_EXIT: AtExit = const { AtExit };
}

struct AtExit;

impl Drop for AtExit {
    fn drop(&mut self) {
        flush();
    }
}

/// The system's allocator, with the counts that `memory_bytes_max` and the quota `statement_memory`
/// need. A program that starts a node should make it its `#[global_allocator]`. Without it, the
/// node counts only the large allocations that statements announce.
pub struct CountingAllocator;

impl CountingAllocator {
    /// The node calls `set_frugal(true)` when its resident set nears the budget, and
    /// `set_frugal(false)` when it has fallen again. In between, the system's allocator should keep
    /// no freed memory.
    pub fn on_pressure(set_frugal: fn(bool)) {
        super::resident::SET_FRUGAL.get_or_init(|| set_frugal);
    }
}

// SAFETY: each method passes its arguments on to `System`. Counting neither unwinds nor uses this
// allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(rounded(layout.size()));
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(rounded(layout.size()));
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(-rounded(layout.size()));
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(rounded(size) - rounded(layout.size()));
        // SAFETY: the caller keeps the same contract.
        unsafe { System.realloc(block, layout, size) }
    }
}

#[inline]
fn rounded(size: usize) -> i64 {
    ((size + GRANULE_BYTES - 1) & !(GRANULE_BYTES - 1)) as i64
}

#[inline]
fn count(bytes: i64) {
    let pending = PENDING.get().wrapping_add(bytes);
    PENDING.set(pending);
    if !(-PENDING_BYTES_MAX..=PENDING_BYTES_MAX).contains(&pending) {
        flush();
    }
}

fn pending() -> i64 {
    let stored = PENDING.get();
    if stored > UNREGISTERED / 2 {
        stored - UNREGISTERED
    } else {
        stored
    }
}

#[cold]
fn flush() {
    let bytes = pending();
    PENDING.set(0);
    FLUSHED.set(FLUSHED.get().wrapping_add(bytes));
    TOTAL.fetch_add(bytes, Ordering::Relaxed);
    if AT_EXIT.try_with(|_| ()).is_err() {
        PENDING.set(UNREGISTERED);
    }
}

/// The bytes in use in the process.
pub fn total() -> i64 {
    TOTAL.load(Ordering::Relaxed).max(0)
}

/// What this thread has allocated, less what it has freed.
pub fn balance() -> i64 {
    FLUSHED.get() + pending()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_ends_leaves_nothing_uncounted() {
        let before = total();
        let thread = std::thread::spawn(|| {
            [1000, 1 << 20, -(1 << 20), 24].into_iter().for_each(count);
            balance()
        });
        assert_eq!(thread.join().unwrap(), 1024);
        assert_eq!(total() - before, 1024);
    }
}

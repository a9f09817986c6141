//! Keeps the allocator out of a preloaded `clock_gettime`, such as that of libfaketime.
//!
//! mimalloc reads the monotonic clock while it initialises. A preloaded function that allocates
//! would re-enter it, and corrupt the heap. The monotonic clock therefore always comes from Linux,
//! which also measures the timeouts that are computed from it.

#![allow(
    unsafe_code,
    reason = "the linker substitutes this function for one of libc"
)]

use std::sync::atomic::{AtomicBool, Ordering};

use libc::{c_int, clockid_t, timespec};
use rustix::time::{ClockId, clock_gettime};

static HAS_VDSO: AtomicBool = AtomicBool::new(false);

unsafe extern "C" {
    fn __real_clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int;
}

/// The loader calls it before `main`.
#[used]
#[unsafe(link_section = ".init_array")]
static AT_START: extern "C" fn() = use_vdso;

/// Replaces the system call by the faster vDSO, whose lookup may allocate.
extern "C" fn use_vdso() {
    let _ = clock_gettime(ClockId::Monotonic);
    HAS_VDSO.store(true, Ordering::Release);
}

/// # Safety
///
/// `time` must be valid for writes.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    // SAFETY: each branch only writes `time`.
    unsafe {
        if clock != libc::CLOCK_MONOTONIC {
            __real_clock_gettime(clock, time)
        } else if HAS_VDSO.load(Ordering::Acquire) {
            let now = clock_gettime(ClockId::Monotonic);
            (*time).tv_sec = now.tv_sec;
            (*time).tv_nsec = now.tv_nsec;
            0
        } else {
            libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int
        }
    }
}

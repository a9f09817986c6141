//! The node's time, which does not follow a jump of the system clock.
//!
//! It is `CLOCK_BOOTTIME` plus an offset. That clock counts suspension and follows NTP's gradual
//! corrections, but cannot be set. Leases, retention and `now()` all use the node's time, so a jump
//! expires nothing.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, Ordering};

use rustix::time::{ClockId, clock_gettime};

use kernel_base::clock::system_us;
use kernel_storage::StateMeta;

/// The newest stamp that a replica of this node holds or has promised.
pub(crate) static STORED_US: AtomicI64 = AtomicI64::new(0);
pub(crate) static OFFSET_US: LazyLock<AtomicI64> =
    LazyLock::new(|| AtomicI64::new(system_offset_us()));

/// Microseconds since the epoch.
pub fn now_us() -> i64 {
    OFFSET_US.load(Ordering::Relaxed) + boot_us()
}

pub fn note_stored(meta: &StateMeta) {
    let stamp = meta.last_ts.max(meta.ceiling).cast_signed();
    STORED_US.fetch_max(stamp, Ordering::Relaxed);
}

pub fn boot_us() -> i64 {
    let time = clock_gettime(ClockId::Boottime);
    time.tv_sec * 1_000_000 + time.tv_nsec / 1_000
}

/// The fastest of several readings, because the thread may be preempted during one.
pub(crate) fn system_offset_us() -> i64 {
    let read = || {
        let before = boot_us();
        let system = system_us();
        let after = boot_us();
        (after - before, system - before.midpoint(after))
    };
    read().min(read()).min(read()).1
}

//! Keeps the system clock on the hardware clock, which a hypervisor keeps on its host's time.
//!
//! The nodes' clocks must agree within a second. The kernel reads the hardware clock only once, and
//! only in whole seconds. This module waits for the moment at which the second changes.

use std::time::{Duration, Instant, UNIX_EPOCH};

use dbos_operation::{Result, cannot};
use rustix::time::{ClockId, Timespec, clock_settime};

use crate::say;

const HARDWARE_CLOCK: &str = "/sys/class/rtc/rtc0/since_epoch";
const INTERVAL: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);
/// A measurement that is less precise is dropped, and a smaller error is left alone.
const TOLERANCE: Duration = Duration::from_millis(100);
/// Seconds to wait for a precise measurement.
const ATTEMPTS_MAX: usize = 5;

/// Corrects the clock now, and then regularly.
pub fn follow_hardware() -> Result<()> {
    if hardware_seconds().is_none() {
        say("the machine has no hardware clock, so nothing corrects the time");
        return Ok(());
    }
    correct();
    let keep = || {
        loop {
            std::thread::sleep(INTERVAL);
            correct();
        }
    };
    let thread = std::thread::Builder::new().spawn(keep);
    thread.map(drop).map_err(cannot("start a thread"))
}

fn correct() {
    let Some(seconds) = (0..ATTEMPTS_MAX).find_map(|_| next_second()) else {
        return;
    };
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let time = Timespec {
        tv_sec: seconds as i64,
        tv_nsec: 0,
    };
    if now.abs_diff(Duration::from_secs(seconds)) > TOLERANCE
        && let Err(error) = clock_settime(ClockId::Realtime, time)
    {
        say(format!("cannot set the clock: {error}"));
    }
}

/// Returns as a second begins. `None` if this thread was late, or the clock stands still.
fn next_second() -> Option<u64> {
    let began = Instant::now();
    let mut unchanged_at = began;
    let first = hardware_seconds()?;
    while began.elapsed() < Duration::from_secs(2) {
        std::thread::sleep(POLL);
        let asked_at = Instant::now();
        let seconds = hardware_seconds()?;
        if seconds != first {
            return (unchanged_at.elapsed() < TOLERANCE).then_some(seconds);
        }
        unchanged_at = asked_at;
    }
    None
}

fn hardware_seconds() -> Option<u64> {
    let text = std::fs::read_to_string(HARDWARE_CLOCK).ok()?;
    text.trim().parse().ok()
}

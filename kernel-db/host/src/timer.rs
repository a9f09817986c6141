//! The machine's clock, as statements read it and sleep by it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

use kernel_base::clock::{Clock, Timer};
use kernel_base::error::{Error, Result};

/// Each sleeping statement occupies one of the 512 threads that long reads and functions share.
const SLEEPERS_MAX: usize = 256;
/// The time between two checks of the cancel flag.
const CANCEL_INTERVAL: Duration = Duration::from_millis(10);

static SLEEPERS: Semaphore = Semaphore::const_new(SLEEPERS_MAX);

#[derive(Debug)]
struct SystemTimer;

pub fn statement_clock() -> Clock {
    Clock::new(&SystemTimer)
}

impl Timer for SystemTimer {
    fn wall_us(&self) -> i64 {
        crate::clock::wall_us()
    }

    fn sleep(&self, duration_us: u64, cancel: &AtomicBool) -> Result<()> {
        let _permit = SLEEPERS.try_acquire().map_err(|_| {
            let message = format!("more than {SLEEPERS_MAX} statements are sleeping on this node");
            Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message)
                .hint("sleep in the client instead")
        })?;
        let (start, duration) = (Instant::now(), Duration::from_micros(duration_us));
        while let Some(left) = duration.checked_sub(start.elapsed()) {
            if cancel.load(Ordering::Relaxed) {
                return Err(Error::cancelled());
            }
            std::thread::sleep(left.min(CANCEL_INTERVAL));
        }
        Ok(())
    }
}

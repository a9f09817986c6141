//! Lets the periodic tasks of a process share their wake-ups.
//!
//! An idle process spends most of its time on waking up. Tasks whose periods divide each other, and
//! that all count from one instant, wake together.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// Each process has its own, so that the workers of a cluster do not all ask at once.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The time until the present period ends.
pub fn rest(period: Duration) -> Duration {
    let passed = START.elapsed().as_nanos().checked_rem(period.as_nanos());
    period - Duration::from_nanos(passed.unwrap_or(0) as u64)
}

/// Sleeps until the present period ends.
pub async fn next(period: Duration) {
    tokio::time::sleep(rest(period)).await;
}

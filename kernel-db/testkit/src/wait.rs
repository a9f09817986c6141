//! Waiting for a condition.

use std::time::{Duration, Instant};

/// The deadline for anything that must happen. It allows for a machine that stalls for seconds.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// The pause between two checks of a condition.
pub(crate) const POLL: Duration = Duration::from_millis(10);

/// Blocks until `condition` holds. Panics with `what` after [`PATIENCE`].
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for: {what}");
        std::thread::sleep(POLL);
    }
}

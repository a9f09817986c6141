//! Waiting for a condition.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The deadline for anything that must happen. It allows for a machine that stalls for seconds.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// The shortest pause between two checks of a condition.
pub(crate) const POLL: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(300);
/// Many checks start a program. They get a quarter of the time, and the servers get the rest.
const PAUSE_PER_CHECK: u32 = 3;

/// Blocks until `condition` holds. Panics with `what` after [`PATIENCE`].
#[track_caller]
pub fn wait_until(what: &str, condition: impl FnMut() -> bool) {
    wait_within(PATIENCE, what, condition);
}

/// As [`wait_until`], for a condition that needs more patience.
#[track_caller]
pub fn wait_within(patience: Duration, what: &str, condition: impl FnMut() -> bool) {
    let holds = poll(patience, condition, |holds| *holds).is_ok();
    assert!(holds, "timed out waiting for: {what}");
}

/// Returns the first value of `get` that `is_wanted`. Panics with the last one after [`PATIENCE`].
#[track_caller]
pub fn wait_for<T: Debug>(get: impl FnMut() -> T, is_wanted: impl Fn(&T) -> bool) -> T {
    match poll(PATIENCE, get, is_wanted) {
        Ok(value) => value,
        Err(last) => panic!("timed out, and the value is still {last:?}"),
    }
}

fn poll<T>(
    patience: Duration,
    mut get: impl FnMut() -> T,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<T, T> {
    let deadline = Instant::now() + patience;
    loop {
        let began = Instant::now();
        let value = get();
        if is_wanted(&value) {
            return Ok(value);
        }
        if Instant::now() >= deadline {
            return Err(value);
        }
        std::thread::sleep((began.elapsed() * PAUSE_PER_CHECK).clamp(POLL, PAUSE_MAX));
    }
}

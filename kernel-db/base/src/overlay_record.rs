//! Whether a statement should try to read the leaders' overlays, going by its earlier attempts.
//!
//! An attempt that turns out to be long is wasted. After each such failure in a row, the statement
//! leaves out twice as many attempts. The first attempt loads no table into an overlay, because
//! many statements run only once.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

/// At most 255 attempts are left out.
const FAILURES_MAX: u32 = 8;

/// The record of one statement. All event loops read it, so an ordinary success writes nothing.
#[derive(Debug, Default)]
pub struct OverlayRecord {
    failures: AtomicU32,
    left_out: AtomicU32,
    may_load: AtomicBool,
}

impl OverlayRecord {
    /// False if this run of the statement must leave the attempt out.
    #[inline]
    pub fn begin(&self) -> bool {
        let counted = self
            .left_out
            .try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
        counted.is_err()
    }

    #[inline]
    pub fn may_load(&self) -> bool {
        self.may_load.load(Relaxed)
    }

    pub fn allow_loads(&self) {
        self.may_load.store(true, Relaxed);
    }

    #[inline]
    pub fn succeeded(&self) {
        if self.failures.load(Relaxed) > 0 {
            self.failures.store(0, Relaxed);
        }
    }

    pub fn failed(&self) {
        let failures = FAILURES_MAX.min(self.failures.load(Relaxed) + 1);
        self.failures.store(failures, Relaxed);
        self.left_out.store((1 << failures) - 1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_make_attempts_rare_until_one_succeeds() {
        let record = OverlayRecord::default();
        let attempts = (0..1000).filter(|_| {
            let is_attempted = record.begin();
            if is_attempted {
                record.failed();
            }
            is_attempted
        });
        assert_eq!(attempts.count(), 10);
        while !record.begin() {}
        record.succeeded();
        record.failed();
        assert_eq!([record.begin(), record.begin()], [false, true]);
    }
}

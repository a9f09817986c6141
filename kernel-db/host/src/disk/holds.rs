//! The commit stamps that running backups read. The node retains their row versions beyond the
//! history window.
//!
//! A hold lives in memory and expires by itself, so a backup that has died leaves nothing behind.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Longer than a backup waits for an unavailable cluster.
const HOLD: Duration = Duration::from_secs(120);
/// Beyond this the newest stamps are forgotten. The older ones protect them too.
const HOLDS_MAX: usize = 1024;

/// When the hold of each stamp expires.
#[derive(Default)]
pub struct HistoryHolds(Mutex<BTreeMap<u64, Instant>>);

impl HistoryHolds {
    pub fn renew(&self, ts: u64, now: Instant) {
        let mut holds = self.unexpired(now);
        holds.insert(ts, now + HOLD);
        if holds.len() > HOLDS_MAX {
            holds.pop_last();
        }
    }

    pub fn release(&self, ts: u64, now: Instant) {
        self.unexpired(now).remove(&ts);
    }

    pub fn oldest(&self, now: Instant) -> Option<u64> {
        self.unexpired(now).keys().next().copied()
    }

    fn unexpired(&self, now: Instant) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        let mut holds = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        holds.retain(|_, expires| *expires > now);
        holds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_expires_unless_it_is_renewed() {
        let (holds, start) = (HistoryHolds::default(), Instant::now());
        holds.renew(10, start);
        holds.renew(20, start);
        assert_eq!(holds.oldest(start), Some(10));
        holds.renew(20, start + HOLD / 2);
        assert_eq!(holds.oldest(start + HOLD), Some(20));
        assert_eq!(holds.oldest(start + HOLD * 2), None);
    }
}

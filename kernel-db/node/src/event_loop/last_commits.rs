//! The last commit of a partition, as it was a history window ago.
//!
//! A fresh snapshot reads at the last commit, which is old in an idle partition. If history expired
//! by the clock alone, the next write would end such a snapshot at once. So history is kept from the
//! commit that was the last one a window ago.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Samples of the last commit's timestamp, the oldest first.
#[derive(Default)]
pub(super) struct LastCommits(VecDeque<(Instant, u64)>);

impl LastCommits {
    /// Adds a sample. Returns a timestamp that no snapshot of the last `window` is below, as far as
    /// the samples reach.
    pub fn add(&mut self, now: Instant, last_ts: u64, window: Duration) -> u64 {
        self.0.push_back((now, last_ts));
        while (self.0.get(1)).is_some_and(|(at, _)| now - *at >= window) {
            self.0.pop_front();
        }
        self.0[0].1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_counts_a_whole_window_after_the_next_one() {
        let start = Instant::now();
        let mut commits = LastCommits::default();
        let last_ts = [7, 7, 7, 7, 50, 50, 60, 60, 60, 60];
        let kept = (0..).zip(last_ts).map(|(second, last_ts)| {
            let now = start + Duration::from_secs(second);
            commits.add(now, last_ts, Duration::from_secs(3))
        });
        assert_eq!(Vec::from_iter(kept), [7, 7, 7, 7, 7, 7, 7, 50, 50, 60]);
    }
}

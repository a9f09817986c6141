//! Group commit of a replicated node: under load its log is synced once in `group_commit_us`.
//!
//! A replica's log takes entries of every leader, each at a moment of its own. Left alone, a node syncs as often as disk and processors
//! let it, for a few transactions each time, and so is nearly as busy at half load as at full load: whatever else comes then makes a queue.
//!
//! A round begins only with a sync that several groups share. One group needs none, because its
//! leader bounds the entries in flight, and a round would prolong the locks of its transactions.
//!
//! What holds: writes that come one at a time do not wait, nor does any on a disk that takes longer than a round. (A transaction over
//! several partitions may wait for its own.) Only the moment of a write is chosen here, never what counts as written.

use std::time::{Duration, Instant};

/// When the log writer may begin its next fdatasync.
pub struct GroupCommit {
    round: Duration,
    not_before: Option<Instant>,
}

impl GroupCommit {
    /// With a `round` of zero nothing waits.
    pub fn new(round: Duration) -> Self {
        Self {
            round,
            not_before: None,
        }
    }

    /// An fdatasync begins. `groups` has the group of each of its writes.
    pub fn begins(&mut self, now: Instant, groups: impl IntoIterator<Item = u32>) {
        let mut groups = groups.into_iter();
        let first = groups.next();
        let is_shared = groups.any(|group| Some(group) != first);
        self.not_before = is_shared.then(|| now + self.round);
    }

    /// What is left of the round.
    pub fn rest(&self, now: Instant) -> Duration {
        let rest = self.not_before.map(|at| at.saturating_duration_since(now));
        rest.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_fdatasync_of_several_groups_makes_the_next_one_wait() {
        const ROUND: Duration = Duration::from_millis(1);
        let (mut commit, now) = (GroupCommit::new(ROUND), Instant::now());
        assert_eq!(commit.rest(now), Duration::ZERO);
        commit.begins(now, [1, 1, 2]);
        assert_eq!(commit.rest(now + ROUND / 4), ROUND * 3 / 4);
        assert_eq!(commit.rest(now + 2 * ROUND), Duration::ZERO, "a slow one");
        commit.begins(now, [1, 1]);
        assert_eq!(commit.rest(now), Duration::ZERO);
    }
}

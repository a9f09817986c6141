//! When a leader may hand its group back to the preferred node.
//!
//! A node that is connected but too slow loses each leadership that it gets, and each loss stalls
//! the partition. So the wait before the next handback grows with each such loss: 3 s, 12 s, 48 s,
//! and so on up to five minutes. It starts over once the preferred node has led for a minute.
//!
//! Every replica follows its group's leaders, because any of them may win the next election.

use std::time::{Duration, Instant};

const WAIT_FIRST: Duration = Duration::from_secs(3);
const WAIT_MAX: Duration = Duration::from_secs(300);
const WAIT_FACTOR: u32 = 4;
/// A preferred node that has led for this long is healthy.
const STABLE_AFTER: Duration = Duration::from_secs(60);

/// What one replica has seen of its group's preferred node.
#[derive(Debug, Default)]
pub struct Handback {
    preferred: u64,
    /// Since when the preferred node leads.
    leads_since: Option<Instant>,
    /// Leaderships in a row that it has lost soon, while it was connected.
    losses: u32,
}

impl Handback {
    /// Records the group's current leader. A node that has stopped is not slow, so its loss does
    /// not count.
    pub fn observe(&mut self, preferred: u64, leader: Option<u64>, connected: bool, now: Instant) {
        if preferred != self.preferred {
            *self = Self {
                preferred,
                ..Self::default()
            };
        }
        if leader == Some(preferred) {
            let since = *self.leads_since.get_or_insert(now);
            if now - since >= STABLE_AFTER {
                self.losses = 0;
            }
        } else if self.leads_since.take().is_some() && connected {
            self.losses = self.losses.saturating_add(1);
        }
    }

    /// How long another node leads before it hands the group back.
    pub fn wait(&self) -> Duration {
        let factor = WAIT_FACTOR.saturating_pow(self.losses.saturating_sub(1));
        WAIT_FIRST.saturating_mul(factor).min(WAIT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 1 leads for `led_s` seconds and then loses. Returns the wait in seconds.
    fn lose(handback: &mut Handback, led_s: u64, connected: bool) -> u64 {
        let start = Instant::now();
        let end = start + Duration::from_secs(led_s);
        handback.observe(1, Some(1), true, start);
        handback.observe(1, Some(1), true, end);
        handback.observe(1, None, connected, end);
        handback.observe(1, Some(2), true, end);
        handback.wait().as_secs()
    }

    #[test]
    fn the_wait_grows_with_each_loss_and_starts_over_after_a_stable_minute() {
        let mut handback = Handback::default();
        let waits = [4; 6].map(|led_s| lose(&mut handback, led_s, true));
        assert_eq!(waits, [3, 12, 48, 192, 300, 300]);
        assert_eq!(lose(&mut handback, 60, true), 3);
    }

    #[test]
    fn a_node_that_has_stopped_gets_its_groups_back_soon() {
        let mut handback = Handback::default();
        assert_eq!(
            [4; 3].map(|led_s| lose(&mut handback, led_s, false)),
            [3; 3]
        );
    }

    #[test]
    fn a_new_preferred_node_inherits_no_losses() {
        let mut handback = Handback::default();
        assert_eq!(
            [4; 2].map(|led_s| lose(&mut handback, led_s, true)),
            [3, 12]
        );
        handback.observe(3, Some(2), true, Instant::now());
        assert_eq!(handback.wait(), WAIT_FIRST);
    }
}

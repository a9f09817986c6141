//! The node's clock: the highest timestamp that anything here has seen. Every call to another node and every answer carries it,
//! and every request takes it to its partition, which commits above it.
//!
//! So what a client does through one node is in its order everywhere, and what it learned from another client is too. A
//! timestamp further ahead than `OFFSET_MAX_US` is not learned: it would carry this node away. Calls that bring one are
//! refused; of an answer that brings one the effect is there, so it is told, with a warning in the log.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crossbeam::utils::CachePadded;

use kernel_base::error::Result;
use kernel_replication::txn::HybridClock;

/// Between two warnings.
const QUIET: Duration = Duration::from_secs(10);

/// See the module's documentation.
#[derive(Default)]
pub struct NodeClock {
    /// Shared by the event loops, so that causality holds between their connections.
    seen: Arc<CachePadded<AtomicU64>>,
    /// There is no other node.
    alone: Cell<bool>,
    warned: Cell<Option<Instant>>,
}

impl NodeClock {
    pub fn new(seen: Arc<CachePadded<AtomicU64>>) -> Rc<Self> {
        Rc::new(Self {
            seen,
            ..Self::default()
        })
    }

    /// Hybrid logical microseconds; 0 before anything was seen.
    pub fn seen(&self) -> u64 {
        self.seen.load(Ordering::Acquire)
    }

    /// Without other nodes all answers are this one's own, and none is too far ahead: after a start, the partitions may be ahead of a
    /// wall clock that was set back.
    pub fn set_alone(&self, alone: bool) {
        self.alone.set(alone);
    }

    /// 55000 if `ts` is too far ahead of this node's clock.
    pub fn observe(&self, ts: u64) -> Result<()> {
        let seen = self.seen();
        if ts > seen {
            HybridClock::above(seen).observe(ts, wall_us())?;
            self.follow(ts);
        }
        Ok(())
    }

    /// Most responses of a batch bring the same timestamp. Only the first writes the shared value.
    fn follow(&self, ts: u64) {
        if ts > self.seen() {
            self.seen.fetch_max(ts, Ordering::AcqRel);
        }
    }

    /// Of a client, which could carry the node away step by step: bounded by the wall clock alone. 55000 above that.
    pub fn observe_client(&self, ts: u64) -> Result<()> {
        if ts <= self.seen() {
            return Ok(());
        }
        HybridClock::default().observe(ts, wall_us())?;
        self.observe(ts)
    }

    /// Of an answer.
    pub fn learn(&self, ts: u64) {
        if self.alone.get() {
            self.follow(ts);
        } else if let Err(error) = self.observe(ts) {
            let warned = self.warned.get();
            if warned.is_none_or(|at| at.elapsed() > QUIET) {
                self.warned.set(Some(Instant::now()));
                tracing::warn!(
                    "ignoring the timestamp of a response, so causal order is not guaranteed: {error}"
                );
            }
        }
    }
}

/// The node's time, in microseconds since the epoch. It ignores jumps of the system clock.
pub fn wall_us() -> i64 {
    crate::steady_time::now_us()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_replication::txn::OFFSET_MAX_US;

    #[test]
    fn a_lone_node_keeps_its_time_when_the_wall_clock_is_set_back() {
        let clock = NodeClock::default();
        clock.set_alone(true);
        let before = wall_us() as u64 + 60 * OFFSET_MAX_US;
        clock.learn(before);
        assert_eq!(clock.seen(), before);
        // A client brings what it was told then.
        clock.observe_client(before).unwrap();
        assert!(clock.observe_client(before + 1).is_err());
    }

    #[test]
    fn what_is_too_far_ahead_is_not_learned() {
        let clock = NodeClock::default();
        let now = wall_us() as u64;
        clock.learn(now);
        assert_eq!(clock.seen(), now);
        clock.learn(now + 2 * OFFSET_MAX_US + 1);
        assert_eq!(clock.seen(), now);
        let ahead = now + OFFSET_MAX_US / 2;
        clock.observe_client(ahead).unwrap();
        assert_eq!(clock.seen(), ahead);
        // The second step is refused although it is a small one.
        assert!(clock.observe_client(ahead + OFFSET_MAX_US).is_err());
        assert_eq!(clock.seen(), ahead);
        assert_eq!(
            clock
                .observe(u64::MAX / 2)
                .map_err(|e| e.sqlstate().to_owned()),
            Err("55000".to_owned())
        );
    }
}

//! One level of a breadth-first search for lineage.
//!
//! The levels alternate between edges that leave objects and edges that leave actors. A **clock** is
//! a time, negated in a search backwards, so that both directions follow the same rule.

use crate::judge::Action;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Forwards = 1,
    Backwards = -1,
}

/// The clock and the transaction of each arrival at a node, in order.
pub type Arrivals = Vec<(i64, i64)>;

#[derive(Clone, Copy)]
pub struct Level {
    pub direction: Direction,
    pub leaves_objects: bool,
}

impl Level {
    pub fn clock(self, at: i64) -> i64 {
        at.saturating_mul(self.direction as i64)
    }

    /// Whether the edges of this level are reads.
    pub fn reads(self) -> bool {
        self.leaves_objects == (self.direction == Direction::Forwards)
    }

    /// Whether the search goes on after an edge of this level. No data flows out of a deleted object.
    pub fn continues(self, action: Action) -> bool {
        self.leaves_objects || action != Action::Delete
    }

    /// The first and the last time at which an edge may leave a node. `arrivals` is not empty.
    pub fn period(self, arrivals: &Arrivals, window: i64) -> (i64, i64) {
        let clocks = [
            arrivals[0].0,
            arrivals[arrivals.len() - 1].0.saturating_add(window),
        ];
        let [a, b] = clocks.map(|clock| self.clock(clock));
        (a.min(b), a.max(b))
    }

    /// Whether an edge with this time, transaction and action can carry data that has arrived.
    pub fn follows(
        self,
        (at, transaction, action): (i64, i64, Action),
        arrivals: &Arrivals,
        window: i64,
    ) -> bool {
        let leaves = self.clock(at);
        let earlier = &arrivals[..arrivals.partition_point(|(arrives, _)| *arrives <= leaves)];
        if !self.leaves_objects {
            return earlier
                .last()
                .is_some_and(|(arrives, _)| leaves - arrives <= window);
        }
        // A deletion explains only its own object. An UPDATE reads the row before its own write.
        action != Action::Delete && earlier.iter().any(|(_, id)| *id != transaction)
    }
}

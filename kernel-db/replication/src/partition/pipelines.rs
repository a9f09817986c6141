//! The order of what one connection sends without waiting for answers.
//!
//! What holds: a request that was sent behind another runs only where, and after, that one has run, in the same leadership. It is
//! refused otherwise (`Restart::OutOfTurn`): the one ahead waits for a lock or for a change, goes
//! on at the gateway, or met another leader. The gateway then sends it again when that is over. So
//! a leader may forget any pipeline at any time.

use std::collections::HashMap;

use kernel_base::error::{Error, Restart};

/// Pipelines remembered: 16 bytes each.
const PIPELINES_MAX: usize = 16_384;

/// A request's place in the pipeline of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// The connection's, unique in the cluster.
    pub pipeline: u64,
    pub number: u64,
    /// The request with the number before may not be answered yet.
    pub follows: bool,
}

/// The newest request of each pipeline that has run in one leadership.
#[derive(Default)]
pub struct Pipelines(HashMap<u64, u64>);

impl Pipelines {
    pub fn admit(&self, place: Place) -> bool {
        let ran = self.0.get(&place.pipeline).copied();
        !place.follows || ran == place.number.checked_sub(1)
    }

    /// It has run, and is not to be sent again.
    pub fn ran(&mut self, place: Place) {
        if self.0.len() >= PIPELINES_MAX && !self.0.contains_key(&place.pipeline) {
            self.0.clear();
        }
        self.0.insert(place.pipeline, place.number);
    }
}

pub fn out_of_turn() -> Error {
    Error::restart(
        Restart::OutOfTurn,
        "the previous request of this pipeline has not run on this leader",
    )
    .hint("send this request again after the previous one has completed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_runs_behind_the_one_ahead_or_behind_none() {
        let place = |pipeline, number, follows| Place {
            pipeline,
            number,
            follows,
        };
        let mut pipelines = Pipelines::default();
        assert!(!pipelines.admit(place(7, 2, true)));
        pipelines.ran(place(7, 1, false));
        assert!(pipelines.admit(place(7, 2, true)));
        assert!(!pipelines.admit(place(8, 2, true)), "of another pipeline");
        assert!(!pipelines.admit(place(7, 3, true)));
        // However many there are: forgetting one costs an attempt, never the order.
        for other in 0..PIPELINES_MAX as u64 {
            pipelines.ran(place(100 + other, 1, false));
        }
        assert!(pipelines.0.len() <= PIPELINES_MAX);
        assert!(!pipelines.admit(place(7, 2, true)));
        assert!(pipelines.admit(place(7, 2, false)));
    }
}

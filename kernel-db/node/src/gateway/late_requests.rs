//! Finds the requests that may have run before a repartitioning, without their client saying so.
//!
//! A client may give up on a connection, and repeat its requests on another. The originals can
//! still arrive after the switch, and would then run in partitions that lack their stored responses
//! (I11). They were all in flight at once, so they are among the connection's next requests.

use std::cell::Cell;

use kernel_replication::partition::REQUEST_WINDOW;

/// The state of one connection.
pub struct LateRequests {
    partitions: Cell<u32>,
    left: Cell<u64>,
}

impl LateRequests {
    pub fn new(partitions: u32) -> Self {
        Self {
            partitions: Cell::new(partitions),
            left: Cell::new(0),
        }
    }

    /// True if the next request with an id must first be looked up in all partitions.
    #[inline]
    pub fn is_next_suspect(&self, partitions: u32) -> bool {
        self.left.get() > 0 || self.partitions.get() != partitions
    }

    /// As `is_next_suspect`, and counts the request.
    pub fn admit(&self, partitions: u32) -> bool {
        if self.partitions.replace(partitions) != partitions {
            self.left.set(REQUEST_WINDOW);
        }
        self.left.replace(self.left.get().saturating_sub(1)) > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_window_of_requests_is_suspect_after_a_switch() {
        let late = LateRequests::new(4);
        assert!(!late.is_next_suspect(4) && !late.admit(4));
        assert!((0..REQUEST_WINDOW).all(|_| late.is_next_suspect(6) && late.admit(6)));
        assert!(!late.is_next_suspect(6) && !late.admit(6));
    }
}

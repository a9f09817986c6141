//! Finds the requests that may have run before rows changed their partitions, without their client
//! saying so. Rows do that in a repartitioning, and when a table gets another layout or key.
//!
//! A client may give up on a connection, and repeat its requests on another. The originals can
//! still arrive after the switch, and would then run in partitions that lack their stored responses
//! (I11). They were all in flight at once, so they are among the connection's next requests.

use std::cell::Cell;

use kernel_replication::partition::REQUEST_WINDOW;

use super::Gateway;

/// Differs after each switch to a copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Routes {
    partitions: u32,
    moved_version: u64,
}

impl Gateway {
    #[inline]
    pub(super) fn routes(&self) -> Routes {
        Routes {
            partitions: self.placement.partitions(),
            moved_version: self.schema.borrow_catalog().moved_version,
        }
    }
}

/// The state of one connection.
pub struct LateRequests {
    routes: Cell<Routes>,
    left: Cell<u64>,
}

impl LateRequests {
    pub fn new(routes: Routes) -> Self {
        Self {
            routes: Cell::new(routes),
            left: Cell::new(0),
        }
    }

    /// True if the next request with an id must first be looked up in all partitions.
    #[inline]
    pub fn is_next_suspect(&self, routes: Routes) -> bool {
        self.left.get() > 0 || self.routes.get() != routes
    }

    /// As `is_next_suspect`, and counts the request.
    pub fn admit(&self, routes: Routes) -> bool {
        if self.routes.replace(routes) != routes {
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
        let [first, grown, moved] =
            [(4, 0), (6, 0), (6, 70)].map(|(partitions, moved_version)| Routes {
                partitions,
                moved_version,
            });
        let late = LateRequests::new(first);
        assert!(!late.is_next_suspect(first) && !late.admit(first));
        for next in [grown, moved] {
            assert!((0..REQUEST_WINDOW).all(|_| late.is_next_suspect(next) && late.admit(next)));
            assert!(!late.is_next_suspect(next) && !late.admit(next));
        }
    }
}

//! Backpressure on deep pipelines.
//!
//! A partition refuses requests once `queue_max` of them wait, and drivers do not retry a batch.
//! So the node bounds the transactions that its connections submit ahead of their responses. At the
//! bound, a connection reads its next request only when one of its own has ended, and TCP holds the
//! client back. Each connection may always run [`FREE_DEPTH`] transactions, so none waits for others.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The running transactions of a connection that do not count.
pub(crate) const FREE_DEPTH: usize = 8;

/// The transactions that the connections of a node run beyond their free ones.
#[derive(Debug)]
pub struct Pipelined {
    max: usize,
    count: AtomicUsize,
}

impl Pipelined {
    pub fn new(max: usize) -> Arc<Self> {
        let count = AtomicUsize::new(0);
        Arc::new(Self { max, count })
    }

    pub(crate) fn has_room(&self) -> bool {
        self.count.load(Ordering::Relaxed) < self.max
    }

    pub(crate) fn add(&self) {
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn remove(&self, count: usize) {
        self.count.fetch_sub(count, Ordering::Relaxed);
    }
}

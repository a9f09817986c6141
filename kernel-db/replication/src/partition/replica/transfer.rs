//! A planned transfer of leadership, and what the leader logs before it.

use super::{Executor, Output, Replica};
use kernel_storage::StateStore;

impl<S: StateStore> Replica<S> {
    pub(super) fn transfer(&mut self, to: u64, out: &mut Vec<Output>) {
        self.propose_sequence_positions(out);
        self.propose_read_events(out);
        // One at a time: raft-rs gives one that does not succeed up after an election timeout. An executor that opened behind it would
        // trust its lease.
        if let Some(executor) = &mut self.executor
            && self.driver.can_propose()
            && to != self.config.node
        {
            executor.reads().lease().suspend();
            executor.journal().leave();
            self.driver.transfer(to);
        }
    }

    pub(super) fn stand_aside(&mut self, is_aside: bool, out: &mut Vec<Output>) {
        if is_aside {
            self.propose_sequence_positions(out);
            self.propose_read_events(out);
            // Only a leader's appends leave before its own write is done.
            self.collect(out);
        }
        self.driver.stand_aside(is_aside);
    }

    /// Otherwise the next leader would continue after the ceilings, and leave gaps. The entry does
    /// not wait for room in the pipeline, because none can be proposed during a transfer.
    fn propose_sequence_positions(&mut self, out: &mut Vec<Output>) {
        let Some(executor) = self.executor.as_mut().filter(|_| self.driver.can_propose()) else {
            return;
        };
        // The events of reads join this entry, which may fill the pipeline.
        executor.journal().tick();
        match executor.end_reservations() {
            Ok(true) => self.propose_batch(out),
            Ok(false) => {}
            Err(error) => tracing::warn!("cannot log the positions of sequences: {error}"),
        }
    }

    /// The events of reads wait in this leader's memory, and would be lost with it.
    fn propose_read_events(&mut self, out: &mut Vec<Output>) {
        let Some(journal) = self.executor.as_mut().map(Executor::journal) else {
            return;
        };
        journal.tick();
        if journal.is_due() {
            self.flush = true;
            self.propose(out);
        }
    }
}

//! Checkpoints for members that the log no longer reaches: asked for, offered, watched until they have arrived.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Output, Replica};
use kernel_base::error::Result;
use kernel_storage::{Checkpoint, StateStore};

/// What the leader knows of checkpoints on their way.
#[derive(Default)]
pub struct Snapshots {
    /// A checkpoint was asked for and is not made yet.
    making: bool,
    /// Ticks since each member showed progress.
    waiting: BTreeMap<u64, u64>,
    /// Somebody gets a checkpoint and may need the log behind this index, for so many ticks.
    needed: (u64, u64),
}

impl Snapshots {
    pub fn progress(&mut self, to: u64) {
        if let Some(ticks) = self.waiting.get_mut(&to) {
            *ticks = 0;
        }
    }
}

impl<S: StateStore> Replica<S> {
    pub(super) fn want_checkpoint(&mut self, out: &mut Vec<Output>) {
        if !self.snapshots.making {
            self.snapshots.making = true;
            // The checkpoint before may still be on its way.
            if self.snapshots.needed.1 == 0 {
                self.snapshots.needed.0 = self.applied;
            }
            self.snapshots.needed.1 = self.config.snapshot_patience_ticks;
            let members = protobuf::Message::write_to_bytes(self.driver.conf());
            out.push(Output::Checkpoint {
                // Writing to memory does not fail.
                members: members.map(Bytes::from).unwrap_or_default(),
            });
        }
    }

    /// A failure is repeated at the next request of raft-rs's, a heartbeat later.
    pub(super) fn checkpointed(&mut self, result: Result<Checkpoint>) -> Result<()> {
        self.snapshots.making = false;
        match result {
            Ok(checkpoint) if checkpoint.index > 0 => self.driver.offer(&checkpoint),
            _ => Ok(()),
        }
    }

    /// The log is cut up to here for its size, whoever needs it: past half of its bound. But a member that gets a checkpoint goes on
    /// behind that by the log, and would need the next one, again and again, if the log were cut there. It waits, up to three quarters.
    pub(super) fn outgrown(&self) -> u64 {
        let bytes_max = self.config.log_bytes_max;
        let past = |bound| match self.driver.log_bytes().saturating_sub(bound) {
            0 => 0,
            excess => self.driver.index_after(excess),
        };
        let index = past(bytes_max / 2);
        match self.snapshots.needed {
            (_, 0) => index,
            (checkpoint, _) => index.min(checkpoint.max(past(bytes_max / 4 * 3))),
        }
    }

    pub(super) fn snapshot_done(&mut self, to: u64, arrived: bool) {
        if self.driver.is_leader() {
            self.snapshots.waiting.remove(&to);
            if !arrived {
                // It may be the checkpoint's fault.
                self.driver.withdraw();
            }
            self.driver.report_snapshot(to, arrived);
        }
    }

    /// Called with every tick: a member without progress for long is given up, and tried again.
    pub(super) fn watch_snapshots(&mut self) {
        if !self.driver.is_leader() {
            self.snapshots.waiting.clear();
            self.snapshots.needed.1 = 0;
            return;
        }
        let members = self.driver.members();
        let under_way: Vec<u64> = members
            .iter()
            .filter(|member| member.snapshot)
            .map(|member| member.node)
            .collect();
        self.snapshots.needed.1 = match self.snapshots.making || !under_way.is_empty() {
            true => self.config.snapshot_patience_ticks,
            false => self.snapshots.needed.1.saturating_sub(1),
        };
        self.snapshots
            .waiting
            .retain(|node, _| under_way.contains(node));
        for node in under_way {
            let ticks = self.snapshots.waiting.entry(node).or_default();
            *ticks += 1;
            if *ticks > self.config.snapshot_patience_ticks {
                self.snapshots.waiting.remove(&node);
                self.driver.report_snapshot(node, false);
            }
        }
    }
}

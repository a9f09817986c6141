//! The new format of the test build `next-version`: Raft messages with all bits inverted.
//!
//! The current program cannot read it, so the test of live upgrades fails if a node sends it early.

use kernel_api::protocol::{PROTOCOL, RaftBatch};

/// Marks an inverted message in its group number.
const INVERTED: u32 = 1 << 31;

pub fn encode(mut batch: RaftBatch, active: u32) -> RaftBatch {
    if active >= PROTOCOL {
        for message in &mut batch.messages {
            message.group |= INVERTED;
            message.message = message.message.iter().map(|byte| !byte).collect();
        }
    }
    batch
}

pub fn decode(mut batch: RaftBatch) -> RaftBatch {
    for message in &mut batch.messages {
        if message.group & INVERTED != 0 {
            message.group &= !INVERTED;
            message.message = message.message.iter().map(|byte| !byte).collect();
        }
    }
    batch
}

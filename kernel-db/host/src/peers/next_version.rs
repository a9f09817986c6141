//! The new format of the test build `next-version`: Raft messages with all bits inverted.
//!
//! The current program cannot read it, so the test of live upgrades fails if a node sends it early.

use kernel_api::protocol::{PROTOCOL, RaftBatch};
use raft::eraftpb::Message;

use super::outbox::Outbox;

/// Marks an inverted message in its group number.
const INVERTED: u32 = 1 << 31;

pub(super) fn push<'o>(
    outbox: &'o mut Outbox,
    group: u32,
    message: &Message,
    active: u32,
) -> Option<&'o mut [u8]> {
    if active < PROTOCOL {
        return outbox.push_raft(group, message);
    }
    let encoded = outbox.push_raft(group | INVERTED, message)?;
    encoded.iter_mut().for_each(|byte| *byte = !*byte);
    Some(encoded)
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

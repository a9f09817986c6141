//! Whether a node of the cluster is short of disk space, as far as this process knows.
//!
//! The node measures and publishes it. The executor reads it for each row that it writes, which
//! costs one load while there is room.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::{Error, Result};

/// The node's id, shifted left by one, with `is_critical` in the lowest bit. 0 while there is room.
static SHORTAGE: AtomicU64 = AtomicU64::new(0);

/// A node whose free space is below its reserve. A critical shortage is the greater one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Shortage {
    /// Half of the reserve is used too.
    pub is_critical: bool,
    pub node: u64,
}

impl Shortage {
    /// 53100.
    pub fn error(self) -> Error {
        let message = format!("the disk of node {} is nearly full", self.node);
        Error::retry(sqlstate::DISK_FULL, message).hint(
            "free space on that disk, or use DELETE, TRUNCATE or DROP; `dbos status` shows how much is needed",
        )
    }
}

pub fn publish(shortage: Option<Shortage>) {
    let bits = shortage.map_or(0, |short| (short.node << 1) | u64::from(short.is_critical));
    SHORTAGE.store(bits, Ordering::Relaxed);
}

#[inline]
pub fn shortage() -> Option<Shortage> {
    let bits = SHORTAGE.load(Ordering::Relaxed);
    (bits != 0).then_some(Shortage {
        is_critical: bits & 1 == 1,
        node: bits >> 1,
    })
}

/// 53100 during a shortage.
pub fn require_room() -> Result<()> {
    shortage().map_or(Ok(()), |shortage| Err(shortage.error()))
}

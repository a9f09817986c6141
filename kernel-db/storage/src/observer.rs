//! Lets the node see each change that its state stores apply.

use crate::{AppliedEntry, StateStore};

/// The thread that applies makes these calls, so they must be brief.
pub trait ApplyObserver: Send + Sync {
    /// `store` has just applied `entries`. With no entries, it has installed a checkpoint.
    fn applied(&self, group: u32, entries: &[AppliedEntry], store: &dyn StateStore);
    /// True if `applied` has work to do. It may write to the disk, so no event loop applies then.
    fn is_active(&self) -> bool;
}

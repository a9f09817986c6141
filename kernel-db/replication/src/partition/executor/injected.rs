//! What the injected bugs do to an executor.

use super::Executor;
use crate::partition::batch::Held;
use crate::partition::replica::Output;
#[cfg(feature = "injected-bugs")]
use crate::partition::tip::Tip;
use kernel_storage::StateStore;

impl<S: StateStore> Executor<S> {
    /// The batch of `index` counts as applied (`Mutation::RowsLeftEarly`).
    pub fn forget_early(&mut self, index: u64) {
        self.tip.applied(index);
    }

    /// What the newest batch holds leaves now (`Mutation::ReplyBeforeCommit`).
    pub fn reply_early(&mut self, out: &mut Vec<Output>) {
        let Some(batch) = self.in_flight.back_mut() else {
            return;
        };
        let ts = batch.ts;
        for Held { id, result, .. } in std::mem::take(&mut batch.held) {
            self.requests -= 1;
            out.push(Output::Reply { id, result, ts });
        }
    }

    /// For `Mutation::OverlayKept`.
    #[cfg(feature = "injected-bugs")]
    pub fn take_tip(&mut self) -> Tip<S> {
        let empty = Tip::new(self.tip.store.clone(), self.tip.limits.clone());
        std::mem::replace(&mut self.tip, empty)
    }

    #[cfg(feature = "injected-bugs")]
    pub fn put_tip(&mut self, tip: Tip<S>) {
        self.tip = tip;
    }
}

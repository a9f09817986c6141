//! What the injected bugs do to an executor.

use super::Executor;
use crate::partition::batch::Held;
#[cfg(feature = "injected-bugs")]
use crate::partition::overlay::Overlay;
use crate::partition::replica::Output;
use kernel_storage::StateStore;

impl<S: StateStore> Executor<S> {
    /// The batch of `index` counts as applied (`InjectedBug::RowsLeftEarly`).
    pub fn forget_early(&mut self, index: u64) {
        self.overlay.applied(index);
    }

    /// What the newest batch holds leaves now (`InjectedBug::ReplyBeforeCommit`).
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

    /// For `InjectedBug::OverlayKept`.
    #[cfg(feature = "injected-bugs")]
    pub fn take_overlay(&mut self) -> Overlay<S> {
        let empty = Overlay::new(self.overlay.store.clone(), self.overlay.limits.clone());
        std::mem::replace(&mut self.overlay, empty)
    }

    #[cfg(feature = "injected-bugs")]
    pub fn put_overlay(&mut self, overlay: Overlay<S>) {
        self.overlay = overlay;
    }
}

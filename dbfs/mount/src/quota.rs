//! Estimates whether a write fits into the user's quota, so that `write` itself can report EDQUOT.
//!
//! A write that may not fit is stored at once instead of being buffered. The estimate errs on that
//! side. Only other clients can use up the room for a buffered write.

use std::sync::atomic::Ordering;

use fuser::asynchronous::Result;

use crate::errno::errno;
use crate::lock;
use crate::state::State;

impl State {
    /// Reads the quota. A file does that whenever it starts to fill its buffer.
    pub async fn refresh_quota(&self) -> Result<()> {
        // Read first: bytes that are stored meanwhile then count twice, instead of not at all.
        let dirty = self.dirty_bytes.load(Ordering::SeqCst) as i64;
        let expects_quota = lock(&self.quota_left).is_some();
        let left = self.volume.quota_left(expects_quota).await.map_err(errno)?;
        *lock(&self.quota_left) = left.map(|left| left.saturating_sub(dirty));
        Ok(())
    }

    /// Takes `growth` bytes off the estimate. Returns false if they may not fit.
    pub fn reserve_quota(&self, growth: i64) -> bool {
        lock(&self.quota_left).as_mut().is_none_or(|left| {
            *left = left.saturating_sub(growth);
            *left >= 0
        })
    }
}

//! What the I/O layer may hold back for a moment, so that one sync serves a whole commit.

use super::Replica;
use kernel_storage::StateStore;

/// Work that nothing waits for is held back for this fraction of a tick: 1 ms by default.
const DELAYS_PER_TICK: u64 = 50;
/// An only voter waits for 10 ms, so that a client's next commit can bring the sync.
const DELAYS_PER_TICK_ALONE: u64 = 5;

impl<S: StateStore> Replica<S> {
    /// True if `Input::Flush` may wait, because the open batch has only resolutions. Any input
    /// can change that.
    pub fn batch_may_wait(&self) -> bool {
        let executor = self.executor.as_ref();
        executor.is_some_and(|executor| executor.batch_may_wait(&self.config))
            && self.changing.is_none()
    }

    /// True if the sync of this replica's log writes may wait. Any input can change that.
    pub fn log_may_wait(&self) -> bool {
        let executor = self.executor.as_ref();
        executor.is_some_and(|executor| executor.log_may_wait(&self.config))
            && self.changing.is_none()
            && self.is_alone()
    }

    /// True if its log writes have no effect before a follower's message arrives.
    pub fn awaits_followers(&self) -> bool {
        self.driver.is_leader() && self.driver.conf().voters.len() > 1
    }

    /// When the leader needs `Input::SendHeld`, in the time of `Now::mono_us`. Any input can change
    /// that.
    pub fn held_until_us(&self) -> Option<u64> {
        self.driver.held_until_us()
    }

    /// For how long a batch or a sync may wait, in microseconds.
    pub fn delay_us_max(&self) -> u64 {
        let delays = if self.is_alone() {
            DELAYS_PER_TICK_ALONE
        } else {
            DELAYS_PER_TICK
        };
        self.config.tick_ms * 1000 / delays
    }
}

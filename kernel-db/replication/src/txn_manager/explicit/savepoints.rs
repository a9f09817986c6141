//! ROLLBACK TO releases the locks that were taken since its savepoint.
//!
//! Savepoints and rollbacks divide a transaction into numbered subtransactions, and each lock
//! request carries the current number. The gateway first forgets the undone locks, and then tells
//! the leaders. Safety never depends on that message: a leader that misses it only keeps more locks
//! than the gateway relies on.

use std::rc::Rc;

use futures::future::{FutureExt, join_all};

use super::Explicit;
use crate::txn::messages::{Undone, Withdraw, Work};
use crate::txn_manager::Task;
use crate::txn_manager::env::before;
use crate::txn_manager::fetch::WITHDRAW_WITHIN;

impl Explicit {
    /// Returns the number for [`Self::release_locks`].
    pub fn begin_subtransaction(&mut self) -> u32 {
        let grants = &mut self.work.known.grants;
        grants.subtransaction = grants.subtransaction.saturating_add(1);
        if grants.subtransaction == u32::MAX {
            grants.pin();
        }
        self.holds.requester.subtransaction = grants.subtransaction;
        grants.subtransaction
    }

    /// Releases the locks from subtransaction `first` on, whose writes must be undone already. The
    /// task tells the leaders. None if all locks stay, because a staged commit may need them.
    pub fn release_locks(&mut self, first: u32) -> Option<Task<()>> {
        if self.work.buffer.is_large() {
            return None;
        }
        let first = first.max(self.work.known.grants.pinned.checked_add(1)?);
        self.work.known.forget_since(first);
        self.work.buffer.forget_unwritten_tables();
        let groups = self.holds.forget_since(first);
        let next = self.begin_subtransaction();
        let work = Work::Withdraw(Withdraw {
            txn: self.holds.id,
            request: 0,
            undone: Some(Undone { first, next }),
        });
        let manager = Rc::clone(&self.manager);
        let tell = async move {
            let deadline = manager.now() + WITHDRAW_WITHIN;
            let calls = groups
                .iter()
                .map(|group| manager.call_until(*group, work.clone(), deadline));
            before(join_all(calls), manager.sleep(WITHDRAW_WITHIN)).await;
        };
        Some(tell.boxed_local())
    }
}

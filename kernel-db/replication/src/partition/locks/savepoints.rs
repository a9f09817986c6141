//! Releases the locks that a transaction has taken since a savepoint.
//!
//! Each lock is marked with the newest subtransaction that the leader has heard of when it grants
//! the lock. A request of subtransaction n therefore relies only on locks marked n or lower, in
//! whatever order abandoned or duplicated requests arrive.

use bytes::Bytes;

use super::{Locks, Owner, remove_holder};
use crate::txn::messages::{LockMode, TxnId};

/// What the leader knows of one owner's subtransactions.
#[derive(Debug, Default)]
pub(super) struct History {
    pub newest: u32,
    /// The subtransaction that strengthened an earlier one's lock, the key, and the mode before.
    upgrades: Vec<(u32, Bytes, LockMode)>,
}

impl History {
    pub fn note_upgrade(&mut self, key: Bytes, before: LockMode) {
        self.upgrades.push((self.newest, key, before));
    }
}

impl Locks {
    /// Comes before each grant, also of a lock that the owner holds already.
    pub fn enter_subtransaction(&mut self, txn: TxnId, number: u32) {
        if number > 0 {
            let history = &mut Owner::of(&mut self.owners, &mut self.epochs, txn).savepoints;
            history.newest = history.newest.max(number);
        }
    }

    pub fn newest_subtransaction(&self, txn: TxnId) -> u32 {
        self.owners
            .get(&txn)
            .map_or(0, |owner| owner.savepoints.newest)
    }

    /// Undoes the grants from subtransaction `first` on. The owner keeps its lock epoch.
    pub fn release_since(&mut self, txn: TxnId, first: u32) {
        // I12: a prepared transaction keeps all its locks.
        let Some(owner) = self.owners.get_mut(&txn).filter(|owner| !owner.prepared) else {
            return;
        };
        let upgrades = &mut owner.savepoints.upgrades;
        let is_undone = |number: u32| number >= first;
        while let Some((_, key, before)) = upgrades.pop_if(|upgrade| is_undone(upgrade.0)) {
            let mut holders = self.keys.get_mut(&key).into_iter().flatten();
            if let Some(own) = holders.find(|holder| holder.txn == txn) {
                own.mode = before;
            }
        }
        let is_released =
            |holder: &super::Holder| holder.txn == txn && is_undone(holder.subtransaction);
        while owner
            .keys
            .pop_if(|key| remove_holder(&mut self.keys, key, is_released))
            .is_some()
        {
            self.count -= 1;
        }
        for (span, holder) in owner
            .ranges
            .extract_if(.., |(_, holder)| is_released(holder))
        {
            self.ranges.remove(&span, holder);
            self.count -= 1;
        }
        if owner.has_bulk {
            self.bulk.remove(is_released);
        }
    }
}

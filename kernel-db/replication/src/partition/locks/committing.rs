//! What the commit of a large transaction does with its locks (`executor/chunks.rs`).

use super::{Holder, Locks, Owner, remove_holder};
use crate::txn::messages::{LockMode, Span, TxnId, user_table_of};

impl Locks {
    /// A few ranges around the bulk locks of `txn`.
    pub fn bulk_bounds(&self, txn: TxnId) -> impl Iterator<Item = (Span, LockMode)> {
        let bounds = self
            .bulk
            .bounds()
            .filter(move |(_, holder)| holder.txn == txn);
        bounds.map(|(span, holder)| (span, holder.mode))
    }

    /// The owner is prepared, and its chunks may write any key that it has locked exclusively.
    pub fn mark_bulk_written(&mut self, txn: TxnId) {
        let owner = Owner::of(&mut self.owners, &mut self.epochs, txn);
        if !std::mem::replace(&mut owner.has_written, true) {
            self.writers += 1;
        }
        for holder in self.bulk.holders_mut().filter(|holder| holder.txn == txn) {
            holder.written = holder.mode.is_exclusive();
        }
    }

    /// The owner's write of `key` is committed and in the overlay: others may read it.
    pub fn show(&mut self, txn: TxnId, key: &[u8]) {
        let holders = self.keys.get_mut(key).into_iter().flatten();
        for holder in holders.filter(|holder| holder.txn == txn) {
            holder.written = false;
        }
    }

    /// Releases the owner's shared locks in users' tables.
    pub fn release_reads(&mut self, txn: TxnId) {
        let is_read = |holder: &Holder| holder.txn == txn && holder.mode == LockMode::Share;
        self.bulk.remove(is_read);
        let Some(owner) = self.owners.get_mut(&txn) else {
            return;
        };
        let before = owner.keys.len() + owner.ranges.len();
        owner.keys.retain(|key| {
            user_table_of(key).is_none() || !remove_holder(&mut self.keys, key, is_read)
        });
        let is_users_read = |(span, holder): &mut (Span, Holder)| {
            user_table_of(&span.from).is_some() && is_read(holder)
        };
        for (span, holder) in owner.ranges.extract_if(.., is_users_read) {
            self.ranges.remove(&span, holder);
        }
        self.count -= before - (owner.keys.len() + owner.ranges.len());
    }
}

//! The new inodes and the changes of names that a mount has not stored yet, and the claims that
//! hide their absence.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use dbfs::posix::{Inode, NameChange, Unstored};
use dbos_client::{Lease, LeaseId};

use crate::leased::Ticket;

/// These keep the transaction short, and within one log entry.
const INODES_MAX: usize = 128;
const BYTES_MAX: usize = 1 << 20;
/// A claim takes no more changes when less than this is left of it.
pub(super) const CLAIM_MARGIN: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(crate) struct Batch {
    /// Each with its place in the order of creation.
    inodes: HashMap<i64, (usize, Unstored)>,
    /// Of stored files, in their order. They precede the new inodes, which may take the freed names.
    changes: Vec<NameChange>,
    /// The files that they rename, unlink or replace.
    changed: HashSet<i64>,
    added: usize,
    /// One transaction has one job in provenance, so all changes are this caller's.
    pub caller: Option<crate::callers::Caller>,
    /// An upper bound of the content.
    pub bytes: usize,
    /// The stored directories with new entries, each with the number of its new subdirectories.
    touched: HashMap<i64, (Inode, i32)>,
    /// By directory.
    claims: HashMap<i64, Lease>,
    /// The directories that it removes. Their leases end when it is stored.
    pub removed: Vec<Ticket>,
}

/// The arguments of `Volume::store_names_and_batch`.
pub(super) struct Contents {
    pub changes: Vec<NameChange>,
    pub new: Vec<Unstored>,
    pub touched: Vec<(Inode, i32)>,
}

impl Batch {
    pub fn is_empty(&self) -> bool {
        self.claims.is_empty()
    }

    /// True if the current caller may add to it.
    pub fn admits(&mut self) -> bool {
        let current = crate::callers::current();
        *self.caller.get_or_insert(current) == current
    }

    pub fn is_full(&self) -> bool {
        self.added.max(self.claims.len()) >= INODES_MAX || self.bytes >= BYTES_MAX
    }

    /// True if the database may not have the present state of this inode, or of its entries.
    pub fn involves(&self, number: i64) -> bool {
        self.claims.contains_key(&number)
            || self.inodes.contains_key(&number)
            || self.changed.contains(&number)
    }

    pub fn claim(&self, directory: i64) -> Option<Lease> {
        self.claims.get(&directory).copied()
    }

    /// True if the directory may take another change.
    pub fn is_claimed(&self, directory: i64) -> bool {
        self.claim(directory)
            .is_some_and(|claim| claim.until > Instant::now() + CLAIM_MARGIN)
    }

    pub fn has_claim(&self, id: LeaseId) -> bool {
        self.claims.values().any(|claim| claim.id == id)
    }

    pub fn add_claim(&mut self, directory: i64, claim: Lease) {
        self.claims.insert(directory, claim);
    }

    pub fn claims(&self) -> impl Iterator<Item = (i64, Lease)> {
        self.claims
            .iter()
            .map(|(directory, claim)| (*directory, *claim))
    }

    pub fn get(&mut self, number: i64) -> Option<&mut Unstored> {
        self.inodes.get_mut(&number).map(|(_, unstored)| unstored)
    }

    /// The bytes of a new file.
    pub fn content(&self, number: i64) -> Option<&[u8]> {
        self.inodes.get(&number).map(|(_, new)| &new.data[..])
    }

    pub fn add(&mut self, unstored: Unstored) {
        self.added += 1;
        self.bytes += unstored.data.len();
        self.inodes
            .insert(unstored.inode.number, (self.added, unstored));
    }

    pub fn add_change(&mut self, change: NameChange) {
        self.added += 1;
        self.changed.insert(change.file.number);
        self.changed.extend(change.replaced);
        self.changes.push(change);
    }

    pub fn remove(&mut self, number: i64) -> Option<Unstored> {
        self.inodes.remove(&number).map(|(_, unstored)| unstored)
    }

    /// Records the row of a directory whose entries have changed.
    pub fn touch(&mut self, directory: &Inode, subdirectories: i32) {
        if let Some(unstored) = self.get(directory.number) {
            unstored.inode.clone_from(directory);
        } else {
            let earlier = self
                .touched
                .get(&directory.number)
                .map_or(0, |(_, count)| *count);
            self.touched.insert(
                directory.number,
                (directory.clone(), earlier + subdirectories),
            );
        }
    }

    pub(super) fn contents(&self) -> Contents {
        let mut inodes: Vec<_> = self.inodes.values().collect();
        inodes.sort_unstable_by_key(|(place, _)| *place);
        let inodes = inodes.into_iter().map(|(_, unstored)| unstored.clone());
        Contents {
            changes: self.changes.clone(),
            new: inodes.collect(),
            touched: self.touched.values().cloned().collect(),
        }
    }
}

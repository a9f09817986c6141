//! The locks that programs have taken in a branch.
//!
//! Such a lock excludes nothing on the trunk. A serializable merge takes it there, before any other
//! lock. It thereby waits for a program of the trunk that is inside the same critical section.
//!
//! The [log of reads](super::reads) holds the locks as the spans of two storage ids that no table has.

use bytes::Bytes;

use super::reads::{ReadLog, Span, TableReads};
use crate::locks::LockMode;
use crate::transaction::Slot;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum LockKind {
    Advisory = 1,
    /// A row, or with a key of four bytes a table. The merge also locks these as reads, so the log
    /// may lose them.
    Rows = 2,
}

#[derive(Clone, Debug)]
pub struct TakenLock {
    pub kind: LockKind,
    pub mode: LockMode,
    pub slot: Slot,
    /// As on the trunk.
    pub key: Bytes,
}

/// Sets a lock's span apart from that of a whole table.
const TAG: u8 = b'l';

impl LockKind {
    /// None for the reads of a table.
    pub fn of(reads: &TableReads) -> Option<Self> {
        let mut all = [Self::Advisory, Self::Rows].into_iter();
        all.find(|kind| *kind as u32 == reads.table)
    }
}

impl TakenLock {
    /// None for the span that replaces too many locks.
    pub fn of(kind: LockKind, span: &Span) -> Option<Self> {
        let ([TAG, mode, slot @ ..], key) = span.from.split_first_chunk::<4>()? else {
            return None;
        };
        Some(Self {
            kind,
            mode: LockMode::try_from(i32::from(*mode)).ok()?,
            slot: Slot::from_be_bytes(*slot),
            key: Bytes::copy_from_slice(key),
        })
    }
}

impl ReadLog {
    pub fn add_lock(&self, lock: &TakenLock) {
        let table = (lock.kind as u32).to_be_bytes();
        let slot = lock.slot.to_be_bytes();
        let key = [&table[..], &[TAG, lock.mode as u8], &slot, &lock.key].concat();
        self.add(&key, &[], false);
    }
}

//! The savepoints that a client sets. A rollback to one releases locks. A statement that the gateway
//! undoes and repeats keeps its locks instead, so that it does not starve.

use std::collections::BTreeMap;

use super::OpenTxn;
use kernel_replication::txn_manager::Task;
use kernel_sql::schema::{Lock, Mode};

struct LockMark {
    subtransaction: u32,
    /// The length of `LockMarks::schema_locks`.
    schema_locks: usize,
    /// As `Owned::locked`.
    tables: BTreeMap<u32, u16>,
}

#[derive(Default)]
pub(super) struct LockMarks {
    /// By the savepoint's number. A new savepoint replaces the mark of a released one.
    marks: BTreeMap<usize, LockMark>,
    /// The schema locks in the order of their grants, each with the mode that was held before.
    pub schema_locks: Vec<(Lock, Option<Mode>)>,
}

impl OpenTxn {
    pub fn client_savepoint(&mut self) -> usize {
        let number = self.savepoint();
        let mark = LockMark {
            subtransaction: self.txn.begin_subtransaction(),
            schema_locks: self.lock_marks.schema_locks.len(),
            tables: self.txn.owned().locked.clone(),
        };
        self.lock_marks.marks.insert(number, mark);
        number
    }

    /// Returns to a client's savepoint. The task releases the later locks at the leaders.
    pub fn release_locks(&mut self, number: usize) -> Option<Task<()>> {
        self.rollback_to(number);
        let mark = self.lock_marks.marks.get(&number)?;
        let release = self.txn.release_locks(mark.subtransaction)?;
        self.txn.owned_mut().locked.clone_from(&mark.tables);
        for (lock, before) in self
            .lock_marks
            .schema_locks
            .drain(mark.schema_locks..)
            .rev()
        {
            match before {
                Some(mode) => self.access.held.insert(lock, mode),
                None => self.access.held.remove(&lock),
            };
        }
        Some(release)
    }
}

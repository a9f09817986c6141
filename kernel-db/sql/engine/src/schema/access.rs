//! The locks and ids that DDL needs from whoever runs its transaction.
//!
//! The executor never waits for these. It lists the locks that it wants, and the gateway takes them
//! after the run. If the catalogue has changed meanwhile in a way that the run could have noticed,
//! the gateway undoes the run and repeats it. A run that cannot continue without a lock, or without
//! more ids, ends with `Restart::SchemaLock`.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::catalog::Key;
use kernel_base::error::{Error, Restart};
use kernel_base::transaction::Slot;

/// Locks are taken in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lock {
    /// An object or a name, in the system group.
    Catalog(Key),
    /// The rows under a storage id, in the partitions.
    Table(u32),
    /// The counter of a sequence, by its storage id and its slot.
    Sequence(u32, Slot),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    /// Conflicts only with `Exclusive`.
    Use,
    /// Also keeps writers out of a table.
    Share,
    /// Changes an object in a way that does not concern those who `Use` it.
    Amend,
    Exclusive,
}

/// How `ADD FOREIGN KEY` builds the hidden index of a large table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeyIndexBuild {
    /// In its transaction, under the table's lock.
    #[default]
    Locked,
    /// The statement only adds the index as write-only. The gateway fills it beside the writers,
    /// and then runs the statement again.
    Online,
    /// The gateway has filled this index. `table` is a storage id.
    Filled { table: u32, index: u16 },
}

/// One transaction's permission to change the schema. It does not follow savepoints.
#[derive(Clone, Debug, Default)]
pub struct SchemaAccess {
    /// Ids that are reserved for this transaction and still unused.
    pub ids: Range<u32>,
    /// The last run needed more ids than it had.
    pub lacks_ids: bool,
    /// All ids that were ever reserved for this transaction. Nobody else knows their objects.
    pub own_ids: Vec<Range<u32>>,
    pub held: BTreeMap<Lock, Mode>,
    pub wanted: BTreeMap<Lock, Mode>,
    /// The wanted locks are refused rather than waited for.
    pub no_wait: bool,
    /// No other transaction exists, so no lock is needed.
    pub is_single_user: bool,
    /// The statement is the whole transaction.
    pub is_alone: bool,
    pub key_index_build: KeyIndexBuild,
    /// The gateway can wait for the move of a table, and then run the statement again.
    pub may_await_move: bool,
    /// The storage id of the table for which the last run needs that.
    pub awaits_move: Option<u32>,
    /// The partitions that the gateway's node leads. Only a lone statement knows them.
    pub led_here: Vec<u32>,
    pub read_only: bool,
    /// How long the rows that TRUNCATE removes stay readable.
    pub history_s: u64,
    /// The protocol version that all nodes use. DDL stores nothing that needs a later one.
    pub protocol: u32,
}

impl SchemaAccess {
    /// For a database with one user, whose unused ids start at `next_id`.
    pub fn single_user(next_id: u32) -> Self {
        let mut access = Self {
            is_single_user: true,
            ..Self::default()
        };
        access.reserve(next_id..u32::MAX);
        access
    }

    /// Replaces the unused ids.
    pub fn reserve(&mut self, ids: Range<u32>) {
        match self.own_ids.last_mut() {
            Some(last) if last.contains(&ids.start) || last.end == ids.start => last.end = ids.end,
            _ => self.own_ids.push(ids.clone()),
        }
        self.ids = ids;
        self.lacks_ids = false;
    }

    /// Gives up the unused ids.
    pub fn take_unused_ids(&mut self) -> Range<u32> {
        let unused = std::mem::take(&mut self.ids);
        if let Some(last) = self.own_ids.last_mut().filter(|_| !unused.is_empty()) {
            last.end = unused.start;
        }
        unused
    }

    pub fn owns(&self, id: u32) -> bool {
        self.own_ids.iter().any(|ids| ids.contains(&id))
    }

    /// Asks for a lock. Returns true if the transaction has it already or does not need it.
    pub fn want(&mut self, lock: Lock, mode: Mode) -> bool {
        let id = match lock {
            Lock::Catalog(key) => key.oid(),
            Lock::Table(id) | Lock::Sequence(id, _) => Some(id),
        };
        let is_held = self.held.get(&lock).is_some_and(|held| *held >= mode);
        if is_held || self.is_single_user || id.is_some_and(|id| self.owns(id)) {
            return true;
        }
        let wanted = self.wanted.entry(lock).or_insert(mode);
        *wanted = mode.max(*wanted);
        false
    }

    pub fn restart() -> Error {
        Error::restart(
            Restart::SchemaLock,
            "the statement must run again under a schema lock",
        )
    }
}

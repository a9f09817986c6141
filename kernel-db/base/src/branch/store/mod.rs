//! The store that shows a branch's delta over its base.
//!
//! All locks, leases and waits are on the delta's keys, whether or not they have a row. The base
//! never changes, so it needs none.

mod base_ends;
mod rows;
mod scans;

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;

use super::reads::ReadLog;
use super::{Branch, Lane, Mode, Modes, Writer, table_of};
use crate::error::{Error, Result};
use crate::transaction::{Purpose, Slot, Store};
pub(super) use base_ends::BaseEnds;

/// See the module's documentation.
pub struct BranchStore<'a> {
    trunk: &'a mut dyn Store,
    branch: Branch,
    modes: &'a Modes,
    log: Option<Arc<ReadLog>>,
    /// See [`super::reads::TableReads::is_reported`].
    reports_reads: bool,
    /// A slot of a partition that the transaction may read.
    home: Slot,
    writer: Writer,
    has_read: bool,
    /// The slot of the first write.
    written: Option<Slot>,
    has_grown: bool,
    /// The trunk's present rows stand in for the base, while a policy looks up today's rights.
    reads_present: bool,
    /// The rows of the base that a search with SKIP LOCKED has found.
    unlocked: HashSet<Bytes>,
    base_ends: base_ends::Ends,
}

impl<'a> BranchStore<'a> {
    pub fn new(trunk: &'a mut dyn Store, branch: Branch, modes: &'a Modes, home: Slot) -> Self {
        Self {
            trunk,
            branch,
            modes,
            log: None,
            reports_reads: false,
            home,
            writer: Writer::default(),
            has_read: false,
            written: None,
            has_grown: false,
            reads_present: false,
            unlocked: HashSet::new(),
            base_ends: base_ends::Ends::new(),
        }
    }

    /// Records the reads of the base in `log`.
    pub fn with_log(self, log: Arc<ReadLog>, reports_reads: bool) -> Self {
        Self {
            log: Some(log),
            reports_reads,
            ..self
        }
    }

    /// Ends a run. It fails if the branch has ended, or if the run has added to a full branch.
    pub fn finish(self) -> Result<()> {
        self.trunk.will_lock(None);
        // I14
        if let Some(slot) = self.written {
            if self.branch.hold(slot, self.trunk)? && self.has_grown {
                return Err(full());
            }
        } else if self.has_read {
            let (key, slot) = self.branch.marker(self.home);
            self.branch
                .check_marker(self.trunk.get(&key, slot)?.as_deref())?;
        }
        Ok(())
    }

    /// The storage id under which the branch keeps its changes of a table, or 0 if it has none.
    pub fn stored_table(&self, table: u32) -> u32 {
        let lane = self.modes.of(table).lane(self.branch);
        lane.map_or(0, |lane| lane.0)
    }

    fn mode(&self, key: &[u8]) -> Mode {
        self.modes.of(table_of(key))
    }

    /// None for a key that is read on the trunk.
    fn lane(&self, key: &[u8]) -> Option<Lane> {
        self.mode(key).lane(self.branch)
    }

    /// As `lane`, for a key that is about to be locked or written.
    fn writable_lane(&self, key: &[u8]) -> Result<Option<Lane>> {
        match self.mode(key) {
            Mode::Live => Err(self.modes.refusal(key)),
            mode => Ok(mode.lane(self.branch)),
        }
    }

    /// The keys under which `rows` are locked and written.
    fn places(&self, rows: &[(Bytes, Option<Slot>)]) -> Result<Vec<(Bytes, Option<Slot>)>> {
        let place = |(key, slot): &(Bytes, Option<Slot>)| {
            let own = self.writable_lane(key)?.map(|lane| lane.key(key).into());
            Ok((own.unwrap_or_else(|| key.clone()), *slot))
        };
        rows.iter().map(place).collect()
    }

    /// Reads the trunk's present rows, without the lock that the statement has announced.
    fn on_trunk<T>(&mut self, read: impl FnOnce(&mut dyn Store) -> T) -> T {
        let lock = self.trunk.will_lock(None);
        let found = read(self.trunk);
        self.trunk.will_lock(lock);
        found
    }

    fn base_row(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.has_read = true;
        if self.mode(key) == Mode::Empty {
            Ok(None)
        } else if self.reads_present {
            self.on_trunk(|trunk| trunk.get(key, slot))
        } else if self.is_beyond_base(key, slot) {
            Ok(None)
        } else {
            self.trunk.get_for(Purpose::Base(self.branch), key, slot)
        }
    }

    fn note_read(&self, from: &[u8], to: &[u8]) {
        let mode = self.mode(from);
        if let Some(log) = self.log.as_ref().filter(|_| mode.is_merged()) {
            log.add(from, to, self.reports_reads && mode == Mode::Merged);
        }
    }
}

fn full() -> Error {
    let message = "the branch has reached its size limit, or its owner's storage quota";
    Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message)
        .hint("merge it, or delete rows that it has added; `dbos branch list` shows the sizes")
}

//! The store of one run of a short read.

use bytes::Bytes;
use foldhash::HashSet;

use super::Pinned;
use super::remote::Pages;
use crate::txn::in_place::{LocalLeader, OverlayReading};
use crate::txn::messages::{OverlayRead, Refusal, Span, schema_version_key};
use crate::txn_manager::TxnManager;
use crate::txn_manager::in_place::{Barrier, Visit};
use crate::txn_manager::runs::merge_runs;
use crate::txn_manager::store::Row;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::schema_version::version_of;
use kernel_base::scratch::ScratchFile;
use kernel_base::transaction::{Property, Purpose, Scan, Slot, SlotKey, Store, StoreMode};
use kernel_storage::{PINS_KEY, Pins};

/// The keys and rows that one run may read, those that a merge discards included.
const READS_MAX: usize = 8192;
/// The bytes of those rows.
const BYTES_MAX: usize = 4 << 20;
/// A run loads no further table after it has loaded this many rows.
const LOAD_ROWS_MAX: usize = 4096;
/// The keys and ranges of one round.
const MISSING_MAX: usize = 1024;
/// A round asks for so many times the rows that a scan wants now, within these bounds.
const READ_AHEAD_FACTOR: usize = 8;
const PAGE_ROWS_MAX: usize = 256;

/// Why the result of a run does not count, whatever it has made of errors and guesses.
pub(super) enum Stop {
    Refused(Refusal),
    /// It needs these rows of other event loops.
    Missing(Vec<OverlayRead>),
}

pub(super) struct Overlays<'a> {
    manager: &'a TxnManager,
    scope: &'a [u32],
    pages: &'a Pages,
    reading: OverlayReading,
    reads_left: usize,
    bytes_left: usize,
    /// In the order of their groups.
    visits: Vec<Visit>,
    /// The highest of the visited leaders.
    pub schema_version: Option<u64>,
    /// What the run has found to be missing, in the order of its reads.
    missing: Vec<OverlayRead>,
    /// The group, span, direction and `accepts_heads` of each of those.
    listed: HashSet<(u32, Span, bool, bool)>,
    /// The present call has found rows to be missing.
    lacks_rows: bool,
    guesses: usize,
    /// As `StoreMode::ExpectRows`.
    expected_rows: usize,
    refusal: Option<Refusal>,
    pub past: Option<Pinned>,
}

impl<'a> Overlays<'a> {
    pub fn new(
        manager: &'a TxnManager,
        scope: &'a [u32],
        pages: &'a Pages,
        ts: u64,
        may_load: bool,
    ) -> Self {
        Self {
            manager,
            scope,
            pages,
            reading: OverlayReading {
                ts,
                accepts_heads: false,
                load_rows_left: if may_load { LOAD_ROWS_MAX } else { 0 },
                saw_uncommitted: false,
            },
            reads_left: READS_MAX,
            bytes_left: BYTES_MAX,
            visits: Vec::with_capacity(scope.len()),
            schema_version: None,
            missing: Vec::new(),
            listed: HashSet::default(),
            lacks_rows: false,
            guesses: 0,
            expected_rows: 0,
            refusal: None,
            past: None,
        }
    }

    /// Has the visited leaders confirm the run. Returns the barriers that its result must pass.
    pub fn confirm(&self) -> Vec<Barrier> {
        if self.visits.is_empty() {
            return Vec::new();
        }
        let now = self.manager.env.leader_time();
        let confirm = |visit: &Visit| self.manager.confirm(*visit, now, self.reading.ts);
        self.visits.iter().filter_map(confirm).collect()
    }

    /// Ends the run.
    pub fn refuse<T>(&mut self, refusal: Refusal) -> Result<T> {
        self.refusal.get_or_insert(refusal);
        Err(stopped())
    }

    /// None if the run's result counts. A refusal after a guess may be due to that guess.
    pub fn take_stop(&mut self) -> Option<Stop> {
        if self.guesses == 0 {
            return self.refusal.take().map(Stop::Refused);
        }
        self.missing.truncate(MISSING_MAX);
        Some(Stop::Missing(std::mem::take(&mut self.missing)))
    }

    pub fn accept_heads(&mut self, accepts: bool) {
        self.reading.accepts_heads = accepts;
    }

    pub fn accepts_heads(&self) -> bool {
        self.reading.accepts_heads
    }

    /// Makes a call of the store. A refusal ends the run. If rows are missing, it guesses that
    /// there are none.
    fn call<T: Default>(
        &mut self,
        call: impl FnOnce(&mut Self) -> Result<T, Refusal>,
    ) -> Result<T> {
        if self.refusal.is_some() {
            return Err(stopped());
        }
        self.lacks_rows = false;
        match call(self) {
            Err(refusal) => self.refuse(refusal),
            Ok(result) if !self.lacks_rows => Ok(result),
            Ok(_) if self.missing.len() > MISSING_MAX => self.refuse(Refusal::Unsuited),
            Ok(_) => {
                self.guesses += 1;
                Ok(T::default())
            }
        }
    }

    /// Reads at the leader of `group`. None if that is not on this event loop.
    fn visit<T>(
        &mut self,
        group: u32,
        mut read: impl FnMut(&mut dyn LocalLeader, &mut OverlayReading) -> Result<T, Refusal>,
    ) -> Result<Option<T>, Refusal> {
        let manager = self.manager;
        let visited = manager.at_leader(group, |leader| {
            self.reading.saw_uncommitted = false;
            let position = match self.visits.binary_search_by_key(&group, |v| v.group) {
                Ok(position) => position,
                Err(position) => {
                    let row = leader.get(&schema_version_key(), &mut self.reading)?;
                    self.schema_version = self.schema_version.max(Some(version_of(row.as_deref())));
                    let visit = Visit {
                        group,
                        saw_uncommitted: false,
                    };
                    self.visits.insert(position, visit);
                    position
                }
            };
            let result = read(leader, &mut self.reading)?;
            self.visits[position].saw_uncommitted |= self.reading.saw_uncommitted;
            Ok(result)
        });
        visited.transpose()
    }

    fn charge(&mut self, reads: usize, bytes: usize) -> Result<(), Refusal> {
        let left = (self.reads_left.checked_sub(reads)).zip(self.bytes_left.checked_sub(bytes));
        (self.reads_left, self.bytes_left) = left.ok_or(Refusal::Unsuited)?;
        Ok(())
    }

    /// The outer None: the leader is not on this event loop.
    pub fn local_row(&mut self, group: u32, key: &[u8]) -> Result<Option<Option<Bytes>>, Refusal> {
        let row = self.visit(group, |leader, reading| leader.get(key, reading))?;
        let bytes = row.iter().flatten().map(Bytes::len).sum();
        self.charge(1, bytes).map(|()| row)
    }

    /// False if the leader is not on this event loop.
    pub fn local_rows(
        &mut self,
        group: u32,
        scan: Scan<'_>,
        out: &mut Vec<Row>,
    ) -> Result<bool, Refusal> {
        let before = out.len();
        // One row too many shows that the bound is exceeded.
        let limit = scan.limit.min(self.reads_left + 1);
        let bounded = Scan { limit, ..scan };
        let visited = self.visit(group, |leader, reading| leader.scan(bounded, reading, out))?;
        let bytes = out[before..].iter().map(|(_, value)| value.len()).sum();
        self.charge(1 + out.len() - before, bytes)?;
        Ok(visited.is_some())
    }

    fn past_row(&mut self, group: u32, key: &[u8], past: Pinned) -> Result<Bytes, Refusal> {
        let row = self.visit(group, |leader, reading| {
            let pins = leader.get(PINS_KEY, reading)?;
            let pins = pins.and_then(|row| Pins::from_bytes(&row).ok());
            if pins.is_none_or(|pins| pins.version != past.version) {
                return Err(Refusal::Busy);
            }
            leader.get_past(key, past.ts)
        })?;
        let row = row.ok_or(Refusal::Busy)?;
        self.charge(1, row.len()).map(|()| row)
    }

    fn row(&mut self, group: u32, key: &[u8]) -> Result<Option<Bytes>, Refusal> {
        if let Some(past) = self.past {
            return self.past_row(group, key, past).map(Some);
        }
        if let Some(row) = self.local_row(group, key)? {
            return Ok(row);
        }
        let span = Span::key(Bytes::copy_from_slice(key));
        let cached = self.pages.row(group, &span.from, self.accepts_heads());
        if cached.is_none() {
            self.miss(group, span, false, 1);
        }
        Ok(cached.flatten())
    }

    fn rows(&mut self, group: u32, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<(), Refusal> {
        if !self.local_rows(group, scan, out)?
            && let Some(rest) = self.pages.rows(group, scan, self.accepts_heads(), out)
        {
            let limit = scan.limit.saturating_mul(READ_AHEAD_FACTOR);
            let limit = limit.max(self.expected_rows);
            self.miss(group, rest, scan.reverse, limit.min(PAGE_ROWS_MAX));
        }
        Ok(())
    }

    fn miss(&mut self, group: u32, span: Span, reverse: bool, limit: usize) {
        self.lacks_rows = true;
        if !self
            .listed
            .insert((group, span.clone(), reverse, self.accepts_heads()))
        {
            return;
        }
        self.missing.push(OverlayRead {
            group,
            span,
            reverse,
            limit: limit as u32,
            accepts_heads: self.accepts_heads(),
        });
    }

    /// Merges the range of several groups. Each gives little more than its share at first.
    fn merged(
        &mut self,
        groups: &[u32],
        scan: Scan<'_>,
        out: &mut Vec<Row>,
    ) -> Result<(), Refusal> {
        let end = out.len().saturating_add(scan.limit);
        let is_before = |a: &Bytes, b: &Bytes| if scan.reverse { a > b } else { a < b };
        let mut limit = share(scan.limit, groups.len());
        let mut rest: Option<Span> = None;
        while out.len() < end {
            let bounds = rest.as_ref().map(|rest| (&rest.from[..], &rest.to[..]));
            let (from, to) = bounds.unwrap_or((scan.from, scan.to));
            let piece = Scan {
                from,
                to,
                limit,
                ..scan
            };
            let start = out.len();
            // A group that has filled its limit says nothing about the keys after its last one.
            let mut edge: Option<Bytes> = None;
            let mut runs = Vec::new();
            for group in groups {
                let mut run = Vec::new();
                self.rows(*group, piece, &mut run)?;
                if let Some((last, _)) = run.get(limit - 1)
                    && edge.as_ref().is_none_or(|edge| is_before(last, edge))
                {
                    edge = Some(last.clone());
                }
                runs.extend((!run.is_empty()).then_some(run));
            }
            out.append(&mut merge_runs(runs, scan.reverse));
            let Some(edge) = edge.filter(|_| !self.lacks_rows) else {
                break;
            };
            let known = out[start..].partition_point(|(key, _)| !is_before(&edge, key));
            out.truncate(start + known);
            let bounds = [from, to].map(Bytes::copy_from_slice);
            let (from, to) = crate::txn_manager::rest(&bounds[0], &bounds[1], &edge, scan.reverse);
            if from >= to {
                break;
            }
            rest = Some(Span::range(from, to));
            limit = limit.saturating_mul(2).min(end.saturating_sub(out.len()));
        }
        out.truncate(end);
        Ok(())
    }

    /// The row of the first of `groups` that has one.
    pub fn get_in(&mut self, groups: &[u32], key: &[u8]) -> Result<Option<Bytes>> {
        self.call(|this| {
            let mut rows = groups.iter().map(|group| this.row(*group, key));
            rows.find_map(Result::transpose).transpose()
        })
    }

    pub fn scan_in(&mut self, groups: &[u32], scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        let start = out.len();
        // The rows are seldom spread evenly over the groups.
        let of_group = share(self.expected_rows, groups.len()).saturating_mul(2);
        self.expected_rows = self.expected_rows.min(of_group);
        let result = self.call(|this| match groups {
            _ if this.past.is_some() => Err(Refusal::Unsuited),
            _ if scan.from >= scan.to || scan.limit == 0 => Ok(()),
            [group] => this.rows(*group, scan, out),
            _ => this.merged(groups, scan, out),
        });
        self.expected_rows = 0;
        if self.lacks_rows {
            // Lookups for the rows of only some groups would mostly be wasted.
            out.truncate(start);
        }
        result
    }

    /// Asks for all of these that other event loops have, in one round.
    pub fn prefetch<'k>(
        &mut self,
        keys: impl Iterator<Item = (u32, &'k [u8])>,
        ranges: impl Iterator<Item = (u32, Scan<'k>)>,
    ) -> Result<()> {
        let manager = self.manager;
        let is_remote = |group: u32| manager.at_leader(group, |_| ()).is_none();
        self.call(|this| {
            for (group, key) in keys.filter(|(group, _)| is_remote(*group)) {
                this.row(group, key)?;
            }
            for (group, scan) in ranges.filter(|(group, _)| is_remote(*group)) {
                let limit = scan.limit.div_ceil(READ_AHEAD_FACTOR);
                this.rows(group, Scan { limit, ..scan }, &mut Vec::new())?;
            }
            Ok(())
        })
    }

    /// True if the run has used or lacked a page, so that reading ahead may save rounds.
    pub fn has_remote_groups(&self) -> bool {
        self.pages.schema_version.is_some() || self.guesses > 0
    }

    fn group_of(&self, slot: Slot) -> u32 {
        u32::from(slot) % self.manager.partitions() + 1
    }
}

/// How many rows each of so many groups gives to a merge of `limit` rows.
fn share(limit: usize, groups: usize) -> usize {
    let even = limit.div_ceil(groups.max(1));
    even.saturating_add(even / 2 + 1).min(limit)
}

/// No procedure can catch this error.
fn stopped() -> Error {
    Error::restart(Restart::TooLong, "the overlays cannot serve this run")
}

impl Store for Overlays<'_> {
    fn has(&self, property: Property<'_>) -> bool {
        match property {
            Property::Prefetches | Property::SharesLookups => self.has_remote_groups(),
            Property::IsPast => self.past.is_some(),
            _ => false,
        }
    }

    fn switch_time(&mut self) -> Result<()> {
        match self.past {
            Some(_) => self.refuse(Refusal::Unsuited),
            None => Ok(()),
        }
    }

    fn set(&mut self, mode: StoreMode) {
        match mode {
            StoreMode::AcceptHeads(accepts) => self.accept_heads(accepts),
            StoreMode::ExpectRows(count) => self.expected_rows = count,
            _ => {}
        }
    }

    fn guesses(&self) -> usize {
        self.guesses
    }

    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        match slot {
            Some(slot) => self.get_in(&[self.group_of(slot)], key),
            None => self.get_in(self.scope, key),
        }
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<Row>) -> Result<()> {
        match scan.slot {
            Some(slot) => self.scan_in(&[self.group_of(slot)], scan, out),
            None => self.scan_in(self.scope, scan, out),
        }
    }

    fn announce(&mut self, _: Purpose, keys: &[SlotKey], ranges: &[Scan<'_>]) -> Result<()> {
        let partitions = self.manager.partitions();
        let scope = self.scope;
        let groups = move |slot: Option<Slot>| {
            let only = slot.map(|slot| u32::from(slot) % partitions + 1);
            let all = scope.iter().copied();
            all.filter(move |group| only.is_none_or(|only| only == *group))
        };
        let keys = keys.iter();
        let keys = keys.flat_map(|(key, slot)| groups(*slot).map(move |group| (group, &key[..])));
        let ranges = ranges.iter();
        let ranges = ranges.flat_map(|scan| groups(scan.slot).map(move |group| (group, *scan)));
        self.prefetch(keys, ranges)
    }

    fn scratch_file(&mut self) -> Result<Option<Box<dyn ScratchFile>>> {
        self.refuse(Refusal::Unsuited)
    }
}

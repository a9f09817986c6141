//! The rows that a transaction knows, and what it has to ask for.
//!
//! A statement runs on the event loop without waiting: where it meets a row that is not known it
//! ends, the gateway fetches the row, and it runs again (with the same environment, so to the same
//! point). A statement that needs many rounds or many steps moves to a thread of its own and waits
//! there for each row instead. What is read at a snapshot is forgotten after the statement; what is
//! read under a lock stays true until the transaction ends, and is kept, unless a ROLLBACK TO
//! releases the lock.

mod at_leader;
mod base;
mod eviction;
mod excerpt;
mod guesses;
mod locked;
mod lookups;
mod needs;
mod numbers;
mod quota;
mod read_set;
mod rows;
mod savepoints;
mod sequences;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use foldhash::HashMap;
use xxhash_rust::xxh3::xxh3_64;

use super::store::Row;
use super::{Body, Far, Limits, SnapshotScans, Source};
use crate::txn::messages::{CounterOp, LockMode, Span, WaitPolicy};
pub(super) use at_leader::{LeaderRows, Sender, Stop};
use eviction::Usage;
use kernel_base::error::{Error, Result};
use kernel_base::head;
use kernel_base::transaction::{RowLock, Scan};
use lookups::is_same_row;
pub(super) use needs::{Got, How, Need, Range};
use numbers::Drawn;
use quota::Quota;
use sequences::Sequences;

/// Of a key, a row or a span that is kept, beside its bytes.
const KEPT_OVERHEAD: usize = 64;

/// Age of a snapshot up to which the event loop reads at it.
const FRESH_US: u64 = 1_000_000;

/// Fetches for a thread, which blocks meanwhile.
type Fetcher = Box<dyn Fn(Vec<Need>) -> Result<Vec<Got>> + Send>;

/// What the transaction reads.
#[derive(Clone)]
pub(super) enum View {
    /// The newest rows, each under a lock of this mode. `yields`: with `WaitPolicy::Yield`.
    Newest {
        mode: LockMode,
        yields: bool,
    },
    /// READ COMMITTED before it needs a snapshot. Rows that the transaction has locked, and one
    /// further row, are consistent without one.
    Latest,
    Snapshot(Snapshot),
}

/// What was committed at a timestamp.
#[derive(Clone)]
pub(super) struct Snapshot {
    pub ts: u64,
    /// When it was taken, by the wall clock. In an idle cluster `ts` is much earlier.
    pub taken_us: u64,
    pub sources: Arc<BTreeMap<u32, Source>>,
    pub open: super::OpenSnapshot,
    /// Rows to be changed may not have changed after `ts`.
    pub first_updater_wins: bool,
    /// What is looked at must be the same at commit.
    pub validated: bool,
}

impl View {
    fn snapshot_ts(&self) -> Option<u64> {
        match self {
            Self::Snapshot(at) => Some(at.ts),
            Self::Latest | Self::Newest { .. } => None,
        }
    }
}

impl Snapshot {
    pub fn is_fresh(&self, wall_us: u64) -> bool {
        wall_us <= self.taken_us + FRESH_US
    }

    /// A read at an old snapshot walks what was changed since: from then on a thread of its own
    /// does it, not the event loop of `node`.
    pub fn leave_event_loop(&mut self, node: u64, wall_us: u64) {
        let (is_fresh, sources) = (self.is_fresh(wall_us), &mut self.sources);
        let is_here = |source: &Source| matches!(source, Source::Here(_));
        if !is_fresh && sources.values().any(is_here) {
            let there = |(group, source): (&u32, &Source)| {
                let source = match source {
                    // The node may replace this replica with an empty one, which must not be read.
                    Source::Here(state) => Source::Node(Far {
                        node,
                        applied: state.last_applied(),
                    }),
                    far => far.clone(),
                };
                (*group, source)
            };
            *sources = Arc::new(sources.iter().map(there).collect());
        }
    }
}

/// A locked key.
struct Held {
    mode: LockMode,
    checked: bool,
    value: Option<Bytes>,
    /// From [`Usage::count_lock`].
    number: usize,
}

/// The rows of a range.
struct CachedRange {
    rows: Vec<Row>,
    /// The limit with which they were asked for.
    limit: usize,
    /// As in [`Held`], if the range is locked.
    number: usize,
}

impl Held {
    fn bytes(&self, key: &Bytes) -> usize {
        KEPT_OVERHEAD + key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }

    /// True if it has a lock of at least `mode`, and the row or its head.
    fn is_fetched_under(&self, mode: LockMode) -> bool {
        self.mode >= mode && self.value != Some(head::UNREAD)
    }

    /// Shortens a large row that the lock keeps from changing. Returns the bytes that this frees.
    fn keep_only_head(&mut self) -> usize {
        let is_large = |row: &&mut Bytes| row.len() >= head::LARGE_BYTES_MIN;
        match self.value.as_mut().filter(is_large) {
            Some(row) if self.mode >= LockMode::Share => {
                let length = row.len();
                *row = head::encode(xxh3_64(row), &row[..head::BYTES]);
                length - row.len()
            }
            _ => 0,
        }
    }
}

/// True if a lock that was `checked` in the mode `before` still is after a request for `mode`. FOR KEY
/// SHARE has not kept the row from changing meanwhile.
fn stays_checked(checked: bool, before: LockMode, mode: LockMode) -> bool {
    checked && before >= mode.min(LockMode::Share)
}

fn rows_bytes(rows: &[Row]) -> usize {
    let one = |(key, value): &Row| KEPT_OVERHEAD + key.len() + value.len();
    KEPT_OVERHEAD + rows.iter().map(one).sum::<usize>()
}

/// See the module's documentation.
pub(super) struct Known {
    pub view: View,
    held: HashMap<(u32, Bytes), Held>,
    /// Calls of `Rows` in this run. The next run comes to the same ones, as far as it knows the same.
    calls: usize,
    /// Left out by SKIP LOCKED, by the call that asked: a later one looks again.
    skipped: HashSet<(usize, (u32, Bytes))>,
    /// Locks refused, by the call that asked.
    refused: Vec<(usize, Need, Error)>,
    /// Row ids, by counter.
    drawn: HashMap<(u32, Bytes), Drawn>,
    pub sequences: Sequences,
    /// A run has used SKIP LOCKED or NOWAIT.
    pub avoids_waits: bool,
    /// The statement's last run was at a leader, and had these findings besides its locks.
    pub at_leader: Option<at_leader::Summary>,
    points: HashMap<(u32, Bytes), Option<Bytes>>,
    ranges: HashMap<Range, CachedRange>,
    /// Ranges among them whose rows are locked one by one when they are found.
    unlocked: usize,
    /// Some of those have changed: they are read anew by the next scan.
    outdated: bool,
    /// As `StoreMode::AcceptHeads`.
    accepts_heads: bool,
    /// As `Body::pushes_down`.
    pushes_down: bool,
    needs: Vec<Need>,
    /// The statement is a short query, whose runs may go on after a miss (`guesses`).
    may_guess: bool,
    /// As `Store::guesses`.
    guesses: usize,
    ask: Option<Fetcher>,
    /// Present while a thread runs a statement that may push its scans down.
    pub scans: Option<Box<dyn SnapshotScans>>,
    /// What a SERIALIZABLE transaction has looked at, by group.
    spans: BTreeMap<u32, BTreeSet<Span>>,
    pushed_scans: read_set::PushedScans,
    /// What the statement has added to `spans` on the event loop.
    inline_reads: Vec<(u32, Span)>,
    /// Rows that a run may scan under range locks before it asks for a snapshot. None: any number.
    pub locked_scan_rows_max: Option<usize>,
    locked_scan_rows: usize,
    /// Bytes of `held` and `spans`, and of the locked ranges: what lasts longer than a statement.
    kept: usize,
    usage: Usage,
    pub grants: savepoints::Grants,
    bases: base::Bases,
    cancel: Arc<AtomicBool>,
    quota: Quota,
    limits: Limits,
}

impl Known {
    pub fn new(limits: Limits) -> Self {
        Self {
            view: View::Latest,
            held: HashMap::default(),
            calls: 0,
            skipped: HashSet::new(),
            refused: Vec::new(),
            drawn: HashMap::default(),
            sequences: Sequences::default(),
            avoids_waits: false,
            at_leader: None,
            points: HashMap::default(),
            ranges: HashMap::default(),
            unlocked: 0,
            outdated: false,
            accepts_heads: false,
            pushes_down: true,
            needs: Vec::new(),
            may_guess: false,
            guesses: 0,
            ask: None,
            scans: None,
            spans: BTreeMap::new(),
            pushed_scans: BTreeMap::new(),
            inline_reads: Vec::new(),
            locked_scan_rows_max: None,
            locked_scan_rows: 0,
            kept: 0,
            usage: Usage::default(),
            grants: savepoints::Grants::default(),
            bases: base::Bases::default(),
            cancel: Arc::default(),
            quota: Quota::new(limits, false),
            limits,
        }
    }

    /// A new attempt at a statement: its bounds, its way of being cancelled, and its snapshot.
    pub fn begin(&mut self, view: View, cancel: Arc<AtomicBool>, body: &impl Body) {
        self.view = view;
        self.usage.locks_at_snapshot = self.usage.locks;
        self.cancel = cancel;
        (self.at_leader, self.pushes_down) = (None, body.pushes_down());
        self.may_guess = body.overlay_record().is_some();
        let rows = if body.streams() {
            u64::MAX
        } else {
            self.limits.rows
        };
        self.quota = Quota::new(
            Limits {
                rows,
                ..self.limits
            },
            body.writes(),
        );
        self.forget_unlocked();
        self.skipped.clear();
        self.refused.clear();
        self.needs.clear();
        self.inline_reads.clear();
    }

    /// The row ids and sequence values that the last run has used are not used again.
    pub fn end_statement(&mut self) {
        self.drawn.values_mut().for_each(Drawn::begin_statement);
        self.sequences.end_statement();
        self.limit_cache_between_statements();
        self.forget_unlocked();
    }

    /// A statement runs, perhaps not for the first time.
    pub fn begin_run(&mut self) {
        (self.calls, self.accepts_heads) = (0, false);
        self.guesses = 0;
        self.quota.begin_run();
        self.bases.searches = 0;
        self.locked_scan_rows = 0;
        self.drawn.values_mut().for_each(Drawn::begin_run);
        self.sequences.begin_run();
    }

    pub fn spans(&self) -> &BTreeMap<u32, BTreeSet<Span>> {
        &self.spans
    }

    /// What was read at an earlier snapshot needs no validation.
    pub fn forget_reads(&mut self) {
        self.spans.clear();
        self.pushed_scans.clear();
    }

    pub fn holds_exclusively(&self, group: u32, key: &Bytes) -> bool {
        let held = self.held.get(&(group, key.clone()));
        held.is_some_and(|held| held.mode.is_exclusive())
    }

    /// True if a SERIALIZABLE transaction may have met newer rows than its snapshot's: it has
    /// looked at keys that it was about to write.
    pub fn may_have_met_newer(&self) -> bool {
        let serializable = matches!(&self.view, View::Snapshot(at) if at.validated);
        let keys = || self.held.values().any(|held| !held.checked);
        let ranges = || {
            self.ranges
                .keys()
                .any(|range| matches!(range.how, How::Newest(Some(_))))
        };
        serializable
            && (keys() || ranges() || self.usage.has_evicted || self.grants.has_released_reads)
    }

    /// Memory of what lasts until the transaction's end, roughly.
    pub fn memory(&self) -> usize {
        self.kept
    }

    pub fn take_needs(&mut self) -> Vec<Need> {
        std::mem::take(&mut self.needs)
    }

    /// True if the last run met something that has to be fetched.
    pub fn misses(&self) -> bool {
        !self.needs.is_empty()
    }

    /// From now on misses are asked for, and waited for: for a thread of its own.
    pub fn wait_with(&mut self, ask: Option<Fetcher>) {
        self.ask = ask;
    }

    /// Its locks were given back: nothing that was read under them is known any more.
    pub fn forget_locked(&mut self) {
        self.held.clear();
        self.grants.clear();
        self.usage = Usage::default();
        // Row ids belong to a lock epoch.
        self.drawn.clear();
        self.skipped.clear();
        self.refused.clear();
        self.ranges.clear();
        self.unlocked = 0;
        let spans = self.spans.values().flatten();
        self.kept = spans
            .map(|span| KEPT_OVERHEAD + span.from.len() + span.to.len())
            .sum();
    }

    /// What was read without a lock is good for one statement.
    fn forget_unlocked(&mut self) {
        self.bases.sources.clear();
        self.bases.pages.clear();
        self.points.clear();
        self.ranges
            .retain(|range, _| matches!(range.how, How::Newest(Some(_))));
        self.unlocked = 0;
    }

    fn forget_outdated(&mut self) {
        self.ranges
            .retain(|range, _| range.how != How::Newest(None));
        (self.unlocked, self.outdated) = (0, false);
    }

    pub fn learn(&mut self, needs: Vec<Need>, answers: Vec<Got>) -> Result<()> {
        for (need, got) in needs.into_iter().zip(answers) {
            match (need.into_plain(), got) {
                (
                    Need::Lock {
                        group,
                        keys,
                        lock,
                        checked,
                    },
                    Got::Locked(rows, _),
                ) => {
                    for (key, row) in keys.into_iter().zip(rows) {
                        self.learn_lock(group, key, lock, checked, row)?;
                    }
                }
                (Need::Counter(request), Got::Counted(counted)) => match request.op {
                    Some(CounterOp::RowIds(count)) => {
                        let first = counted.run.first.unsigned_abs();
                        let drawn = self.drawn.entry((request.group, request.key));
                        drawn.or_default().learn(first..first + count);
                    }
                    _ => self.sequences.learn(request, counted),
                },
                (_, Got::Snapshot(snapshot)) => {
                    self.view = View::Snapshot(snapshot);
                    self.usage.locks_at_snapshot = self.usage.locks;
                    self.points.clear();
                }
                (Need::SendChunks(_), Got::Sent) => {}
                (_, Got::Sources(sources)) => self.bases.sources.extend(sources),
                (
                    Need::BaseRange {
                        ts, range, limit, ..
                    },
                    Got::Rows(rows),
                ) => {
                    self.bases.pages.insert((ts, range, limit), rows);
                }
                (need, Got::Refused(error)) => self.refused.push((self.calls, need, error)),
                (Need::Range { range, limit }, Got::Rows(rows)) => {
                    self.learn_range(range, limit, rows)?;
                }
                (Need::Point { group, key }, Got::Point(value)) => {
                    self.quota.read(1)?;
                    let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
                    self.usage.fetched_bytes += KEPT_OVERHEAD + bytes;
                    self.points.insert((group, key), value);
                }
                _ => return Err(Error::internal("an answer to another question")),
            }
        }
        Ok(())
    }

    fn learn_range(&mut self, range: Range, limit: usize, rows: Vec<Row>) -> Result<()> {
        self.quota.read(rows.len())?;
        let how = range.how;
        let bytes = rows_bytes(&rows);
        if how == How::Newest(None) {
            self.quota.retain(bytes)?;
        }
        self.usage.fetched_bytes += bytes + range.from.len() + range.to.len();
        let mut number = 0;
        if matches!(how, How::Newest(Some(_))) {
            number = self.usage.count_lock();
            self.note_range_grant(&range);
        }
        let before = self.ranges.insert(
            range,
            CachedRange {
                rows,
                limit,
                number,
            },
        );
        if matches!(how, How::Newest(Some(_))) {
            self.kept += bytes;
            self.kept -= before.as_ref().map_or(0, |cached| rows_bytes(&cached.rows));
        }
        if before.is_none() {
            self.unlocked += usize::from(how == How::Newest(None));
        }
        Ok(())
    }

    fn learn_lock(
        &mut self,
        group: u32,
        key: Bytes,
        lock: RowLock,
        checked: bool,
        row: Option<Option<Bytes>>,
    ) -> Result<()> {
        let Some(value) = row else {
            self.skipped.insert((self.calls, (group, key)));
            return Ok(());
        };
        self.quota.read(1)?;
        self.quota
            .retain(key.len() + value.as_ref().map_or(0, Bytes::len))?;
        if matches!(self.view, View::Latest) {
            // The row that was read without a lock must not be older than any locked one.
            self.points.clear();
        }
        // Found without a lock and changed before it was locked: the statement looks again.
        let differs = |(k, v): &Row| *k == key && !is_same_row(Some(v), value.as_ref());
        let stale = self.unlocked > 0
            && self.ranges.iter().any(|(range, cached)| {
                (range.group, range.how) == (group, How::Newest(None))
                    && cached.rows.iter().any(differs)
            });
        if stale && self.ask.is_none() {
            self.forget_outdated();
        } else if stale {
            // This run goes on with the rows that it was given, so the next ones are still compared with them.
            self.outdated = true;
            if lock.wait == WaitPolicy::SkipLocked {
                // Whoever changed it had it locked a moment ago.
                self.skipped.insert((self.calls, (group, key.clone())));
            }
        }
        self.note_key_grant(group, &key, lock.mode);
        let before = self.held.get(&(group, key.clone()));
        let mode = before.map_or(lock.mode, |held| held.mode.max(lock.mode));
        // A head does not replace its row.
        let is_head = value.as_ref().is_some_and(|row| head::is_head(row));
        let is_unread = value == Some(head::UNREAD);
        let same = before.filter(|held| {
            is_unread && held.mode >= LockMode::Share
                || is_head && is_same_row(held.value.as_ref(), value.as_ref())
        });
        let value = same.map_or(value, |held| held.value.clone());
        let held = Held {
            mode,
            checked: checked
                || before.is_some_and(|held| stays_checked(held.checked, held.mode, mode)),
            value,
            number: self.usage.count_lock(),
        };
        self.kept += held.bytes(&key);
        self.usage.fetched_bytes += held.bytes(&key);
        if let Some(before) = self.held.insert((group, key.clone()), held) {
            self.kept -= before.bytes(&key);
        }
        Ok(())
    }

    /// Asks for what is missing: waits for it, or ends the run.
    fn miss(&mut self, needs: Vec<Need>) -> Result<()> {
        self.check_refused(&needs)?;
        let mut asked = needs.clone();
        if self.accepts_heads {
            asked = Vec::from_iter(asked.into_iter().map(Box::new).map(Need::Heads));
        }
        let Some(ask) = &self.ask else {
            self.needs.extend(asked);
            return Err(Error::internal("a row that is not here yet was read"));
        };
        if self.cancel.load(Ordering::Relaxed) {
            return Err(Error::cancelled());
        }
        // A thread does not come to earlier calls again.
        let now = self.calls;
        self.refused.retain(|(call, ..)| *call == now);
        if let Some(scans) = &mut self.scans {
            scans.quota().count_remote_lookups(asked.len() as u64);
        }
        let got = ask(asked)?;
        self.usage.note_fetch();
        self.learn(needs.clone(), got)?;
        self.check_refused(&needs)
    }

    fn check_refused(&self, needs: &[Need]) -> Result<()> {
        let mut refused = self.refused.iter();
        let found = refused.find(|(call, need, _)| *call == self.calls && needs.contains(need));
        found.map_or(Ok(()), |(.., error)| Err(error.clone()))
    }

    /// After a miss nothing more is answered in this run, whatever the body makes of the error.
    fn check(&mut self) -> Result<()> {
        if !self.needs.is_empty() {
            return Err(Error::internal("a row that is not here yet was read"));
        }
        self.calls += 1;
        if self.cancel.load(Ordering::Relaxed) {
            return Err(Error::cancelled());
        }
        self.limit_cache();
        Ok(())
    }

    /// What is read at its newest is read under a lock that keeps it so: FOR KEY SHARE alone would not.
    fn reading(&self, lock: RowLock) -> RowLock {
        let mode = match self.view {
            View::Newest { .. } => lock.mode.max(LockMode::Share),
            View::Latest | View::Snapshot(_) => lock.mode,
        };
        RowLock { mode, ..lock }
    }

    /// This call leaves the row out. What was locked meanwhile, by a later call of an earlier run, changes nothing about that.
    fn skips(&self, place: &(u32, Bytes), lock: RowLock) -> bool {
        lock.wait == WaitPolicy::SkipLocked && self.skipped.contains(&(self.calls, place.clone()))
    }
}

fn range(group: u32, scan: Scan<'_>, how: How) -> Range {
    Range {
        group,
        from: Bytes::copy_from_slice(scan.from),
        to: Bytes::copy_from_slice(scan.to),
        reverse: scan.reverse,
        how,
    }
}

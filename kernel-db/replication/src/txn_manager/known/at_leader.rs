//! The rows of a statement that runs at its partition's leader.
//!
//! Where a run at the gateway would end to fetch something, this one asks the [`Leader`] and goes on.
//! Nothing else runs in the partition meanwhile, so its newest rows are a snapshot for READ
//! COMMITTED. At the higher levels they stand for the transaction's snapshot, as long as each key and
//! range that is read has not changed since.
//!
//! The run only reads the transaction's cache. It collects what it locks and reads as [`Findings`],
//! which enter the cache after the leader's response, because they may rest on uncommitted entries
//! until then (I4).
//!
//! It computes the next values of a sequence from its position, and takes them only at its end. A run
//! that waits or is declined thus leaves no gap.

use bytes::Bytes;

use super::base::is_of_branch;
use super::read_set::covered;
use super::rows::WRITE;
use super::{Got, How, Known, Need, Range, View};
use crate::txn::messages::{
    self, Answer, Counted, Counter, CounterOp, Findings, HeldKey, HeldRange, Lock, LockMode,
    NextValues, Read, Requester, Span, TakenValues, TxnId, WaitPolicy, Work, user_table_of,
};
use crate::txn::shipping::{FreeLock, Leader};
use crate::txn_manager::buffer::Buffer;
use crate::txn_manager::store::{Intent, Row, Rows};
use kernel_base::branch::Branch;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::head;
use kernel_base::sequence::{Position, Run, SequenceRow, Series};
use kernel_base::shared;
use kernel_base::transaction::{RowLock, Scan};

/// A range counts as so many keys.
const RANGE_WEIGHT: usize = 10;
/// The weight of the reads and locks of one run. It bounds the time on the leader's event loop,
/// and the work that is wasted if the gateway has to run the statement after all.
const WEIGHT_MAX: usize = 256;
/// A read for a snapshot also searches the partition's recent changes.
const SNAPSHOT_READ_WEIGHT: usize = 4;
/// Rows that one run may read.
const ROWS_MAX: u64 = 2048;
/// A transaction with more writes leaves the locks on its index entries to its commit.
const EARLY_LOCKS_MAX: usize = 64;

/// The transaction behind a run's requests.
pub struct Sender {
    pub txn: TxnId,
    pub requester: Requester,
    pub group: u32,
    /// The tables whose shared lock it holds.
    pub tables: Vec<u32>,
}

/// Why a run cannot go on. Its result does not count, whatever the body has made of the error.
pub enum Stop {
    /// The gateway must run the statement.
    Declined,
    /// A read has met an undecided write.
    Undecided,
    /// This request waits for a lock.
    Queued(Box<Work>),
    Failed(Error),
}

/// What a run has relied on besides its row locks.
#[derive(Clone, Copy, Default)]
pub struct Summary {
    pub has_unlocked_reads: bool,
    pub has_row_ids: bool,
}

/// The values of a sequence that follow its position, and how many of them the run has used.
struct UpcomingValues {
    key: Bytes,
    series: Series,
    run: Run,
    used: u64,
}

/// See the module's documentation.
pub struct LeaderRows<'a> {
    known: &'a mut Known,
    leader: &'a mut dyn Leader,
    sender: &'a Sender,
    /// The timestamp of the transaction's snapshot. None at READ COMMITTED.
    since: Option<u64>,
    weight_left: usize,
    rows_left: u64,
    /// The last key that the run has read by itself, and its row. An UPDATE locks that key next.
    last_read: Option<(Bytes, Option<Bytes>)>,
    upcoming: Vec<UpcomingValues>,
    pub findings: Findings,
    pub stop: Option<Stop>,
}

/// False for an index entry, and for a key of the kernel.
fn is_user_row(key: &[u8]) -> bool {
    user_table_of(key).is_some() && key.get(4..6) == Some(&[0, 0])
}

impl Known {
    /// Adds the findings of a run whose result counts.
    pub fn learn_findings(&mut self, group: u32, findings: Findings) -> Result<()> {
        self.avoids_waits |= findings.avoids_waits;
        for locked in findings.keys {
            let (mode, wait) = (locked.mode(), WaitPolicy::Wait);
            let (lock, row) = (RowLock { mode, wait }, Some(locked.value));
            self.learn_lock(group, locked.key, lock, locked.checked, row)?;
        }
        for held in findings.ranges {
            let range = Range {
                group,
                from: held.span.from,
                to: held.span.to,
                reverse: held.reverse,
                how: How::Newest(Some((LockMode::Update, false))),
            };
            let rows = held.keys.into_iter().zip(held.values).collect();
            let limit = held.limit as usize;
            self.learn(vec![Need::Range { range, limit }], vec![Got::Rows(rows)])?;
        }
        let is_locked = |span: &Span| {
            let held = self.held.get(&(group, span.from.clone()));
            span.is_key() && held.is_some_and(|held| held.mode >= LockMode::Share)
        };
        self.at_leader = Some(Summary {
            has_unlocked_reads: !findings.reads.iter().all(is_locked),
            has_row_ids: findings.has_row_ids,
        });
        if self.is_validated() {
            for span in findings.reads {
                self.look_at(group, span);
            }
        }
        Ok(())
    }

    /// Adds what a short read has read without a lock.
    pub fn learn_short_read(&mut self, has_unlocked_reads: bool, validated: Vec<(u32, Span)>) {
        self.at_leader = Some(Summary {
            has_unlocked_reads,
            has_row_ids: false,
        });
        for (group, span) in validated {
            self.look_at(group, span);
        }
    }

    /// At READ COMMITTED, the row of a key that the transaction's lock keeps from changing.
    pub fn row_under_lock(
        &self,
        group: u32,
        key: &[u8],
        accepts_heads: bool,
    ) -> Option<Option<Bytes>> {
        if self.held.is_empty() || !matches!(self.view, View::Latest) {
            return None;
        }
        let held = self.held.get(&(group, kernel_base::shared::copy(key)))?;
        let serves = held
            .value
            .as_deref()
            .is_none_or(|row| head::serves(row, accepts_heads));
        (held.mode >= LockMode::Share && serves).then(|| held.value.clone())
    }

    pub fn is_validated(&self) -> bool {
        matches!(&self.view, View::Snapshot(at) if at.validated)
    }
}

impl<'a> LeaderRows<'a> {
    pub fn new(known: &'a mut Known, leader: &'a mut dyn Leader, sender: &'a Sender) -> Self {
        known.begin_run();
        Self {
            since: known.view.snapshot_ts(),
            weight_left: known.room_for_locks().min(WEIGHT_MAX),
            rows_left: known.limits.rows.min(ROWS_MAX),
            known,
            leader,
            sender,
            last_read: None,
            upcoming: Vec::new(),
            findings: Findings::default(),
            stop: None,
        }
    }

    fn end<T>(&mut self, stop: Stop) -> Result<T> {
        self.stop.get_or_insert(stop);
        Err(Error::internal("the statement's run at its leader ended"))
    }

    /// Fails unless the run may make an access of this weight in `group`.
    fn admit(&mut self, group: u32, weight: usize) -> Result<()> {
        if self.stop.is_some() || group != self.sender.group || weight > self.weight_left {
            return self.end(Stop::Declined);
        }
        self.weight_left -= weight;
        Ok(())
    }

    /// Makes a request that takes locks. The gateway's run handles NOWAIT's error and brief waits.
    pub fn acquire(&mut self, work: Work) -> Result<Answer> {
        self.findings.has_asked = true;
        let (tables, waits) = match &work {
            Work::Lock(lock) => (&lock.tables[..], lock.wait() == WaitPolicy::Wait),
            Work::Read(read) => (&read.tables[..], true),
            _ => (&[][..], false),
        };
        let answer = match self.leader.serve(&work) {
            Ok(Some(answer)) => answer,
            Ok(None) if waits => return self.end(Stop::Queued(Box::new(work))),
            Err(error) if error.sqlstate() != sqlstate::LOCK_NOT_AVAILABLE => {
                return self.end(Stop::Failed(error));
            }
            Ok(None) | Err(_) => return self.end(Stop::Declined),
        };
        let (term, epoch, version) = match &answer {
            Answer::Locked(locked) => (locked.term, locked.epoch, Some(locked.schema_version)),
            Answer::Rows(rows) => (rows.term, rows.epoch, Some(rows.schema_version)),
            Answer::Counted(counted) => (counted.term, counted.epoch, None),
            _ => return self.end(Stop::Declined),
        };
        let findings = &mut self.findings;
        findings.tables.extend(tables);
        findings.schema_version = findings.schema_version.max(version);
        // Where everything was skipped there is no lock to lose.
        if epoch > 0 {
            (findings.term, findings.epoch) = (term, epoch);
        }
        Ok(answer)
    }

    /// A step on a sequence. The gateway's run waits for `ALTER SEQUENCE`, and reports errors.
    fn count(&mut self, key: Bytes, op: Option<CounterOp>) -> Result<Counted> {
        let txn = self.sender.txn;
        match self.leader.serve(&Work::Counter(Counter { txn, key, op })) {
            Ok(Some(Answer::Counted(counted))) => Ok(counted),
            _ => self.end(Stop::Declined),
        }
    }

    fn upcoming(&mut self, group: u32, key: &[u8], series: Series) -> Result<&mut UpcomingValues> {
        let known = self.upcoming.iter().position(|values| values.key == key);
        self.admit(group, usize::from(known.is_none()))?;
        if let Some(index) = known {
            return Ok(&mut self.upcoming[index]);
        }
        if !Format::SequenceReservations.is_active() {
            return self.end(Stop::Declined);
        }
        let key = Bytes::copy_from_slice(key);
        let row = SequenceRow::from_bytes(self.count(key.clone(), None)?.row.as_ref())?;
        let run = series.run(row.map_or(series.initial, |row| row.position), u64::MAX);
        Ok(self.upcoming.push_mut(UpcomingValues {
            key,
            series,
            run,
            used: 0,
        }))
    }

    /// Takes the values that the run has used. Nothing else has run since it computed them.
    pub fn take_values(&mut self) {
        for UpcomingValues {
            key, series, used, ..
        } in std::mem::take(&mut self.upcoming)
        {
            let next = NextValues {
                series,
                count: used,
            };
            let Ok(counted) = self.count(key.clone(), Some(CounterOp::Next(next))) else {
                return;
            };
            self.findings.values.push(TakenValues {
                key,
                series,
                run: counted.run,
                version: counted.version,
            });
        }
    }

    /// Those of `tables` whose shared lock the transaction lacks, each once.
    fn unlocked_tables(&self, tables: impl Iterator<Item = u32>) -> Vec<u32> {
        let mut missing: Vec<u32> = tables.filter(|table| !self.has_table(*table)).collect();
        missing.sort_unstable();
        missing.dedup();
        missing
    }

    fn has_table(&self, table: u32) -> bool {
        self.sender.tables.contains(&table) || self.findings.tables.contains(&table)
    }

    /// Locks a key that the transaction does not hold, without a request. False if it needs one.
    fn lock_if_free(&mut self, key: &Bytes, mode: LockMode, since: Option<u64>) -> bool {
        let span = Span::key(key.clone());
        let is_usable =
            |(read, row): &(Bytes, Option<Bytes>)| read == key && self.known.serves(row.as_ref());
        let value = match self.last_read.take().filter(is_usable) {
            // That read has found the key unchanged since the snapshot.
            Some((_, row)) => row,
            None if since.is_some() => return false,
            None => match self.leader.row(&span, self.known.accepts_heads) {
                Some((row, version)) => {
                    self.findings.schema_version = self.findings.schema_version.max(Some(version));
                    row
                }
                None => return false,
            },
        };
        let table = user_table_of(key).filter(|table| !self.has_table(*table));
        let lock = FreeLock {
            txn: self.sender.txn,
            requester: self.sender.requester,
            key: &span,
            mode,
            table,
        };
        let Some(epoch) = self.leader.lock_if_free(lock) else {
            return false;
        };
        let findings = &mut self.findings;
        findings.has_asked = true;
        (findings.term, findings.epoch) = epoch;
        findings.tables.extend(table);
        findings.keys.push(HeldKey {
            key: span.from,
            mode: mode.into(),
            checked: since.is_some(),
            value,
        });
        true
    }

    /// Locks what the run has written since `mark` without a lock: its tables, its rows that have a
    /// row id, and its index entries that are free. The commit would need a request for those keys.
    pub fn lock_written(&mut self, buffer: &Buffer, mark: usize) -> Result<()> {
        let group = self.sender.group;
        self.admit(group, 0)?;
        if self.findings.has_row_ids {
            let rows = buffer.new_keys(mark).filter(|key| is_user_row(key));
            let rows: Vec<_> = rows.map(|key| (group, key.clone())).collect();
            self.lock_newest(&rows, WRITE)?;
        }
        // A validated commit would fail on a prepared reader of such a key, where a request waits.
        if buffer.len() <= EARLY_LOCKS_MAX && !self.known.is_validated() {
            let is_entry = |key: &&Bytes| user_table_of(key).is_some() && !is_user_row(key);
            for key in buffer.new_keys(mark).filter(is_entry) {
                let is_here = buffer.get(key)?.is_some_and(|write| write.group == group);
                if is_here && self.weight_left > 0 && self.held(key).is_none() {
                    self.weight_left -= 1;
                    self.lock_if_free(key, LockMode::Update, None);
                }
            }
        }
        let tables = self.unlocked_tables(buffer.tables().map(|(table, _)| table));
        if tables.is_empty() {
            return Ok(());
        }
        let request = Lock {
            txn: self.sender.txn,
            requester: self.sender.requester,
            tables,
            ..Lock::default()
        };
        self.acquire(Work::Lock(request)).map(drop)
    }

    /// The transaction's lock on a key, from this run or an earlier statement.
    fn held(&self, key: &Bytes) -> Option<HeldKey> {
        let new = self.findings.keys.iter().rfind(|locked| locked.key == *key);
        new.cloned().or_else(|| {
            let held = self.known.held.get(&(self.sender.group, key.clone()))?;
            Some(HeldKey {
                key: key.clone(),
                mode: held.mode.into(),
                checked: held.checked,
                value: held.value.clone(),
            })
        })
    }

    /// Locks those of `keys` for which `lacks` holds. Returns false for each key that was skipped.
    /// `since` makes it fail with 40001 for a key that has changed after that timestamp.
    fn lock_missing(
        &mut self,
        keys: &[(u32, Bytes)],
        lock: RowLock,
        since: Option<u64>,
        lacks: impl Fn(Option<HeldKey>) -> bool,
    ) -> Result<Vec<bool>> {
        let mut missing = Vec::new();
        for (index, (group, key)) in keys.iter().enumerate() {
            let held = self.held(key);
            let is_new = held.is_none();
            let is_missing = lacks(held);
            self.admit(*group, usize::from(is_missing))?;
            // A request takes all its keys or none, so only a single key may go without one.
            if is_missing && is_new && keys.len() == 1 && self.lock_if_free(key, lock.mode, since) {
                return Ok(vec![true]);
            }
            missing.extend(is_missing.then_some(index));
        }
        let mut granted = vec![true; keys.len()];
        if missing.is_empty() {
            return Ok(granted);
        }
        let asked = || missing.iter().map(|index| &keys[*index].1);
        let request = Lock {
            txn: self.sender.txn,
            requester: self.sender.requester,
            keys: asked().cloned().collect(),
            tables: self.unlocked_tables(asked().filter_map(|key| user_table_of(key))),
            mode: lock.mode.into(),
            wait: lock.wait.into(),
            since,
            overtakes: !lock.mode.is_exclusive(),
            accepts_heads: self.known.accepts_heads,
            ..Lock::default()
        };
        let Answer::Locked(locked) = self.acquire(Work::Lock(request))? else {
            return self.end(Stop::Declined);
        };
        for (index, row) in missing.into_iter().zip(locked.rows) {
            granted[index] = !row.skipped;
            if !row.skipped {
                let key = keys[index].1.clone();
                let before = self.held(&key);
                let mode = before
                    .as_ref()
                    .map_or(lock.mode, |held| held.mode().max(lock.mode));
                self.findings.keys.push(HeldKey {
                    key,
                    mode: mode.into(),
                    checked: since.is_some()
                        || before.is_some_and(|held| {
                            super::stays_checked(held.checked, held.mode(), mode)
                        }),
                    value: row.value,
                });
            }
        }
        Ok(granted)
    }

    /// Locks keys whose newest rows count, whatever the snapshot.
    fn lock_newest(&mut self, keys: &[(u32, Bytes)], mode: LockMode) -> Result<()> {
        let wait = WaitPolicy::Wait;
        let accepts_heads = self.known.accepts_heads;
        let is_short = |row: &[u8]| !head::serves(row, accepts_heads);
        let is_short = |held: &HeldKey| held.value.as_deref().is_some_and(is_short);
        let lacks = |held: Option<HeldKey>| held.is_none_or(|h| h.mode() < mode || is_short(&h));
        (self.lock_missing(keys, RowLock { mode, wait }, None, lacks)).map(drop)
    }

    fn read_request(&self, from: Bytes, to: Bytes, reverse: bool, limit: usize) -> Read {
        Read {
            txn: self.sender.txn,
            requester: self.sender.requester,
            from,
            to,
            reverse,
            // One row too many shows that the bound is exceeded.
            limit: (limit as u64).min(self.rows_left + 1) as u32,
            accepts_heads: self.known.accepts_heads,
            ..Read::default()
        }
    }

    fn rows_of(&mut self, answer: Answer) -> Result<Vec<Row>> {
        let fits = |page: &messages::Rows| !page.more && page.keys.len() as u64 <= self.rows_left;
        let page = match answer {
            Answer::Rows(page) if fits(&page) => page,
            _ => return self.end(Stop::Declined),
        };
        self.rows_left -= page.keys.len() as u64;
        self.findings.schema_version = self.findings.schema_version.max(Some(page.schema_version));
        Ok(page.keys.into_iter().zip(page.values).collect())
    }

    /// Reads without a lock. `span_of` tells what the rows are all of.
    fn look(&mut self, read: Read, span_of: impl FnOnce(&[Row]) -> Span) -> Result<Vec<Row>> {
        self.admit_read()?;
        let rows = match self.leader.serve(&Work::Read(read)) {
            Ok(Some(answer)) => self.rows_of(answer)?,
            Ok(None) if self.since.is_none() => return self.end(Stop::Undecided),
            Ok(None) | Err(_) => return self.end(Stop::Declined),
        };
        self.note_read(span_of(&rows)).map(|()| rows)
    }

    fn look_at_key(&mut self, key: Span) -> Result<Option<Bytes>> {
        let found = (self.rows_left > 0).then(|| self.leader.row(&key, self.known.accepts_heads));
        let Some((row, schema_version)) = found.flatten() else {
            let read = self.read_request(key.from.clone(), Bytes::new(), false, 1);
            return Ok(self.look(read, |_| key)?.pop().map(|(_, value)| value));
        };
        self.admit_read()?;
        self.rows_left -= u64::from(row.is_some());
        self.findings.schema_version = self.findings.schema_version.max(Some(schema_version));
        let read = (key.from.clone(), row.clone());
        self.note_read(key)?;
        self.last_read = Some(read);
        Ok(row)
    }

    fn admit_read(&mut self) -> Result<()> {
        let weight = self.since.map_or(1, |_| SNAPSHOT_READ_WEIGHT);
        self.admit(self.sender.group, weight)
    }

    fn note_read(&mut self, span: Span) -> Result<()> {
        if let Some(ts) = self.since
            && !self.leader.is_unchanged(&span, ts)
        {
            return self.end(Stop::Declined);
        }
        self.findings.reads.push(span);
        Ok(())
    }

    /// The newest rows of a range that is about to be written into.
    fn lock_range(&mut self, scan: Scan<'_>) -> Result<Vec<Row>> {
        let (group, mode) = (self.sender.group, LockMode::Update);
        self.admit(group, RANGE_WEIGHT)?;
        let [from, to] = [scan.from, scan.to].map(Bytes::copy_from_slice);
        let span = Span::range(from.clone(), to.clone());
        let read = Read {
            mode: Some(mode.into()),
            tables: self.unlocked_tables(user_table_of(scan.from).into_iter()),
            ..self.read_request(from, to, scan.reverse, scan.limit)
        };
        let answer = self.acquire(Work::Read(read))?;
        let rows = self.rows_of(answer)?;
        let (keys, values) = rows.iter().cloned().unzip();
        self.findings.ranges.push(HeldRange {
            span,
            reverse: scan.reverse,
            limit: scan.limit as u64,
            keys,
            values,
        });
        Ok(rows)
    }
}

impl Rows for LeaderRows<'_> {
    fn base(&mut self, branch: Branch, group: u32, scan: Scan<'_>) -> Result<Vec<Row>> {
        self.admit(group, 0)?;
        let read = self
            .leader
            .read_base(scan, branch.stamp, self.known.accepts_heads);
        read.or_else(|_| self.end(Stop::Declined))
    }

    fn get(&mut self, group: u32, key: &[u8], intent: Intent) -> Result<Option<Bytes>> {
        self.admit(group, 0)?;
        let key = shared::copy(key);
        let mode = match intent {
            Intent::Write => WRITE,
            Intent::Reference => LockMode::KeyShare,
            Intent::Look | Intent::Lock(_) => {
                // FOR KEY SHARE does not keep the row from changing.
                if self.since.is_none()
                    && let Some(held) = self.held(&key).filter(|h| h.mode() >= LockMode::Share)
                    && self.known.serves(held.value.as_ref())
                {
                    return Ok(held.value);
                }
                return self.look_at_key(Span::key(key));
            }
        };
        self.lock_newest(&[(group, key.clone())], mode)?;
        Ok(self.held(&key).and_then(|held| held.value))
    }

    fn scan(&mut self, groups: &[u32], scan: Scan<'_>, intent: Intent) -> Result<Vec<Vec<Row>>> {
        if groups != [self.sender.group] || scan.from >= scan.to {
            return self.end(Stop::Declined);
        }
        let rows = match intent {
            Intent::Write | Intent::Reference => self.lock_range(scan)?,
            Intent::Look | Intent::Lock(_) => {
                let [from, to] = [scan.from, scan.to].map(Bytes::copy_from_slice);
                let read = self.read_request(from, to, scan.reverse, scan.limit);
                self.look(read, |rows| covered(scan, rows))?
            }
        };
        Ok(vec![rows])
    }

    fn expect(&mut self, keys: &[(u32, Bytes)]) -> Result<()> {
        self.lock_newest(keys, WRITE)
    }

    /// A read here costs no request. But no read follows for a range that is only locked.
    fn expect_ranges(&mut self, ranges: &[(u32, Scan<'_>)]) -> Result<()> {
        for (group, scan) in ranges.iter().filter(|(_, scan)| scan.limit == 0) {
            self.admit(*group, 0)?;
            let is_same = |held: &HeldRange| {
                held.limit == 0 && held.span.from == scan.from && held.span.to == scan.to
            };
            if !self.findings.ranges.iter().any(is_same) {
                self.lock_range(*scan)?;
            }
        }
        Ok(())
    }

    fn are_of_one_moment(&self) -> bool {
        self.since.is_some()
    }

    fn has_read(&self, group: u32, key: &[u8]) -> bool {
        let is_new = || self.findings.reads.iter().any(|span| span.contains(key));
        self.known.has_read(group, key)
            || (self.known.is_validated() && group == self.sender.group && is_new())
    }

    fn lock(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>> {
        self.findings.avoids_waits |= lock.wait != WaitPolicy::Wait;
        let since = self.since;
        let enough = |held: HeldKey| held.mode() >= lock.mode && (held.checked || since.is_none());
        self.lock_missing(keys, lock, since, |held| !held.is_some_and(enough))
    }

    fn strengthen(&mut self, keys: &[(u32, Bytes)], lock: RowLock) -> Result<Vec<bool>> {
        // No other transaction can have locked a row that this one has inserted.
        let has_base = is_of_branch(keys);
        let weak = |held: HeldKey| held.mode() < lock.mode && (has_base || held.value.is_some());
        self.lock_missing(keys, lock, None, |held| held.is_some_and(weak))
    }

    fn accept_heads(&mut self, accepts: bool) {
        self.known.accepts_heads = accepts;
    }

    fn may_block(&self) -> bool {
        false
    }

    fn draw(&mut self, group: u32, key: &[u8]) -> Result<u64> {
        self.admit(group, 1)?;
        let place = (group, Bytes::copy_from_slice(key));
        // Ids that an earlier statement has left are lower, and rows keep their order of insertion.
        if let Some(id) = (self.known.drawn.get_mut(&place)).and_then(|drawn| drawn.take()) {
            return Ok(id);
        }
        self.findings.has_row_ids = true;
        let request = Counter {
            txn: self.sender.txn,
            key: place.1,
            op: Some(CounterOp::RowIds(1)),
        };
        match self.acquire(Work::Counter(request))? {
            Answer::Counted(counted) => Ok(counted.run.first.unsigned_abs()),
            _ => self.end(Stop::Declined),
        }
    }

    fn next_value(&mut self, group: u32, key: &[u8], series: Series) -> Result<Option<i64>> {
        let values = self.upcoming(group, key, series)?;
        let value = values.run.get(values.used);
        // The gateway's run passes the end of a cycle, and reports the limit.
        if value.is_none() || !series.has_rules_of(&values.series) {
            return self.end(Stop::Declined);
        }
        values.used += 1;
        Ok(value)
    }

    fn set_position(&mut self, _group: u32, _key: &[u8], _position: Position) -> Result<()> {
        self.end(Stop::Declined)
    }

    fn counter_row(&mut self, _group: u32, _key: &[u8]) -> Result<Option<Bytes>> {
        self.end(Stop::Declined)
    }
}

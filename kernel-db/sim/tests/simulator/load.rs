//! What simulated clients ask of the database: registers, counters, lists that grow, and money that moves.
//!
//! A row is a list of numbers; its group follows from its number. Every writing transaction counts itself in a row of its
//! own, so that a second execution shows.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::clients::lease_told;
use super::notify::NotifyJob;
use super::ranks;
use super::schema::{self, SchemaJob};
use super::sequences::{self, NextValues};
use super::slots::{self, SlotJob};
use kernel_base::error::{Error, Result};
use kernel_replication::partition::{LeaseAsk, RowLock, Slot, Store, Transaction, TxnEnv};
use kernel_replication::txn::messages::{LockMode, WaitPolicy};
use kernel_storage::StateSnapshot;

pub const REGISTER: u32 = 110;
pub const LIST: u32 = 111;
pub const COUNTER: u32 = 112;
pub const ACCOUNT: u32 = 113;
pub const DONE: u32 = 114;
/// Boxes of messages: what was sent and is not received yet, in order.
pub const MAIL: u32 = 115;
/// What `ranks` counts.
pub const RANK: u32 = 116;
/// No table: such a row stands for all rows of `RANK` in the range of its number.
pub const RANGE: u32 = 117;

/// Rows that are only locked, and how many there are.
pub const ORDERED: u32 = 118;
pub const ORDERED_ROWS: u64 = 5;

/// Rows that are brought back to earlier times: the value last written.
pub const BACK: u32 = 120;
/// Of them in one group.
pub const BACKS: u64 = 3;

/// Boxes, counters and accounts of one group.
pub const BOXES: u64 = 2;
pub const COUNTERS: u64 = 2;
pub const ACCOUNTS: u64 = 4;
/// What all accounts hold together; single ones wrap.
pub const TOTAL: u64 = 0;
/// Numbers that fill the row by which a transaction counts itself, so that the log grows.
const FILLER: usize = 24;

/// A table and the number of a row.
pub type Row = (u32, u64);
/// Rows that hold something.
pub type Picture = BTreeMap<Row, Vec<u64>>;

/// The groups' numbers begin at 1; rows are dealt out in turn.
pub fn group_of(row: u64, groups: u32) -> u32 {
    1 + (row % u64::from(groups)) as u32
}

/// A slot of that group, for up to eight groups.
pub fn slot_of(row: u64) -> Option<Slot> {
    Some((row % 840) as Slot)
}

/// What a row is locked with before it is written.
const UPDATE: RowLock = RowLock {
    mode: LockMode::NoKeyUpdate,
    wait: WaitPolicy::Wait,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Read(u64),
    /// Adds the second, which is unique in a run, to the list.
    Append(u64, u64),
}

/// One piece of a client's work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    Put {
        register: u64,
        value: u64,
    },
    /// Sets the register to `to` if it holds `from`; replies with 1 if it did.
    Swap {
        register: u64,
        from: u64,
        to: u64,
    },
    /// Replies with the value; 0 if it was never set.
    Get {
        register: u64,
    },
    /// Adds one; replies with the new value.
    Count {
        counter: u64,
    },
    /// Replies, for every list read, with its length and elements.
    Lists(Vec<Step>),
    /// As `Lists`, and fails at the end.
    Spoil(Vec<Step>),
    Transfer {
        from: u64,
        to: u64,
        amount: u64,
    },
    /// Puts a message, which is unique in a run, into a box.
    Send {
        to: u64,
        message: u64,
    },
    /// Takes the first message out of a box; while that is empty it waits for a change, so long at most. Replies with the
    /// message, or with nothing.
    Receive {
        from: u64,
        for_us: u64,
    },
    /// Counts the rows of these ranges, and adds one that holds their number; replies with it.
    Rank {
        ranges: Vec<u64>,
        row: u64,
    },
    /// Writes the value, which is unique in a run, into all of these rows.
    Mark {
        rows: Vec<u64>,
        value: u64,
    },
    /// Brings the rows of `BACK` back to what they were at that time; replies with the timestamp at which that happened. As
    /// large as the table, so it is no transaction of rows.
    Rollback {
        to_ts: u64,
    },
    /// Locks these rows, which ascend, and changes nothing.
    LockInOrder(Vec<u64>),
    Schema(SchemaJob),
    Slots(SlotJob),
    NextValues(NextValues),
    Notify(NotifyJob),
    Branch(crate::branches::BranchJob),
    /// Replies with the balances of these accounts.
    Audit(Vec<u64>),
    /// These rows of all groups as of one time; asked of the groups' leaders, no transaction.
    Snapshot {
        ahead_us: u64,
        rows: Vec<Row>,
    },
}

/// A job of one group as a transaction. `op` is unique in a run.
#[derive(Clone, Debug)]
pub struct Serial {
    pub op: u64,
    pub job: Job,
    /// Set: the client wants to keep what is read; the lease's number comes behind the reply, 0 if there is none.
    pub lease: Option<LeaseAsk>,
}

pub fn key((table, row): Row) -> Bytes {
    let mut key = table.to_be_bytes().to_vec();
    key.extend([0, 0]);
    key.extend(row.to_be_bytes());
    key.into()
}

/// The other way round.
pub fn row_of(key: &[u8]) -> Row {
    let table = key.first_chunk::<4>();
    let row = decode(key.get(6..).unwrap_or(&[])).first().copied();
    (
        table.map_or(0, |id| u32::from_be_bytes(*id)),
        row.unwrap_or(0),
    )
}

pub fn encode(numbers: &[u64]) -> Bytes {
    numbers.iter().flat_map(|n| n.to_be_bytes()).collect()
}

pub fn decode(bytes: &[u8]) -> Vec<u64> {
    let (chunks, _) = bytes.as_chunks();
    chunks.iter().copied().map(u64::from_be_bytes).collect()
}

fn load(store: &mut dyn Store, row: Row) -> Result<Vec<u64>> {
    let value = store.get(&key(row), slot_of(row.1))?;
    Ok(value.map_or_else(Vec::new, |value| decode(&value)))
}

fn load_one(store: &mut dyn Store, row: Row) -> Result<u64> {
    Ok(load(store, row)?.first().copied().unwrap_or(0))
}

pub fn save(store: &mut dyn Store, row: Row, numbers: &[u64]) -> Result<()> {
    lock(store, row)?;
    store.put(&key(row), encode(numbers), slot_of(row.1))
}

/// As UPDATE does: a transaction at a gateway locks the rows that it has found.
fn lock(store: &mut dyn Store, row: Row) -> Result<()> {
    if store.kind().takes_locks() {
        store.lock_rows(&[(key(row), slot_of(row.1))], UPDATE)?;
    }
    Ok(())
}

fn load_for_update(store: &mut dyn Store, row: Row) -> Result<u64> {
    store.will_lock(Some(UPDATE));
    let value = load_one(store, row);
    store.will_lock(None);
    value
}

impl Job {
    pub fn writes(&self) -> bool {
        match self {
            Job::Put { .. } | Job::Swap { .. } | Job::Count { .. } => true,
            Job::Spoil(_) | Job::Transfer { .. } => true,
            Job::Send { .. } | Job::Receive { .. } => true,
            Job::Mark { .. } | Job::Rank { .. } | Job::NextValues(_) => true,
            Job::Schema(job) => matches!(job, SchemaJob::Update(_)),
            Job::Slots(job) => matches!(job, SlotJob::Local(_)),
            Job::Lists(steps) => steps.iter().any(|s| matches!(s, Step::Append(..))),
            Job::Get { .. } | Job::Audit(_) | Job::LockInOrder(_) => false,
            Job::Snapshot { .. } | Job::Rollback { .. } | Job::Notify(_) | Job::Branch(_) => false,
        }
    }

    /// Where the rows of a snapshot are.
    pub fn groups_read(&self, groups: u32) -> Vec<u32> {
        let Self::Snapshot { rows, .. } = self else {
            return Vec::new();
        };
        let all = rows.iter().map(|row| group_of(row.1, groups));
        BTreeSet::from_iter(all).into_iter().collect()
    }

    /// The group whose rows it touches; 0 if it touches those of several.
    pub fn group(&self, groups: u32) -> u32 {
        let mut of = self
            .rows()
            .into_iter()
            .map(|(row, _)| group_of(row.1, groups));
        let first = of.next().unwrap_or(0);
        if of.all(|group| group == first) {
            first
        } else {
            0
        }
    }

    /// Rows that it reads, and whether it writes them.
    pub fn rows(&self) -> Vec<(Row, bool)> {
        match self {
            Job::Put { register, .. } | Job::Swap { register, .. } => {
                vec![((REGISTER, *register), true)]
            }
            Job::Get { register } => vec![((REGISTER, *register), false)],
            Job::Count { counter } => vec![((COUNTER, *counter), true)],
            Job::Lists(steps) | Job::Spoil(steps) => {
                let mut rows: BTreeMap<Row, bool> = BTreeMap::new();
                for step in steps {
                    let (list, writes) = match step {
                        Step::Read(list) => (list, false),
                        Step::Append(list, _) => (list, true),
                    };
                    *rows.entry((LIST, *list)).or_default() |= writes;
                }
                rows.into_iter().collect()
            }
            Job::Transfer { from, to, .. } => {
                let rows = BTreeMap::from([((ACCOUNT, *from), true), ((ACCOUNT, *to), true)]);
                rows.into_iter().collect()
            }
            Job::NextValues(job) => vec![((sequences::SEQUENCE, job.sequence), true)],
            Job::Send { to, .. } => vec![((MAIL, *to), true)],
            Job::Receive { from, .. } => vec![((MAIL, *from), true)],
            Job::Mark { rows, .. } => rows.iter().map(|row| ((BACK, *row), true)).collect(),
            Job::Rank { ranges, row } => {
                let ranges = ranges.iter().map(|range| ((RANGE, *range), false));
                ranges.chain([((RANK, *row), true)]).collect()
            }
            Job::Schema(SchemaJob::Update(row)) => vec![((schema::VERSIONED, *row), true)],
            Job::Slots(SlotJob::Local(tally)) => vec![((slots::TALLY, *tally), true)],
            Job::Slots(_) => Vec::new(),
            Job::Rollback { .. }
            | Job::LockInOrder(_)
            | Job::Schema(_)
            | Job::Notify(_)
            | Job::Branch(_) => Vec::new(),
            Job::Audit(accounts) => accounts.iter().map(|a| ((ACCOUNT, *a), false)).collect(),
            Job::Snapshot { rows, .. } => rows.iter().map(|row| (*row, false)).collect(),
        }
    }

    pub fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Vec<u64>> {
        match self {
            Job::Send { to, message } => {
                let mut messages = load(store, (MAIL, *to))?;
                messages.push(*message);
                save(store, (MAIL, *to), &messages)?;
                Ok(Vec::new())
            }
            Job::Receive { from, for_us } => receive(*from, *for_us, store, env),
            Job::Put { register, value } => {
                save(store, (REGISTER, *register), &[*value])?;
                Ok(Vec::new())
            }
            Job::Swap { register, from, to } => {
                let row = (REGISTER, *register);
                let holds = load_one(store, row)? == *from;
                if holds {
                    save(store, row, &[*to])?;
                }
                Ok(vec![u64::from(holds)])
            }
            Job::Get { register } => Ok(vec![load_one(store, (REGISTER, *register))?]),
            Job::Count { counter } => {
                let value = load_one(store, (COUNTER, *counter))? + 1;
                save(store, (COUNTER, *counter), &[value])?;
                Ok(vec![value])
            }
            Job::NextValues(job) => job.run(store),
            Job::Lists(steps) => run_steps(steps, store),
            Job::Spoil(steps) => {
                let told = run_steps(steps, store)?;
                let told: Vec<String> = told.iter().map(u64::to_string).collect();
                Err(Error::new("P0001", told.join(" ")))
            }
            Job::Transfer { from, to, amount } => {
                let left = load_for_update(store, (ACCOUNT, *from))?.wrapping_sub(*amount);
                save(store, (ACCOUNT, *from), &[left])?;
                let right = load_for_update(store, (ACCOUNT, *to))?.wrapping_add(*amount);
                save(store, (ACCOUNT, *to), &[right])?;
                Ok(Vec::new())
            }
            Job::Audit(accounts) => accounts
                .iter()
                .map(|account| load_one(store, (ACCOUNT, *account)))
                .collect(),
            Job::Mark { rows, value } => {
                for row in rows {
                    save(store, (BACK, *row), &[*value])?;
                }
                Ok(Vec::new())
            }
            Job::LockInOrder(rows) => {
                rows.iter()
                    .try_for_each(|row| lock(store, (ORDERED, *row)))?;
                Ok(Vec::new())
            }
            Job::Rank { ranges, row } => ranks::add(ranges, *row, store),
            Job::Schema(SchemaJob::Update(row)) => schema::update(*row, store).map(|()| Vec::new()),
            Job::Slots(SlotJob::Local(tally)) => {
                slots::change_locally(*tally, env.partitions, store).map(|()| Vec::new())
            }
            Job::Slots(_)
            | Job::Snapshot { .. }
            | Job::Rollback { .. }
            | Job::Schema(_)
            | Job::Notify(_)
            | Job::Branch(_) => Err(Error::internal("no transaction of rows")),
        }
    }
}

fn receive(from: u64, for_us: u64, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Vec<u64>> {
    let mut messages = load(store, (MAIL, from))?;
    if messages.is_empty() {
        if let Some(wait) = &mut env.wait {
            wait.until(for_us)?;
        }
        return Ok(Vec::new());
    }
    let first = messages.remove(0);
    save(store, (MAIL, from), &messages)?;
    Ok(vec![first])
}

fn run_steps(steps: &[Step], store: &mut dyn Store) -> Result<Vec<u64>> {
    let mut told = Vec::new();
    for step in steps {
        match step {
            Step::Read(list) => {
                let elements = load(store, (LIST, *list))?;
                told.push(elements.len() as u64);
                told.extend(elements);
            }
            Step::Append(list, element) => {
                let mut elements = load(store, (LIST, *list))?;
                elements.push(*element);
                save(store, (LIST, *list), &elements)?;
            }
        }
    }
    Ok(told)
}

/// What each `Read` of `steps` found, from the reply to them.
pub fn reads(steps: &[Step], told: &[u64]) -> Vec<Vec<u64>> {
    let mut rest = told;
    let mut found = Vec::new();
    for _ in steps.iter().filter(|s| matches!(s, Step::Read(_))) {
        let Some((length, after)) = rest.split_first() else {
            break;
        };
        let (elements, after) = after.split_at((*length as usize).min(after.len()));
        found.push(elements.to_vec());
        rest = after;
    }
    found
}

impl Serial {
    /// Locks all rows that a run writes.
    pub fn lock_rows(&self, store: &mut dyn Store) -> Result<()> {
        lock(store, (DONE, self.op))?;
        let written = self.job.rows().into_iter().filter(|(_, writes)| *writes);
        written
            .map(|(row, _)| row)
            .try_for_each(|row| lock(store, row))
    }
}

impl Transaction for Serial {
    fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Bytes> {
        env.budget.step(1)?;
        if self.job.writes() {
            let done = load_for_update(store, (DONE, self.op))?;
            let mut row = vec![done + 1];
            row.resize(FILLER, self.op);
            save(store, (DONE, self.op), &row)?;
        }
        let mut told = self.job.run(store, env)?;
        if let Some(ask) = self.lease {
            told.push(lease_told(&mut env.lease, ask));
        }
        Ok(encode(&told))
    }

    fn read_only(&self) -> bool {
        !self.job.writes()
    }
}

/// These rows as of `ts`; what holds nothing is left out.
pub fn rows_at(store: &dyn StateSnapshot, rows: &[Row], ts: u64) -> Result<Picture> {
    let mut picture = Picture::new();
    for row in rows {
        let mut found = Vec::new();
        if row.0 == RANGE {
            let span = ranks::span(row.1);
            store.scan_at(&span.from, &span.to, false, usize::MAX, ts, &mut found)?;
        } else if let Some(version) = store.get_at(&key(*row), ts)? {
            found.push((key(*row), version));
        }
        let found = found.iter();
        picture.extend(found.map(|(key, version)| (row_of(key), decode(&version.value))));
    }
    Ok(picture)
}

/// All versions of a row, the oldest first: when it began, and the value, or none from when it was gone.
pub type Versions = BTreeMap<Row, Vec<(u64, Option<u64>)>>;

/// The versions of all rows of `BACK`.
pub fn all_versions(store: &kernel_storage::memory::MemState) -> Result<Versions> {
    let (from, to) = (key((BACK, 0)), key((BACK + 1, 0)));
    let mut times: BTreeMap<Row, BTreeSet<u64>> = BTreeMap::new();
    let mut note = |key: &[u8], ts: u64| {
        times.entry(row_of(key)).or_default().insert(ts);
    };
    let ended = store.history();
    for version in ended.iter().filter(|v| v.key >= from && v.key < to) {
        note(&version.key, version.row.ts);
        note(&version.key, version.end);
    }
    let mut rows = Vec::new();
    store.scan(&from, &to, false, usize::MAX, &mut rows)?;
    rows.iter().for_each(|(key, version)| note(key, version.ts));
    let mut versions = Versions::new();
    for (row, times) in times {
        for ts in times {
            let value = store.get_at(&key(row), ts)?;
            let value = value.and_then(|v| decode(&v.value).first().copied());
            versions.entry(row).or_default().push((ts, value));
        }
    }
    Ok(versions)
}

/// Everything in a store, and how often each transaction was executed.
pub fn all_rows(store: &dyn StateSnapshot) -> Result<(Picture, BTreeMap<u64, u64>)> {
    let mut rows = Vec::new();
    let (from, to) = (key((REGISTER, 0)), key((RANK + 1, 0)));
    store.scan(&from, &to, false, usize::MAX, &mut rows)?;
    let (mut picture, mut done) = (Picture::new(), BTreeMap::new());
    for (key, version) in rows {
        let ((table, row), numbers) = (row_of(&key), decode(&version.value));
        if table == DONE {
            done.insert(row, numbers.first().copied().unwrap_or(0));
        } else {
            picture.insert((table, row), numbers);
        }
    }
    Ok((picture, done))
}

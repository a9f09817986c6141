//! A transaction over rows of several groups, or a block, as a gateway runs it: locks, of which it knows what a gateway knows (`txn::stays`), or
//! a snapshot, then the gateway's own two-phase commit (`txn::two_phase`). One attempt is one `TxnId`; the client begins another after a conflict.

mod view;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::chores::Chore;
use super::clients::What;
use super::load::{BACK, Job, RANGE, Row, Serial, encode, group_of, key, row_of};
use super::ranks;
use kernel_base::error::{Class, Error, Result};
use kernel_replication::partition::{Budget, Transaction, TxnEnv, decode_outcome, encode_outcome};
use kernel_replication::planted::Planted;
use kernel_replication::txn::messages::{
    self, Answer, Lock, LockMode, LookUp, Part, Read, Release, Settle, Span, TxnId, WaitPolicy,
    Work, Write,
};
use kernel_replication::txn::stays::{Stay, Stays, still_there};
use kernel_replication::txn::two_phase::{self, Ended, TwoPhase};
use view::View;

/// A transaction that is not decided after this time is aborted, in microseconds.
const DEADLINE_US: u64 = 8_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The group's latest timestamp; then its rows at the highest.
    Ts(usize),
    Rows(usize),
    /// Locks of one mode in one group.
    Lock(usize),
    /// A range, read under a lock.
    Scan(usize),
    /// Going back in time: the range of all rows in one group; then what must change there, step by step.
    LockRange(usize),
    StepBack(usize, bool),
    /// The first of `asks`, as of the next stages: are the locks still there?
    Look,
    Prepare,
    Decide,
    /// Nobody can tell how it ended, but the session's record may.
    LookUp,
}

/// What comes of an answer.
pub enum Turn {
    /// Ask on.
    On,
    /// The same, a little later: the client of a block takes its time.
    Later,
    /// The client is told this.
    Done(Result<Bytes>),
    /// Nothing has happened; another attempt may.
    Again(Error),
    /// Nobody can tell what happened.
    Lost,
}

pub struct Attempt {
    pub txn: TxnId,
    task: Serial,
    groups: u32,
    session: Option<(u128, u64)>,
    coordinator: u32,
    deadline_ts: u64,
    /// Reads without locks, at this time, and has them checked at the end.
    optimistic: bool,
    since: u64,
    /// To go back to, and how far this stage is.
    to_ts: Option<u64>,
    after: Bytes,
    stage: Stage,
    parts: Vec<u32>,
    locks: Vec<(u32, LockMode, Vec<Row>)>,
    ranges: Vec<(u32, Span)>,
    stays: Stays,
    /// It writes nothing, and looks at its locks in place of a commit.
    pub looks: bool,
    rows: BTreeMap<Bytes, Option<Bytes>>,
    writes: BTreeMap<Bytes, Option<Bytes>>,
    result: Result<Bytes>,
    /// From the prepares on.
    commit: Option<TwoPhase>,
    /// Questions at the end, one after another.
    asks: VecDeque<(u32, Work)>,
    /// It was given up, or is done.
    over: bool,
    /// What is to be done in the background.
    pub chores: Vec<Chore>,
}

impl Attempt {
    pub fn new(
        txn: TxnId,
        task: Serial,
        groups: u32,
        session: Option<(u128, u64)>,
        optimistic: bool,
        wall_us: u64,
    ) -> Self {
        let touched = task.rows();
        let to_ts = match task.job {
            Job::Rollback { to_ts } => Some(to_ts),
            _ => None,
        };
        let of: BTreeSet<u32> = match to_ts {
            Some(_) => (1..=groups).collect(),
            None => touched
                .iter()
                .map(|(row, _)| group_of(row.1, groups))
                .collect(),
        };
        // The group that has no part in it decides about a rollback.
        let first = match to_ts {
            Some(_) => groups + 1,
            None => of.first().copied().unwrap_or(1),
        };
        // I11: the session's home is the coordinator, whether or not it has a part in the work.
        let coordinator = session.map_or(first, |(id, _)| 1 + (id % u128::from(groups)) as u32);
        let ranges = touched.iter().filter(|(row, _)| row.0 == RANGE);
        let ranges = ranges.map(|(row, _)| (group_of(row.1, groups), ranks::span(row.1)));
        Self {
            txn,
            task,
            groups,
            session,
            coordinator,
            deadline_ts: wall_us + DEADLINE_US,
            optimistic,
            since: 0,
            to_ts,
            after: Bytes::new(),
            stage: if to_ts.is_some() {
                Stage::LockRange(0)
            } else if optimistic {
                Stage::Ts(0)
            } else {
                Stage::Lock(0)
            },
            parts: of.into_iter().collect(),
            locks: locks_of(&touched, groups),
            ranges: ranges.collect(),
            stays: Stays::default(),
            looks: false,
            rows: BTreeMap::new(),
            writes: BTreeMap::new(),
            result: Ok(Bytes::new()),
            commit: None,
            asks: VecDeque::new(),
            over: false,
            chores: Vec::new(),
        }
    }

    /// Ends as at a node if it only reads, under locks. (What is read without is checked here, by a commit; a node trusts its snapshots.)
    pub fn looking(mut self, planted: Planted) -> Self {
        self.looks = !self.optimistic && self.to_ts.is_none() && !self.task.job.writes();
        self.stays = Stays::with(planted);
        self
    }

    /// The present question, and whether a copy of it may come twice.
    pub fn question(&self) -> (u32, What, bool) {
        // Between nodes no copy of a lock comes after the answer: at the next leader it would pass for the lock that was lost.
        let work = |group, work| (group, What::Work(work), !self.looks);
        match self.stage {
            Stage::Ts(at) => (self.parts[at], What::SnapshotTs, true),
            Stage::Rows(at) => {
                let (ts, group) = (self.since, self.parts[at]);
                let rows = self.task.rows().into_iter().map(|(row, _)| row);
                let rows = rows.filter(|row| group_of(row.1, self.groups) == group);
                let rows = rows.collect();
                (group, What::SnapshotAt { ts, rows }, true)
            }
            Stage::Lock(at) => {
                let (group, mode, rows) = &self.locks[at];
                let mut lock = Lock {
                    txn: self.txn,
                    keys: rows.iter().map(|row| key(*row)).collect(),
                    ..Lock::default()
                };
                lock.set_mode(*mode);
                work(*group, Work::Lock(lock))
            }
            Stage::Scan(at) => {
                let (group, span) = &self.ranges[at];
                let mut read = Read {
                    txn: self.txn,
                    from: span.from.clone(),
                    to: span.to.clone(),
                    limit: u32::MAX,
                    mode: Some(LockMode::Share as i32),
                    ..Read::default()
                };
                read.set_wait(WaitPolicy::Wait);
                work(*group, Work::Read(read))
            }
            Stage::LockRange(at) => work(self.parts[at], self.lock_all()),
            Stage::StepBack(at, inserted) => work(self.parts[at], self.step_back(inserted)),
            Stage::Look | Stage::Prepare | Stage::Decide => {
                let (group, ask) = &self.asks[0];
                (*group, What::Work(ask.clone()), ask.may_repeat())
            }
            Stage::LookUp => {
                let (session, number) = self.session_bytes();
                work(self.coordinator, Work::LookUp(LookUp { session, number }))
            }
        }
    }

    fn lock_all(&self) -> Work {
        let mut lock = Lock {
            txn: self.txn,
            ranges: vec![all_of_back()],
            ..Lock::default()
        };
        lock.set_mode(LockMode::Update);
        lock.set_wait(WaitPolicy::Wait);
        Work::Lock(lock)
    }

    fn step_back(&self, inserted: bool) -> Work {
        Work::Stage(messages::Stage {
            txn: self.txn,
            to_ts: self.to_ts.unwrap_or(0),
            inserted,
            after: self.after.clone(),
        })
    }

    fn session_bytes(&self) -> (Bytes, u64) {
        self.session.map_or((Bytes::new(), 0), |(id, number)| {
            (Bytes::copy_from_slice(&id.to_be_bytes()), number)
        })
    }

    fn part(&self, group: u32) -> Part {
        let of_group = |key: &&Bytes| group_of_key(key, self.groups) == group;
        let own_count = |key: &Bytes| *key == key_of_done(self.task.op);
        let writes = self.writes.iter().filter(|(key, _)| match own_count(key) {
            // How often it ran is counted where it is decided.
            true => group == self.coordinator,
            false => of_group(key),
        });
        let writes = writes.map(|(key, value)| Write {
            key: key.clone(),
            value: value.clone(),
        });
        let reads = self.rows.keys().filter(of_group).cloned().map(Span::key);
        let ranges = self.ranges.iter().filter(|(of, _)| *of == group);
        let reads = reads.chain(ranges.map(|(_, span)| span.clone()));
        Part {
            txn: self.txn,
            since: self.optimistic.then_some(self.since),
            reads: if self.optimistic {
                reads.collect()
            } else {
                Vec::new()
            },
            writes: writes.collect(),
            staged: self.to_ts.is_some(),
            ..Part::default()
        }
    }

    /// The latest timestamp of a group.
    pub fn ts(&mut self, ts: u64) -> Turn {
        if let Stage::Ts(at) = self.stage {
            self.since = self.since.max(ts);
            self.stage = match at + 1 < self.parts.len() {
                true => Stage::Ts(at + 1),
                false => Stage::Rows(0),
            };
        }
        Turn::On
    }

    /// The rows of a group at the snapshot's time.
    pub fn seen(&mut self, asked: &[Row], rows: &BTreeMap<Row, Vec<u64>>) -> Turn {
        let absent = asked.iter().filter(|row| row.0 != RANGE);
        self.rows.extend(absent.map(|row| (key(*row), None)));
        let found = rows.iter().map(|(row, held)| (key(*row), encode(held)));
        self.rows.extend(found.map(|(key, held)| (key, Some(held))));
        match self.stage {
            Stage::Rows(at) if at + 1 < self.parts.len() => self.stage = Stage::Rows(at + 1),
            _ => return self.execute(),
        }
        Turn::On
    }

    /// An answer to work, or why there is none.
    pub fn answered(&mut self, reply: Result<Answer>) -> Turn {
        match (self.stage, reply) {
            (Stage::Lock(at), Ok(Answer::Locked(locked))) => {
                let (group, _, rows) = &self.locks[at];
                let (group, rows) = (*group, rows.iter().map(|row| key(*row)));
                let values = locked.rows.into_iter().map(|row| row.value);
                self.rows.extend(rows.zip(values));
                let next = match at + 1 < self.locks.len() {
                    true => Stage::Lock(at + 1),
                    false => Stage::Scan(0),
                };
                self.locked(group, (locked.term, locked.stay), next)
            }
            (Stage::Scan(at), Ok(Answer::Rows(rows))) if !rows.more => {
                let group = self.ranges[at].0;
                let values = rows.values.into_iter().map(Some);
                self.rows.extend(rows.keys.into_iter().zip(values));
                self.locked(group, (rows.term, rows.stay), Stage::Scan(at + 1))
            }
            (Stage::LockRange(at), Ok(Answer::Locked(locked))) => {
                let next = match at + 1 < self.parts.len() {
                    true => Stage::LockRange(at + 1),
                    false => Stage::Prepare,
                };
                self.locked(self.parts[at], (locked.term, locked.stay), next)
            }
            (Stage::StepBack(at, inserted), Ok(Answer::Staged(staged))) => {
                self.staged(at, inserted, staged.next)
            }
            (Stage::Look, Ok(answer @ Answer::Kept(_))) => match still_there(Ok(answer)) {
                Ok(()) => {
                    self.asks.pop_front();
                    self.look()
                }
                Err(lost) => self.abort(lost),
            },
            (Stage::Prepare | Stage::Decide, answer) => self.committing(answer),
            (Stage::LookUp, Ok(Answer::Known(outcome))) => match outcome.recorded {
                Some(recorded) => Turn::Done(decode_outcome(&recorded)),
                None => {
                    self.over = true;
                    Turn::Again(Error::retry("40001", "not executed yet"))
                }
            },
            (_, Ok(answer)) => Turn::Done(Err(Error::internal(format!("unexpected {answer:?}")))),
            (_, Err(error)) => self.failed(error),
        }
    }

    fn locked(&mut self, group: u32, stay: Stay, next: Stage) -> Turn {
        if let Err(lost) = self.stays.given(group, stay) {
            return self.abort(lost);
        }
        match next {
            Stage::Scan(at) if at == self.ranges.len() => return self.execute(),
            Stage::Prepare => self.prepare(),
            _ => self.stage = next,
        }
        match self.looks {
            true => Turn::Later,
            false => Turn::On,
        }
    }

    /// A step is done; the next begins behind it, or is of the next kind, or in the next group.
    fn staged(&mut self, at: usize, inserted: bool, next: Option<Bytes>) -> Turn {
        match next {
            Some(next) if next == self.after => {
                return Turn::Again(Error::retry("53100", "not applied yet"));
            }
            Some(next) => self.after = next,
            None => {
                self.after = Bytes::new();
                match (inserted, at + 1 < self.parts.len()) {
                    (false, _) => self.stage = Stage::StepBack(at, true),
                    (true, true) => self.stage = Stage::StepBack(at + 1, false),
                    (true, false) => self.decide(),
                }
            }
        }
        Turn::On
    }

    pub fn failed(&mut self, error: Error) -> Turn {
        match (self.stage, error.class()) {
            // May be repeated, at another leader too.
            (Stage::StepBack(..), Class::Retry | Class::Unknown) => match error.sqlstate() {
                "40001" => self.end(Err(error)),
                _ => Turn::Again(error),
            },
            (Stage::Prepare | Stage::Decide, _) => self.committing(Err(error)),
            // It is asked until it is answered.
            (Stage::LookUp, Class::Retry | Class::Unknown) => Turn::Again(error),
            // The session was evicted.
            (Stage::LookUp, Class::Request) => Turn::Lost,
            (_, Class::Request) if error.sqlstate() == "25000" => self.abort(error),
            (_, Class::Request) => Turn::Done(Err(error)),
            (_, Class::Retry | Class::Unknown) => self.abort(error),
        }
    }

    /// True if the same transaction goes on after a failure: only its question is repeated.
    pub fn goes_on(&self) -> bool {
        !self.over
            && matches!(
                self.stage,
                Stage::Decide | Stage::LookUp | Stage::StepBack(..)
            )
    }

    fn execute(&mut self) -> Turn {
        let mut view = View {
            rows: &self.rows,
            writes: BTreeMap::new(),
            own_count: key_of_done(self.task.op),
        };
        let mut env = TxnEnv {
            wall_us: 0,
            seed: 0,
            partition: 0,
            partitions: self.groups,
            budget: Budget::new(1000),
            wait: None,
            lease: None,
            context: None,
        };
        self.result = self.task.run(&mut view, &mut env);
        self.writes = view.writes;
        if self.looks {
            self.asks = self.stays.questions(self.txn).into();
            return self.look();
        }
        self.prepare();
        Turn::On
    }

    /// Asks after the locks that it has not looked at yet; without any it is done.
    fn look(&mut self) -> Turn {
        self.stage = Stage::Look;
        if !self.asks.is_empty() {
            return Turn::On;
        }
        self.release();
        Turn::Done(self.result.clone())
    }

    /// The locks are there, and what is to be written is known.
    fn prepare(&mut self) {
        let groups = self.parts.iter().chain([&self.coordinator]);
        let parts = groups.map(|group| (*group, self.part(*group)));
        let mut parts: BTreeMap<u32, Part> = parts.collect();
        self.stays.stamp(&mut parts, Part::default);
        let mut commit = TwoPhase::new(self.txn, self.coordinator, parts, self.deadline_ts);
        if let Some(request) = self.session {
            commit.record(request, encode_outcome(&self.result).unwrap_or_default());
        }
        self.asks = commit.take_prepares().into();
        self.commit = Some(commit);
        self.after_prepare();
    }

    fn after_prepare(&mut self) {
        match (self.asks.is_empty(), self.to_ts) {
            (false, _) => self.stage = Stage::Prepare,
            (true, Some(_)) => self.stage = Stage::StepBack(0, false),
            (true, None) => self.decide(),
        }
    }

    fn decide(&mut self) {
        if let Some(commit) = &mut self.commit {
            self.asks = [(self.coordinator, commit.question())].into();
            self.stage = Stage::Decide;
        }
    }

    /// The answer to a question of two-phase commit.
    fn committing(&mut self, answer: Result<Answer>) -> Turn {
        let Some(commit) = &mut self.commit else {
            return Turn::Lost;
        };
        if self.stage == Stage::Prepare {
            let heard = answer.as_ref().err().cloned();
            let ended = match commit.prepared(answer) {
                Ok(()) => {
                    self.asks.pop_front();
                    self.after_prepare();
                    return Turn::On;
                }
                Err(error) => self.end(Err(error)),
            };
            return match (ended, heard) {
                // Whom to ask next depends on what was heard.
                (Turn::Again(_), Some(heard)) => Turn::Again(heard),
                (ended, _) => ended,
            };
        }
        // What a node would bear is a fault here.
        let resolving = matches!(self.asks[0].1, Work::Resolve(_));
        match &answer {
            Ok(Answer::Committed(_) | Answer::Repeated(_) | Answer::Decided(_)) => {}
            Ok(other) => return Turn::Done(Err(Error::internal(format!("unexpected {other:?}")))),
            Err(error) if resolving && error.class() == Class::Request => {
                return Turn::Done(Err(error.clone()));
            }
            Err(_) => {}
        }
        match commit.answered(answer) {
            two_phase::Turn::Again(error) => {
                self.decide();
                Turn::Again(error)
            }
            two_phase::Turn::Over(end) => self.end(end),
        }
    }

    fn end(&mut self, end: Result<Ended>) -> Turn {
        self.over = true;
        if let Some(commit) = &self.commit {
            let (txn, (groups, commit_ts)) = (self.txn, commit.told(&end));
            let settle = |group| (group, Work::Settle(Settle { txn, commit_ts }));
            match commit_ts {
                _ if groups.is_empty() => {}
                Some(ts) => self
                    .chores
                    .push(Chore::finish(txn, ts, &groups, self.coordinator)),
                None => self
                    .chores
                    .push(Chore::new(groups.into_iter().map(settle).collect())),
            }
        }
        let error = match end {
            Ok(Ended::Committed(ts)) => {
                return Turn::Done(match self.to_ts {
                    Some(_) => Ok(encode(&[ts])),
                    None => self.result.clone(),
                });
            }
            Ok(Ended::Repeated(outcome)) => return Turn::Done(decode_outcome(&outcome)),
            Err(error) => error,
        };
        match error.class() {
            Class::Retry => Turn::Again(error),
            Class::Unknown if self.session.is_some() => {
                (self.over, self.stage) = (false, Stage::LookUp);
                Turn::Again(error)
            }
            Class::Unknown => Turn::Lost,
            // The session was evicted: another attempt would not be told apart from the first.
            Class::Request if self.stage == Stage::Decide => Turn::Lost,
            Class::Request => Turn::Done(Err(error)),
        }
    }

    fn abort(&mut self, error: Error) -> Turn {
        self.release();
        Turn::Again(error)
    }

    /// Nothing is prepared: the locks are given back.
    fn release(&mut self) {
        self.over = true;
        let txn = self.txn;
        let release = |group: &u32| (*group, Work::Release(Release { txn }));
        self.chores
            .push(Chore::new(self.parts.iter().map(release).collect()));
    }
}

/// The rows to lock, by group and mode.
fn locks_of(touched: &[(Row, bool)], groups: u32) -> Vec<(u32, LockMode, Vec<Row>)> {
    let mut locks: Vec<(u32, LockMode, Vec<Row>)> = Vec::new();
    for &(row, writes) in touched.iter().filter(|(row, _)| row.0 != RANGE) {
        let group = group_of(row.1, groups);
        let mode = match writes {
            true => LockMode::Update,
            false => LockMode::Share,
        };
        match locks.iter_mut().find(|(g, m, _)| (*g, *m) == (group, mode)) {
            Some((_, _, rows)) => rows.push(row),
            None => locks.push((group, mode, vec![row])),
        }
    }
    locks
}

fn all_of_back() -> Span {
    let from = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
    Span::range(from(BACK), from(BACK + 1))
}

fn key_of_done(op: u64) -> Bytes {
    key((super::load::DONE, op))
}

fn group_of_key(key: &[u8], groups: u32) -> u32 {
    group_of(row_of(key).1, groups)
}

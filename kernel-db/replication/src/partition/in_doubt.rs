//! Transactions over several partitions that are not finished here: what is prepared and not settled, what was decided
//! and may still be asked for.
//!
//! What holds (I12): all of it is in records, so an opening finds the same again; a prepare is in the way of snapshots at or
//! above its timestamp until its settlement is applied, or the entry that attaches its chunks; a decision is kept until every participant has settled, and any until
//! the log's time is past the transaction's deadline, after which an unknown transaction was aborted.
//!
//! Whoever is in doubt for long asks, and asks again ever more rarely: nobody's death leaves this to a human.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::attached::{Attachment, Attachments};
use super::locks::Locks;
use super::records::{self, PreparedRecord, Record};
use super::replica::Now;
use crate::txn::LargeCommits;
use crate::txn::messages::{LockMode, Span, TxnId, user_table_of};
use kernel_base::error::Result;
use kernel_storage::StateStore;

/// Between two questions about the same transaction, at most.
const BACKOFF_US_MAX: u64 = 8_000_000;
/// The gateway of a staged part says every second that it goes on; silent for longer, it is gone.
const STAGED_SILENCE_US: u64 = 5_000_000;
/// Leaders may come and go faster than that. So the log holds that it was heard, at most this long ago while it goes on; and
/// whoever was not heard for as long as the second is gone: without a leader to talk to, it gives up before that.
const HEARD_EVERY_US: u64 = 10_000_000;
const HEARD_AGO_US_MAX: u64 = 40_000_000;
/// Records dropped at one tick: more than come in that time, few enough not to be felt.
const DROP_STEP: usize = 512;

pub struct PreparedTxn {
    pub record: PreparedRecord,
    /// None while its batch is open.
    pub ts: Option<u64>,
    /// Of a staged part, once it is being settled: how far.
    pub settled_to: Option<Bytes>,
    /// The last time at which the log knows of the gateway of a staged part, by the system clock.
    heard_us: u64,
    /// Its commit timestamp, once its chunks are attached.
    attached_ts: Option<u64>,
    number: u64,
    ask: Ask,
}

impl PreparedTxn {
    /// The users' tables that its chunks write.
    pub fn tables(&self) -> &[u32] {
        self.record
            .chunks
            .as_ref()
            .map_or(&[], |chunks| &chunks.tables)
    }
}

/// When to ask again.
struct Ask {
    next_us: u64,
    pause_us: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The timestamp is not known while the batch is open.
    Commit(Option<u64>),
    Abort,
}

struct Decided {
    verdict: Verdict,
    deadline_ts: u64,
    /// Who may not know: empty once all have settled.
    others: Vec<u32>,
    ask: Ask,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Settled {
    No,
    /// By the open batch.
    Open,
    At(u64),
}

/// A prepare as snapshots see it: in their way until its settlement is applied.
struct Unsettled {
    ts: Option<u64>,
    settled: Settled,
    /// The same for the attachment of a large transaction's chunks.
    attached: Settled,
}

impl Unsettled {
    /// True if a snapshot of the entries up to `index` need not wait for it.
    fn is_passed(&self, index: u64, large: LargeCommits) -> bool {
        is_up_to(self.settled, index)
            || (large == LargeCommits::Pass && is_up_to(self.attached, index))
    }
}

/// What to ask or tell others.
pub enum Reminder {
    Resolve {
        txn: TxnId,
        coordinator: u32,
        deadline_ts: u64,
    },
    Finish {
        txn: TxnId,
        commit_ts: u64,
        others: Vec<u32>,
    },
}

/// See the module's description.
pub struct InDoubt {
    prepared: BTreeMap<TxnId, PreparedTxn>,
    unsettled: BTreeMap<u64, Unsettled>,
    decided: BTreeMap<TxnId, Decided>,
    /// Decisions to commit that somebody may not know.
    unfinished: BTreeSet<TxnId>,
    /// Decisions that go when the log's time has passed their deadline.
    going: BTreeSet<(u64, TxnId)>,
    /// Of the open batch.
    new_prepared: Vec<(TxnId, u64)>,
    new_settled: Vec<u64>,
    new_decided: Vec<TxnId>,
    numbers: u64,
    /// How long somebody else may take before he is asked.
    patience_us: u64,
}

impl InDoubt {
    /// From the records of a state that has applied the whole log; takes the locks of what is prepared.
    pub fn load<S: StateStore>(
        store: &S,
        locks: &mut Locks,
        now: Now,
        patience_us: u64,
    ) -> Result<Self> {
        let now_us = now.mono_us;
        let mut doubt = Self {
            prepared: BTreeMap::new(),
            unsettled: BTreeMap::new(),
            decided: BTreeMap::new(),
            unfinished: BTreeSet::new(),
            going: BTreeSet::new(),
            new_prepared: Vec::new(),
            new_settled: Vec::new(),
            new_decided: Vec::new(),
            numbers: 0,
            patience_us,
        };
        for (txn, ts, record) in records::load(store)? {
            match record {
                Record::Prepared(record) => {
                    lock(locks, txn, &record, now_us);
                    let heard = match record.staged {
                        true => store.get(&records::heard_key(txn))?,
                        false => None,
                    };
                    let heard_us = heard.map_or(ts, |row| row.ts.max(ts));
                    doubt.add_prepared(txn, record, Some(ts), now, heard_us);
                }
                Record::Decided(record) => {
                    let verdict = if record.commit {
                        Verdict::Commit(Some(ts))
                    } else {
                        Verdict::Abort
                    };
                    doubt.add_decided(txn, verdict, record.others, record.deadline_ts, now_us);
                }
            }
        }
        for attachment in Attachments::load(store)?.txns {
            if let Some(prepared) = doubt.attach(attachment.txn, attachment.commit_ts) {
                unlock_attached(locks, attachment.txn, &prepared.record);
            }
        }
        doubt.sealed(0, 0);
        Ok(doubt)
    }

    pub fn prepared(&self, txn: TxnId) -> Option<&PreparedTxn> {
        self.prepared.get(&txn)
    }

    pub fn verdict(&self, txn: TxnId) -> Option<Verdict> {
        self.decided.get(&txn).map(|decided| decided.verdict)
    }

    /// The open batch prepares it; `lock` was called.
    pub fn prepare(&mut self, txn: TxnId, record: PreparedRecord, now: Now) {
        self.add_prepared(txn, record, None, now, wall_us(now));
    }

    fn add_prepared(
        &mut self,
        txn: TxnId,
        record: PreparedRecord,
        ts: Option<u64>,
        now: Now,
        heard_us: u64,
    ) {
        self.numbers += 1;
        let (number, mut ask) = (self.numbers, self.first_ask(now.mono_us));
        if record.staged && record.chunks.is_none() {
            let ago_us = wall_us(now).saturating_sub(heard_us);
            let patience_us = STAGED_SILENCE_US.min(HEARD_AGO_US_MAX.saturating_sub(ago_us));
            ask.next_us = now.mono_us + patience_us;
        }
        let prepared = PreparedTxn {
            record,
            ts,
            settled_to: None,
            heard_us,
            attached_ts: None,
            number,
            ask,
        };
        let settled = Settled::No;
        self.prepared.insert(txn, prepared);
        self.unsettled.insert(
            number,
            Unsettled {
                ts,
                settled,
                attached: Settled::No,
            },
        );
        self.new_prepared.push((txn, number));
    }

    /// The open batch attaches its chunks.
    pub fn attach(&mut self, txn: TxnId, commit_ts: u64) -> Option<&PreparedTxn> {
        let prepared = self.prepared.get_mut(&txn)?;
        prepared.attached_ts = Some(commit_ts);
        self.unsettled.get_mut(&prepared.number)?.attached = Settled::Open;
        self.new_settled.push(prepared.number);
        Some(prepared)
    }

    pub fn is_attached(&self, txn: TxnId) -> bool {
        self.prepared
            .get(&txn)
            .is_some_and(|prepared| prepared.attached_ts.is_some())
    }

    pub fn attachments(&self) -> Attachments {
        let attachment = |(txn, prepared): (&TxnId, &PreparedTxn)| {
            Some(Attachment {
                txn: *txn,
                commit_ts: prepared.attached_ts?,
                tables: prepared.tables().to_vec(),
            })
        };
        let txns = self.prepared.iter().filter_map(attachment).collect();
        Attachments { txns }
    }

    /// The prepared transactions whose commit timestamp this partition does not know.
    pub fn undecided(&self) -> impl Iterator<Item = TxnId> {
        let undecided = self
            .prepared
            .iter()
            .filter(|(_, prepared)| prepared.attached_ts.is_none());
        undecided.map(|(txn, _)| *txn)
    }

    /// The open batch settles it. Returns what was prepared.
    pub fn settle(&mut self, txn: TxnId) -> Option<PreparedTxn> {
        let prepared = self.prepared.remove(&txn)?;
        if let Some(unsettled) = self.unsettled.get_mut(&prepared.number) {
            unsettled.settled = Settled::Open;
            self.new_settled.push(prepared.number);
        }
        Some(prepared)
    }

    /// The open batch holds the decision.
    pub fn decide(
        &mut self,
        txn: TxnId,
        commit: bool,
        others: Vec<u32>,
        deadline_ts: u64,
        now_us: u64,
    ) {
        let verdict = if commit {
            Verdict::Commit(None)
        } else {
            Verdict::Abort
        };
        self.add_decided(txn, verdict, others, deadline_ts, now_us);
    }

    fn add_decided(
        &mut self,
        txn: TxnId,
        verdict: Verdict,
        others: Vec<u32>,
        deadline_ts: u64,
        now_us: u64,
    ) {
        if others.is_empty() {
            self.going.insert((deadline_ts, txn));
        } else {
            self.unfinished.insert(txn);
        }
        let decided = Decided {
            verdict,
            deadline_ts,
            others,
            ask: self.first_ask(now_us),
        };
        self.decided.insert(txn, decided);
        self.new_decided.push(txn);
    }

    /// Whoever stages a part goes on with it. True: the log is to hold that.
    pub fn keep(&mut self, txn: TxnId, now: Now) -> bool {
        let prepared = self.prepared.get_mut(&txn);
        let Some(prepared) = prepared.filter(|prepared| prepared.record.staged) else {
            return false;
        };
        if prepared.record.chunks.is_some() {
            prepared.ask.next_us = now.mono_us + self.patience_us;
            return false;
        }
        prepared.ask.next_us = now.mono_us + STAGED_SILENCE_US;
        let tells = wall_us(now) >= prepared.heard_us + HEARD_EVERY_US;
        if tells {
            prepared.heard_us = wall_us(now);
        }
        tells
    }

    /// The open batch settles a staged part up to `place`.
    pub fn settle_up_to(&mut self, txn: TxnId, place: Bytes) {
        if let Some(prepared) = self.prepared.get_mut(&txn) {
            prepared.settled_to = Some(place);
        }
    }

    fn first_ask(&self, now_us: u64) -> Ask {
        Ask {
            next_us: now_us + self.patience_us,
            pause_us: self.patience_us,
        }
    }

    /// All participants have settled.
    pub fn forget(&mut self, txn: TxnId) {
        if self.unfinished.remove(&txn)
            && let Some(decided) = self.decided.get_mut(&txn)
        {
            decided.others.clear();
            self.going.insert((decided.deadline_ts, txn));
        }
    }

    /// Decisions nobody will ask for any more: `committed_ts` is the log's time. The open batch drops their records.
    pub fn drop_decisions(&mut self, committed_ts: u64) -> Vec<TxnId> {
        let mut gone = Vec::new();
        while gone.len() < DROP_STEP
            && let Some((deadline_ts, txn)) = self.going.first().copied()
            && deadline_ts < committed_ts
        {
            self.going.pop_first();
            self.decided.remove(&txn);
            gone.push(txn);
        }
        gone
    }

    /// The open batch was closed: it is entry `index`, of timestamp `ts`.
    pub fn sealed(&mut self, index: u64, ts: u64) {
        for (txn, number) in self.new_prepared.drain(..) {
            if let Some(prepared) = self.prepared.get_mut(&txn) {
                prepared.ts.get_or_insert(ts);
            }
            if let Some(unsettled) = self.unsettled.get_mut(&number) {
                unsettled.ts.get_or_insert(ts);
            }
        }
        for number in self.new_settled.drain(..) {
            if let Some(unsettled) = self.unsettled.get_mut(&number) {
                for step in [&mut unsettled.attached, &mut unsettled.settled] {
                    if *step == Settled::Open {
                        *step = Settled::At(index);
                    }
                }
            }
        }
        for txn in self.new_decided.drain(..) {
            if let Some(decided) = self.decided.get_mut(&txn)
                && decided.verdict == Verdict::Commit(None)
            {
                decided.verdict = Verdict::Commit(Some(ts));
            }
        }
    }

    /// Everything up to `index` is applied: what was settled there is in nobody's way any more.
    pub fn applied(&mut self, index: u64) {
        self.unsettled
            .retain(|_, unsettled| !is_up_to(unsettled.settled, index));
    }

    /// The newest prepare, for `is_settled_up_to`.
    pub fn newest(&self) -> u64 {
        self.numbers
    }

    /// True if all prepares up to number `number` are settled by entries up to `commit`, or passed.
    pub fn is_settled_up_to(&self, number: u64, commit: u64, large: LargeCommits) -> bool {
        let mut older = self.unsettled.range(..=number);
        older.all(|(_, unsettled)| unsettled.is_passed(commit, large))
    }

    /// True if all prepares at or below `ts` are settled by entries up to `applied`, or passed.
    pub fn is_settled_at(&self, ts: u64, applied: u64, large: LargeCommits) -> bool {
        let below = |unsettled: &&Unsettled| unsettled.ts.is_some_and(|prepared| prepared <= ts);
        let mut older = self.unsettled.values().filter(below);
        older.all(|unsettled| unsettled.is_passed(applied, large))
    }

    /// Who is to be asked or told now.
    /// I4: what is decided is told only when the decision is committed, at or below `committed_ts`.
    pub fn remind(&mut self, now_us: u64, committed_ts: u64) -> Vec<Reminder> {
        let mut reminders = Vec::new();
        for (txn, prepared) in &mut self.prepared {
            // Not before the prepare itself is in the log.
            if prepared.ts.is_some() && prepared.ask.is_due(now_us) {
                reminders.push(Reminder::Resolve {
                    txn: *txn,
                    coordinator: prepared.record.coordinator,
                    deadline_ts: prepared.record.deadline_ts,
                });
            }
        }
        for txn in &self.unfinished {
            if let Some(decided) = self.decided.get_mut(txn)
                && let Verdict::Commit(Some(commit_ts)) = decided.verdict
                && commit_ts <= committed_ts
                && decided.ask.is_due(now_us)
            {
                reminders.push(Reminder::Finish {
                    txn: *txn,
                    commit_ts,
                    others: decided.others.clone(),
                });
            }
        }
        reminders
    }
}

impl Ask {
    fn is_due(&mut self, now_us: u64) -> bool {
        if now_us < self.next_us {
            return false;
        }
        self.next_us = now_us + self.pause_us;
        self.pause_us = (self.pause_us * 2).min(BACKOFF_US_MAX);
        true
    }
}

fn wall_us(now: Now) -> u64 {
    u64::try_from(now.wall_us).unwrap_or(0)
}

fn is_up_to(step: Settled, index: u64) -> bool {
    matches!(step, Settled::At(at) if at <= index)
}

/// I12: what a prepared transaction has written is locked exclusively, what it has read as it was read.
pub fn lock(locks: &mut Locks, txn: TxnId, record: &PreparedRecord, now_us: u64) {
    let may_be_staged =
        |key: &Bytes| record.staged && (record.chunks.is_none() || user_table_of(key).is_some());
    for kept in &record.locks {
        // An unknown mode is as strong as any.
        let mode = LockMode::try_from(kept.mode).unwrap_or(LockMode::Update);
        if mode.is_exclusive() && may_be_staged(&kept.span.from) {
            locks.acquire_written(txn, kept.span.clone(), now_us);
        } else {
            locks.acquire(txn, kept.span.clone(), mode, now_us);
        }
    }
    for write in &record.writes {
        locks.acquire_written(txn, Span::key(write.key.clone()), now_us);
    }
    if record.staged {
        locks.mark_bulk_written(txn);
    }
    locks.set_prepared(txn);
}

/// An attached transaction has its place in the order of commits, so others may change what it has
/// read. Only the sources of its links must stay as they are.
pub fn unlock_attached(locks: &mut Locks, txn: TxnId, record: &PreparedRecord) {
    for write in &record.writes {
        locks.show(txn, &write.key);
    }
    if record
        .chunks
        .as_ref()
        .is_some_and(|chunks| !chunks.has_links)
    {
        locks.release_reads(txn);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kernel_storage::memory::MemState;

    #[test]
    fn i4_a_decision_is_told_to_others_only_when_it_is_committed() {
        let mut doubt = InDoubt::load(
            &MemState::new(),
            &mut Locks::default(),
            Now::default(),
            1_000,
        )
        .unwrap();
        let txn = TxnId::default();
        doubt.decide(txn, true, vec![2], 1_000_000, 0);
        doubt.sealed(5, 100);
        assert!(doubt.remind(2_000, 99).is_empty());
        let told = doubt.remind(2_000, 100);
        assert!(matches!(
            told[..],
            [Reminder::Finish { commit_ts: 100, .. }]
        ));
    }
}

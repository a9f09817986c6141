//! What a replica's log and state show of two-phase commits.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_replication::partition::apply::payload::{LogPayload, op::Kind};
use kernel_replication::partition::attached::Attachments;
use kernel_replication::partition::partners::{self, Partner};
use kernel_replication::partition::records::{self, DecisionRecord, PreparedRecord, Record};
use kernel_replication::txn::messages::TxnId;
use kernel_storage::{StateMeta, StateStore};
use prost::Message;

use crate::State;

/// A participant's part of a transaction.
#[derive(Default)]
pub struct Part {
    pub ts: u64,
    pub coordinator: u32,
    pub deadline_ts: u64,
    pub is_staged: bool,
    pub has_writes: bool,
}

/// A coordinator's decision to commit.
pub struct Commit {
    pub ts: u64,
    pub record: DecisionRecord,
    /// False if a later leader may have replaced its entry.
    pub is_certain: bool,
}

#[derive(Default)]
pub struct Evidence {
    /// The replica has every entry of its group up to this timestamp.
    pub covered_ts: u64,
    /// Entries up to this timestamp may have left the log.
    pub truncated_ts: u64,
    pub parts: HashMap<TxnId, Part>,
    /// The parts that are still prepared.
    pub pending: BTreeSet<TxnId>,
    /// The commit timestamps in the entries that resolved a part. One is its own, if it wrote.
    pub resolved: HashMap<TxnId, BTreeSet<u64>>,
    pub commits: HashMap<TxnId, Commit>,
    /// For each partner, the newest shared commit, and as `previous` the newest that has left the log.
    pub marks: BTreeMap<Partner, partners::Mark>,
}

impl Evidence {
    pub fn new(meta: &StateMeta, has_whole_log: bool) -> Self {
        Self {
            covered_ts: meta.last_ts.max(meta.ceiling),
            truncated_ts: if has_whole_log { 0 } else { meta.last_ts },
            ..Self::default()
        }
    }

    /// Call it before the log is applied.
    pub fn read_records(&mut self, store: &State) -> Result<()> {
        for (txn, ts, record) in records::load(store)? {
            self.note(txn, ts, record, true);
        }
        Ok(())
    }

    pub fn read_entry(&mut self, data: &Bytes, is_committed: bool) -> Result<()> {
        let entry: LogPayload = decode(data)?;
        if entry.ts > 0 {
            self.truncated_ts = self.truncated_ts.min(entry.ts - 1);
        }
        if is_committed {
            // I13: a later leader commits above the ceiling.
            self.covered_ts = self.covered_ts.max(entry.ts).max(entry.ceiling);
        }
        let in_sections = entry.sections.iter().flat_map(|section| &section.ops);
        for op in entry.ops.iter().chain(in_sections) {
            let (key, value) = match &op.kind {
                Some(Kind::Put(put)) => (&put.key, Some(&put.value)),
                Some(Kind::Delete(key) | Kind::StagedRun(key)) => (key, None),
                // The chunks of a transaction that has not committed.
                Some(Kind::DeleteRange(range)) if records::is_chunk_key(&range.from) => continue,
                Some(Kind::DeleteRange(range)) => (&range.from, None),
                _ => continue,
            };
            if let Some((partner, mark)) = value.and_then(|value| partners::decode(key, value)) {
                self.marks.entry(partner).or_insert(mark);
            }
            if let Some(value) = value.filter(|_| *key == records::attached_key()) {
                for attached in decode::<Attachments>(value)?.txns {
                    self.resolved
                        .entry(attached.txn)
                        .or_default()
                        .insert(attached.commit_ts);
                }
            }
            let Some(txn) = records::txn_of(key) else {
                continue;
            };
            let is_prepare = records::is_prepared_key(key);
            match value {
                Some(value) if is_prepare => {
                    self.note(
                        txn,
                        entry.ts,
                        Record::Prepared(decode(value)?),
                        is_committed,
                    );
                }
                Some(value) if *key == records::decision_key(txn) => {
                    self.note(txn, entry.ts, Record::Decided(decode(value)?), is_committed);
                }
                None if is_prepare || key.starts_with(&records::staged_key(txn, &[])) => {
                    let stamps = entry.sections.iter().map(|section| section.ts);
                    self.resolved.entry(txn).or_default().extend(stamps);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Call it after the log is applied.
    pub fn finish(&mut self, store: &State) -> Result<()> {
        self.covered_ts = self.covered_ts.min(store.meta().last_ts);
        for (partner, newest) in partners::load(store)? {
            let previous = self
                .marks
                .get(&partner)
                .map_or(newest, |first| first.previous);
            self.marks
                .insert(partner, partners::Mark { newest, previous });
        }
        for (txn, _, record) in records::load(store)? {
            if matches!(record, Record::Prepared(_)) {
                self.pending.insert(txn);
            }
        }
        Ok(())
    }

    pub fn mark(&self, partner: Partner) -> partners::Mark {
        self.marks.get(&partner).copied().unwrap_or_default()
    }

    /// True if the replica has marks, so that its partners have marked what it lacks. Old data has none.
    pub fn has_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    fn note(&mut self, txn: TxnId, ts: u64, record: Record, is_certain: bool) {
        match record {
            Record::Prepared(PreparedRecord {
                coordinator,
                deadline_ts,
                staged,
                writes,
                ..
            }) => {
                let part = Part {
                    ts,
                    coordinator,
                    deadline_ts,
                    is_staged: staged,
                    has_writes: !writes.is_empty(),
                };
                self.parts.entry(txn).or_insert(part);
            }
            Record::Decided(record) if record.commit => {
                self.commits.entry(txn).or_insert(Commit {
                    ts,
                    record,
                    is_certain,
                });
            }
            Record::Decided(_) => {}
        }
    }

    /// True if this participant has applied its part of the commit, or still can.
    pub fn can_commit(&self, txn: TxnId, commit: &Commit) -> bool {
        let stamps = self.resolved.get(&txn);
        if stamps.is_some_and(|stamps| stamps.contains(&commit.ts)) {
            return true;
        }
        // A prepare and its staged rows precede the decision.
        let has_all = self.covered_ts >= commit.ts;
        match self.parts.get(&txn) {
            Some(part) if self.pending.contains(&txn) => {
                !part.is_staged || has_all && (commit.is_certain || stamps.is_none())
            }
            Some(part) => commit.is_certain || !(part.has_writes || part.is_staged),
            None => has_all && commit.is_certain,
        }
    }
}

fn decode<M: Message + Default>(bytes: &Bytes) -> Result<M> {
    M::decode(bytes.clone()).map_err(|error| {
        Error::new(
            sqlstate::DATA_CORRUPTED,
            format!("a log entry is damaged: {error}"),
        )
    })
}

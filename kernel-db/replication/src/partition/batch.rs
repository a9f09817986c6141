//! Batches: the transactions of one Raft entry, and the replies that wait for it.

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message as _;

use super::apply::payload::{
    LogPayload, Op as LogOp, Put, PutPrepared, Range, Section as LogSection, op::Kind as OpKind,
};
use super::encode::{
    self, NUMBER_FIELD_BYTES_MAX, PAYLOAD_CEILING, PAYLOAD_FLOOR, PAYLOAD_TS, SessionReply, Suffix,
    put_number,
};
use super::named::Named;
use super::runs::Run;
use super::sessions::StoredResponse;
use crate::txn::messages::{Answer, Write};
use kernel_base::error::Result;
use kernel_storage::{Op, Patch, Section, Versioned};

/// What a held reply rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rests {
    /// Its effect, or its recorded outcome, is in the entry: the entry's commit settles it.
    Effect,
    /// As `Effect`, of a step that follows a decision. No client waits for it.
    Resolution,
    /// It saw the state up to the entry, and came before the entry was proposed: the entry's commit shows that this leader
    /// still led when the reply was made.
    Overlay,
    /// As `Overlay`, but it came after the proposal: it needs a lease or a quorum's word too.
    OverlayLate,
}

/// A reply that must not leave yet (I4).
pub struct Held {
    pub id: u64,
    pub result: Result<Bytes>,
    pub rests: Rests,
    /// The answer tells the entry's timestamp, which is not known while the batch is open: made of it when it is closed.
    pub stamped: Option<fn(u64) -> Answer>,
}

impl Held {
    fn stamp(&mut self, ts: u64) {
        if let Some(answer) = self.stamped.take()
            && self.result.is_ok()
        {
            self.result = Ok(answer(ts).into_bytes());
        }
    }
}

/// The batch that transactions are being added to.
#[derive(Default)]
pub struct Batch {
    pub held: Vec<Held>,
    pub sessions: Vec<SessionReply>,
    /// Old versions of the rows that the batch changes. Set when it is closed.
    pub replaced: Vec<(Bytes, Versioned)>,
    /// For the large rows that the entry changes a little.
    pub patches: HashMap<Bytes, Patch>,
    /// The rest of each split row whose change has only its front. Set when it is closed.
    pub split_values: foldhash::HashMap<Bytes, Bytes>,
    /// The staged chunks that the entry commits. Set when it is closed.
    pub runs: Vec<Run>,
    pub evicted: Vec<Bytes>,
    /// The writes of each prepared record of this batch, by the record's key.
    prepared: foldhash::HashMap<Bytes, Vec<Write>>,
    /// Bytes of kept outcomes and prepared writes; the overlay counts those of rows.
    pub bytes: usize,
    /// An entry is wanted even without changes: to raise the ceiling, or to tell the floor.
    pub wanted: bool,
}

/// A proposed batch.
pub struct InFlight {
    pub index: u64,
    pub ts: u64,
    pub ceiling: u64,
    pub proposed_us: u64,
    pub held: Vec<Held>,
}

/// What an entry says beside its changes.
pub struct Stamp {
    pub ts: u64,
    pub ceiling: u64,
    pub floor: u64,
}

/// The most replies that a new batch reserves room for.
const HELD_RESERVED_MAX: usize = 256;

impl Batch {
    /// Empties a batch that has been encoded, and returns its replies. It keeps room for twice as many.
    pub fn restart(&mut self) -> Vec<Held> {
        self.sessions.clear();
        self.sessions.shrink_to(HELD_RESERVED_MAX);
        if !self.prepared.is_empty() {
            self.prepared.clear();
            self.prepared.shrink_to(HELD_RESERVED_MAX / 16);
        }
        self.split_values.clear();
        self.bytes = 0;
        self.wanted = false;
        let room = (2 * self.held.len()).min(HELD_RESERVED_MAX);
        std::mem::replace(&mut self.held, Vec::with_capacity(room))
    }

    pub fn add_outcome(&mut self, session: u128, number: u64, outcome: &StoredResponse) {
        self.bytes += outcome.len() + 32;
        self.sessions.push(SessionReply {
            session,
            number,
            response: outcome.clone(),
            awaits_from: 0,
        });
    }

    /// Adds a release to the outcome that was added last, if that is of `session`. Returns the id
    /// below which it releases. The outcome itself stays: it tells who owns the session.
    pub fn add_release(&mut self, session: u128, awaits_from: u64) -> Option<u64> {
        let last = self.sessions.last_mut().filter(|r| r.session == session)?;
        last.awaits_from = awaits_from.min(last.number);
        Some(last.awaits_from)
    }

    /// The entry will have `writes` in the prepared record that the overlay has under `key`.
    pub fn add_prepared(&mut self, key: Bytes, writes: Vec<Write>) {
        self.bytes += encode::writes_len(&writes);
        self.prepared.insert(key, writes);
    }

    pub fn add_eviction(&mut self, session: u128) {
        self.evicted.push(session.to_be_bytes().to_vec().into());
    }

    /// The batch will be an entry of timestamp `ts`: answers that tell it can be made.
    pub fn stamp(&mut self, ts: u64) {
        self.held.iter_mut().for_each(|held| held.stamp(ts));
    }

    /// The data of the batch's Raft entry. The values of keys in `named` are in the log already.
    pub fn encode(
        &mut self,
        stamp: &Stamp,
        mut ops: Vec<Op>,
        mut sections: Vec<Section>,
        named: &HashMap<Bytes, Named>,
    ) -> Vec<u8> {
        let is_plain = named.is_empty()
            && self.patches.is_empty()
            && self.evicted.is_empty()
            && self.runs.is_empty();
        let rare = (!is_plain)
            .then(|| self.take_rare_fields(&mut ops, std::mem::take(&mut sections), named));
        // A message may come in pieces: the fields with many parts are encoded without being built first.
        let has_suffixes = !self.prepared.is_empty() || !self.split_values.is_empty();
        let suffix = |op: &Op| match op {
            Op::Put { key, .. } if has_suffixes => match self.split_values.get(key) {
                Some(value) => Suffix::Bytes(value),
                None => {
                    (self.prepared.get(key)).map_or(Suffix::None, |writes| Suffix::Writes(writes))
                }
            },
            _ => Suffix::None,
        };
        let changes: usize = ops.iter().map(|op| encode::op_len(op, suffix(op))).sum();
        let replies: usize = self.sessions.iter().map(SessionReply::encoded_len).sum();
        let head = 3 * NUMBER_FIELD_BYTES_MAX + rare.as_ref().map_or(0, LogPayload::encoded_len);
        let settled: usize = sections.iter().map(encode::section_len).sum();
        let replaced = std::mem::take(&mut self.replaced);
        let old_rows = replaced
            .iter()
            .map(|(key, row)| encode::replaced_len(key, row));
        let old_rows: usize = old_rows.sum();
        let mut data = Vec::with_capacity(head + settled + old_rows + changes + replies);
        put_number(&mut data, PAYLOAD_TS, stamp.ts);
        put_number(&mut data, PAYLOAD_CEILING, stamp.ceiling);
        put_number(&mut data, PAYLOAD_FLOOR, stamp.floor);
        for section in &sections {
            encode::section(&mut data, section);
        }
        for (key, row) in &replaced {
            encode::replaced(&mut data, key, row);
        }
        if let Some(rare) = rare {
            rare.encode_raw(&mut data);
        }
        for op in &ops {
            encode::op(&mut data, op, suffix(op));
        }
        for reply in &self.sessions {
            reply.encode(&mut data);
        }
        data
    }

    /// The fields that most entries lack. The changes that have a patch move there from `ops`.
    fn take_rare_fields(
        &mut self,
        ops: &mut Vec<Op>,
        sections: Vec<Section>,
        named: &HashMap<Bytes, Named>,
    ) -> LogPayload {
        let log_section = |section: Section| LogSection {
            ts: section.ts,
            ops: section
                .ops
                .into_iter()
                .map(|op| log_op(op, named))
                .collect(),
        };
        let runs = self.runs.drain(..).map(|run| LogSection {
            ts: run.commit_ts,
            ops: vec![LogOp {
                kind: Some(OpKind::StagedRun(run.chunk)),
            }],
        });
        LogPayload {
            patched: super::patches::take(ops, std::mem::take(&mut self.patches)),
            evicted: std::mem::take(&mut self.evicted),
            sections: sections.into_iter().map(log_section).chain(runs).collect(),
            ..LogPayload::default()
        }
    }
}

fn log_op(op: Op, named: &HashMap<Bytes, Named>) -> LogOp {
    let kind = match op {
        Op::Put { key, value, fresh } => match named.get(&key).cloned() {
            Some(Named { record, place }) => OpKind::PutPrepared(PutPrepared {
                key,
                record,
                place,
                fresh,
            }),
            None => OpKind::Put(Put { key, value, fresh }),
        },
        Op::Delete { key } => OpKind::Delete(key),
        Op::DeleteRange { from, to } => OpKind::DeleteRange(Range { from, to }),
    };
    LogOp { kind: Some(kind) }
}

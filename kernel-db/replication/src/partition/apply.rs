//! Apply: committed entries become rows. Runs on leader and follower alike.
//!
//! I7: apply sees bytes only; no SQL, clock or randomness, so that all replicas end with the same state. An error here
//! must stop the node: a replica that skips an entry is no replica.

use bytes::Bytes;
use raft::eraftpb::{Entry, EntryType};

use super::decode::Remainder;
use super::named::{Found, Named, NamedValues};
use super::patches;
use kernel_base::error::{Error, Result};
use kernel_base::link::Link;
use kernel_storage::{
    AppliedEntry, Checkpoint, Op, Patch, Section, SessionRecord, StateStore, Versioned,
};

/// A write ends with the entry that brings it to this many changes. The store keeps a whole write
/// in memory, and a follower that has fallen behind gets jobs of any size.
const CHANGES_PER_WRITE: usize = 32_768;

/// The log payload (`proto/log.proto`).
#[allow(missing_docs)]
pub mod payload {
    include!(concat!(env!("OUT_DIR"), "/dbos.log.rs"));
}

/// Committed entries of one group, in order.
#[derive(Clone, Debug, Default)]
pub struct ApplyJob {
    pub group: u32,
    /// To be installed first; what was applied or waits before it is in it.
    pub install: Option<Checkpoint>,
    pub entries: Vec<Entry>,
    /// Index of each entry that changes the members, and the members from there on.
    pub members: Vec<(u64, Bytes)>,
}

impl ApplyJob {
    /// Adds a later job of the same group.
    pub fn merge(&mut self, later: Self) {
        if later.install.is_some() {
            *self = later;
            return;
        }
        self.entries.extend(later.entries);
        self.members.extend(later.members);
    }
}

/// For `Input::Applied`: how far the state store has applied the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppliedReport {
    pub index: u64,
    /// Applied and flushed.
    pub durable: u64,
    /// Highest floor among the entries: every member holds the log up to there.
    pub floor: u64,
}

/// Applies a job in atomic writes of whole entries (I8).
pub fn run<S: StateStore>(store: &S, job: ApplyJob) -> Result<AppliedReport> {
    if let Some(checkpoint) = &job.install {
        store.install(checkpoint)?;
    }
    let applied_index = store.meta().applied_index;
    let mut decoded = Vec::with_capacity(job.entries.len());
    let mut values = NamedValues::new(store);
    let (mut floor, mut last, mut changes) = (0, None, 0);
    let mut members = job.members.into_iter().peekable();
    for entry in job.entries {
        last = Some(entry.index);
        let changed = members.next_if(|(index, _)| *index == entry.index);
        // A replay: what it names may be gone.
        let again = entry.index <= applied_index;
        let named = (!again).then_some(&mut values);
        let (mut entry, its_floor) = decode(entry, changed.map(|(_, members)| members), named)?;
        floor = floor.max(its_floor);
        if !again && !entry.patches.is_empty() {
            // A patch applies to what all earlier entries have left.
            store.apply(&std::mem::take(&mut decoded))?;
            changes = 0;
            fill_patched(store, &mut entry)?;
        }
        if has_links(&entry) {
            store.apply(&std::mem::take(&mut decoded))?;
            fill_linked(store, &mut entry)?;
            // The values are large, so they do not wait for further entries.
            changes = CHANGES_PER_WRITE;
        }
        if !again {
            values.note(&entry.ops);
            changes += entry.ops.len() + entry.sections.iter().map(|s| s.ops.len()).sum::<usize>();
            changes += entry.runs.iter().map(|run| run.row_count()).sum::<usize>();
            decoded.push(entry);
        }
        if changes >= CHANGES_PER_WRITE {
            store.apply(&decoded)?;
            decoded.clear();
            changes = 0;
        }
    }
    store.apply(&decoded)?;
    let index = last.or(job.install.map(|c| c.index)).unwrap_or(0);
    Ok(AppliedReport {
        index,
        durable: store.durable_index(),
        floor,
    })
}

/// Gives the writes that have a patch their values.
fn fill_patched<S: StateStore>(store: &S, entry: &mut AppliedEntry) -> Result<()> {
    let settled = entry.sections.iter_mut().flat_map(|s| &mut s.ops);
    for op in entry.ops.iter_mut().chain(settled) {
        if let Op::Put { key, value, .. } = op
            && let Some(patch) = entry.patches.get(key)
        {
            *value = patches::apply(patch, store.get(key)?.map(|row| row.value))?;
        }
    }
    Ok(())
}

fn has_links(entry: &AppliedEntry) -> bool {
    let mut settled = entry.sections.iter().flat_map(|section| &section.ops);
    settled.any(|op| matches!(op, Op::Put { value, .. } if Link::of(value).is_some()))
}

/// Gives the writes that are links their values. The locks of their transaction keep the sources
/// as they are (I12), so every replica finds the same bytes.
fn fill_linked<S: StateStore>(store: &S, entry: &mut AppliedEntry) -> Result<()> {
    for op in entry.sections.iter_mut().flat_map(|s| &mut s.ops) {
        if let Op::Put { key, value, .. } = op
            && let Some(link) = Link::of(value)
        {
            let source = Bytes::copy_from_slice(link.source);
            *value = link.resolve(store.get(&source)?.map(|row| row.value))?;
            entry.sources.insert(key.clone(), source);
        }
    }
    Ok(())
}

/// A write whose value [`fill_patched`] adds.
fn patched_op(key: Bytes, patch: Patch, entry: &mut AppliedEntry) -> Op {
    entry.patches.insert(key.clone(), patch);
    let value = Bytes::new();
    let fresh = false;
    Op::Put { key, value, fresh }
}

/// An entry and its floor. Without `values` it may lack changes of settled transactions.
fn decode<S: StateStore>(
    entry: Entry,
    members: Option<Bytes>,
    values: Option<&mut NamedValues<'_, S>>,
) -> Result<(AppliedEntry, u64)> {
    let normal = entry.get_entry_type() == EntryType::EntryNormal;
    if normal != members.is_none() {
        return Err(Error::internal(format!(
            "log entry {} is of a kind this version does not know",
            entry.index
        )));
    }
    let mut applied = AppliedEntry {
        index: entry.index,
        term: entry.term,
        members,
        ..AppliedEntry::default()
    };
    if !normal || entry.data.is_empty() {
        return Ok((applied, 0));
    }
    let Remainder { floor, rare } = decode_payload(&entry, &mut applied)?;
    let Some(mut payload) = rare else {
        return Ok((applied, floor));
    };
    let patched = std::mem::take(&mut payload.patched);
    let sections = std::mem::take(&mut payload.sections);
    add_plain_parts(*payload, &mut applied)?;
    for payload::Patched { key, patch } in patched {
        let op = patched_op(key, patches::decode(patch)?, &mut applied);
        applied.ops.push(op);
    }
    if let Some(values) = values {
        for section in sections {
            add_section(section, values, &mut applied)?;
        }
    }
    Ok((applied, floor))
}

/// As [`decode`]. None for an entry that needs stored rows or does not decode: [`run`] deals with it.
pub(super) fn decode_plain(entry: &Entry) -> Option<(AppliedEntry, u64)> {
    let mut applied = AppliedEntry {
        index: entry.index,
        term: entry.term,
        ..AppliedEntry::default()
    };
    let Remainder { floor, rare } = decode_payload(entry, &mut applied).ok()?;
    if let Some(payload) = rare {
        if !payload.patched.is_empty() || !payload.sections.is_empty() {
            return None;
        }
        add_plain_parts(*payload, &mut applied).ok()?;
    }
    Some((applied, floor))
}

fn decode_payload(entry: &Entry, applied: &mut AppliedEntry) -> Result<Remainder> {
    super::decode::payload(&entry.data, applied).map_err(|error| {
        Error::internal(format!(
            "log entry {} does not decode: {error}",
            entry.index
        ))
    })
}

/// Adds all of `payload` but its patches and sections.
fn add_plain_parts(payload: payload::LogPayload, applied: &mut AppliedEntry) -> Result<()> {
    for other in payload.ops {
        applied.ops.push(op(other)?);
    }
    for payload::Replaced { key, value, ts } in payload.replaced {
        applied.replaced.push((key, Versioned { ts, value }));
    }
    for record in payload.sessions {
        let session = session_id(&record.session)?;
        if record.awaits_from > 0 {
            applied.released.push((session, record.awaits_from));
        }
        applied.sessions.push(SessionRecord {
            session,
            number: record.number,
            reply: record.reply,
        });
    }
    for id in payload.evicted {
        applied.evicted.push(session_id(&id)?);
    }
    Ok(())
}

fn add_section<S: StateStore>(
    logged: payload::Section,
    values: &mut NamedValues<'_, S>,
    entry: &mut AppliedEntry,
) -> Result<()> {
    let (ts, ops) = (logged.ts, Vec::with_capacity(logged.ops.len()));
    let mut section = Section { ts, ops };
    for op in logged.ops {
        match &op.kind {
            Some(payload::op::Kind::StagedRun(key)) => {
                values.add_run(key, &mut section, &mut entry.runs)?;
            }
            _ => section.ops.push(settled_op(op, values, entry)?),
        }
    }
    entry.sections.push(section);
    Ok(())
}

fn settled_op<S: StateStore>(
    op: payload::Op,
    values: &mut NamedValues<'_, S>,
    entry: &mut AppliedEntry,
) -> Result<Op> {
    let Some(payload::op::Kind::PutPrepared(put)) = op.kind else {
        return self::op(op);
    };
    let (key, record, place, fresh) = (put.key, put.record, put.place, put.fresh);
    Ok(match values.find(&Named { record, place })? {
        Found::Value(value) => Op::Put { key, value, fresh },
        Found::Patch(patch) => patched_op(key, patch, entry),
    })
}

pub(super) fn op(op: payload::Op) -> Result<Op> {
    use payload::op::Kind;
    match op.kind {
        Some(Kind::Put(put)) => Ok(Op::Put {
            key: put.key,
            value: put.value,
            fresh: put.fresh,
        }),
        Some(Kind::Delete(key)) => Ok(Op::Delete { key }),
        Some(Kind::DeleteRange(range)) => Ok(Op::DeleteRange {
            from: range.from,
            to: range.to,
        }),
        Some(Kind::PutPrepared(_) | Kind::StagedRun(_)) | None => {
            Err(Error::internal("log entry holds a change of unknown kind"))
        }
    }
}

fn session_id(bytes: &[u8]) -> Result<u128> {
    let bytes: [u8; 16] = bytes
        .try_into()
        .map_err(|_| Error::internal("log entry holds a malformed session"))?;
    Ok(u128::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::partition::records::{PreparedRecord, prepared_key};
    use crate::txn::messages::{TxnId, Write};
    use kernel_storage::StateSnapshot;
    use kernel_storage::memory::MemState;

    fn entry(index: u64, data: Vec<u8>) -> Entry {
        let mut entry = Entry::default();
        (entry.index, entry.term, entry.data) = (index, 1, data.into());
        entry
    }

    fn put(key: &'static [u8]) -> payload::LogPayload {
        let put = payload::Put {
            key: Bytes::from_static(key),
            value: Bytes::from_static(b"v"),
            fresh: true,
        };
        payload::LogPayload {
            ts: 7,
            ceiling: 9,
            ops: vec![payload::Op {
                kind: Some(payload::op::Kind::Put(put)),
            }],
            sessions: vec![payload::SessionReply {
                session: vec![1; 16].into(),
                number: 3,
                reply: Bytes::from_static(b"r"),
                awaits_from: 0,
            }],
            floor: 5,
            ..payload::LogPayload::default()
        }
    }

    #[test]
    fn i8_rows_sessions_and_index_arrive_together_and_a_replay_is_harmless() {
        let store = MemState::new();
        let job = ApplyJob {
            group: 1,
            entries: vec![entry(1, Vec::new()), entry(2, put(b"k").encode_to_vec())],
            ..ApplyJob::default()
        };
        for _ in 0..2 {
            let report = run(&store, job.clone()).unwrap();
            assert_eq!((report.index, report.floor), (2, 5));
            assert_eq!(store.get(b"k").unwrap().unwrap().ts, 7);
            assert_eq!(store.replies().unwrap().len(), 1);
            assert_eq!((store.meta().applied_index, store.meta().ceiling), (2, 9));
        }
    }

    #[test]
    fn a_job_of_many_changes_is_written_in_pieces_of_whole_entries() {
        let mut half = put(b"k");
        half.ops = vec![half.ops[0].clone(); CHANGES_PER_WRITE / 2];
        let mut entries: Vec<Entry> = (1..=5).map(|i| entry(i, half.encode_to_vec())).collect();
        // The damaged entry ends the job, and so shows what was written before it.
        entries.push(entry(6, vec![0xff; 9]));
        let store = MemState::new();
        let job = ApplyJob {
            entries,
            ..ApplyJob::default()
        };
        assert!(run(&store, job).is_err());
        assert_eq!(store.meta().applied_index, 4);
    }

    #[test]
    fn i7_a_settlement_finds_the_values_that_it_names_and_needs_them_once() {
        let value = Bytes::from(vec![7; 100]);
        let writes = [None, Some(value.clone())].map(|value| Write {
            key: Bytes::from_static(b"k"),
            value,
        });
        let record = PreparedRecord {
            writes: writes.to_vec(),
            ..PreparedRecord::default()
        };
        let at = prepared_key(TxnId::default());
        let payload = |ts, kind| payload::LogPayload {
            ts,
            ops: vec![payload::Op { kind: Some(kind) }],
            ..payload::LogPayload::default()
        };
        let prepare = payload::op::Kind::Put(payload::Put {
            key: at.clone(),
            value: record.encode_to_vec().into(),
            fresh: true,
        });
        let mut settle = payload(9, payload::op::Kind::Delete(at.clone()));
        let put = payload::op::Kind::PutPrepared(payload::PutPrepared {
            key: Bytes::from_static(b"k"),
            record: at.clone(),
            place: 1,
            fresh: true,
        });
        settle.sections.push(payload::Section {
            ts: 8,
            ops: vec![payload::Op { kind: Some(put) }],
        });
        let prepare = entry(1, payload(7, prepare).encode_to_vec());
        let settle = entry(2, settle.encode_to_vec());
        let job = |entries: &[&Entry]| ApplyJob {
            group: 1,
            entries: entries.iter().copied().cloned().collect(),
            ..ApplyJob::default()
        };
        for jobs in [
            vec![job(&[&prepare, &settle])],
            vec![job(&[&prepare]), job(&[&settle])],
        ] {
            let store = MemState::new();
            assert!(run(&store, job(&[&settle])).is_err());
            // The second time the record is gone.
            for job in jobs.iter().chain(&jobs) {
                run(&store, job.clone()).unwrap();
            }
            let row = store.get(b"k").unwrap().unwrap();
            assert_eq!((row.ts, row.value), (8, value.clone()));
            assert!(store.get(&at).unwrap().is_none());
        }
    }

    #[test]
    fn i7_an_entry_that_cannot_be_understood_stops_the_job_before_anything_is_written() {
        let store = MemState::new();
        let mut strange = put(b"k");
        strange.ops.push(payload::Op { kind: None });
        let kinds = [strange.encode_to_vec(), vec![0xff; 9]];
        for data in kinds {
            let entries = vec![entry(1, put(b"a").encode_to_vec()), entry(2, data)];
            let job = ApplyJob {
                group: 1,
                entries,
                ..ApplyJob::default()
            };
            assert!(run(&store, job).is_err());
            assert_eq!(store.meta().applied_index, 0);
            assert!(store.get(b"a").unwrap().is_none());
        }
    }
}

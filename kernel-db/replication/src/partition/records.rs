//! What a partition keeps of transactions over several partitions until they are finished: rows of a table of their own,
//! written through the overlay as all rows are, so that undo, batches, apply, snapshots and
//! recovery are the same (I8, I12).
//!
//! A participant keeps what it has prepared; the coordinator keeps what it has decided. The table has no name in SQL.

use bytes::{Buf, Bytes};
use prost::Message;

use crate::txn::messages::{Chunk, Span, TxnId, Write};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Scan;
use kernel_storage::{Reading, StateStore, UNVERSIONED_TABLE_ID, Versioned};

/// Table number of the records: below the catalogue's first, and none of its own tables'. It has no history.
pub const RECORDS_TABLE_ID: u32 = UNVERSIONED_TABLE_ID;

const PREPARED: u8 = 1;
const DECIDED: u8 = 2;
const STAGED: u8 = 3;
const LEASES: u8 = 4;
const RECALL: u8 = 5;
const MEMBERS: u8 = 6;
const HEARD: u8 = 7;
const COPY_CURSOR: u8 = 8;
const PARTNERS: u8 = 9;
const SESSION_LOCKS: u8 = 10;
const ATTACHED: u8 = 11;
/// Begins the keys of [`super::partners`].
pub(super) const PARTNERS_PREFIX: &[u8] = &[0, 0, 0, RECORDS_TABLE_ID as u8, PARTNERS];

/// Table, kind and transaction.
const PREFIX: usize = 29;

/// A lock that a prepared transaction keeps, beside those on what it has written.
#[derive(Clone, PartialEq, Message)]
pub struct KeptLock {
    #[prost(message, required, tag = "1")]
    pub span: Span,
    /// A `LockMode`.
    #[prost(int32, tag = "2")]
    pub mode: i32,
}

/// A prepared part. The row's own timestamp is the prepare's.
#[derive(Clone, PartialEq, Message)]
pub struct PreparedRecord {
    #[prost(uint32, tag = "1")]
    pub coordinator: u32,
    #[prost(uint64, tag = "2")]
    pub deadline_ts: u64,
    #[prost(message, repeated, tag = "3")]
    pub writes: Vec<Write>,
    #[prost(message, repeated, tag = "4")]
    pub locks: Vec<KeptLock>,
    /// What it writes is in staged rows.
    #[prost(bool, tag = "5")]
    pub staged: bool,
    /// The places of the writes whose value is a patch, in ascending order.
    #[prost(uint32, repeated, tag = "6")]
    pub patched: Vec<u32>,
    /// Present if it has sent chunks before its prepare.
    #[prost(message, optional, tag = "7")]
    pub chunks: Option<ChunkSummary>,
}

/// What the chunks of a transaction hold.
#[derive(Clone, PartialEq, Message)]
pub struct ChunkSummary {
    /// The users' tables that they write.
    #[prost(uint32, repeated, tag = "1")]
    pub tables: Vec<u32>,
    #[prost(bool, tag = "2")]
    pub has_links: bool,
}

/// A decision. The row's own timestamp is that of the decision: the commit timestamp, if it is one to commit.
#[derive(Clone, PartialEq, Message)]
pub struct DecisionRecord {
    #[prost(bool, tag = "1")]
    pub commit: bool,
    /// Groups that must be told; none of an abort, who ask for it.
    #[prost(uint32, repeated, tag = "2")]
    pub others: Vec<u32>,
    #[prost(uint64, tag = "3")]
    pub deadline_ts: u64,
}

/// A record as it is read at an opening.
pub enum Record {
    Prepared(PreparedRecord),
    Decided(DecisionRecord),
}

pub fn prepared_key(txn: TxnId) -> Bytes {
    key(PREPARED, txn)
}

pub fn is_prepared_key(key: &[u8]) -> bool {
    key.len() == PREFIX && key[4] == PREPARED && key.starts_with(&RECORDS_TABLE_ID.to_be_bytes())
}

pub fn decision_key(txn: TxnId) -> Bytes {
    key(DECIDED, txn)
}

/// Where the staged write of `key` is kept.
pub fn staged_key(txn: TxnId, key: &[u8]) -> Bytes {
    [&prefix(STAGED, txn)[..], key].concat().into()
}

/// Where a chunk of writes is staged. No staged write has a key in table 0.
/// A chunk's name is its last key, or its number until `Format::AttachedChunks` is active.
pub fn chunk_key(txn: TxnId, name: &[u8]) -> Bytes {
    staged_key(txn, &[&[0; 4][..], name].concat())
}

/// The keys of all chunks of `txn`.
pub fn chunk_range(txn: TxnId) -> Span {
    Span::range(chunk_key(txn, &[]), staged_key(txn, &[0, 0, 0, 1]))
}

/// The transactions that have staged rows.
pub fn stagers<S: StateStore>(store: &S) -> Result<Vec<TxnId>> {
    let mut txns = Vec::new();
    let mut from = Bytes::from(of_kind(STAGED));
    let end = of_kind(STAGED + 1);
    loop {
        let mut rows = Vec::new();
        store.scan_as(
            Scan::forward(&from, &end, 1, None),
            Reading::current(true),
            &mut rows,
        )?;
        let Some((key, _)) = rows.pop() else {
            return Ok(txns);
        };
        let txn = txn_of(&key).ok_or_else(|| Error::internal("a staged row's key is damaged"))?;
        txns.push(txn);
        from = staged_range(txn, None).1;
    }
}

/// The row that lists the attached transactions ([`super::attached`]).
pub fn attached_key() -> Bytes {
    of_kind(ATTACHED).into()
}

/// The transaction that a record belongs to.
pub fn txn_of(key: &[u8]) -> Option<TxnId> {
    let mut fields = key
        .strip_prefix(&RECORDS_TABLE_ID.to_be_bytes())?
        .get(1..)?;
    let mut field = || fields.try_get_u64().ok();
    Some(TxnId {
        start: field()?,
        node: field()?,
        number: field()?,
    })
}

/// True for the key of a staged chunk.
pub fn is_chunk_key(key: &[u8]) -> bool {
    key.starts_with(&RECORDS_TABLE_ID.to_be_bytes())
        && key.get(4) == Some(&STAGED)
        && key.get(PREFIX..PREFIX + 4) == Some(&[0; 4])
}

/// All staged writes of `txn` behind the one at `after`.
pub fn staged_range(txn: TxnId, after: Option<&Bytes>) -> (Bytes, Bytes) {
    let from = match after {
        Some(after) => [&after[..], &[0]].concat().into(),
        None => key(STAGED, txn),
    };
    // Keys begin with a table's number, which is never the highest.
    (from, staged_key(txn, &[0xff; 8]))
}

/// A staged write: a new row, or without value a deletion.
pub fn staged_row(value: Option<&Bytes>) -> Bytes {
    match value {
        Some(value) => [&[1_u8][..], value].concat().into(),
        None => Bytes::from_static(&[0]),
    }
}

/// The write that is kept at `key` as `row`.
pub fn staged_write(key: &Bytes, row: &Bytes) -> Result<(Bytes, Option<Bytes>)> {
    match row.first() {
        Some(kind) if key.len() > PREFIX => {
            let value = (*kind == 1).then(|| row.slice(1..));
            Ok((key.slice(PREFIX..), value))
        }
        _ => Err(Error::internal("a staged write is damaged")),
    }
}

/// As [`staged_write`], but `row` may also be a chunk.
pub fn staged_writes(key: &[u8], row: &Bytes) -> Result<Vec<(Bytes, Option<Bytes>)>> {
    if !is_chunk_key(key) {
        return Ok(vec![staged_write(&Bytes::copy_from_slice(key), row)?]);
    }
    let writes = Chunk::of_row(row.clone())?.writes.into_iter();
    Ok(writes.map(|write| (write.key, write.value)).collect())
}

/// Whose row's timestamp says when the gateway of a staged part was heard.
pub fn heard_key(txn: TxnId) -> Bytes {
    key(HEARD, txn)
}

/// Where the longest read lease that there may be is kept, in microseconds: eight bytes, big-endian.
pub fn lease_key() -> Bytes {
    of_kind(LEASES).into()
}

/// A row with this key says that sessions may hold advisory locks here.
pub fn session_locks_key() -> Bytes {
    of_kind(SESSION_LOCKS).into()
}

/// Where the version of the topology is kept that may change this group's members: eight bytes, big-endian.
pub fn members_key() -> Bytes {
    of_kind(MEMBERS).into()
}

/// Where a partition that is being copied keeps its `CopyCursor`.
pub fn copy_cursor_key() -> Bytes {
    const ID: [u8; 4] = RECORDS_TABLE_ID.to_be_bytes();
    const KEY: &[u8] = &[ID[0], ID[1], ID[2], ID[3], COPY_CURSOR];
    Bytes::from_static(KEY)
}

/// No row: what a holder of read leases watches.
pub fn recall_key(holder: i64) -> Bytes {
    [&of_kind(RECALL)[..], &holder.to_be_bytes()]
        .concat()
        .into()
}

/// All keys but those of records: what may be leased to clients.
pub fn beside_records() -> [Span; 2] {
    let start = |table: u32| Bytes::copy_from_slice(&table.to_be_bytes());
    [
        Span::range(Bytes::new(), start(RECORDS_TABLE_ID)),
        Span::range(start(RECORDS_TABLE_ID + 1), Bytes::from_static(&[0xff; 8])),
    ]
}

fn of_kind(kind: u8) -> Vec<u8> {
    [&RECORDS_TABLE_ID.to_be_bytes()[..], &[kind]].concat()
}

fn key(kind: u8, txn: TxnId) -> Bytes {
    prefix(kind, txn).into()
}

fn prefix(kind: u8, txn: TxnId) -> Vec<u8> {
    let mut key = Vec::with_capacity(PREFIX);
    key.extend_from_slice(&RECORDS_TABLE_ID.to_be_bytes());
    key.push(kind);
    for field in [txn.start, txn.node, txn.number] {
        key.extend_from_slice(&field.to_be_bytes());
    }
    key
}

/// All records of a partition but staged writes, with the timestamps at which they were written.
pub fn load<S: StateStore>(store: &S) -> Result<Vec<(TxnId, u64, Record)>> {
    let (from, to) = (of_kind(PREPARED), of_kind(STAGED));
    let mut rows = Vec::new();
    store.scan(&from, &to, false, usize::MAX, &mut rows)?;
    rows.into_iter().map(decode).collect()
}

fn decode((key, row): (Bytes, Versioned)) -> Result<(TxnId, u64, Record)> {
    let malformed = |error| Error::internal(format!("a transaction record is damaged: {error}"));
    let Some(txn) = txn_of(&key).filter(|_| key.len() == PREFIX) else {
        return Err(Error::internal("a transaction record's key is damaged"));
    };
    let record = match key[4] {
        PREPARED => Record::Prepared(PreparedRecord::decode(row.value).map_err(malformed)?),
        DECIDED => Record::Decided(DecisionRecord::decode(row.value).map_err(malformed)?),
        _ => return Err(Error::internal("a transaction record is of unknown kind")),
    };
    Ok((txn, row.ts, record))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_staged_row_and_a_chunk_give_the_same_write() {
        let txn = TxnId {
            start: 1,
            node: 2,
            number: 3,
        };
        let key = Bytes::from_static(&[0, 0, 1, 0, 7]);
        let value = Bytes::from_static(b"row");
        let mut writer = super::super::chunk_codec::ChunkWriter::default();
        writer.push(1, &key, Some(&value), true);
        let stored = [
            (staged_key(txn, &key), staged_row(Some(&value))),
            (chunk_key(txn, &key), writer.pop().unwrap().bytes),
        ];
        for (at, row) in stored {
            let writes = staged_writes(&at, &row).unwrap();
            assert_eq!(writes, [(key.clone(), Some(value.clone()))]);
        }
    }

    #[test]
    fn all_keys_but_those_of_records_may_be_leased() {
        let may = |key: &[u8]| beside_records().iter().any(|span| span.contains(key));
        let txn = TxnId {
            start: u64::MAX,
            node: u64::MAX,
            number: u64::MAX,
        };
        let staged = staged_key(txn, &[0xff; 8]);
        let records = [
            prepared_key(txn),
            staged,
            heard_key(txn),
            lease_key(),
            members_key(),
        ];
        assert!(records.iter().all(|key| !may(key)));
        let others = [0, 1, RECORDS_TABLE_ID + 1, 100, u32::MAX - 1];
        let rows = others.map(|table| [&table.to_be_bytes()[..], &[0xff; 9]].concat());
        assert!(rows.iter().all(|key| may(key)));
        assert!(may(&0_u32.to_be_bytes()));
    }
}

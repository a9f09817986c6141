//! Keys and records of the state store in RocksDB.
//!
//! Key spaces by first byte: `m` meta, `c` current rows (`c key -> ts value`), `v` history (`rocks/runs.rs`),
//! `h` and `i` only until the store has opened (`rocks/released.rs`), `n` the newest request of
//! each session (`n session -> number`), `s` session replies (`s session place -> number reply`),
//! `e` evicted sessions.

use bytes::Bytes;
use rocksdb::{DB, ReadOptions};

use crate::format::storage_error;
use crate::state::{StateMeta, Versioned};
use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};

pub(crate) const META: &[u8] = b"m";
pub(crate) const WATERMARK: &[u8] = b"mw";
pub(crate) const MEMBERS: &[u8] = b"mc";
/// There if history was forgotten as it came: some of it may be missing up to the last timestamp.
pub(crate) const FORGETFUL: &[u8] = b"mf";
/// The pins that this replica can serve.
pub(crate) const PINS: &[u8] = b"mp";
/// There once no current row holds a large value itself.
pub(crate) const MIGRATED: &[u8] = b"mv";
pub(crate) const CURRENT: u8 = b'c';
/// Also the key of the applied index to which its space is complete.
pub(crate) const NEWEST: &[u8] = b"n";
pub(crate) const SESSION: u8 = b's';
pub(crate) const EVICTED: u8 = b'e';
pub(crate) const RUN: u8 = b'v';

pub(crate) fn current_bounds(from: &[u8], to: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(current_key(from));
    options.set_iterate_upper_bound(current_key(to));
    options
}

pub(crate) fn current_key(key: &[u8]) -> Vec<u8> {
    [&[CURRENT][..], key].concat()
}

pub(crate) fn newest_key(session: u128) -> Vec<u8> {
    [NEWEST, &session.to_be_bytes()].concat()
}

pub(crate) fn evicted_key(session: u128) -> Vec<u8> {
    [&[EVICTED][..], &session.to_be_bytes()].concat()
}

pub(crate) fn session_key(session: u128, place: u64) -> Vec<u8> {
    // Places are below 1,024: two bytes hold them and the end of the ring.
    [
        &[SESSION][..],
        &session.to_be_bytes(),
        &(place as u16).to_be_bytes(),
    ]
    .concat()
}

pub(crate) fn encode_row(row: &Versioned) -> Vec<u8> {
    [&row.ts.to_be_bytes()[..], &row.value].concat()
}

pub(crate) fn decode_row(bytes: &[u8]) -> Result<Versioned> {
    Ok(Versioned {
        ts: be_u64(bytes, 0)?,
        value: Bytes::copy_from_slice(&bytes[8..]),
    })
}

pub(crate) fn read_meta(db: &DB) -> Result<StateMeta> {
    let mut meta = match db.get(META).map_err(rocks_error)? {
        Some(bytes) => decode_meta(&bytes)?,
        None => StateMeta::default(),
    };
    let members = db.get(MEMBERS).map_err(rocks_error)?;
    meta.members = members.unwrap_or_default().into();
    Ok(meta)
}

pub(crate) fn encode_meta(meta: &StateMeta) -> Vec<u8> {
    let fields = [
        meta.applied_index,
        meta.applied_term,
        meta.last_ts,
        meta.ceiling,
    ];
    fields
        .iter()
        .flat_map(|field| field.to_be_bytes())
        .collect()
}

pub(crate) fn decode_meta(bytes: &[u8]) -> Result<StateMeta> {
    Ok(StateMeta {
        applied_index: be_u64(bytes, 0)?,
        applied_term: be_u64(bytes, 8)?,
        last_ts: be_u64(bytes, 16)?,
        ceiling: be_u64(bytes, 24)?,
        members: Bytes::new(),
    })
}

pub(crate) fn be_u64(bytes: &[u8], at: usize) -> Result<u64> {
    let field = bytes.get(at..).and_then(|rest| rest.first_chunk());
    field
        .map(|field| u64::from_be_bytes(*field))
        .ok_or_else(corrupt)
}

pub(crate) fn be_u128(bytes: &[u8], at: usize) -> Result<u128> {
    let field = bytes.get(at..).and_then(|rest| rest.first_chunk());
    field
        .map(|field| u128::from_be_bytes(*field))
        .ok_or_else(corrupt)
}

pub(crate) fn corrupt() -> Error {
    Error::new(
        sqlstate::DATA_CORRUPTED,
        "corrupt state store: a record is truncated",
    )
    .hint(REPLACE_NODE_HINT)
}

pub(crate) fn rocks_error(error: rocksdb::Error) -> Error {
    storage_error(&format!("state store: {error}"))
}

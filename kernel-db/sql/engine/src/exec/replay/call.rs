//! The format of a recorded call. It follows the origin and the tag of its journal record.
//!
//! It is the numbers of [`Header`], and then the six [`Parts`] with their lengths, all in LEB128.
//! The key of the call's random values follows, if it has used any.

use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::Value;
use crate::catalog::Returned;
use crate::codec::value::{put_all, put_bytes, put_len, take_all, take_count, take_len};
use crate::text::to_text;
use kernel_base::clock::Clock;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::journal::damaged;
use kernel_base::random::{Key, Random};
use kernel_base::transaction::{Budget, Lease, TxnEnv, Wait};

/// The bound of each of a call's arguments, tape and drawn values.
pub(super) const PART_BYTES_MAX: usize = 256 << 10;
/// A larger result is kept as a digest.
const RESULT_BYTES_MAX: usize = 4 << 10;

/// The flags of a header. The first three describe the call's store.
pub const IS_OVERLAY: u64 = 1;
pub const TAKES_LOCKS: u64 = 2;
pub const COUNTS_APART: u64 = 4;
/// The record has committed with the call's writes.
pub const COMMITTED: u64 = 8;
/// A call with one of the remaining flags has no tape.
pub const LARGE_ARGUMENTS: u64 = 16;
pub(super) const LARGE_READS: u64 = 32;
pub const INTERRUPTED: u64 = 64;
pub(super) const CHANGED_SCHEMA: u64 = 128;
pub(super) const OMITTED_COLUMNS: u64 = 256;
/// Never stored: an erasure leaves nothing of a record behind its tag.
pub const ERASED: u64 = 512;
/// A call with one of these has empty parts. Any part may hold the value of an omitted column, or
/// a password.
pub const WITHOUT_VALUES: u64 = CHANGED_SCHEMA | OMITTED_COLUMNS | ERASED;

/// The first byte of a result.
const ONE: u8 = 0;
const SET: u8 = 1;
const FAILED: u8 = 2;
const DIGEST: u8 = 3;

macro_rules! header {
    ($($(#[$doc:meta])* $field:ident),* $(,)?) => {
        #[derive(Clone, Copy, Default)]
        pub struct Header {
            $($(#[$doc])* pub $field: u64,)*
        }

        impl Header {
            pub fn put(&self, out: &mut Vec<u8>) {
                $(put_len(out, self.$field);)*
            }

            fn take(rest: &mut &[u8]) -> Option<Self> {
                Some(Self { $($field: take_len(rest)?,)* })
            }
        }
    };
}

header! {
    flags,
    /// The function's oid.
    function,
    fingerprint,
    schema_version,
    /// Counts the calls of the thread, so it orders those of one batch.
    order,
    /// Counts the calls of the transaction.
    number,
    wall_us,
    /// 0 if the statement started with its transaction.
    statement_us,
    seed,
    partition,
    /// 0 if the call could not wait, else 1 more than it had waited.
    waited_us,
    /// 0 if the call could not lease, 1 if it had no answer, else 2 more than the answer.
    lease,
}

#[derive(Default)]
pub struct Parts<T> {
    pub context: T,
    pub arguments: T,
    pub result: T,
    /// The key and the value (LEB128) of each step of a sequence or a row counter.
    pub drawn: T,
    /// The readings of the clock (i64 LE).
    pub readings: T,
    pub tape: T,
    pub key: Option<Key>,
}

impl Parts<&[u8]> {
    pub fn put(&self, out: &mut Vec<u8>) {
        let first = [self.context, self.arguments, self.result];
        let parts = [first, [self.drawn, self.readings, self.tape]];
        let parts = parts.as_flattened();
        out.reserve(parts.iter().map(|part| part.len() + 3).sum());
        parts.iter().for_each(|part| put_bytes(out, part));
        out.extend(self.key.iter().flatten());
    }
}

/// Takes what `put_bytes` wrote. `rest` is a part of `whole`.
pub fn take_shared(whole: &Bytes, rest: &mut &[u8]) -> Option<Bytes> {
    let length = take_count(rest)?;
    Some(whole.slice_ref(rest.split_off(..length)?))
}

pub struct Call {
    pub header: Header,
    pub parts: Parts<Bytes>,
}

impl Call {
    pub fn decode(whole: &Bytes) -> Option<Self> {
        if whole.is_empty() {
            let header = Header {
                flags: ERASED,
                ..Header::default()
            };
            let parts = Parts::default();
            return Some(Self { header, parts });
        }
        let mut rest = &whole[..];
        let header = Header::take(&mut rest)?;
        let mut part = || take_shared(whole, &mut rest);
        let parts = Parts {
            context: part()?,
            arguments: part()?,
            result: part()?,
            drawn: part()?,
            readings: part()?,
            tape: part()?,
            key: rest.first_chunk().copied(),
        };
        Some(Self { header, parts })
    }

    pub fn has(&self, flags: u64) -> bool {
        self.header.flags & flags != 0
    }

    pub fn has_failed(&self) -> bool {
        self.parts.result.first() == Some(&FAILED)
    }

    /// Why the call has no tape.
    pub fn obstacle(&self) -> Option<&'static str> {
        let reasons = [
            (ERASED, "dbos forget has erased its record"),
            (OMITTED_COLUMNS, "it uses a table with dbos.provenance_omit"),
            (LARGE_ARGUMENTS, "its arguments exceed 256 KiB"),
            (CHANGED_SCHEMA, "its transaction changed the schema"),
            (
                INTERRUPTED,
                "it was cancelled, or refused a lock or a write",
            ),
            (LARGE_READS, "it read more than 256 KiB"),
        ];
        let found = reasons.into_iter().find(|(flag, _)| self.has(*flag));
        found.map(|(_, reason)| reason)
    }

    pub fn arguments(&self) -> Result<Vec<Value>> {
        let whole = &self.parts.arguments;
        take_all(whole, &mut &whole[..]).ok_or_else(damaged)
    }

    pub fn shown_arguments(&self) -> Result<Value> {
        Ok(match self.has(LARGE_ARGUMENTS | WITHOUT_VALUES) {
            true => Value::Null,
            false => shown_row(&self.arguments()?).into(),
        })
    }

    /// The surroundings in which the call started.
    pub fn env(&self, partitions: u32, budget: Budget) -> Result<TxnEnv> {
        let header = &self.header;
        let (readings, _) = self.parts.readings.as_chunks();
        let mut clock = Clock::replaying(readings.iter().map(|bytes| i64::from_le_bytes(*bytes)));
        clock.statement_us = Some(header.statement_us.cast_signed()).filter(|us| *us != 0);
        Ok(TxnEnv {
            wall_us: header.wall_us.cast_signed(),
            random: Random::replaying(header.seed, self.parts.key),
            partition: header.partition as u32,
            partitions,
            budget,
            wait: header.waited_us.checked_sub(1).map(Wait::after),
            lease: (header.lease > 0).then(|| Lease {
                answer: header.lease.checked_sub(2).map(u64::cast_signed),
                ..Lease::default()
            }),
            clock,
            context: Some(Arc::new(Context::from_bytes(&self.parts.context)?)),
        })
    }
}

/// Equal results have equal bytes.
pub(super) fn put_result(out: &mut Vec<u8>, result: &Result<Returned>) {
    let start = out.len();
    match result {
        Ok(Returned::One(value)) => {
            out.push(ONE);
            put_all(out, std::slice::from_ref(value));
        }
        Ok(Returned::Set(parts)) => {
            out.push(SET);
            let rows = parts.iter().flat_map(|part| part.iter());
            rows.for_each(|row| put_all(out, row));
        }
        Err(error) => {
            out.push(FAILED);
            return out.extend_from_slice(shown_error(error).as_bytes());
        }
    }
    if out.len() - start > RESULT_BYTES_MAX {
        let digest = xxh3_64(&out[start..]);
        out.truncate(start);
        out.push(DIGEST);
        out.extend_from_slice(&digest.to_le_bytes());
    }
}

pub fn encode_result(result: &Result<Returned>) -> Bytes {
    let mut out = Vec::new();
    put_result(&mut out, result);
    out.into()
}

pub fn shown_error(error: &Error) -> String {
    let message = error.message();
    let message = &message[..message.floor_char_boundary(RESULT_BYTES_MAX)];
    format!("error {}: {message}", error.sqlstate())
}

fn shown_value(value: &Value) -> String {
    to_text(value).unwrap_or_else(|| "NULL".to_string())
}

pub(super) fn shown_row(row: &[Value]) -> String {
    let values: Vec<String> = row.iter().map(shown_value).collect();
    format!("({})", values.join(", "))
}

pub fn shown_result(whole: &Bytes) -> Result<Value> {
    let Some((kind, mut rest)) = whole.split_first() else {
        return Ok(Value::Null);
    };
    let mut rows = Vec::new();
    while matches!(*kind, ONE | SET) && !rest.is_empty() {
        rows.push(take_all(whole, &mut rest).ok_or_else(damaged)?);
    }
    let text = match *kind {
        ONE => rows.iter().flatten().map(shown_value).collect(),
        SET => {
            let rows: Vec<String> = rows.iter().map(|row| shown_row(row)).collect();
            format!("[{}]", rows.join(", "))
        }
        FAILED => String::from_utf8_lossy(rest).into_owned(),
        _ => {
            let digest = u64::from_le_bytes(*rest.first_chunk().ok_or_else(damaged)?);
            format!("digest {digest:016x}")
        }
    };
    Ok(text.into())
}

//! Changes and replies as the log payload has them (`proto/log.proto`), written without an intermediate message.
//! This saves allocations and a copy of every change on the event loop thread.
//!
//! What holds: `LogPayload::decode` gives back what was written here.

use prost::encoding::{encode_varint, encoded_len_varint, message};

use super::sessions::StoredResponse;
use crate::txn::messages::Write;
use kernel_storage::{Op, Section, Versioned};

/// Keys of fields that hold bytes: number, wire type 2.
pub const fn bytes_field(number: u8) -> u8 {
    number << 3 | 2
}

/// Keys of fields that hold numbers: number, wire type 0.
pub const fn number_field(number: u8) -> u8 {
    number << 3
}

pub const PAYLOAD_TS: u8 = number_field(1);
pub const PAYLOAD_CEILING: u8 = number_field(2);
pub const PAYLOAD_FLOOR: u8 = number_field(6);
pub const PAYLOAD_OP: u8 = bytes_field(3);
pub const PAYLOAD_SESSION: u8 = bytes_field(4);
pub const PAYLOAD_SECTION: u8 = bytes_field(7);
pub const PAYLOAD_REPLACED: u8 = bytes_field(15);
pub const SECTION_TS: u8 = number_field(1);
pub const SECTION_OP: u8 = bytes_field(2);
pub const REPLACED_KEY: u8 = bytes_field(1);
pub const REPLACED_VALUE: u8 = bytes_field(2);
pub const REPLACED_TS: u8 = number_field(3);
pub const OP_PUT: u8 = bytes_field(1);
pub const OP_DELETE: u8 = bytes_field(2);
const OP_DELETE_RANGE: u8 = bytes_field(3);
pub const PUT_KEY: u8 = bytes_field(1);
pub const PUT_VALUE: u8 = bytes_field(2);
pub const PUT_FRESH: u8 = number_field(3);
const RANGE_FROM: u8 = bytes_field(1);
const RANGE_TO: u8 = bytes_field(2);
pub const SESSION_ID: u8 = bytes_field(1);
pub const SESSION_NUMBER: u8 = number_field(2);
pub const SESSION_REPLY: u8 = bytes_field(3);
pub const SESSION_AWAITS_FROM: u8 = number_field(4);
/// The field number of `PreparedRecord::writes`.
const RECORD_WRITES: u32 = 3;

/// Bytes of a field that holds `length` bytes.
#[inline]
pub fn field_len(length: usize) -> usize {
    if length < 0x80 {
        return 2 + length;
    }
    1 + encoded_len_varint(length as u64) + length
}

#[inline]
pub fn put_field(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    put_head(out, field, bytes.len());
    out.extend_from_slice(bytes);
}

#[inline(always)]
pub fn put_head(out: &mut Vec<u8>, field: u8, length: usize) {
    if length < 0x80 {
        return out.extend_from_slice(&[field, length as u8]);
    }
    out.push(field);
    encode_varint(length as u64, out);
}

/// The most bytes that [`put_number`] appends.
pub const NUMBER_FIELD_BYTES_MAX: usize = 11;

/// Appends a field that holds a number. As in the generated encoder, 0 takes no bytes.
#[inline]
pub fn put_number(out: &mut Vec<u8>, field: u8, mut number: u64) {
    if number == 0 {
        return;
    }
    out.push(field);
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Bytes that `writes` add to a prepared record.
#[inline]
pub fn writes_len(writes: &[Write]) -> usize {
    if writes.is_empty() {
        return 0;
    }
    message::encoded_len_repeated(RECORD_WRITES, writes)
}

/// What follows the value of a put, without having been copied into it.
#[derive(Clone, Copy, Debug)]
pub enum Suffix<'a> {
    None,
    /// The value is a prepared record, and these are its writes.
    Writes(&'a [Write]),
    /// The value is the front of a split row, and this is the rest.
    Bytes(&'a [u8]),
}

impl Suffix<'_> {
    #[inline(always)]
    fn length(self) -> usize {
        match self {
            Self::None => 0,
            Self::Writes(writes) => writes_len(writes),
            Self::Bytes(bytes) => bytes.len(),
        }
    }

    #[inline(always)]
    fn encode(self, out: &mut Vec<u8>) {
        match self {
            Self::None => {}
            Self::Writes(writes) => message::encode_repeated(RECORD_WRITES, writes, out),
            Self::Bytes(bytes) => out.extend_from_slice(bytes),
        }
    }
}

/// Bytes of an `Op` message and of the message in it.
#[inline(always)]
fn op_lens(op: &Op, suffix: Suffix<'_>) -> (usize, usize) {
    match op {
        Op::Put { key, value, fresh } => {
            let value_len = value.len() + suffix.length();
            let put = field_len(key.len()) + field_len(value_len) + 2 * usize::from(*fresh);
            (field_len(put), put)
        }
        Op::Delete { key } => (field_len(key.len()), key.len()),
        Op::DeleteRange { from, to } => {
            let range = field_len(from.len()) + field_len(to.len());
            (field_len(range), range)
        }
    }
}

/// Bytes that `op` appends.
#[inline]
pub fn op_len(op: &Op, suffix: Suffix<'_>) -> usize {
    field_len(op_lens(op, suffix).0)
}

/// Appends one of `LogPayload.ops`.
pub fn op(out: &mut Vec<u8>, op: &Op, suffix: Suffix<'_>) {
    put_op(out, PAYLOAD_OP, op, suffix);
}

#[inline(always)]
fn put_op(out: &mut Vec<u8>, field: u8, op: &Op, suffix: Suffix<'_>) {
    let (outer, inner) = op_lens(op, suffix);
    put_head(out, field, outer);
    match op {
        Op::Put { key, value, fresh } => {
            put_head(out, OP_PUT, inner);
            put_field(out, PUT_KEY, key);
            put_head(out, PUT_VALUE, value.len() + suffix.length());
            out.extend_from_slice(value);
            suffix.encode(out);
            if *fresh {
                out.extend_from_slice(&[PUT_FRESH, 1]);
            }
        }
        Op::Delete { key } => put_field(out, OP_DELETE, key),
        Op::DeleteRange { from, to } => {
            put_head(out, OP_DELETE_RANGE, inner);
            put_field(out, RANGE_FROM, from);
            put_field(out, RANGE_TO, to);
        }
    }
}

/// Bytes that [`put_number`] appends.
fn number_len(number: u64) -> usize {
    usize::from(number > 0) * (1 + encoded_len_varint(number))
}

fn section_body_len(section: &Section) -> usize {
    let ops = section.ops.iter().map(|op| op_len(op, Suffix::None));
    number_len(section.ts) + ops.sum::<usize>()
}

/// Bytes that [`section`] appends.
pub fn section_len(section: &Section) -> usize {
    field_len(section_body_len(section))
}

/// Appends one of `LogPayload.sections`.
pub fn section(out: &mut Vec<u8>, section: &Section) {
    put_head(out, PAYLOAD_SECTION, section_body_len(section));
    put_number(out, SECTION_TS, section.ts);
    for op in &section.ops {
        put_op(out, SECTION_OP, op, Suffix::None);
    }
}

fn replaced_body_len(key: &[u8], row: &Versioned) -> usize {
    field_len(key.len()) + field_len(row.value.len()) + number_len(row.ts)
}

/// Bytes that [`replaced`] appends.
pub fn replaced_len(key: &[u8], row: &Versioned) -> usize {
    field_len(replaced_body_len(key, row))
}

/// Appends one of `LogPayload.replaced`.
pub fn replaced(out: &mut Vec<u8>, key: &[u8], row: &Versioned) {
    put_head(out, PAYLOAD_REPLACED, replaced_body_len(key, row));
    put_field(out, REPLACED_KEY, key);
    put_field(out, REPLACED_VALUE, &row.value);
    put_number(out, REPLACED_TS, row.ts);
}

/// One of `LogPayload.sessions`. It shares the response's bytes until the entry is encoded.
pub struct SessionReply {
    pub session: u128,
    pub number: u64,
    pub response: StoredResponse,
    /// 0 if it releases nothing.
    pub awaits_from: u64,
}

impl SessionReply {
    fn body_len(&self) -> usize {
        let number = 1 + encoded_len_varint(self.number);
        let kept = self.response.len() + 1;
        field_len(16) + number + field_len(kept) + number_len(self.awaits_from)
    }

    /// Bytes that `encode` appends.
    pub fn encoded_len(&self) -> usize {
        field_len(self.body_len())
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        put_head(out, PAYLOAD_SESSION, self.body_len());
        put_field(out, SESSION_ID, &self.session.to_be_bytes());
        out.push(SESSION_NUMBER);
        encode_varint(self.number, out);
        put_head(out, SESSION_REPLY, self.response.len() + 1);
        self.response.encode(out);
        if self.awaits_from > 0 {
            out.push(SESSION_AWAITS_FROM);
            encode_varint(self.awaits_from, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;
    use prost::Message as _;

    use super::super::apply::payload;
    use super::super::records::PreparedRecord;
    use super::*;

    fn bytes() -> impl Strategy<Value = Bytes> {
        proptest::collection::vec(any::<u8>(), 0..300).prop_map(Bytes::from)
    }

    fn any_op() -> impl Strategy<Value = Op> {
        prop_oneof![
            (bytes(), bytes(), any::<bool>()).prop_map(|(key, value, fresh)| Op::Put {
                key,
                value,
                fresh
            }),
            bytes().prop_map(|key| Op::Delete { key }),
            (bytes(), bytes()).prop_map(|(from, to)| Op::DeleteRange { from, to }),
        ]
    }

    #[test]
    fn the_log_finds_the_large_values_of_whole_and_split_rows() {
        let put = |value: Vec<u8>| Op::Put {
            key: "k".into(),
            value: value.into(),
            fresh: true,
        };
        let mut data = Vec::new();
        put_number(&mut data, PAYLOAD_TS, 7);
        op(&mut data, &put(vec![1; 2000]), Suffix::None);
        op(&mut data, &Op::Delete { key: "k".into() }, Suffix::None);
        op(&mut data, &put(vec![2; 100]), Suffix::None);
        op(&mut data, &put(vec![3; 10]), Suffix::Bytes(&[3; 5000]));
        let bounds = super::super::large_value_bounds(&data);
        let value = |both: &[u32]| &data[both[0] as usize..both[1] as usize];
        let values = Vec::from_iter(bounds.chunks(2).map(value));
        assert_eq!(values, [&[1; 2000][..], &[3; 5010]]);
    }

    proptest! {
        #[test]
        fn a_prepared_record_gets_its_writes(
            writes in proptest::collection::vec((bytes(), proptest::option::of(bytes())), 0..8),
        ) {
            let mut record = PreparedRecord { coordinator: 2, staged: true, ..Default::default() };
            let put = Op::Put { key: "k".into(), value: record.encode_to_vec().into(), fresh: true };
            record.writes = writes.into_iter().map(|(key, value)| Write { key, value }).collect();
            let mut data = Vec::new();
            op(&mut data, &put, Suffix::Writes(&record.writes));
            prop_assert_eq!(data.len(), op_len(&put, Suffix::Writes(&record.writes)));
            let mut read = payload::LogPayload::decode(Bytes::from(data)).unwrap();
            let Some(payload::op::Kind::Put(put)) = read.ops.remove(0).kind else {
                panic!("not a put");
            };
            prop_assert!(PreparedRecord::decode(put.value).unwrap() == record);
        }

        #[test]
        fn both_decoders_read_sections_and_replaced_rows(
            ts in any::<u64>(),
            ops in proptest::collection::vec(any_op(), 0..6),
            (key, value) in (bytes(), bytes()),
        ) {
            let written = Section { ts, ops };
            let row = Versioned { ts, value };
            let mut data = Vec::new();
            section(&mut data, &written);
            replaced(&mut data, &key, &row);
            prop_assert_eq!(data.len(), section_len(&written) + replaced_len(&key, &row));
            let data = Bytes::from(data);
            let mut read = payload::LogPayload::decode(data.clone()).unwrap();
            let logged = read.sections.remove(0);
            let ops = logged.ops.into_iter().map(|op| super::super::apply::op(op).unwrap());
            prop_assert_eq!((logged.ts, &ops.collect::<Vec<_>>()), (ts, &written.ops));
            let old = read.replaced.remove(0);
            prop_assert_eq!((&old.key, &old.value, old.ts), (&key, &row.value, ts));

            let mut fast = kernel_storage::AppliedEntry::default();
            let rest = super::super::decode::payload(&data, &mut fast).unwrap();
            if written.ops.iter().any(|op| matches!(op, Op::DeleteRange { .. })) {
                prop_assert_eq!(*rest.rare.unwrap(), payload::LogPayload::decode(data).unwrap());
            } else {
                prop_assert!(rest.rare.is_none());
                prop_assert_eq!((fast.sections, fast.replaced), (vec![written], vec![(key, row)]));
            }
        }

        #[test]
        fn what_is_written_decodes(
            ops in proptest::collection::vec(any_op(), 0..20),
            replies in proptest::collection::vec((any::<u128>(), any::<u64>(), 0..300_u64, bytes()), 0..20),
            stamps in prop::array::uniform3(prop_oneof![Just(0), any::<u64>()]),
        ) {
            let mut data = Vec::new();
            for (field, number) in [PAYLOAD_TS, PAYLOAD_CEILING, PAYLOAD_FLOOR].into_iter().zip(stamps) {
                put_number(&mut data, field, number);
            }
            for op in &ops {
                let before = data.len();
                super::op(&mut data, op, Suffix::None);
                prop_assert_eq!(data.len() - before, op_len(op, Suffix::None));
            }
            for (session, number, awaits_from, reply) in replies.iter().cloned() {
                let before = data.len();
                let response = StoredResponse::of_reply(reply, None);
                let record = SessionReply { session, number, response, awaits_from };
                record.encode(&mut data);
                prop_assert_eq!(data.len() - before, record.encoded_len());
            }
            let mut fast = kernel_storage::AppliedEntry::default();
            let rest = super::super::decode::payload(&data.clone().into(), &mut fast).unwrap();
            prop_assert_eq!([fast.ts, fast.ceiling, rest.floor], stamps);
            let rest = rest.rare.unwrap_or_default();
            fast.ops.extend(rest.ops.into_iter().map(|op| super::super::apply::op(op).unwrap()));
            prop_assert_eq!(&fast.ops, &ops);
            prop_assert_eq!(fast.sessions.len() + rest.sessions.len(), replies.len());
            for (read, (session, number, awaits_from, reply)) in fast.sessions.iter().zip(&replies) {
                prop_assert_eq!((read.session, read.number), (*session, *number));
                prop_assert_eq!(&read.reply[1..], &reply[..]);
                prop_assert_eq!(fast.released.contains(&(*session, *awaits_from)), *awaits_from > 0);
            }
            let read = payload::LogPayload::decode(Bytes::from(data)).unwrap();
            prop_assert_eq!([read.ts, read.ceiling, read.floor], stamps);
            let back: Vec<Op> = read.ops.into_iter().map(|op| super::super::apply::op(op).unwrap()).collect();
            prop_assert_eq!(back, ops);
            prop_assert_eq!(read.sessions.len(), replies.len());
            for (read, (session, number, awaits_from, reply)) in read.sessions.iter().zip(&replies) {
                prop_assert_eq!(&read.session[..], &session.to_be_bytes()[..]);
                prop_assert_eq!(read.number, *number);
                prop_assert_eq!(read.awaits_from, *awaits_from);
                prop_assert_eq!(&read.reply[..], &[&[0][..], &reply[..]].concat()[..]);
            }
        }
    }
}

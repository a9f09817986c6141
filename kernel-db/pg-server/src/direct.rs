//! The short path of a prepared call: Bind, an optional Describe, Execute and Sync that have
//! arrived together, outside an explicit transaction.
//!
//! The reader recognises the messages in its input buffer and offers the call to the backend. It
//! builds no portal, cursor or list of replies. The writer turns the partition's encoded reply
//! straight into protocol messages.
//!
//! The short path reports no error itself. If anything is unusual, it changes nothing and leaves
//! the messages, or the reply, to the general path.

use std::rc::Rc;
use std::sync::Arc;
use std::task::{self, Poll};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use pg_wire::frame::Bind;
use pgwire::messages::response::TransactionStatus;

use super::backend::{Access, Column, Effect, Failed, Lane, Outcome, Statement};
use super::format::{self, Formats};
use super::queue::{Columns, Cursor, Part, Reply};
use super::reader::{PreparedStatement, Reader, StatementKind};
use super::reply;
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql_types::codec::value::{
    take, take_borrowed, take_bytes, take_count, take_int8, take_len,
};
use kernel_sql_types::time::style;
use kernel_sql_types::{DataType, Value, binary};

/// The general path takes a longer call, because it can yield and use other threads.
const BIND_BYTES_MAX: usize = 256 << 10;
/// While the backend declines long calls, it is offered ever fewer of them. At most so many in a row
/// are not offered.
const LONG_CALLS_SKIPPED_MAX: u8 = 64;
/// Describe of the unnamed portal.
const DESCRIBE: &[u8] = b"D\0\0\0\x06P\0";
/// Execute of the unnamed portal without a row limit, and Sync.
const EXECUTE_AND_SYNC: &[u8] = b"E\0\0\0\x09\0\0\0\0\0S\0\0\0\x04";
const BIND_COMPLETE: &[u8] = b"2\0\0\0\x04";
/// The end of CommandComplete, and ReadyForQuery outside a transaction.
const END_OF_TAG_AND_READY: &[u8] = b"\0Z\0\0\0\x05I";

/// The backend's short path for one connection.
pub trait DirectCalls {
    /// Submits one statement as a transaction, if it suits the short path and `admits` its lane.
    /// It then takes `params`, and leaves an empty vector for the next call. Otherwise it returns
    /// `None` and has done nothing. `number` is the session and the request id (I11).
    fn submit(
        &self,
        statement: &Statement,
        params: &mut Vec<Value>,
        number: Option<(u128, u64)>,
        admits: &dyn Fn(Lane) -> bool,
    ) -> Option<Lane>;

    /// Takes the reply to the oldest call. Calls make progress without being polled.
    fn poll_reply(&self, cx: &mut task::Context<'_>) -> Poll<DirectReply>;
}

/// The end of a call that [`DirectCalls`] has accepted.
pub enum DirectReply {
    /// It has committed, and this is the partition's reply.
    Encoded(Bytes),
    /// It has ended on the general path.
    General(Result<Vec<Outcome>, Failed>),
}

/// What the reader retains from one call to the next.
#[derive(Default)]
pub(super) struct Scratch {
    params: Vec<Value>,
    /// The last context whose settings allowed the short path.
    allowed: Option<Arc<Context>>,
    /// See [`LONG_CALLS_SKIPPED_MAX`].
    long_calls_declined: u8,
    long_calls_to_skip: u8,
}

/// What the writer needs to respond to a call.
pub struct Call {
    columns: Columns,
    formats: Formats,
    describe: bool,
    context: Arc<Context>,
}

/// The messages of one call.
pub(super) struct Messages<'a> {
    pub bind: Bind<'a>,
    pub describe: bool,
    pub bytes: usize,
}

impl<'a> Messages<'a> {
    #[inline(always)]
    pub fn at_start_of(input: &'a [u8], body_bytes_max: usize) -> Option<Self> {
        let (length, rest) = input.strip_prefix(b"B")?.split_first_chunk()?;
        let length = (u32::from_be_bytes(*length) as usize).checked_sub(4)?;
        if length > body_bytes_max.min(BIND_BYTES_MAX) {
            return None;
        }
        let (body, rest) = rest.split_at_checked(length)?;
        let described = rest.strip_prefix(DESCRIBE);
        let rest = described.unwrap_or(rest).strip_prefix(EXECUTE_AND_SYNC)?;
        Some(Self {
            bind: Bind::read_exact(body).filter(|bind| bind.portal.is_empty())?,
            describe: described.is_some(),
            bytes: input.len() - rest.len(),
        })
    }
}

impl Reader {
    /// Submits the call at the start of `input` if it suits the short path, and removes its messages.
    #[inline]
    pub(super) fn submit_direct(&mut self, input: &mut BytesMut, body_bytes_max: usize) -> bool {
        input.starts_with(b"B")
            && self.explicit.is_none()
            && self.submit_bind(input, body_bytes_max)
    }

    fn submit_bind(&mut self, input: &mut BytesMut, body_bytes_max: usize) -> bool {
        let Some(messages) = Messages::at_start_of(input, body_bytes_max) else {
            return false;
        };
        let bytes = messages.bytes;
        if bytes < format::SHARED_BYTES_MIN {
            let is_submitted = self.submit_messages(messages, None).is_some();
            if is_submitted {
                input.advance(bytes);
            }
            return is_submitted;
        }
        if self.scratch.long_calls_to_skip > 0 || !self.is_between_transactions() {
            self.scratch.long_calls_to_skip = self.scratch.long_calls_to_skip.saturating_sub(1);
            return false;
        }
        let shared = input.split_to(bytes).freeze();
        let messages = Messages::at_start_of(&shared, body_bytes_max);
        if messages
            .and_then(|m| self.submit_messages(m, Some(&shared)))
            .is_some()
        {
            self.scratch.long_calls_declined = 0;
            return true;
        }
        // Putting the messages back copies them.
        let declined = self.scratch.long_calls_declined;
        self.scratch.long_calls_to_skip = declined;
        self.scratch.long_calls_declined = LONG_CALLS_SKIPPED_MAX.min(2 * declined + 1);
        let rest = std::mem::replace(input, BytesMut::from(&shared[..]));
        input.extend_from_slice(&rest);
        false
    }

    /// Long parameters share the memory of `shared`, which holds the messages.
    fn submit_messages(
        &mut self,
        mut messages: Messages<'_>,
        shared: Option<&Bytes>,
    ) -> Option<()> {
        if !self.is_between_transactions()
            || self.is_unsettled(messages.bind.statement)
            || !self.settings_allow_direct()
        {
            return None;
        }
        let (queue, info) = (&self.queue, &self.info);
        let prepared = self.prepared.get(messages.bind.statement)?;
        let StatementKind::Query(statement) = &prepared.kind else {
            return None;
        };
        let has_room = queue.has_room()
            && queue.share.has_room(messages.bytes)
            && (statement.columns.is_none() || queue.may_ask());
        let is_plain = matches!(statement.effect, Effect::Reads | Effect::Writes);
        if !has_room || !is_plain || statement.uses_session {
            return None;
        }
        let number = match info.session.filter(|_| statement.numbered) {
            Some(session) => Some((session, self.next_request?)),
            None => None,
        };
        let columns = prepared.shape.columns.as_deref().map_or(0, <[_]>::len);
        let call = Call {
            formats: Formats::from_codes(messages.bind.result_formats, columns, "").ok()?,
            columns: prepared.shape.columns.clone(),
            describe: messages.describe,
            context: info.context(),
        };
        let (calls, params) = (queue.running.direct()?, &mut self.scratch.params);
        let admits = |lane| queue.admits(lane, info.ordered.get());
        let lane = read_params(&mut messages.bind, shared, prepared, &call.context, params)
            .and_then(|()| calls.submit(statement, params, number, &admits));
        params.clear();
        let lane = lane?;
        if let Some((_, number)) = number {
            // I11: the call has taken its request id.
            self.next_request = Some(number + 1);
        }
        self.busy(Arc::clone(&prepared.sql));
        queue.share.take(messages.bytes);
        queue.running.add(lane);
        queue.push(Part {
            call: Some(call),
            bytes: messages.bytes,
            ..Part::default()
        });
        Some(())
    }

    /// True if nothing has arrived since the last Sync, and nothing is left to do for it.
    fn is_between_transactions(&self) -> bool {
        self.part.bytes == 0
            && self.part.replies.is_empty()
            && self.txn.is_empty()
            && self.explicit.is_none()
            && self.load.is_none()
            && self.saved.is_none()
            && self.portals.is_empty()
            && !self.skipping
            && !self.owes_commit_actions
            && self.queue.forgotten.borrow().is_empty()
    }

    fn settings_allow_direct(&mut self) -> bool {
        let context = self.info.context.borrow();
        let allowed = self.scratch.allowed.as_ref();
        if allowed.is_some_and(|allowed| Arc::ptr_eq(allowed, &context)) {
            return true;
        }
        let is_allowed = self.info.access.get() == Access::ReadWrite && !self.has_commit_actions();
        self.scratch.allowed = is_allowed.then(|| Arc::clone(&context));
        is_allowed
    }
}

pub(super) fn read_params(
    bind: &mut Bind<'_>,
    shared: Option<&Bytes>,
    prepared: &PreparedStatement,
    context: &Arc<Context>,
    params: &mut Vec<Value>,
) -> Option<()> {
    let types = &prepared.shape.params;
    if bind.parameters != types.len() || !prepared.literals.is_empty() {
        return None;
    }
    let formats = Formats::from_codes(bind.parameter_formats, types.len(), "").ok()?;
    let mut style = None;
    for (n, data_type) in types.iter().enumerate() {
        let parameter = bind.next_parameter();
        if parameter.is_some() && !ignores_style(*data_type) {
            style.get_or_insert_with(|| style::enter_shared(Some(context)));
        }
        let is_binary = formats.binary(n);
        params.push(match (parameter, shared) {
            (None, _) => Value::Null,
            (Some(&[a, b, c, d, e, f, g, h]), _) if is_binary && *data_type == DataType::Int8 => {
                Value::Int8(i64::from_be_bytes([a, b, c, d, e, f, g, h]))
            }
            (Some(bytes), Some(shared)) if bytes.len() >= format::SHARED_BYTES_MIN => {
                format::decode(&shared.slice_ref(bytes), *data_type, is_binary).ok()?
            }
            (Some(bytes), _) => format::decode_copy(bytes, *data_type, is_binary).ok()?,
        });
    }
    Some(())
}

/// True for common types whose formats do not depend on the time zone or the output styles.
fn ignores_style(data_type: DataType) -> bool {
    use DataType::{Bool, Bytea, Float8, Int2, Int4, Int8, Text, Uuid};
    matches!(
        data_type.scalar(),
        Bool | Int2 | Int4 | Int8 | Float8 | Text | Bytea | Uuid
    )
}

impl Call {
    /// Appends the whole response. Returns false, with `out` unchanged, if the reply needs the
    /// general path.
    pub(super) fn respond(&self, reply: &Bytes, out: &mut BytesMut) -> bool {
        let start = out.len();
        let is_written = self.write(reply, out).is_some();
        if !is_written {
            out.truncate(start);
        }
        is_written
    }

    /// See `kernel_sql_types::reply` for the format of `reply`.
    fn write(&self, reply: &Bytes, out: &mut BytesMut) -> Option<()> {
        let rest = &mut &reply[..];
        take_len(rest).filter(|outcomes| *outcomes == 1)?;
        let tag = take_bytes(rest)?;
        let count = take_len(rest)?;
        let rows = take_count(rest)?;
        out.extend_from_slice(BIND_COMPLETE);
        if self.describe {
            reply::rows(out, self.columns.as_deref(), &self.formats).ok()?;
        }
        let mut style = None;
        for _ in 0..rows {
            self.write_row(self.columns.as_deref()?, reply, rest, &mut style, out)?;
        }
        // Notices precede the rows, and some of them are for the connection.
        take_len(rest).filter(|notices| *notices == 0)?;
        if tag.starts_with(b"SELECT ") && count != rows as u64 {
            return None;
        }
        let [a, b, c, d] = u32::try_from(tag.len() + 5).ok()?.to_be_bytes();
        out.extend_from_slice(&[b'C', a, b, c, d]);
        out.extend_from_slice(tag);
        out.extend_from_slice(END_OF_TAG_AND_READY);
        Some(())
    }

    fn write_row(
        &self,
        columns: &[Column],
        reply: &Bytes,
        rest: &mut &[u8],
        style: &mut Option<style::Scope>,
        out: &mut BytesMut,
    ) -> Option<()> {
        let count = take_count(rest).filter(|count| *count == columns.len())?;
        let [high, low] = i16::try_from(count).ok()?.to_be_bytes();
        let row_at = out.len() + 1;
        out.extend_from_slice(&[b'D', 0, 0, 0, 0, high, low]);
        for (n, column) in columns.iter().enumerate() {
            let is_binary = self.formats.binary(n);
            if is_binary && let Some(int) = take_int8(rest) {
                reply::put_int8(out, int);
                continue;
            }
            if let Some(bytes) = take_borrowed(rest, is_binary) {
                out.put_i32(i32::try_from(bytes.len()).ok()?);
                out.extend_from_slice(bytes);
                continue;
            }
            let value = take(reply, rest)?;
            if is_binary || value.is_null() {
                binary::check_sendable(&value).ok()?;
                binary::put_with_length(&value, out);
                continue;
            }
            if !ignores_style(column.data_type) {
                style.get_or_insert_with(|| style::enter(Some(&self.context)));
            }
            let value_at = out.len();
            out.put_i32(0);
            format::encode(out, &value, false);
            reply::patch(out, value_at, out.len() - value_at - 4).ok()?;
        }
        reply::patch(out, row_at, out.len() - row_at).ok()
    }

    /// The replies that the general path would have queued for the call.
    pub(super) fn into_part(self) -> Part {
        let (columns, formats, cursor) = (self.columns, self.formats, Cursor::new(0));
        let description = self.describe.then(|| Reply::Rows {
            columns: columns.clone(),
            formats: formats.clone(),
        });
        let result = Reply::Result {
            cursor: Rc::clone(&cursor),
            columns,
            formats,
            max_rows: 0,
            describe: false,
            context: self.context,
        };
        let mut replies = vec![Reply::BindComplete];
        replies.extend(description);
        replies.extend([result, Reply::Ready(TransactionStatus::Idle)]);
        Part {
            replies,
            cursors: vec![cursor],
            ..Part::default()
        }
    }
}

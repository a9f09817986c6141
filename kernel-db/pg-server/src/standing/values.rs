//! Writes the result of a standing call, as `AWAIT ALL` and pushed messages carry it.
//!
//! A long byte string is not copied to the connection's buffer. It is *spliced*: the writer passes
//! it to the socket as a piece of a vectored write.

use bytes::{Bytes, BytesMut};

use super::take_row_count;
use crate::queue::Queue;
use crate::reply;
use kernel_base::error::{Error, Result};
use kernel_sql_types::codec::value::{take, take_borrowed, take_count, take_int8};
use kernel_sql_types::{Value, array, binary};

/// A shorter value costs less to copy.
const SPLICED_BYTES_MIN: usize = 4 << 10;

/// The values that belong between the bytes of the connection's buffer.
#[derive(Default)]
pub(crate) struct Spliced {
    /// With their offsets in the buffer, ascending.
    pub values: Vec<(usize, Bytes)>,
    pub bytes: usize,
}

struct Output<'o> {
    buffer: &'o mut BytesMut,
    spliced: &'o mut Spliced,
    can_splice: bool,
    reply: &'o Bytes,
}

/// Ends the message that begins at `start` with a request id and a result, or NULL without one.
pub(super) fn put_result(
    queue: &Queue,
    start: usize,
    id: u64,
    result: Option<&Bytes>,
    out: &mut BytesMut,
) -> Result<()> {
    queue.is_urgent.set(true);
    out.extend_from_slice(&id.to_be_bytes());
    let result_at = out.len();
    out.extend_from_slice(&(-1_i32).to_be_bytes());
    let Some(reply) = result else {
        return reply::patch(out, start + 1, out.len() - start - 1);
    };
    let mut spliced = queue.spliced.borrow_mut();
    let spliced_before = spliced.bytes;
    let mut output = Output {
        buffer: out,
        spliced: &mut spliced,
        can_splice: queue.can_splice.get(),
        reply,
    };
    let values = output.put_values();
    let end = out.len() + spliced.bytes - spliced_before;
    let written = (values.ok_or_else(|| Error::internal("a reply is damaged")))
        .and_then(|()| reply::patch(out, result_at, end - result_at - 4))
        .and_then(|()| reply::patch(out, start + 1, end - start - 1));
    if written.is_err() {
        out.truncate(start);
        spliced.values.retain(|(at, _)| *at <= start);
        spliced.bytes = spliced_before;
    }
    written
}

impl Output<'_> {
    /// Appends the length and the binary form of each value, row by row.
    fn put_values(&mut self) -> Option<()> {
        let reply = self.reply;
        let rest = &mut &reply[..];
        for _ in 0..take_row_count(rest)? {
            for _ in 0..take_count(rest)? {
                if let Some(int) = take_int8(rest) {
                    reply::put_int8(self.buffer, int);
                    continue;
                }
                match take_borrowed(rest, true) {
                    Some(bytes) => self.put_bytes(Some(bytes))?,
                    None => match take(reply, rest)? {
                        Value::Null => self.put_bytes(None)?,
                        value => self.put_value(&value)?,
                    },
                }
            }
        }
        Some(())
    }

    fn put_value(&mut self, value: &Value) -> Option<()> {
        let Some(strings) = array::items(value).and_then(|items| items.strings()) else {
            binary::put_with_length(value, self.buffer);
            return Some(());
        };
        let start = self.buffer.len();
        let spliced_before = self.spliced.bytes;
        self.buffer.extend_from_slice(&[0; 4]);
        array::send_head(value, self.buffer);
        for string in strings {
            self.put_bytes(string)?;
        }
        let length = self.buffer.len() + self.spliced.bytes - spliced_before - start - 4;
        reply::patch(self.buffer, start, length).ok()
    }

    /// `bytes` is a part of the reply.
    #[inline(always)]
    fn put_bytes(&mut self, bytes: Option<&[u8]>) -> Option<()> {
        let length = bytes.map_or(Ok(-1), |bytes| i32::try_from(bytes.len()));
        self.buffer.extend_from_slice(&length.ok()?.to_be_bytes());
        let bytes = bytes.unwrap_or_default();
        if self.can_splice && bytes.len() >= SPLICED_BYTES_MIN {
            let value = self.reply.slice_ref(bytes);
            self.spliced.values.push((self.buffer.len(), value));
            self.spliced.bytes += bytes.len();
        } else {
            self.buffer.extend_from_slice(bytes);
        }
        Some(())
    }
}

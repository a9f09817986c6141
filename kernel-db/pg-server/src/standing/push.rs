//! Pushed results: the one message type that this server adds to PostgreSQL's protocol.
//!
//! A call that was registered with `PUSH` sends each result as a message `w`, without a request, as
//! a notification is sent. The client's messages `w` return credits, and have no response. The
//! formats are in `docs/reference/standing-calls.md`.
//!
//! A consumer that replies to each result sends one call for each, and needs that call's response
//! only with its next result. It can ask the server to *hold* the response. A message and its reply
//! then take one write and one read on each side.

use bytes::{Buf, BytesMut};

use super::drain_ready;
use super::values::put_result;
use crate::backend::ConnInfo;
use crate::errors::protocol;
use crate::queue::Queue;
use kernel_base::error::Result;

pub(crate) const PUSH_MESSAGE: u8 = b'w';
/// The length of a client's message, which has at most a request id and a name.
const CONTROL_BYTES_MAX: usize = 128;

/// Appends the results of the calls with `PUSH`.
#[inline]
pub(crate) fn write_pushed(queue: &Queue, conn: &ConnInfo, out: &mut BytesMut) -> Result<()> {
    let ready = &conn.signals.pushed;
    if ready.borrow().is_empty() {
        return Ok(());
    }
    drain_ready(ready, queue, out, |call, id, result, out| {
        if result.is_some() {
            conn.activity.count_commit();
        }
        let start = out.len();
        out.extend_from_slice(&[PUSH_MESSAGE, 0, 0, 0, 0]);
        out.extend_from_slice(call.name.as_bytes());
        out.extend_from_slice(&[0]);
        put_result(queue, start, id, result, out)
    })
}

/// Obeys the message `w` at the start of `input`. Returns false if it has not arrived whole. An
/// error is fatal.
pub(crate) fn take_control(queue: &Queue, input: &mut BytesMut) -> Result<bool> {
    let Some((length, rest)) = input[1..].split_first_chunk() else {
        return Ok(false);
    };
    let length = u32::from_be_bytes(*length) as usize;
    let invalid = || protocol("invalid message about pushed results");
    if !(5..=CONTROL_BYTES_MAX).contains(&length) {
        return Err(invalid());
    }
    let Some(body) = rest.get(..length - 4) else {
        return Ok(false);
    };
    obey(queue, body).ok_or_else(invalid)?;
    input.advance(1 + length);
    Ok(true)
}

/// It skips an unknown name, because a call may have ended meanwhile.
fn obey(queue: &Queue, body: &[u8]) -> Option<()> {
    let find = |name: &[u8]| {
        let name = std::str::from_utf8(name.strip_suffix(&[0])?).ok()?;
        Some(queue.standing.borrow().get(name).cloned())
    };
    match body {
        b"h" => queue.holds_replies.set(true),
        b"r" => queue.holds_replies.set(false),
        [b'c', rest @ ..] => {
            let (id, name) = rest.split_first_chunk()?;
            if let Some(call) = find(name)? {
                call.renew(u64::from_be_bytes(*id));
            }
        }
        [b'e', name @ ..] => {
            if let Some(registration) = find(name)?.as_ref().and_then(|c| c.registration.get()) {
                registration.end();
            }
        }
        _ => return None,
    }
    Some(())
}

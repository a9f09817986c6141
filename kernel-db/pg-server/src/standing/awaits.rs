//! The writer's side of AWAIT. It waits here, so that the reader notices a client that goes away.
//!
//! `AWAIT ALL` writes a row for each result as soon as that has committed. It completes when the next
//! request arrives, as IMAP's IDLE does. A driver that only knows requests and responses can
//! therefore receive pushed results, and still send statements on the same connection.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes, BytesMut};
use tokio::time::Sleep;

use super::{Signals, StandingCall, take_row_count};
use crate::backend::{ConnInfo, Outcome};
use crate::explicit::done;
use crate::queue::{Part, Queue, Reply, WRITE_BYTES};
use crate::reply;
use kernel_base::error::{Error, Result};
use kernel_sql_types::binary;
use kernel_sql_types::codec::value::{take, take_borrowed, take_count};

/// What the last statement of a [`Part`] waits for.
pub enum Awaited {
    One {
        call: Rc<StandingCall>,
        timeout: Option<Pin<Box<Sleep>>>,
    },
    All {
        /// Under `dbos.pipeline_flush = last`, earlier responses wait for the first row.
        holds: bool,
    },
}

/// Polls the AWAIT of the oldest part. `is_followed`: a later request has arrived.
pub(crate) fn poll(
    queue: &Queue,
    part: &mut Part,
    is_followed: bool,
    conn: &ConnInfo,
    cx: &mut Context<'_>,
    out: &mut BytesMut,
) -> Poll<Result<Vec<Outcome>>> {
    let signals = &conn.signals;
    let polled = match &mut part.awaited {
        _ if signals.is_canceled.take() => Poll::Ready(Err(Error::cancelled())),
        Some(Awaited::One { call, timeout }) => poll_one(queue, call, timeout, cx),
        Some(Awaited::All { holds }) => {
            let holds = *holds;
            match stream(queue, part, signals, out) {
                Err(error) => Poll::Ready(Err(error)),
                Ok(()) if is_followed || queue.ended.get() => {
                    Poll::Ready(Ok(vec![done("AWAIT", None)]))
                }
                Ok(()) => {
                    if !holds && !out.is_empty() || out.len() >= WRITE_BYTES {
                        queue.is_urgent.set(true);
                    }
                    Poll::Pending
                }
            }
        }
        None => Poll::Ready(Err(Error::internal("a request awaits nothing"))),
    };
    if let (Poll::Ready(Err(_)), Some(Awaited::One { call, .. })) = (&polled, &part.awaited) {
        call.withdraw();
    }
    signals.is_waiting.set(polled.is_pending());
    signals
        .waker
        .set(polled.is_pending().then(|| cx.waker().clone()));
    polled
}

fn poll_one(
    queue: &Queue,
    call: &Rc<StandingCall>,
    timeout: &mut Option<Pin<Box<Sleep>>>,
    cx: &mut Context<'_>,
) -> Poll<Result<Vec<Outcome>>> {
    let awaited = call.next.get();
    if let Some((_, reply)) = call.take() {
        call.grant(awaited, call.credits);
        return Poll::Ready(Outcome::of_reply(&reply));
    }
    if let Some(error) = call.error.borrow().clone() {
        let mut calls = queue.standing.borrow_mut();
        calls.retain(|_, other| !Rc::ptr_eq(other, call));
        call.signals.forget_ended();
        return Poll::Ready(Err(error));
    }
    if queue.ended.get() {
        return Poll::Ready(Err(Error::cancelled()));
    }
    if timeout
        .as_mut()
        .is_some_and(|t| t.as_mut().poll(cx).is_ready())
    {
        let message = "canceling statement due to statement timeout";
        return Poll::Ready(Err(Error::new(sqlstate::QUERY_CANCELED, message)));
    }
    call.grant(awaited, call.credits.max(1));
    Poll::Pending
}

/// Writes the replies that precede the rows, and then the results that are ready.
fn stream(queue: &Queue, part: &mut Part, signals: &Signals, out: &mut BytesMut) -> Result<()> {
    let own = |(at, reply): (usize, &Reply)| match reply {
        Reply::Result {
            cursor, formats, ..
        } if Rc::ptr_eq(cursor, part.cursors.first()?) => {
            Some((at, formats.binary(1) && formats.binary(2)))
        }
        _ => None,
    };
    let Some((at, true)) = part.replies.iter().enumerate().find_map(own) else {
        return Err(Error::unsupported("AWAIT ALL with results in text format"));
    };
    for reply in part.replies.drain(..at) {
        queue.encode(reply, out)?;
    }
    let mut ready = signals.ready.borrow_mut();
    while out.len() < WRITE_BYTES
        && let Some(listed) = ready.pop_front()
    {
        let Some(call) = listed.upgrade() else {
            continue;
        };
        let has_ended = call.error.borrow().is_some();
        match call.take() {
            Some((id, reply)) => put_row(queue, &call, id, Some(&reply), out)?,
            None if has_ended => {
                put_row(queue, &call, call.next.get(), None, out)?;
                call.is_ready.set(false);
                continue;
            }
            None => {}
        }
        if has_ended || !call.results.borrow().is_empty() {
            ready.push_back(listed);
        } else {
            call.is_ready.set(false);
        }
    }
    Ok(())
}

/// Appends a DataRow of `AWAIT ALL`. Without a result it says that the call has ended.
fn put_row(
    queue: &Queue,
    call: &StandingCall,
    id: u64,
    result: Option<&Bytes>,
    out: &mut BytesMut,
) -> Result<()> {
    let start = out.len();
    out.reserve(result.map_or(0, |reply| reply.len() + reply.len() / 8));
    out.extend_from_slice(&[b'D', 0, 0, 0, 0, 0, 3]);
    out.put_u32(call.name.len() as u32);
    out.extend_from_slice(call.name.as_bytes());
    out.put_i32(8);
    out.put_u64(id);
    let result_at = out.len();
    out.put_i32(-1);
    let written = match result.map(|reply| put_values(reply, out)) {
        Some(Some(())) => reply::patch(out, result_at, out.len() - result_at - 4),
        Some(None) => Err(Error::internal("a reply is damaged")),
        None => Ok(()),
    };
    let written = written.and_then(|()| reply::patch(out, start + 1, out.len() - start - 1));
    if written.is_err() {
        out.truncate(start);
    }
    queue.is_urgent.set(true);
    written
}

/// Appends the length and the binary form of each value, row by row.
fn put_values(reply: &Bytes, out: &mut BytesMut) -> Option<()> {
    let rest = &mut &reply[..];
    for _ in 0..take_row_count(rest)? {
        for _ in 0..take_count(rest)? {
            if let Some(bytes) = take_borrowed(rest, true) {
                out.put_i32(i32::try_from(bytes.len()).ok()?);
                out.extend_from_slice(bytes);
            } else {
                binary::put_with_length(&take(reply, rest)?, out);
            }
        }
    }
    Some(())
}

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

use super::values::put_result;
use super::{Signals, StandingCall, drain_ready};
use crate::backend::{ConnInfo, Outcome};
use crate::explicit::done;
use crate::queue::{Part, Queue, Reply};
use kernel_base::error::{Error, Result};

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
    let is_canceled = signals.is_canceled.take();
    let polled = match &mut part.awaited {
        Some(Awaited::One { call, timeout }) => {
            if is_canceled {
                call.withdraw(Error::cancelled());
            }
            let polled = poll_one(queue, call, timeout, cx);
            if polled.is_ready() {
                call.pending_error.take();
                call.is_settled.set(true);
            }
            polled
        }
        _ if is_canceled => Poll::Ready(Err(Error::cancelled())),
        Some(Awaited::All { holds }) => {
            let holds = *holds;
            match stream(queue, part, signals, out) {
                Err(error) => Poll::Ready(Err(error)),
                Ok(()) if is_followed || queue.ended.get() => {
                    Poll::Ready(Ok(vec![done("AWAIT", None)]))
                }
                Ok(()) => {
                    if !holds && !out.is_empty() {
                        queue.is_urgent.set(true);
                    }
                    Poll::Pending
                }
            }
        }
        None => Poll::Ready(Err(Error::internal("a request awaits nothing"))),
    };
    signals.is_waiting.set(polled.is_pending());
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
        call.withdraw(Error::cancelled());
        return Poll::Ready(Err(Error::cancelled()));
    }
    if timeout
        .as_mut()
        .is_some_and(|t| t.as_mut().poll(cx).is_ready())
    {
        let message = "canceling statement due to statement timeout";
        call.withdraw(Error::new(sqlstate::QUERY_CANCELED, message));
    }
    let pending_error = call.pending_error.borrow().clone();
    match pending_error {
        Some(error) if call.is_settled.get() => return Poll::Ready(Err(error)),
        Some(_) => {}
        None => call.grant(awaited, call.credits.max(1)),
    }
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
    drain_ready(&signals.ready, queue, out, |call, id, result, out| {
        put_row(queue, call, id, result, out)
    })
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
    out.extend_from_slice(&[b'D', 0, 0, 0, 0, 0, 3]);
    out.put_u32(call.name.len() as u32);
    out.extend_from_slice(call.name.as_bytes());
    out.put_i32(8);
    put_result(queue, start, id, result, out)
}

//! One client connection: reader and writer in one task.
//!
//! The reader turns messages into submitted transactions, the writer sends replies in order; both are polled whenever the
//! task wakes, so neither needs to wake the other. One read takes all bytes that have arrived, one write sends all replies
//! that are ready. The connection ends when the client goes, says Terminate, breaks the protocol, or the node stops; what
//! was submitted before is still answered if the client listens.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, BufMut, BytesMut};
use pg_wire::frame::{self, READ_BYTES};
use pg_wire::{Socket, set_keepalive};
use tokio::io::AsyncReadExt;
use tokio_util::sync::CancellationToken;

use super::backend::ConnInfo;
use super::errors::{from_wire, to_wire};
use super::queue::{Part, Queue, Reply};
use super::reader::{Next, Reader, wait};
use super::reply;
use super::{keepalive, long_input, standing};
use kernel_base::error::Error;

/// Buffers that grew past this are given back when they are empty.
pub(super) const BUFFER_KEPT_BYTES: usize = 1 << 20;
/// The same while the client may be idle: of all connections that may be much.
pub(super) const IDLE_BUFFER_BYTES: usize = 64 << 10;

/// Serves a connection whose startup is done, until its end.
pub async fn run(
    socket: Socket,
    input: BytesMut,
    reader: Reader,
    info: Rc<ConnInfo>,
    queue: Rc<Queue>,
    message_bytes_max: usize,
    stop: CancellationToken,
) {
    let socket = Rc::new(RefCell::new(socket));
    let backend = Rc::clone(&reader.backend);
    let terminated = {
        let writer = &info.signals.writer;
        let _started = writer.start(Rc::clone(&socket), Rc::clone(&info), Rc::clone(&queue));
        let reading = read(&socket, input, reader, message_bytes_max);
        let mut serving = pin!(serve(Box::pin(reading), &info, &queue, &stop));
        poll_fn(|cx| {
            if let Poll::Ready(reason) = info.activity.poll_terminated(cx) {
                return Poll::Ready(Some(reason));
            }
            let since = backend.begin_serving(&info);
            let poll = serving.as_mut().poll(cx);
            backend.served(&info, since);
            poll.map(|()| None)
        })
        .await
    };
    // Nobody reads what is still under way.
    info.hung_up.store(true, Ordering::Relaxed);
    let mut out = BytesMut::new();
    if terminated.is_some_and(|reason| reply::error(&mut out, &reason, true).is_ok()) {
        // A client that does not read must not delay its own termination.
        let _ = socket.borrow().try_write(&out);
    }
}

async fn serve(
    reading: Pin<Box<impl Future<Output = ()>>>,
    info: &ConnInfo,
    queue: &Queue,
    stop: &CancellationToken,
) {
    let mut reading = Some(reading);
    let mut stopped = pin!(stop.cancelled());
    // The task's waker never changes, so one poll is enough to be woken.
    poll_fn(|cx| Poll::Ready(_ = stopped.as_mut().poll(cx))).await;
    poll_fn(|cx| {
        loop {
            if reading.is_some() && stop.is_cancelled() {
                let error = Error::retry(
                    sqlstate::ADMIN_SHUTDOWN,
                    "terminating connection: the node is stopping",
                );
                queue.push(Part {
                    replies: vec![Reply::Fatal(error)],
                    ..Part::default()
                });
                queue.ended.set(true);
                reading = None;
            }
            if reading
                .as_mut()
                .is_some_and(|future| future.as_mut().poll(cx).is_ready())
            {
                queue.ended.set(true);
                info.hung_up.store(true, Ordering::Relaxed);
                reading = None;
            }
            let progress = || (queue.answered.get(), queue.is_writing.get());
            let before = progress();
            if info.signals.writer.poll(cx).is_ready() {
                return Poll::Ready(());
            }
            // The reader may wait for replies to get out of its way: it has no waker of its own for that.
            if reading.is_none() || progress() == before {
                return Poll::Pending;
            }
        }
    })
    .await;
}

async fn read(
    socket: &RefCell<Socket>,
    mut input: BytesMut,
    mut reader: Reader,
    message_bytes_max: usize,
) {
    // The size of the next message, once that has its share of the node's memory.
    let mut admitted = None;
    loop {
        // A call that has arrived in several reads can still take the short path.
        if let Some(bytes) = admitted.filter(|bytes| input.len() > *bytes) {
            reader.queue.share.give_back(bytes);
            match reader.submit_direct(&mut input, message_bytes_max) {
                true => admitted = None,
                false => reader.queue.share.take(bytes),
            }
        }
        loop {
            if admitted.is_none() {
                if reader.submit_direct(&mut input, message_bytes_max) {
                    continue;
                }
                if reader.bind_call(&mut input, message_bytes_max) {
                    reader.run_call().await;
                    continue;
                }
                if input.first() == Some(&standing::PUSH_MESSAGE) {
                    match standing::take_control(&reader.queue, &mut input) {
                        Ok(true) => continue,
                        Ok(false) => break,
                        Err(error) => return reader.fatal(error),
                    }
                }
                let head = match frame::head(&input, message_bytes_max) {
                    Ok(Some(head)) => head,
                    Ok(None) => break,
                    Err(error) => return reader.fatal(from_wire(error)),
                };
                let admission = match head.check_size(message_bytes_max) {
                    Ok(()) => reader.admit(head).await.map_err(to_wire),
                    too_long => too_long,
                };
                if let Err(error) = admission {
                    if !throw_away(socket, &mut input, &mut reader, head.total).await
                        || reader.handle(head.refused(error), 0).await == Next::End
                    {
                        return;
                    }
                    continue;
                }
                admitted = Some(head.total);
                // A buffer that grows by steps would copy a long message several times.
                let missing = head.total.saturating_sub(input.len());
                if missing > 0 {
                    input.reserve(missing.min(BUFFER_KEPT_BYTES) + READ_BYTES);
                }
            }
            let next = if input.capacity() > long_input::COPIED_BYTES_MAX {
                Box::pin(long_input::next_message(
                    &reader,
                    &mut input,
                    message_bytes_max,
                ))
                .await
            } else {
                frame::next(&mut input, message_bytes_max).map_err(from_wire)
            };
            match next {
                Ok(Some((message, size))) => {
                    admitted = None;
                    let_go(&mut input, size);
                    long_input::await_turn(&reader, size).await;
                    if reader.handle(message, size).await == Next::End {
                        return;
                    }
                }
                Ok(None) => break,
                Err(error) => return reader.fatal(error),
            }
        }
        if !receive(socket, &mut input, &mut reader).await {
            return;
        }
    }
}

/// Behind a message of `size` bytes, which was taken out of `input`: the rest shares its memory, and would keep all of it until the client
/// has sent more.
fn let_go(input: &mut BytesMut, size: usize) {
    if size > IDLE_BUFFER_BYTES {
        *input = BytesMut::from(&input[..]);
    }
}

/// Adds what has arrived to `input`, waiting for it. False if nothing more is to be read.
async fn receive(socket: &RefCell<Socket>, input: &mut BytesMut, reader: &mut Reader) -> bool {
    input.reserve(READ_BYTES);
    if std::mem::take(&mut reader.is_keepalive_stale) {
        let keepalive = keepalive::of(&reader.settings);
        set_keepalive(&socket.borrow_mut().split().0, keepalive);
    }
    let mut room = input.limit(long_input::PIECE_BYTES);
    let reading = poll_fn(|cx| pin!(socket.borrow_mut().read_buf(&mut room)).poll(cx));
    let got = match reader.idle_limit() {
        None => {
            let is_idle = &reader.info.signals.writer.is_reader_idle;
            is_idle.set(true);
            let got = reading.await;
            is_idle.set(false);
            got
        }
        Some(limit) => tokio::select! {
            biased;
            got = reading => got,
            error = idle_too_long(reader, limit) => {
                reader.fatal(error);
                return false;
            }
        },
    };
    matches!(got, Ok(n) if n > 0)
}

/// Reads a message of `bytes` without keeping it. False if nothing more is to be read.
async fn throw_away(
    socket: &RefCell<Socket>,
    input: &mut BytesMut,
    reader: &mut Reader,
    mut bytes: usize,
) -> bool {
    loop {
        let here = bytes.min(input.len());
        input.advance(here);
        bytes -= here;
        if bytes == 0 {
            return true;
        }
        if !receive(socket, input, reader).await {
            return false;
        }
    }
}

/// Resolves after `limit`. Outside a transaction, the time starts once all responses are written.
async fn idle_too_long(reader: &Reader, limit: Duration) -> Error {
    if reader.explicit.is_none() {
        wait(|| reader.queue.is_idle() && !reader.queue.is_writing.get()).await;
    }
    tokio::time::sleep(limit).await;
    let (sqlstate, timeout) = match reader.explicit {
        Some(_) => (
            sqlstate::IDLE_IN_TRANSACTION_SESSION_TIMEOUT,
            "idle-in-transaction",
        ),
        None => (sqlstate::IDLE_SESSION_TIMEOUT, "idle-session"),
    };
    Error::new(
        sqlstate,
        format!("terminating connection due to {timeout} timeout"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_of_a_large_message_goes_with_it() {
        let size = IDLE_BUFFER_BYTES + 1;
        let mut input = BytesMut::zeroed(size);
        input.extend_from_slice(b"next");
        let message = input.split_to(size).freeze();
        let_go(&mut input, size);
        assert!(message.is_unique());
        assert_eq!(input, b"next"[..]);
    }
}

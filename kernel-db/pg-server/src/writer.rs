//! The writing half of a connection, which an event loop can run without waking the connection's task.
//!
//! A turn of the event loop runs inside [`flush_after`]. A connection that gets a reply meanwhile joins
//! a list, and the turn ends by writing the replies of all listed connections. That saves each of
//! them a wake-up, and a poll of its reader.
//!
//! The task still runs the writer in every other case: outside a turn, for large replies, beside
//! transactions on the general path, and when the reader waits for the writer's progress.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use pg_wire::Socket;
use pg_wire::frame::READ_BYTES;
use tokio::io::AsyncWrite;
use tokio::task::coop::unconstrained;

use super::backend::ConnInfo;
use super::connection::{BUFFER_KEPT_BYTES, IDLE_BUFFER_BYTES};
use super::queue::Queue;
use super::reply;

/// The task writes a larger reply, because the time of a flush counts for no role.
const FLUSHED_BYTES_MAX: usize = 64 << 10;

thread_local! {
    static IS_IN_TURN: Cell<bool> = const { Cell::new(false) };
    /// The writers that have got a reply in this turn.
    static DUE: RefCell<Vec<Rc<Writer>>> = const { RefCell::new(Vec::new()) };
}

/// Runs `turn`, and then writes the replies that it has produced.
pub fn flush_after(turn: impl FnOnce()) {
    IS_IN_TURN.set(true);
    turn();
    IS_IN_TURN.set(false);
    // No writer joins the list outside a turn.
    DUE.with_borrow_mut(|due| {
        for writer in due.drain(..) {
            writer.flush();
        }
    });
}

pub(crate) struct Writer {
    /// None before the connection's start and after its end.
    running: RefCell<Option<Running>>,
    task: RefCell<Waker>,
    is_due: Cell<bool>,
    /// The reader waits for its socket and nothing else.
    pub is_reader_idle: Cell<bool>,
}

struct Running {
    queue: Rc<Queue>,
    future: LocalBoxFuture<'static, ()>,
}

/// Dropping it stops the writer, which holds its connection.
pub(crate) struct Started<'w>(&'w Writer);

impl Drop for Started<'_> {
    fn drop(&mut self) {
        self.0.running.take();
    }
}

impl Default for Writer {
    fn default() -> Self {
        Self {
            running: RefCell::default(),
            task: RefCell::new(Waker::noop().clone()),
            is_due: Cell::default(),
            is_reader_idle: Cell::default(),
        }
    }
}

impl Writer {
    pub fn start(
        &self,
        socket: Rc<RefCell<Socket>>,
        info: Rc<ConnInfo>,
        queue: Rc<Queue>,
    ) -> Started<'_> {
        queue.can_splice.set(socket.borrow().is_write_vectored());
        let future = write(socket, info, Rc::clone(&queue)).boxed_local();
        self.running.replace(Some(Running { queue, future }));
        Started(self)
    }

    /// For the connection's task. It is ready when the connection has ended.
    pub fn poll(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.task.borrow_mut().clone_from(cx.waker());
        match &mut *self.running.borrow_mut() {
            Some(running) => running.future.as_mut().poll(cx),
            None => Poll::Ready(()),
        }
    }

    pub fn wake(&self) {
        self.task.borrow().wake_by_ref();
    }

    /// A reply of so many bytes is ready.
    pub fn flush_soon(self: &Rc<Self>, bytes: usize) {
        if bytes > FLUSHED_BYTES_MAX || !IS_IN_TURN.get() {
            self.wake();
        } else if !self.is_due.replace(true) {
            DUE.with_borrow_mut(|due| due.push(Rc::clone(self)));
        }
    }

    fn flush(&self) {
        self.is_due.set(false);
        let mut running = self.running.borrow_mut();
        let is_simple =
            |r: &&mut Running| self.is_reader_idle.get() && !r.queue.running.has_general();
        let Some(Running { future, .. }) = running.as_mut().filter(is_simple) else {
            return self.wake();
        };
        let task = self.task.borrow();
        // The event loop's task has a budget of operations for one connection, not for all.
        let poll = || pin!(unconstrained(future)).poll(&mut Context::from_waker(&task));
        // As in the connection's task, a panic ends only this connection.
        if !matches!(catch_unwind(AssertUnwindSafe(poll)), Ok(Poll::Pending)) {
            *running = None;
            task.wake_by_ref();
        }
    }
}

impl ConnInfo {
    /// Wakes the connection's task.
    pub fn wake(&self) {
        self.signals.writer.wake();
    }

    /// The reply to the connection's oldest call is ready, and has so many bytes.
    pub fn flush_soon(&self, bytes: usize) {
        self.signals.writer.flush_soon(bytes);
    }
}

async fn write(socket: Rc<RefCell<Socket>>, info: Rc<ConnInfo>, queue: Rc<Queue>) {
    let mut out = BytesMut::with_capacity(READ_BYTES);
    loop {
        let ended = poll_fn(|cx| match queue.poll_replies(cx, &info, &mut out) {
            Poll::Pending if queue.is_idle() && out.is_empty() => {
                info.poll_notifications(cx, &mut out).map_ok(|()| false)
            }
            replies => replies,
        })
        .await;
        if let Err(error) = &ended {
            tracing::error!(pid = info.pid, %error, "closing a connection: reply cannot be encoded");
            // Nothing after this could be told apart by the client, so it need not be well-formed beyond the error itself.
            if reply::error(&mut out, error, true).is_err() {
                return;
            }
        }
        queue.is_writing.set(true);
        let spliced = queue.spliced.take();
        if send(&socket, &out, &spliced.values).await.is_err() {
            return;
        }
        drop(spliced);
        queue.is_writing.set(false);
        if !matches!(ended, Ok(false)) {
            // The last bytes were given to the kernel; an error here means the client went first.
            let _ = poll_fn(|cx| Pin::new(&mut *socket.borrow_mut()).poll_shutdown(cx)).await;
            return;
        }
        let kept = if queue.is_idle() {
            IDLE_BUFFER_BYTES
        } else {
            BUFFER_KEPT_BYTES
        };
        if out.capacity() > kept {
            out = BytesMut::with_capacity(READ_BYTES);
        } else {
            out.clear();
        }
    }
}

/// Writes `out`, with each of `spliced` at its offset, and flushes.
async fn send(socket: &RefCell<Socket>, out: &[u8], spliced: &[(usize, Bytes)]) -> io::Result<()> {
    let mut whole = [IoSlice::new(out)];
    let mut pieces = Vec::new();
    let mut rest = &mut whole[..];
    if !spliced.is_empty() {
        let mut from = 0;
        pieces.reserve(2 * spliced.len() + 1);
        for (at, value) in spliced {
            pieces.extend([IoSlice::new(&out[from..*at]), IoSlice::new(value)]);
            from = *at;
        }
        pieces.push(IoSlice::new(&out[from..]));
        rest = &mut pieces;
    }
    IoSlice::advance_slices(&mut rest, 0);
    poll_fn(|cx| {
        let mut socket = socket.borrow_mut();
        loop {
            let socket = Pin::new(&mut *socket);
            let written = std::task::ready!(match &*rest {
                [] => return socket.poll_flush(cx),
                [only] => socket.poll_write(cx, only),
                pieces => socket.poll_write_vectored(cx, pieces),
            })?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            IoSlice::advance_slices(&mut rest, written);
        }
    })
    .await
}

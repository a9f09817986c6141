//! Serves the socket of a lean connection.
//!
//! A task does that, unless the connection's only user is waiting for a result. That user then
//! [serves](Serving) the socket itself, which saves two switches of tasks for each message. The socket
//! has one waker for both: it wakes the user if there is one, and otherwise the task.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Wake, Waker, ready};

use bytes::{Buf, Bytes, BytesMut};
use futures::task::AtomicWaker;
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio::task::AbortHandle;

use super::Shared;
use crate::connection::lock;
use crate::wire::Stream;
use crate::wire::decoder::{Decoder, Event};

/// The room for one read.
const READ_BYTES: usize = 16 << 10;
/// A buffer that has grown past this is given back when it is empty.
const BUFFER_KEPT_BYTES: usize = 1 << 20;
/// The most pieces in one write, as Linux's `IOV_MAX`.
const PIECES_MAX: usize = 1024;
const CLOSED: &str = "connection closed";

#[derive(Default)]
pub(super) struct Wakers {
    user: AtomicWaker,
    task: AtomicWaker,
}

impl Wakers {
    pub fn wake_both(&self) {
        self.user.wake();
        self.task.wake();
    }
}

impl Wake for Wakers {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        match self.user.take() {
            Some(user) => user.wake(),
            None => self.task.wake(),
        }
    }
}

pub(super) struct Socket {
    stream: Box<dyn Stream>,
    /// Of the connection's [`Wakers`].
    waker: Waker,
    input: BytesMut,
    decoder: Decoder,
    /// What is being written: first the pieces, and then `out`.
    pieces: VecDeque<Bytes>,
    out: BytesMut,
    is_flushed: bool,
}

/// Dropping it ends all requests and routes.
struct Task(Arc<Shared>);

impl Drop for Task {
    fn drop(&mut self) {
        let socket = lock(&self.0.socket).take();
        self.0.close(CLOSED.into());
        drop(socket);
    }
}

/// Starts the connection's task.
pub(super) fn spawn(shared: &Arc<Shared>, stream: Box<dyn Stream>) -> AbortHandle {
    *lock(&shared.socket) = Some(Socket {
        stream,
        waker: Waker::from(Arc::clone(&shared.wakers)),
        input: BytesMut::new(),
        decoder: Decoder::default(),
        pieces: VecDeque::new(),
        out: BytesMut::new(),
        is_flushed: true,
    });
    let task = Task(Arc::clone(shared));
    let serving = poll_fn(move |cx| {
        let Task(shared) = &task;
        shared.wakers.task.register(cx.waker());
        let served = shared.serve();
        // A user that has begun to serve meanwhile waits at no channel.
        shared.wakers.user.wake();
        served
    });
    tokio::spawn(serving).abort_handle()
}

/// While it exists, its holder serves the socket instead of the task.
pub struct Serving(pub(super) Arc<Shared>);

impl Serving {
    /// Writes and reads what it can. The caller is woken when anything arrives later.
    pub fn poll(&self, cx: &Context<'_>) {
        self.0.is_served.store(true, Ordering::Relaxed);
        self.0.wakers.user.register(cx.waker());
        let _ = self.0.serve();
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.is_served.store(false, Ordering::Relaxed);
        if self.0.wakers.user.take().is_none() {
            // The holder has not acted on its last wake-up.
            self.0.wakers.task.wake();
        }
    }
}

impl Shared {
    /// It is ready when the connection has ended.
    fn serve(&self) -> Poll<()> {
        let mut socket = lock(&self.socket);
        let Some(open) = socket.as_mut() else {
            return Poll::Ready(());
        };
        let ended = ready!(open.poll(self));
        self.close(ended.map_or_else(|error| error.to_string(), |()| CLOSED.into()));
        *socket = None;
        Poll::Ready(())
    }
}

impl Socket {
    /// It reads while a write waits, because the server may wait for that. It also reads before it
    /// reports a failed write: the server's last message names the cause.
    fn poll(&mut self, shared: &Shared) -> Poll<io::Result<()>> {
        loop {
            let written = self.poll_write(shared);
            if self.input.is_empty() && self.input.capacity() > BUFFER_KEPT_BYTES {
                self.input = BytesMut::new();
            }
            self.input.reserve(READ_BYTES);
            let cx = &mut Context::from_waker(&self.waker);
            match pin!(self.stream.read_buf(&mut self.input)).poll(cx)? {
                Poll::Ready(0) => return Poll::Ready(Ok(())),
                Poll::Ready(_) => self.distribute(shared)?,
                Poll::Pending => return written,
            }
        }
    }

    /// It is ready when a dropped connection has had its last response.
    fn poll_write(&mut self, shared: &Shared) -> Poll<io::Result<()>> {
        let cx = &mut Context::from_waker(&self.waker);
        loop {
            if !self.pieces.is_empty() {
                ready!(poll_write_pieces(&mut self.stream, &mut self.pieces, cx))?;
            }
            while !self.out.is_empty() {
                match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.out))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    all if all == self.out.len() => self.out.clear(),
                    some => self.out.advance(some),
                }
            }
            if !self.is_flushed {
                ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
                self.is_flushed = true;
                if self.out.capacity() > BUFFER_KEPT_BYTES {
                    self.out = BytesMut::new();
                }
            }
            let mut state = lock(&shared.state);
            if state.is_dropped && state.waiters.is_empty() {
                if state.cause.replace(CLOSED.into()).is_some() {
                    return Poll::Ready(Ok(()));
                }
                frontend::terminate(&mut state.out);
            }
            state.is_idle = state.out.is_empty();
            if state.is_idle {
                return Poll::Pending;
            }
            std::mem::swap(&mut state.out, &mut self.out);
            std::mem::swap(&mut state.pieces, &mut self.pieces);
            self.is_flushed = false;
        }
    }

    fn distribute(&mut self, shared: &Shared) -> io::Result<()> {
        let mut state = lock(&shared.state);
        loop {
            match self.decoder.next(&mut self.input)? {
                None => return Ok(()),
                Some(Event::Response(response)) => state.answer(response)?,
                Some(Event::Pushed(pushed)) => {
                    if let Some(route) = state.routes.get(&pushed.call) {
                        // A call that is being dropped needs no result.
                        let _ = route.send(pushed);
                    }
                }
            }
        }
    }
}

fn poll_write_pieces(
    stream: &mut Box<dyn Stream>,
    pieces: &mut VecDeque<Bytes>,
    cx: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    while !pieces.is_empty() {
        let slices = Vec::from_iter(
            pieces
                .iter()
                .take(PIECES_MAX)
                .map(|piece| IoSlice::new(piece)),
        );
        let mut written = ready!(Pin::new(&mut *stream).poll_write_vectored(cx, &slices))?;
        if written == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        while let Some(piece) = pieces.front_mut().filter(|_| written > 0) {
            let done = written.min(piece.len());
            piece.advance(done);
            written -= done;
            if piece.is_empty() {
                pieces.pop_front();
            }
        }
    }
    Poll::Ready(Ok(()))
}

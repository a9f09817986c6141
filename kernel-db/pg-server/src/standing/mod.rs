//! The standing calls of a connection.
//!
//! WATCH registers a statement with the backend, which then adds its results to a [`StandingCall`].
//! They wait there until the client asks for them: `AWAIT name` returns the next one as an ordinary
//! result, and `AWAIT ALL` streams those of all calls (`awaits`). A call with `PUSH` needs no request:
//! its results are messages of their own (`push`).
//!
//! A call gets credit only for results beyond those that have left for the socket. So a client that
//! stops reading has at most its credits' worth of results here. WATCH reserves memory for that many
//! small results, and large ones count in `Unsent`.

mod awaits;
mod push;
mod statements;
mod values;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use bytes::{Bytes, BytesMut};
use foldhash::HashMap;

use super::backend::{Column, ConnInfo};
use super::budget::Held;
use super::queue::Queue;
use super::writer::Writer;
pub(crate) use awaits::{Awaited, poll};
use kernel_base::error::{Error, Result};
use kernel_sql_types::codec::value::{take_bytes, take_count, take_len};
pub(crate) use push::{PUSH_MESSAGE, take_control, write_pushed};
pub use statements::cannot_stand;
pub(crate) use statements::{columns, plan, run};
pub(crate) use values::Spliced;

/// Where the results of a standing call begin.
#[derive(Clone, Copy, Debug)]
pub struct StandingStart {
    /// The session that stores them. With `None` the backend chooses one.
    pub session: Option<u128>,
    /// The request id of the first result, if the client has named it. It may have run (I11).
    pub request: Option<u64>,
    /// The call only returns its stored responses.
    pub finishes: bool,
    /// The results are not stored.
    pub at_most_once: bool,
}

/// The backend's side of a standing call. Dropping it ends the call.
pub trait Registration {
    /// Allows all results with ids below `credit_end`.
    fn grant(&self, credit_end: u64);
    /// Takes back the credits from `credit_end` on. A run that has begun still gives its result.
    /// Returns true if one may have begun. The backend then calls [`StandingCall::settle`].
    fn withdraw(&self, credit_end: u64) -> bool;
    /// The client has the results with ids below `awaited`, and will not ask for them again.
    fn confirm(&self, awaited: u64);
    /// Ends the call with *no data*, behind the results that are under way.
    fn end(&self);
}

/// The results of one standing call that its client has not been sent.
pub struct StandingCall {
    name: String,
    columns: Rc<[Column]>,
    /// The number of results that the backend may produce ahead.
    credits: u64,
    credit_end: Cell<u64>,
    /// The request id of the first of `results`.
    next: Cell<u64>,
    results: RefCell<VecDeque<Bytes>>,
    /// Why no further result follows them.
    error: RefCell<Option<Error>>,
    /// The error of an AWAIT that has ended, while a run may still give it a result.
    pending_error: RefCell<Option<Error>>,
    /// No such run is under way.
    is_settled: Cell<bool>,
    pub(crate) is_pushed: bool,
    /// It is in a list of [`Signals`].
    is_ready: Cell<bool>,
    signals: Rc<Signals>,
    registration: OnceCell<Box<dyn Registration>>,
    _memory: Held,
}

/// The standing calls of one connection, by name.
pub(crate) type Calls = RefCell<HashMap<String, Rc<StandingCall>>>;

/// The calls that have a result or an error to send.
type Ready = RefCell<VecDeque<Weak<StandingCall>>>;

/// What tells a connection's writer of results.
#[derive(Default)]
pub(crate) struct Signals {
    /// For `AWAIT ALL`.
    ready: Ready,
    pushed: Ready,
    pub writer: Rc<Writer>,
    is_waiting: Cell<bool>,
    is_canceled: Cell<bool>,
}

impl Signals {
    fn forget_ended(&self) {
        self.ready
            .borrow_mut()
            .retain(|call| call.strong_count() > 0);
        self.pushed
            .borrow_mut()
            .retain(|call| call.strong_count() > 0);
    }
}

/// Passes the results of the listed calls to `put`, in turn, until `out` is full. The end of a call
/// has no result.
fn drain_ready(
    ready: &Ready,
    queue: &Queue,
    out: &mut BytesMut,
    put: impl Fn(&StandingCall, u64, Option<&Bytes>, &mut BytesMut) -> Result<()>,
) -> Result<()> {
    let mut ready = ready.borrow_mut();
    while !queue.is_full(out)
        && let Some(listed) = ready.pop_front()
    {
        let Some(call) = listed.upgrade() else {
            continue;
        };
        let has_ended = call.error.borrow().is_some();
        let has_more = match call.take() {
            Some((id, reply)) => {
                put(&call, id, Some(&reply), out)?;
                has_ended || !call.results.borrow().is_empty()
            }
            None if has_ended => put(&call, call.next.get(), None, out).map(|()| false)?,
            None => false,
        };
        call.is_ready.set(has_more);
        if has_more {
            ready.push_back(listed);
        }
    }
    Ok(())
}

impl ConnInfo {
    /// Cancels the connection's AWAIT. Returns false if none is waiting.
    pub fn cancel_await(&self) -> bool {
        let signals = &self.signals;
        signals.is_canceled.set(signals.is_waiting.get());
        signals.writer.wake();
        signals.is_waiting.get()
    }
}

impl StandingCall {
    /// Adds the next result, as its partition has encoded it.
    pub fn push(self: &Rc<Self>, reply: Bytes) {
        self.announce(reply.len());
        self.results.borrow_mut().push_back(reply);
    }

    /// Ends the call behind the results that it has.
    pub fn end(self: &Rc<Self>, error: Error) {
        self.error.replace(Some(error));
        self.announce(0);
    }

    /// No run is under way any more. `unknown`: the last one may have committed.
    pub fn settle(&self, unknown: Option<&Error>) {
        if !self.is_settled.replace(true) {
            if let (Some(pending), Some(unknown)) = (&mut *self.pending_error.borrow_mut(), unknown)
            {
                pending.clone_from(unknown);
            }
            self.signals.writer.wake();
        }
    }

    fn announce(self: &Rc<Self>, bytes: usize) {
        let signals = &self.signals;
        if !self.is_ready.replace(true) {
            let ready = if self.is_pushed {
                &signals.pushed
            } else {
                &signals.ready
            };
            ready.borrow_mut().push_back(Rc::downgrade(self));
        }
        if self.is_pushed || signals.is_waiting.get() {
            signals.writer.flush_soon(bytes);
        }
    }

    /// The oldest result and its request id.
    fn take(&self) -> Option<(u64, Bytes)> {
        let reply = self.results.borrow_mut().pop_front()?;
        Some((self.next.replace(self.next.get() + 1), reply))
    }

    /// The client says that it has the results before `awaited`. A pipelined `AWAIT name` does not
    /// prove that.
    fn confirm(&self, awaited: u64) {
        if let Some(registration) = self.registration.get() {
            registration.confirm(awaited.min(self.next.get()));
        }
    }

    /// Takes back the credit of an AWAIT that ends without a result. Otherwise the call would
    /// consume rows for a client that may have returned its connection to a pool.
    /// The AWAIT reports `error` once it is certain that the call has consumed nothing.
    fn withdraw(&self, error: Error) {
        if self.pending_error.borrow().is_some() {
            return;
        }
        self.pending_error.replace(Some(error));
        if self.credits == 0
            && let Some(registration) = self.registration.get()
        {
            self.credit_end.set(self.next.get());
            self.is_settled.set(!registration.withdraw(self.next.get()));
        }
    }

    /// The client has the results before `awaited`, and its credits count from there.
    fn renew(&self, awaited: u64) {
        self.confirm(awaited);
        self.grant(awaited, self.credits.max(1));
    }

    /// Allows `credits` results from `awaited` on.
    fn grant(&self, awaited: u64, credits: u64) {
        let awaited = awaited.min(self.next.get());
        if awaited + credits > self.credit_end.get()
            && let Some(registration) = self.registration.get()
        {
            self.credit_end.set(awaited + credits);
            registration.grant(awaited + credits);
        }
    }
}

/// Consumes the head of a reply with one statement, and returns its number of rows.
fn take_row_count(rest: &mut &[u8]) -> Option<usize> {
    take_len(rest).filter(|outcomes| *outcomes == 1)?;
    take_bytes(rest)?;
    take_len(rest)?;
    take_count(rest)
}

/// True unless `reply` is the result of one statement without rows.
pub fn has_rows(mut reply: &[u8]) -> bool {
    take_row_count(&mut reply) != Some(0)
}

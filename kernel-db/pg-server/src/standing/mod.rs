//! The standing calls of a connection.
//!
//! WATCH registers a statement with the backend, which then adds its results to a [`StandingCall`].
//! They wait there until the client asks for them: `AWAIT name` returns the next one as an ordinary
//! result, and `AWAIT ALL` streams those of all calls (`awaits`).
//!
//! A call gets credit only for results beyond those that have left for the socket. So a client that
//! stops reading has at most its credits' worth of results here. WATCH reserves memory for that many
//! small results, and large ones count in `Unsent`.

mod awaits;
mod statements;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::Waker;

use bytes::Bytes;
use foldhash::HashMap;

use super::backend::{Column, ConnInfo};
use super::budget::Held;
pub(crate) use awaits::{Awaited, poll};
use kernel_base::error::Error;
use kernel_sql_types::codec::value::{take_count, take_len, take_text};
pub use statements::cannot_stand;
pub(crate) use statements::{await_all, columns, plan, run};

/// Where the results of a standing call begin.
#[derive(Clone, Copy, Debug)]
pub struct StandingStart {
    /// The session that stores them. With `None` the backend chooses one.
    pub session: Option<u128>,
    /// The request id of the first result, if the client has named it. It may have run (I11).
    pub request: Option<u64>,
    /// The call only returns its stored responses.
    pub finishes: bool,
}

/// The backend's side of a standing call. Dropping it ends the call.
pub trait Registration {
    /// Allows all results with ids below `credit_end`.
    fn grant(&self, credit_end: u64);
    /// Takes back the credits from `credit_end` on. A run that has begun still gives its result.
    fn withdraw(&self, credit_end: u64);
    /// The client has the results with ids below `awaited`, and will not ask for them again.
    fn confirm(&self, awaited: u64);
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
    /// It is in [`Signals::ready`].
    is_ready: Cell<bool>,
    signals: Rc<Signals>,
    registration: OnceCell<Box<dyn Registration>>,
    _memory: Held,
}

/// The standing calls of one connection, by name.
pub(crate) type Calls = RefCell<HashMap<String, Rc<StandingCall>>>;

/// What wakes a connection's AWAIT.
#[derive(Default)]
pub(crate) struct Signals {
    /// The calls that have news for `AWAIT ALL`.
    ready: RefCell<VecDeque<Weak<StandingCall>>>,
    waker: Cell<Option<Waker>>,
    is_waiting: Cell<bool>,
    is_canceled: Cell<bool>,
}

impl Signals {
    fn wake(&self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn forget_ended(&self) {
        (self.ready.borrow_mut()).retain(|call| call.strong_count() > 0);
    }
}

impl ConnInfo {
    /// Cancels the connection's AWAIT. Returns false if none is waiting.
    pub fn cancel_await(&self) -> bool {
        let signals = &self.signals;
        signals.is_canceled.set(signals.is_waiting.get());
        signals.wake();
        signals.is_waiting.get()
    }
}

impl StandingCall {
    /// Adds the next result, as its partition has encoded it.
    pub fn push(self: &Rc<Self>, reply: Bytes) {
        self.results.borrow_mut().push_back(reply);
        self.announce();
    }

    /// Ends the call behind the results that it has.
    pub fn end(self: &Rc<Self>, error: Error) {
        self.error.replace(Some(error));
        self.announce();
    }

    fn announce(self: &Rc<Self>) {
        if !self.is_ready.replace(true) {
            (self.signals.ready.borrow_mut()).push_back(Rc::downgrade(self));
        }
        self.signals.wake();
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
    fn withdraw(&self) {
        if self.credits == 0
            && let Some(registration) = self.registration.get()
        {
            self.credit_end.set(self.next.get());
            registration.withdraw(self.next.get());
        }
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
    take_text(rest)?;
    take_len(rest)?;
    take_count(rest)
}

/// True unless `reply` is the result of one statement without rows.
pub fn has_rows(mut reply: &[u8]) -> bool {
    take_row_count(&mut reply) != Some(0)
}

//! Lock queues: the requests that wait for a lock, in order of arrival.
//!
//! A request gets a ticket when it first waits, and keeps it until it is granted or fails. It is
//! parked behind one thing: the last conflicting request with a lower ticket, or else a holder.
//! When that is gone, the request runs again from its start. So a release wakes the head of a
//! queue only, however long the queue is.
//!
//! Parked requests count among the leader's requests, which `queue_max` bounds.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;

use super::replica::Request;
use crate::txn::messages::{LockMode, Requester, Span, TxnId};

/// The lock that a request waits for.
pub struct Want {
    /// None for a single-partition transaction, which takes no lock but keeps its turn.
    pub txn: Option<TxnId>,
    pub requester: Requester,
    pub mode: LockMode,
    /// Sorted.
    keys: Vec<Bytes>,
    ranges: Vec<Span>,
}

impl Want {
    pub fn new(txn: Option<TxnId>, requester: Requester, mode: LockMode, spans: &[Span]) -> Self {
        let keys = spans.iter().filter(|span| span.is_key());
        let mut keys: Vec<Bytes> = keys.map(|span| span.from.clone()).collect();
        keys.sort_unstable();
        Self {
            txn,
            requester,
            mode,
            keys,
            ranges: spans.iter().filter(|s| !s.is_key()).cloned().collect(),
        }
    }

    pub fn spans(&self) -> impl Iterator<Item = Span> {
        let keys = self.keys.iter().cloned().map(Span::key);
        keys.chain(self.ranges.iter().cloned())
    }

    pub fn has_ranges(&self) -> bool {
        !self.ranges.is_empty()
    }

    pub fn conflicts(&self, other: &Self) -> bool {
        let same = self.txn.is_some() && self.txn == other.txn;
        let shared = |key: &Bytes| other.keys.binary_search(key).is_ok();
        let overlaps = |range: &Span| other.ranges.iter().any(|r| r.overlaps(range));
        !same
            && self.mode.conflicts(other.mode)
            && (self.keys.iter().any(shared)
                || self
                    .ranges
                    .iter()
                    .any(|r| other.has_key_in(r) || overlaps(r))
                || other.ranges.iter().any(|range| self.has_key_in(range)))
    }

    fn has_key_in(&self, range: &Span) -> bool {
        let first = self.keys.partition_point(|key| *key < range.from);
        self.keys.get(first).is_some_and(|key| *key < range.to)
    }
}

/// What a request is parked behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behind {
    Holder(TxnId),
    /// The request with this ticket.
    Waiter(u64),
}

/// Why a request cannot run yet.
pub struct Wait {
    pub behind: Behind,
    pub want: Want,
    /// The request runs again at this time on the monotonic clock, even if nothing has changed.
    pub until_us: Option<u64>,
}

/// What a request keeps from one run to the next.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    pub ticket: u64,
    /// When it first waited, on the monotonic clock.
    pub since_us: u64,
    /// It ignores earlier waiters, because waiting for them closed a cycle.
    pub overtakes: bool,
    /// Another request was parked behind it.
    followed: bool,
}

pub struct Parked {
    pub wait: Wait,
    pub turn: Turn,
    request: Request,
    /// When its gateway was last heard of, on the monotonic clock.
    heard_us: u64,
}

/// See the module's documentation.
#[derive(Default)]
pub struct Queues {
    /// By ticket.
    parked: BTreeMap<u64, Parked>,
    /// The turns of requests that were woken and have not run yet, by request id.
    woken: HashMap<u64, Turn>,
    /// Woken requests that the executor has not taken yet.
    ready: Vec<Request>,
    tickets: u64,
}

impl Queues {
    pub fn is_empty(&self) -> bool {
        self.parked.is_empty()
    }

    /// True if woken requests wait for the executor to take them.
    #[inline]
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Parked> {
        self.parked.values()
    }

    /// True if a request waits for a lock that conflicts with one of `mode` on `span`.
    pub fn has_waiter_for(&self, span: &Span, mode: LockMode) -> bool {
        if self.is_empty() {
            return false;
        }
        let want = Want::new(None, Requester::default(), mode, std::slice::from_ref(span));
        self.iter().any(|parked| want.conflicts(&parked.wait.want))
    }

    pub fn get(&self, ticket: u64) -> Option<&Parked> {
        self.parked.get(&ticket)
    }

    /// The turn of a request that runs again.
    pub fn turn(&self, request: u64) -> Option<Turn> {
        match self.woken.is_empty() {
            true => None,
            false => self.woken.get(&request).copied(),
        }
    }

    /// The requests that are ahead of one with `turn`, in order.
    pub fn ahead(&self, turn: Option<Turn>) -> impl DoubleEndedIterator<Item = &Parked> {
        let ticket = turn.map_or(u64::MAX, |turn| turn.ticket);
        self.parked.range(..ticket).map(|(_, parked)| parked)
    }

    pub fn park(&mut self, request: Request, wait: Wait, now_us: u64) {
        let turn = self.woken.remove(&request.id).unwrap_or_else(|| {
            self.tickets += 1;
            Turn {
                ticket: self.tickets,
                since_us: now_us,
                overtakes: false,
                followed: false,
            }
        });
        if let Behind::Waiter(ticket) = wait.behind
            && let Some(leader) = self.parked.get_mut(&ticket)
        {
            leader.turn.followed = true;
        }
        let parked = Parked {
            wait,
            turn,
            request,
            heard_us: now_us,
        };
        self.parked.insert(turn.ticket, parked);
    }

    /// A request has run. Unless it was parked again, it leaves the queue.
    pub fn ran(&mut self, request: u64) {
        if !self.woken.is_empty()
            && let Some(turn) = self.woken.remove(&request)
        {
            self.left(turn);
        }
    }

    fn left(&mut self, turn: Turn) {
        if turn.followed {
            self.wake(|parked| parked.wait.behind == Behind::Waiter(turn.ticket));
        }
    }

    /// `txn` has released its locks.
    pub fn released(&mut self, txn: TxnId) {
        self.wake(|parked| parked.wait.behind == Behind::Holder(txn));
    }

    /// Lets a request ignore the waiters ahead of it.
    pub fn overtake(&mut self, ticket: u64) {
        if let Some(parked) = self.parked.get_mut(&ticket) {
            parked.turn.overtakes = true;
            self.wake(|parked| parked.turn.ticket == ticket);
        }
    }

    /// Wakes the requests whose time is over, and those that have no reason left to wait. A range
    /// read may ask for another span each time it runs, and then stop conflicting with a follower.
    pub fn review(&mut self, now_us: u64, holds: impl Fn(TxnId) -> bool) {
        let due = self.tickets_of(|parked| {
            let unfounded = match parked.wait.behind {
                Behind::Holder(txn) => !holds(txn),
                Behind::Waiter(ticket) => (self.parked.get(&ticket))
                    .is_some_and(|ahead| !parked.wait.want.conflicts(&ahead.wait.want)),
            };
            unfounded || parked.wait.until_us.is_some_and(|until| until <= now_us)
        });
        self.wake_tickets(due);
    }

    fn wake(&mut self, which: impl Fn(&Parked) -> bool) {
        self.wake_tickets(self.tickets_of(which));
    }

    fn wake_tickets(&mut self, tickets: Vec<u64>) {
        for parked in tickets.iter().filter_map(|t| self.parked.remove(t)) {
            self.woken.insert(parked.request.id, parked.turn);
            self.ready.push(parked.request);
        }
    }

    /// The requests to run again, in order.
    pub fn take_ready(&mut self) -> Vec<Request> {
        std::mem::take(&mut self.ready)
    }

    /// Takes requests out of the queue for good.
    pub fn remove(&mut self, which: impl Fn(&Parked) -> bool) -> Vec<Request> {
        let tickets = self.tickets_of(which).into_iter();
        let removed: Vec<Parked> = tickets.filter_map(|t| self.parked.remove(&t)).collect();
        let leave = |parked: Parked| {
            self.left(parked.turn);
            parked.request
        };
        removed.into_iter().map(leave).collect()
    }

    /// Removes the requests of gateways that were silent since `before_us`. Each would get its
    /// lock for nothing, and keep it until it expires.
    pub fn silent(&mut self, before_us: u64) -> Vec<Request> {
        self.remove(|parked| parked.wait.want.txn.is_some() && parked.heard_us < before_us)
    }

    /// Removes the requests whose client has given up.
    pub fn cancelled(&mut self) -> Vec<Request> {
        self.remove(|parked| parked.request.has_nobody())
    }

    /// The gateway of `txn` is alive. False if the transaction does not wait here.
    pub fn keep_alive(&mut self, txn: TxnId, now_us: u64) -> bool {
        let mut waits = false;
        for parked in self.parked.values_mut() {
            if parked.wait.want.txn == Some(txn) {
                parked.heard_us = parked.heard_us.max(now_us);
                waits = true;
            }
        }
        waits
    }

    pub fn into_requests(self) -> impl Iterator<Item = Request> {
        let parked = self.parked.into_values().map(|parked| parked.request);
        self.ready.into_iter().chain(parked)
    }

    fn tickets_of(&self, which: impl Fn(&Parked) -> bool) -> Vec<u64> {
        let chosen = self.parked.values().filter(|parked| which(parked));
        chosen.map(|parked| parked.turn.ticket).collect()
    }
}

//! Requests that wait outside of the executor for a change of rows that they have read. They are
//! run again from the start. Others go on.
//!
//! What holds: those that one event wakes run in the order in which they came; nothing of a waiting request is proposed;
//! all of them are counted among the leader's requests, whose number is bounded (`queue_max`, and `Task::ends_waits` past it).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel_base::transaction::Line;

use super::lines::Lines;
use super::replica::{Request, Task};
use super::standing::StandingCalls;
use super::watches::{Change, Watches};
use crate::txn::messages::{ChangeWaiter, Span};

/// A request of another node's client waits here for a change for so many microseconds at most; then its gateway sends it
/// again, if that client is still there. Long beside a round trip, short beside what a person does next.
const PARKED_US_MAX: u64 = 250_000;

/// A request that is parked for a change, and what rows that it has read by key hold now.
#[cfg(feature = "injected-bugs")]
pub type Parked = (u64, Vec<(bytes::Bytes, Option<bytes::Bytes>)>);

/// Waits for a change.
struct Watching {
    request: Request,
    /// What the request has read.
    spans: Vec<Span>,
    since_us: u64,
    /// The request is over when it has waited so long, all in all.
    until_us: u64,
}

/// By arrival.
#[derive(Default)]
pub struct Waits {
    watching: BTreeMap<u64, Watching>,
    watches: Watches,
    watched_bytes_max: usize,
    lines: Lines,
    arrivals: u64,
    pub(super) standing: StandingCalls,
}

impl Waits {
    pub fn new(watched_bytes_max: usize) -> Self {
        Self {
            watched_bytes_max,
            ..Self::default()
        }
    }

    /// The memory of the keys that waiting requests and standing calls watch.
    pub fn watched_bytes(&self) -> usize {
        self.watches.bytes() + self.standing.watches().bytes()
    }

    /// False if those who wait for a change watch too much for another one.
    pub fn has_room(&self) -> bool {
        self.watched_bytes() < self.watched_bytes_max
    }

    /// The request waits for a change in `spans` until it has waited for `until_us`.
    pub fn park_for_change(
        &mut self,
        mut request: Request,
        mut spans: Vec<Span>,
        now_us: u64,
        mut until_us: u64,
        line: Option<Line>,
    ) {
        request.waited.parked = true;
        self.arrivals += 1;
        match line {
            Some(line) if self.lines.join(&line.name, request.id, self.arrivals) => {
                until_us = until_us.min(line.wake_us);
            }
            Some(_) => spans.clear(),
            None => {}
        }
        for span in &spans {
            self.watches.watch(self.arrivals, span);
        }
        let watching = Watching {
            request,
            spans,
            since_us: now_us,
            until_us,
        };
        self.watching.insert(self.arrivals, watching);
    }

    /// A request has run. Unless it is parked again, it leaves its line.
    pub fn ran(&mut self, id: u64) {
        self.lines.leave_unless_parked(id);
    }

    /// Queues the waiters that have become the first of their lines.
    #[inline]
    pub fn promote(&mut self, now_us: u64, queue: &mut VecDeque<Request>) {
        while let Some(arrival) = self.lines.promote() {
            self.wake(arrival, now_us, queue);
        }
    }

    fn wake(&mut self, arrival: u64, now_us: u64, queue: &mut VecDeque<Request>) {
        let waiter = self.stop_watching(arrival);
        queue.extend(waiter.map(|waiter| waiter.waited_until(now_us).0));
    }

    /// True if anybody waits for a change.
    pub fn watching(&self) -> bool {
        !self.watches.is_empty() || !self.standing.watches().is_empty()
    }

    /// Queues the requests that wait for a change in `written`, in order.
    pub fn changed<'c>(
        &mut self,
        written: impl Iterator<Item = Change<'c>> + Clone,
        now_us: u64,
        queue: &mut VecDeque<Request>,
    ) {
        written
            .clone()
            .for_each(|change| self.standing.changed(change));
        if self.watches.is_empty() {
            return;
        }
        let mut woken = BTreeSet::new();
        for change in written {
            self.watches.met(change, &mut woken);
        }
        for arrival in woken {
            self.wake(arrival, now_us, queue);
        }
    }

    /// The requests that wait for a change, and the keys that they have read.
    #[cfg(feature = "injected-bugs")]
    pub fn for_change(&self) -> Vec<(u64, Vec<Span>)> {
        let keys = |watching: &Watching| {
            let keys = watching.spans.iter().filter(|span| span.is_key());
            (watching.request.id, keys.cloned().collect())
        };
        self.watching.values().map(keys).collect()
    }

    /// Those whose wait for a change is over, and those who have to ask for it again.
    pub fn due(&mut self, now_us: u64) -> (Vec<Request>, Vec<Request>) {
        let is_due = |watching: &Watching| {
            let waited = &watching.request.waited;
            let left = watching.until_us.saturating_sub(waited.us);
            let left = match waited.gone {
                Some(_) => left,
                None => left.min(PARKED_US_MAX),
            };
            now_us.saturating_sub(watching.since_us) >= left
        };
        let due = numbers(&self.watching, is_due);
        let (mut over, mut again) = (self.standing.due(now_us), Vec::new());
        let due = due.into_iter().filter_map(|n| self.stop_watching(n));
        for watching in due.collect::<Vec<_>>() {
            match watching.waited_until(now_us) {
                (request, true) => over.push(request),
                (request, false) => {
                    self.lines.leave_unless_parked(request.id);
                    again.push(request);
                }
            }
        }
        (over, again)
    }

    /// The requests that wait for a change, apart from standing calls outside a line.
    pub fn listed(&self, now_us: u64) -> Vec<ChangeWaiter> {
        let waiter = |watching: &Watching| {
            let request = &watching.request;
            let txn = match &request.task {
                Task::Run(txn) => txn,
                Task::Stand(standing) => &standing.txn,
                Task::Txn(_) | Task::Shipped(_) => return None,
            };
            Some(ChangeWaiter {
                pid: txn.pid(),
                account: txn.account()?,
                line: self.lines.name_of(request.id).cloned(),
                waited_us: request.waited.us + now_us.saturating_sub(watching.since_us),
            })
        };
        self.watching.values().filter_map(waiter).collect()
    }

    /// Those whose client has given up.
    pub fn cancelled(&mut self) -> Vec<Request> {
        self.take(Request::has_nobody)
    }

    pub fn all(&mut self) -> Vec<Request> {
        self.take(|_| true)
    }

    /// In order.
    fn take(&mut self, which: impl Fn(&Request) -> bool) -> Vec<Request> {
        let chosen = numbers(&self.watching, |w| which(&w.request)).into_iter();
        let taken = chosen.filter_map(|n| self.stop_watching(n));
        let mut taken: Vec<Request> = taken.map(|watching| watching.request).collect();
        taken.extend(self.standing.take(&which));
        for request in &taken {
            self.lines.leave_unless_parked(request.id);
        }
        taken
    }

    fn stop_watching(&mut self, number: u64) -> Option<Watching> {
        let watching = self.watching.remove(&number)?;
        self.lines.unpark(watching.request.id, number);
        for span in &watching.spans {
            self.watches.forget(number, span);
        }
        Some(watching)
    }
}

fn numbers<T>(waiting: &BTreeMap<u64, T>, which: impl Fn(&T) -> bool) -> Vec<u64> {
    let chosen = |(number, waiting): (&u64, &T)| which(waiting).then_some(*number);
    waiting.iter().filter_map(chosen).collect()
}

impl Watching {
    /// The request, with its wait added, and whether that is over.
    fn waited_until(self, now_us: u64) -> (Request, bool) {
        let mut request = self.request;
        request.waited.us += now_us.saturating_sub(self.since_us);
        let over = request.waited.us >= self.until_us;
        (request, over)
    }
}

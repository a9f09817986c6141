//! The rules of the lock queues: who waits, behind whom, and what deadlock detection is told.
//!
//! A request waits for the holders of conflicting locks, and for conflicting requests that came
//! earlier. It goes ahead of a waiter that its own locks block. The leader never refuses a request
//! to avoid a deadlock: the gateways detect cycles (`txn_manager/deadlock/`).

use super::session_locks::FORMER_HOLDERS;
use super::{Executor, refusal};
use crate::partition::batch::Rests;
use crate::partition::locks::Conflict;
use crate::partition::overlay::view::lock_not_available;
use crate::partition::queues::{Behind, Parked, Turn, Wait, Want};
use crate::partition::replica::{Now, Output, Request, Task};
use crate::txn::messages::{
    Blocker, Interrupt, LockMode, LockTable, Requester, Span, TxnId, WaitPolicy, Waiter,
};
use kernel_base::error::{Error, Restart, Result};
use kernel_storage::StateStore;

/// How long a request that should not wait waits for implicit transactions, in microseconds.
const PATIENCE_US: u64 = 100_000;

/// Holders that are reported for one waiter. A cycle through a further one is found once some of
/// these have ended.
const BLOCKERS_MAX: usize = 64;

/// A `Lock` or `Read` that is being executed.
pub(super) struct Asker {
    pub txn: TxnId,
    pub requester: Requester,
    pub patience: Patience,
    /// None on its first run.
    pub turn: Option<Turn>,
    /// See `Lock::overtakes`.
    pub overtakes: bool,
    /// The leases that it passes.
    pub kept: Vec<TxnId>,
}

/// Until when a request waits for implicit transactions despite its wait policy.
#[derive(Clone, Copy)]
pub(super) struct Patience(pub Option<u64>);

impl Patience {
    pub fn of(turn: Option<Turn>, now: Now) -> Self {
        let until_us = turn.map_or(now.mono_us, |turn| turn.since_us) + PATIENCE_US;
        Self((now.mono_us < until_us).then_some(until_us))
    }
}

impl<S: StateStore> Executor<S> {
    /// True if requests are ready to run.
    pub fn has_queue(&self) -> bool {
        !self.queue.is_empty() || self.waits.standing.has_woken()
    }

    /// True if a request with this policy waits for the conflicting lock.
    pub(super) fn waits_for(&self, asker: &Asker, policy: WaitPolicy, lock: &Conflict) -> bool {
        let patient = asker.patience.0.is_some();
        // A prepared transaction may be acknowledged already: its client sees no lock any more.
        lock.prepared
            || match policy {
                WaitPolicy::Wait => true,
                WaitPolicy::Yield => patient && (lock.implicit || self.leases.is_lease(lock.txn)),
                WaitPolicy::NoWait | WaitPolicy::SkipLocked => patient && lock.is_read_lock(),
            }
    }

    /// None if the lock can be granted now.
    pub(super) fn contend(
        &mut self,
        asker: &Asker,
        spans: &[Span],
        mode: LockMode,
        policy: WaitPolicy,
    ) -> Result<Option<Wait>> {
        let of_span = |span| self.locks.conflicts(Some(asker.txn), span, mode);
        let mut conflicts: Vec<Conflict> = spans.iter().flat_map(of_span).collect();
        conflicts.retain(|conflict| !asker.kept.contains(&conflict.txn));
        if conflicts.is_empty() && self.queues.is_empty() {
            return Ok(None);
        }
        if !conflicts.iter().all(|c| self.waits_for(asker, policy, c)) {
            return Err(match policy {
                WaitPolicy::Yield => yielded(),
                _ => lock_not_available(),
            });
        }
        let want = Want::new(Some(asker.txn), asker.requester, mode, spans);
        let ahead = match policy {
            WaitPolicy::Wait | WaitPolicy::Yield => self.waiter_ahead(asker, &want),
            WaitPolicy::NoWait | WaitPolicy::SkipLocked => None,
        };
        if ahead.is_some() && policy == WaitPolicy::Yield && asker.patience.0.is_none() {
            return Err(yielded());
        }
        let holder = conflicts.first().map(|conflict| conflict.txn);
        if let Some(holder) = holder {
            self.recall_leases(holder, spans);
        }
        let behind = ahead.map(Behind::Waiter).or(holder.map(Behind::Holder));
        Ok(behind.map(|behind| Wait {
            behind,
            want,
            until_us: asker.patience.0.filter(|_| policy != WaitPolicy::Wait),
        }))
    }

    /// The ticket of the last waiter that goes before `want`.
    fn waiter_ahead(&self, asker: &Asker, want: &Want) -> Option<u64> {
        if asker.turn.is_some_and(|turn| turn.overtakes) {
            return None;
        }
        let goes_first = |parked: &&Parked| {
            let other = &parked.wait.want;
            (!asker.overtakes || other.has_ranges()) && want.conflicts(other)
        };
        let last = self.queues.ahead(asker.turn).rfind(goes_first)?;
        if !self.locks.owns(asker.txn) {
            return Some(last.turn.ticket);
        }
        let is_blocked = |parked: &Parked| {
            let other = &parked.wait.want;
            other
                .spans()
                .any(|span| self.locks.blocks(asker.txn, &span, other.mode))
        };
        let ahead = self.queues.ahead(asker.turn).filter(goes_first);
        let last = ahead.take_while(|parked| !is_blocked(parked)).last();
        last.map(|parked| parked.turn.ticket)
    }

    /// If `holder` is a read lease, asks the clients for all leases on `spans`.
    pub(super) fn recall_leases(&mut self, holder: TxnId, spans: &[Span]) {
        // Holders of leases are told as those who waited for a change are.
        let told = self.leases.want(&self.locks, holder, spans);
        self.overlay.written.extend(told);
    }

    /// Puts woken requests in front of those that came later.
    #[inline]
    pub(super) fn requeue_woken(&mut self) {
        if !self.queues.has_ready() {
            return;
        }
        for request in self.queues.take_ready().into_iter().rev() {
            self.queue.push_front(request);
        }
    }

    /// Fails requests that have left their queue.
    pub(super) fn refuse_all(
        &mut self,
        left: Vec<Request>,
        error: fn() -> Error,
        out: &mut Vec<Output>,
    ) {
        for request in left {
            if matches!(request.task, Task::Stand(_)) {
                // The error must not overtake its results: the client may never ask for them again.
                self.hold(request.id, Err(error()), Rests::Overlay);
            } else {
                self.requests -= 1;
                out.push(refusal(request.id, error()));
            }
        }
        self.requeue_woken();
    }

    pub(super) fn interrupt(&mut self, interrupt: &Interrupt, out: &mut Vec<Output>) {
        if interrupt.term != self.term {
            return;
        }
        if interrupt.overtake {
            self.queues.overtake(interrupt.ticket);
            return self.requeue_woken();
        }
        let victim = self
            .queues
            .remove(|parked| parked.turn.ticket == interrupt.ticket);
        self.refuse_all(victim, deadlock, out);
    }

    pub(super) fn lock_table(&self, group: u32, held: bool) -> LockTable {
        let waiter = |parked: &Parked| {
            let want = &parked.wait.want;
            Some(Waiter {
                txn: name_of(group, parked),
                ticket: parked.turn.ticket,
                requester: want.requester,
                span: want.spans().next()?,
                mode: want.mode.into(),
                blockers: self.blockers(group, parked),
            })
        };
        let mut held = match held {
            true => self.locks.summary(),
            false => Vec::new(),
        };
        held.retain(|lock| !self.leases.is_lease(lock.txn) && lock.txn != FORMER_HOLDERS);
        LockTable {
            term: self.term,
            waiters: self.queues.iter().filter_map(waiter).collect(),
            held,
            change_waiters: Vec::new(),
        }
    }

    fn blockers(&self, group: u32, parked: &Parked) -> Vec<Blocker> {
        let want = &parked.wait.want;
        let mut blockers: Vec<Blocker> = Vec::new();
        let conflicts = |span| self.locks.conflicts(want.txn, &span, want.mode);
        for Conflict { txn, .. } in want.spans().flat_map(conflicts) {
            let listed = blockers.iter().any(|blocker| blocker.txn == txn);
            if !listed && blockers.len() < BLOCKERS_MAX {
                blockers.push(Blocker {
                    txn,
                    epoch: self.locks.epoch(txn),
                    queued: false,
                    pid: self.locks.pid(txn),
                });
            }
        }
        if let (true, Behind::Waiter(ticket)) = (blockers.is_empty(), parked.wait.behind) {
            blockers.extend(self.queues.get(ticket).map(|ahead| Blocker {
                txn: name_of(group, ahead),
                epoch: ticket,
                queued: true,
                pid: ahead.wait.want.requester.pid,
            }));
        }
        blockers
    }
}

/// A single-partition transaction has no id, so its ticket names it in the wait-for graph.
fn name_of(group: u32, parked: &Parked) -> TxnId {
    parked.wait.want.txn.unwrap_or(TxnId {
        start: u64::MAX - 1 - u64::from(group),
        node: 0,
        number: parked.turn.ticket,
    })
}

/// A wait for `holder` that takes no place in any queue.
pub(super) fn wait_aside(txn: TxnId, requester: Requester, holder: TxnId) -> Wait {
    Wait {
        behind: Behind::Holder(holder),
        want: Want::new(Some(txn), requester, LockMode::KeyShare, &[]),
        until_us: None,
    }
}

fn yielded() -> Error {
    Error::restart(
        Restart::Yielded,
        "a long-running transaction holds a conflicting lock",
    )
}

fn deadlock() -> Error {
    Error::retry(sqlstate::DEADLOCK_DETECTED, "deadlock detected")
        .detail("The transaction waited for a lock in a cycle of transactions that wait for each other.")
        .hint("run the transaction again; taking locks in the same order everywhere avoids deadlocks")
}

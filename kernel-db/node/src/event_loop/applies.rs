//! Apply in the event loop's gaps.
//!
//! Committed entries wait in their group's `ApplyQueue`. A task takes one step whenever the loop has
//! looked at its sockets and found no request. It waits for a whole step of entries, or for the next
//! round, because a step costs much the same for one entry as for several.
//!
//! A loop without gaps gives its entries to the apply thread, when they are many or old.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::Rc;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::{EventLoop, Group, Input};
use kernel_host::disk::threads::{APPLY_PAUSE, panicked};
use kernel_host::process::fatal;
use kernel_replication::partition::apply::{AppliedReport, ApplyJob};
use kernel_replication::partition::apply_queue::{ApplyQueue, STEP_BYTES};

/// When more waits in all groups, the thread gets it.
const BACKLOG_BYTES_MAX: usize = 64 << 10;
/// When a request waits for apply, the loop applies this much without a gap.
const AWAITED_BYTES_MAX: usize = 4 * STEP_BYTES;

#[derive(Default)]
pub(super) struct Applies {
    /// The size of the entries in all queues. It includes those of dropped groups until it is counted again.
    bytes: Cell<usize>,
    /// The groups for whose apply a request waits.
    awaited: RefCell<BTreeSet<u32>>,
    has_work: Notify,
}

impl EventLoop {
    /// Changes a group's queue, and counts the difference.
    fn with_queue<T>(&self, group: &Group, change: impl FnOnce(&mut ApplyQueue) -> T) -> T {
        let mut queue = group.unapplied.borrow_mut();
        let others = self.applies.bytes.get().saturating_sub(queue.bytes());
        let result = change(&mut queue);
        self.applies.bytes.set(others + queue.bytes());
        result
    }

    fn give_to_thread(&self, group: &Group, job: Option<ApplyJob>) {
        if let Some(job) = job {
            self.threads.borrow().apply(&group.store, job);
        }
    }

    pub(super) fn queue_apply(&self, group: &Group, job: ApplyJob) {
        let was_empty = self.applies.bytes.get() == 0;
        let for_thread = self.with_queue(group, |queue| queue.push(job));
        self.give_to_thread(group, for_thread);
        if self.applies.bytes.get() > BACKLOG_BYTES_MAX {
            self.hand_over_applies();
        } else if was_empty || group.unapplied.borrow().can_step(STEP_BYTES) {
            self.applies.has_work.notify_one();
        }
    }

    /// Takes a report of the apply thread.
    pub(super) fn applied_by_thread(&self, number: u32, report: AppliedReport) {
        if let Some(group) = self.group(number) {
            group.unapplied.borrow_mut().reported(report);
            self.applies.has_work.notify_one();
        }
    }

    /// Gives all waiting entries to the thread, which starts at once.
    pub(super) fn hand_over_applies(&self) {
        for group in self.groups().values() {
            let job = group.unapplied.borrow_mut().hand_over();
            self.give_to_thread(group, job);
        }
        self.applies.bytes.set(0);
        self.threads.borrow().hurry();
    }

    /// A request waits for what a group has committed. The turn then applies it.
    pub(super) fn await_applies(&self, number: u32) {
        self.applies.awaited.borrow_mut().insert(number);
    }

    /// Called in each turn. The reports go to the inbox.
    pub(super) fn apply_if_awaited(&self) {
        if self.applies.awaited.borrow().is_empty() {
            return;
        }
        let numbers = self.applies.awaited.take().into_iter();
        let groups = Vec::from_iter(numbers.filter_map(|n| Some((n, self.group(n)?))));
        let bytes = |(_, group): &(u32, Rc<Group>)| group.unapplied.borrow().bytes();
        if groups.iter().map(bytes).sum::<usize>() <= AWAITED_BYTES_MAX {
            for (number, group) in &groups {
                while group.unapplied.borrow().can_step(0) {
                    self.apply_step(*number, group);
                }
            }
        }
        // The spill of another group keeps its pauses unless these need the thread.
        let needs_thread = |(_, group): &&(u32, Rc<Group>)| {
            let queue = group.unapplied.borrow();
            queue.bytes() > 0 || queue.is_at_thread()
        };
        if let Some((_, group)) = groups.iter().find(needs_thread) {
            self.hand_over_applies();
            group.store.hurry_spills();
        }
    }

    fn apply_step(&self, number: u32, group: &Group) {
        let step = || self.with_queue(group, |queue| queue.step(&*group.store));
        let step = std::panic::catch_unwind(std::panic::AssertUnwindSafe(step))
            .unwrap_or_else(|panic| Err(panicked("core", &*panic)))
            .unwrap_or_else(|error| fatal(&error));
        if let Some(report) = step.report {
            self.inbox
                .borrow_mut()
                .push((number, Input::Applied(report)));
        }
        self.give_to_thread(group, step.for_thread);
    }

    /// Runs until the process ends.
    pub(super) async fn apply_in_gaps(self: Rc<Self>) {
        let mut next_round = pin!(sleep_until(Instant::now()));
        loop {
            let is_round = tokio::select! {
                biased;
                () = &mut next_round, if self.applies.bytes.get() > 0 => true,
                () = self.applies.has_work.notified() => false,
            };
            let overdue = Instant::now() + APPLY_PAUSE;
            if is_round {
                next_round.as_mut().reset(overdue);
            }
            let groups = self.groups();
            for (number, group) in groups.iter() {
                let mut bytes_min = if is_round { 0 } else { STEP_BYTES };
                while group.unapplied.borrow().can_step(bytes_min) {
                    self.await_gap(overdue).await;
                    if self
                        .group(*number)
                        .is_none_or(|now| !Rc::ptr_eq(&now, group))
                    {
                        break;
                    }
                    if group.unapplied.borrow().can_step(0) {
                        self.apply_step(*number, group);
                        self.turn();
                    }
                    bytes_min = STEP_BYTES;
                }
            }
            if is_round {
                let groups = self.groups();
                let bytes = groups
                    .values()
                    .map(|group| group.unapplied.borrow().bytes());
                self.applies.bytes.set(bytes.sum());
            }
        }
    }

    /// Returns when no request waits. At `overdue` it hands all entries to the thread instead.
    async fn await_gap(&self, overdue: Instant) {
        loop {
            // The runtime looks at the sockets, and their connections run first.
            tokio::task::yield_now().await;
            if self.inbox.borrow().is_empty() && !self.has_backlog() {
                return;
            }
            if Instant::now() >= overdue {
                return self.hand_over_applies();
            }
        }
    }
}

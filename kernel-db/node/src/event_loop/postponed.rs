//! One sync for each commit: the loop holds back the log entries that no client waits for.
//!
//! * A batch of resolutions stays open, so that it joins its partition's next entry.
//! * An only voter's entry with prepares or resolutions goes to the log with the node's next write.
//!   For a prepare, that is its decision at the latest.
//!
//! The replica says what may wait (`Replica::batch_may_wait`, `Replica::log_may_wait`), and the loop
//! asks again after each input. Both end at once when a request needs them, and otherwise after
//! `Replica::delay_us_max`.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use super::{EventLoop, Group, Input, Now, Output, WriteJob};
use kernel_host::tasks::spawn_local;

/// What one event loop holds back. Each list names a group at most once.
#[derive(Default)]
pub(super) struct Postponed {
    /// The groups whose open batch waits, and until when.
    batches: RefCell<Vec<(u32, Instant)>>,
    /// The groups whose log writes wait, and until when.
    writes: RefCell<Vec<(u32, Instant)>>,
    /// A request has come to depend on one of those writes.
    is_awaited: Cell<bool>,
    /// The deadline of the earliest timer.
    timer: Cell<Option<Instant>>,
}

impl Postponed {
    fn deadline(&self) -> Option<Instant> {
        let (batches, writes) = (self.batches.borrow(), self.writes.borrow());
        batches.iter().chain(&*writes).map(|(_, at)| *at).min()
    }
}

/// Adds a group to a list. A group that is there already keeps its deadline.
fn add(list: &RefCell<Vec<(u32, Instant)>>, number: u32, group: &Group) {
    let mut list = list.borrow_mut();
    if list.iter().all(|(other, _)| *other != number) {
        let delay = Duration::from_micros(group.replica.borrow().delay_us_max());
        list.push((number, Instant::now() + delay));
    }
}

impl EventLoop {
    /// Called for each group that has had an input.
    pub(super) fn flush_unless_postponed(
        &self,
        number: u32,
        group: &Group,
        now: Now,
        out: &mut Vec<Output>,
    ) {
        let postponed = &self.postponed;
        if group.replica.borrow().batch_may_wait() {
            add(&postponed.batches, number, group);
        } else {
            postponed
                .batches
                .borrow_mut()
                .retain(|(other, _)| *other != number);
            if group.replica.borrow().needs_flush() {
                self.step(number, group, now, Input::Flush, out);
            }
        }
        self.note_held_appends(number, group);
        let has_writes = postponed
            .writes
            .borrow()
            .iter()
            .any(|(other, _)| *other == number);
        if has_writes && !group.replica.borrow().log_may_wait() {
            postponed.is_awaited.set(true);
        }
    }

    /// Called after the flushes. It takes the new log writes if all of them may wait. Otherwise it
    /// releases what can share their sync.
    pub(super) fn postpone_or_release(&self, out: &mut Vec<Output>) {
        let postponed = &self.postponed;
        // Another loop's write may have taken this loop's along.
        if !postponed.writes.borrow().is_empty() && !self.threads.borrow().has_postponed() {
            postponed.writes.borrow_mut().clear();
            postponed.is_awaited.set(false);
        }
        let deadline = postponed.deadline();
        let is_due = deadline.is_some_and(|deadline| deadline <= Instant::now());
        let may_wait = |job: &WriteJob| {
            job.sync && !job.write.entries.is_empty() && self.log_may_wait(job.group)
        };
        if postponed.is_awaited.take() || is_due || !self.writes.borrow().iter().all(may_wait) {
            if deadline.is_some() {
                self.release_postponed(out);
            }
        } else if !self.writes.borrow().is_empty() {
            let jobs = self.writes.take();
            for job in &jobs {
                if let Some(group) = self.group(job.group) {
                    add(&postponed.writes, job.group, &group);
                }
            }
            self.threads.borrow().postpone(jobs);
        }
        let appends_due = self.send_held_appends(out);
        if let Some(deadline) = postponed.deadline().into_iter().chain(appends_due).min() {
            self.start_turn_at(deadline);
        }
    }

    fn log_may_wait(&self, number: u32) -> bool {
        let groups = self.groups.borrow();
        (groups.get(&number)).is_some_and(|group| group.replica.borrow().log_may_wait())
    }

    /// A batch of a replicated group waits until its own deadline, because its followers would not
    /// share this node's sync.
    fn release_postponed(&self, out: &mut Vec<Output>) {
        let now = Instant::now();
        for (number, deadline) in self.postponed.batches.take() {
            if now < deadline && !self.log_may_wait(number) {
                self.postponed.batches.borrow_mut().push((number, deadline));
            } else if let Some(group) = self.group(number) {
                self.step(number, &group, self.now(), Input::Flush, out);
                self.note_held_appends(number, &group);
            }
        }
        self.postponed.writes.borrow_mut().clear();
        // Any other write takes the postponed ones along.
        if self.writes.borrow().is_empty() {
            self.threads.borrow().write_postponed();
        }
    }

    /// The timer only starts a turn, which sets the next one.
    fn start_turn_at(&self, deadline: Instant) {
        if self.postponed.timer.get().is_none_or(|set| deadline < set) {
            self.postponed.timer.set(Some(deadline));
            let this = self.this.clone();
            spawn_local(async move {
                tokio::time::sleep_until(deadline.into()).await;
                if let Some(event_loop) = this.upgrade() {
                    let timer = &event_loop.postponed.timer;
                    timer.set(timer.get().filter(|set| *set != deadline));
                    event_loop.wake.notify_one();
                }
            });
        }
    }
}

//! One turn of an event loop: it steps all inputs that wait, and then flushes each touched group.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use raft::eraftpb::MessageType::{MsgHeartbeat, MsgHeartbeatResponse};

use super::backlog::{Next, account_of};
use super::{EventLoop, Input, Now, Output, Report, WriteJob, panicked};
use kernel_host::process::fatal;
use kernel_host::resources::loop_share;
use kernel_pg_server::flush_after;

/// Empty vectors whose memory the turns reuse.
#[derive(Default)]
pub(super) struct Buffers {
    inputs: Vec<(u32, Input)>,
    outputs: Vec<Output>,
    touched: Vec<u32>,
}

impl EventLoop {
    /// True if only ticks, heartbeats and reports of apply wait. No request follows from those, so
    /// the loop neither looks for more work before the turn nor polls after it.
    pub(super) fn is_routine(&self, reports: &[Report]) -> bool {
        let is_beat = |(_, input): &(u32, Input)| match input {
            Input::Tick | Input::SkippedTick => true,
            Input::Message(message) => {
                matches!(message.get_msg_type(), MsgHeartbeat | MsgHeartbeatResponse)
            }
            _ => false,
        };
        self.inbox.borrow().iter().all(is_beat)
            && reports.iter().all(|r| matches!(r, Report::Applied { .. }))
            && !self.has_backlog()
    }

    pub(super) fn has_backlog(&self) -> bool {
        !self.backlog.borrow().is_empty()
    }

    /// A panic ends the process. A loop that stopped half-way would lead and never commit.
    /// The connections write their replies at the end.
    pub(super) fn turn(&self) {
        flush_after(|| {
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| self.take_turn())) {
                fatal(&panicked("core", &*panic));
            }
        });
    }

    /// Steps all inputs, and those that follow from writes that complete at once.
    fn take_turn(&self) {
        let mut now = self.now();
        let end_us = now.mono_us + self.turn_us;
        let mut buffers = self.buffers.take();
        let mut inputs = std::mem::take(&mut buffers.inputs);
        let mut is_first_round = true;
        loop {
            std::mem::swap(&mut inputs, &mut self.inbox.borrow_mut());
            // A lease rests on a time after the arrival of each input.
            if !is_first_round {
                now = self.now();
            }
            for (number, input) in inputs.drain(..) {
                self.step_or_defer(number, input, &mut now, end_us, &mut buffers);
            }
            if self.has_backlog() {
                self.step_backlog(end_us, is_first_round, &mut buffers);
                now = self.now();
            }
            is_first_round = false;
            for number in buffers.touched.drain(..) {
                if let Some(group) = self.group(number) {
                    self.flush_unless_postponed(number, &group, now, &mut buffers.outputs);
                }
            }
            self.postpone_or_release(&mut buffers.outputs);
            self.write_log();
            self.siblings.send_responses();
            self.apply_if_awaited();
            if self.inbox.borrow().is_empty() {
                break;
            }
        }
        self.peers.flush();
        buffers.inputs = inputs;
        self.buffers.set(buffers);
        if self.has_backlog() {
            self.wake.notify_one();
        }
        self.forget_left();
    }

    /// Hands the replicas' new writes to the log.
    fn write_log(&self) {
        let writes = self.writes.take();
        if writes.is_empty() {
            return;
        }
        let awaits_followers = |job: &WriteJob| {
            let group = self.group(job.group);
            job.sync && group.is_some_and(|group| group.replica.borrow().awaits_followers())
        };
        let done = if writes.iter().all(awaits_followers) {
            // The followers' way is the longer one, so their messages leave first.
            self.peers.flush();
            self.threads.borrow().write_deferred(writes)
        } else {
            self.threads.borrow().write(writes)
        };
        done.into_iter().for_each(|report| self.put(report));
    }

    fn instant_of(&self, now: Now) -> Instant {
        self.started + Duration::from_micros(now.mono_us)
    }

    /// A request joins the backlog if the turn is over, or if its role pauses or waits there. Only a
    /// request can take long, so only a request advances `now`.
    #[inline(always)]
    fn step_or_defer(
        &self,
        number: u32,
        input: Input,
        now: &mut Now,
        end_us: u64,
        buffers: &mut Buffers,
    ) {
        let Input::Request(request) = &input else {
            return self.step_group(number, input, *now, buffers);
        };
        let account = account_of(request);
        let timed = account.filter(|role| loop_share::times_next(*role));
        let timed = timed.map(|role| (role, Instant::now()));
        let must_wait = now.mono_us >= end_us
            || self.backlog.borrow().holds(account)
            || timed.is_some_and(|(role, since)| loop_share::is_paused(role, since));
        if must_wait && let Input::Request(request) = input {
            return self.backlog.borrow_mut().push(number, request);
        }
        self.step_group(number, input, *now, buffers);
        if let Some((role, since)) = timed {
            loop_share::charge(role, since);
        }
        *now = self.now();
    }

    /// Steps waiting requests until the turn is over. With `owes_one` it steps at least one, so the
    /// backlog shrinks however long the inbox took.
    fn step_backlog(&self, end_us: u64, mut owes_one: bool, buffers: &mut Buffers) {
        loop {
            let now = self.now();
            if !std::mem::take(&mut owes_one) && now.mono_us >= end_us {
                return;
            }
            let since = self.instant_of(now);
            let next = self
                .backlog
                .borrow_mut()
                .pop(|role| loop_share::is_paused(role, since));
            let Some(Next {
                group,
                request,
                behind,
            }) = next
            else {
                return;
            };
            let account = account_of(&request);
            if let Some(group) = self.group(group) {
                group.replica.borrow_mut().announce_backlog(behind);
            }
            self.step_group(group, Input::Request(request), now, buffers);
            if let Some(role) = account {
                loop_share::charge(role, since);
            }
        }
    }

    #[inline(always)]
    fn step_group(&self, number: u32, input: Input, now: Now, buffers: &mut Buffers) {
        let Some(group) = self.group(number) else {
            return self.refuse(input);
        };
        if !buffers.touched.contains(&number) {
            buffers.touched.push(number);
        }
        self.step(number, &group, now, input, &mut buffers.outputs);
    }
}

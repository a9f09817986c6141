//! One turn of an event loop: it steps all inputs that wait, and then flushes each touched group.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use raft::eraftpb::MessageType::{MsgHeartbeat, MsgHeartbeatResponse};

use super::{EventLoop, Input, Output, Report, Request, TURN, Task, fatal, panicked};
use crate::resources::{RoundRobin, loop_share};

/// Empty vectors whose memory the turns reuse.
#[derive(Default)]
pub(super) struct Buffers {
    inputs: Vec<(u32, Input)>,
    outputs: Vec<Output>,
    touched: Vec<u32>,
}

/// The requests of each role that must pause. They stay here, so that they cost other roles' turns
/// nothing.
pub(super) type Paused = BTreeMap<u32, Vec<(u32, Input)>>;

/// The role of a client's single-partition transaction. Other inputs keep their order.
fn account_of(input: &Input) -> Option<u32> {
    match input {
        Input::Request(Request {
            task: Task::Run(txn),
            ..
        }) => txn.account(),
        _ => None,
    }
}

/// Orders a backlog so that the roles take turns.
fn interleave(inputs: &mut Vec<(u32, Input)>) {
    let mut queue = RoundRobin::new();
    for input in inputs.drain(..) {
        queue.push(account_of(&input.1).unwrap_or(u32::MAX), input);
    }
    inputs.extend(std::iter::from_fn(|| queue.pop()));
}

impl EventLoop {
    /// True if only ticks, heartbeats and reports of apply wait. No request follows from those, so
    /// the loop neither looks for more work before the turn nor polls after it.
    pub(super) fn is_routine(&self, reports: &[Report]) -> bool {
        let is_beat = |(_, input): &(u32, Input)| match input {
            Input::Tick => true,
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
        !self.late.borrow().is_empty() || !self.paused.borrow().is_empty()
    }

    /// A panic ends the process. A loop that stopped half-way would lead and never commit.
    pub(super) fn turn(&self) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| self.take_turn())) {
            fatal(&panicked("core", &*panic));
        }
    }

    /// Steps all inputs, and those that follow from writes that complete at once.
    fn take_turn(&self) {
        let end_us = (self.started.elapsed() + TURN).as_micros() as u64;
        let mut buffers = self.buffers.take();
        self.paused.borrow_mut().retain(|role, requests| {
            if !loop_share::is_paused(*role, Instant::now()) {
                buffers.inputs.append(requests);
            }
            !requests.is_empty()
        });
        buffers.inputs.append(&mut self.late.borrow_mut());
        loop {
            let mut inbox = self.inbox.borrow_mut();
            if buffers.inputs.is_empty() {
                std::mem::swap(&mut buffers.inputs, &mut inbox);
            } else {
                buffers.inputs.append(&mut inbox);
                interleave(&mut buffers.inputs);
            }
            drop(inbox);
            self.step_all(&mut buffers, end_us);
            self.postpone_or_release(&mut buffers.outputs);
            // Followers write in parallel with this node.
            self.peers.flush();
            let writes = std::mem::take(&mut *self.writes.borrow_mut());
            if !writes.is_empty() {
                let done = self.threads.borrow().write(writes);
                done.into_iter().for_each(|report| self.put(report));
            }
            self.siblings.send_responses();
            if self.inbox.borrow().is_empty() {
                break;
            }
        }
        self.buffers.set(buffers);
        if self.has_backlog() {
            self.wake.notify_one();
        }
        self.forget_left();
    }

    fn step_all(&self, buffers: &mut Buffers, end_us: u64) {
        let Buffers {
            inputs,
            outputs,
            touched,
        } = buffers;
        for (number, input) in inputs.drain(..) {
            let now = self.now();
            let (account, since) = (
                account_of(&input),
                self.started + Duration::from_micros(now.mono_us),
            );
            if matches!(input, Input::Request(_)) && now.mono_us >= end_us {
                self.late.borrow_mut().push((number, input));
                continue;
            }
            if let Some(role) = account
                && (self.paused.borrow().contains_key(&role) || loop_share::is_paused(role, since))
            {
                self.paused
                    .borrow_mut()
                    .entry(role)
                    .or_default()
                    .push((number, input));
                continue;
            }
            let Some(group) = self.group(number) else {
                self.refuse(input);
                continue;
            };
            if !touched.contains(&number) {
                touched.push(number);
            }
            self.step(number, &group, now, input, outputs);
            if let Some(role) = account {
                loop_share::charge(role, since);
            }
        }
        for number in touched.drain(..) {
            if let Some(group) = self.group(number) {
                self.flush_unless_postponed(number, &group, outputs);
            }
        }
    }
}

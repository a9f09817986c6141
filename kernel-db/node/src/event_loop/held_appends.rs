//! Wakes the leaders that hold appends for their late followers (`raft/driver/bulk.rs`).

use std::cell::RefCell;
use std::time::{Duration, Instant};

use super::{EventLoop, Group, Input, Output};

/// The groups that held appends after their last input, each once.
#[derive(Default)]
pub(super) struct HeldAppends(RefCell<Vec<u32>>);

impl EventLoop {
    /// Called for each group that has had an input.
    pub(super) fn note_held_appends(&self, number: u32, group: &Group) {
        if group.replica.borrow().held_until_us().is_some() {
            let mut groups = self.held_appends.0.borrow_mut();
            if !groups.contains(&number) {
                groups.push(number);
            }
        }
    }

    /// Sends the appends that are due. Returns when the next ones are.
    pub(super) fn send_held_appends(&self, out: &mut Vec<Output>) -> Option<Instant> {
        let mut groups = self.held_appends.0.borrow_mut();
        if groups.is_empty() {
            return None;
        }
        let now = self.now();
        let mut next_us = u64::MAX;
        groups.retain(|&number| {
            let Some(group) = self.group(number) else {
                return false;
            };
            let held_until_us = || group.replica.borrow().held_until_us();
            if held_until_us().is_some_and(|until_us| until_us <= now.mono_us) {
                self.step(number, &group, now, Input::SendHeld, out);
            }
            let until_us = held_until_us();
            next_us = next_us.min(until_us.unwrap_or(u64::MAX));
            until_us.is_some()
        });
        (!groups.is_empty()).then(|| self.started + Duration::from_micros(next_us))
    }
}

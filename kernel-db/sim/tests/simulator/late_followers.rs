//! The timer of a leader that holds appends for its late followers.

use super::plan::Plan;
use super::runs::{number, run_all};
use super::world::{Event, World};
use kernel_base::error::Result;
use kernel_base::injected_bugs::InjectedBug;
use kernel_replication::partition::Input;

impl World {
    /// Called after each input. An earlier timer sets the next one when it ends.
    pub fn time_held_appends(&mut self, node: u64, group: u32) {
        let replica = self.node(node).machine.member(group).replica();
        let Some(until_us) = replica.and_then(|replica| replica.held_until_us()) else {
            return;
        };
        let rest_us = until_us.saturating_sub(self.time_of(node).mono_us) + 1;
        let time = self.now + rest_us;
        let place = self.node(node);
        let timer = &mut place.held_timers[group as usize - 1];
        if timer.is_none_or(|set| time < set) {
            *timer = Some(time);
            let life = place.machine.life;
            // A timer of the runtime may be a millisecond late.
            self.after(rest_us, rest_us + 1_000, Event::SendHeld(node, group, life));
        }
    }

    pub fn send_held(&mut self, node: u64, group: u32) -> Result<()> {
        self.node(node).held_timers[group as usize - 1] = None;
        let replica = self.node(node).machine.member(group).replica();
        if replica.is_none_or(|replica| replica.held_until_us().is_none()) {
            return Ok(());
        }
        self.totals.add("timers of held appends", 1);
        self.input(node, group, Input::SendHeld)
    }
}

fn check(runs: u64, length_us: u64) {
    let plan = |seed| Plan {
        nodes: if seed % 2 == 0 { 3 } else { 5 },
        sought: Some(InjectedBug::HeldEntriesCounted),
        length_us,
        only: Some((0..64).collect()),
        ..Plan::of_seed(seed)
    };
    let totals = run_all(number("SEED", 0), runs, plan).unwrap();
    assert!(totals.get("timers of held appends") > runs, "{totals}");
}

#[test]
fn histories_hold_with_late_followers() {
    check(4, 10_000_000);
}

#[test]
#[ignore = "long: make test-long"]
fn long_histories_hold_with_late_followers() {
    check(number("RUNS", 100), 30_000_000);
}

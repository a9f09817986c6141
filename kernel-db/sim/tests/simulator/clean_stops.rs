//! Nodes that stop together, remember their leaders, and start again within a lease.

use super::plan::Plan;
use super::runs::{number, run_all};
use super::world::{Event, World};
use kernel_base::error::Result;
use kernel_base::injected_bugs::InjectedBug;
use kernel_replication::partition::Input;

impl World {
    /// Stops most nodes. They lose what a crash loses, which is more than a real stop does.
    pub fn stop_nodes(&mut self) -> Result<()> {
        self.totals.add("fault: clean stops", 1);
        for node in self.node_ids() {
            if !self.node(node).machine.is_up() || self.rng.permille(200) {
                continue;
            }
            for group in 1..=self.plan.all_groups() {
                self.node(node).machine.member_mut(group).remember_leader();
            }
            self.crash(node, false)?;
            self.after(1_000, 100_000, Event::Restart(node));
        }
        Ok(())
    }

    /// A node that has started campaigns for the groups that it led.
    pub fn campaign_again(&mut self, node: u64) -> Result<()> {
        for group in 1..=self.plan.all_groups() {
            let replica = self.node(node).machine.member(group).replica();
            if replica.is_some_and(|replica| replica.has_led_last(node)) {
                self.totals.add("campaigns after a clean stop", 1);
                self.input(node, group, Input::Campaign)?;
            }
        }
        Ok(())
    }
}

fn check(runs: u64, length_us: u64) {
    let plan = |seed| Plan {
        sought: Some(InjectedBug::AnyoneLedLast),
        length_us,
        only: Some((0..64).collect()),
        ..Plan::of_seed(seed)
    };
    let totals = run_all(number("SEED", 0), runs, plan).unwrap();
    assert!(totals.get("campaigns after a clean stop") > 0, "{totals}");
}

#[test]
fn leases_hold_through_clean_stops() {
    check(4, 10_000_000);
}

#[test]
#[ignore = "long: make test-long"]
fn long_leases_hold_through_clean_stops() {
    check(number("RUNS", 100), 30_000_000);
}

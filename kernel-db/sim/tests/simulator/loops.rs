//! Several event loops on one node. Each has its own groups and its own gateway, and all share the
//! node's log.
//!
//! A loop hands its writes to the log writer at the end of its turn, and sends its responses after
//! that. Turns of different loops end independently, and a loop may be preempted for a long time.

use super::plan::Plan;
use super::runs::run_all;
use super::world::{Event, World};
use kernel_base::error::Result;
use kernel_replication::partition::Output;

/// A node and the index of one of its loops.
pub type LoopId = (u64, u8);

impl World {
    pub fn loop_of(&self, node: u64, group: u32) -> LoopId {
        (node, (group % u32::from(self.plan.loops)) as u8)
    }

    /// Holds a write or a response until its loop's turn ends. Returns any other output.
    pub fn hold_for_turn(&mut self, node: u64, group: u32, output: Output) -> Option<Output> {
        let waits = match output {
            Output::Write { .. } => true,
            Output::Reply { .. } => !self.plan.responds_before_writing,
            _ => false,
        };
        if !waits || self.plan.loops == 1 {
            return Some(output);
        }
        let id = self.loop_of(node, group);
        if !self.turns.contains_key(&id) {
            let longest_us = match !self.calm && self.rng.permille(50) {
                true => 100_000,
                false => 300,
            };
            let life = self.node(node).machine.life;
            self.after(0, longest_us, Event::TurnEnd(id, life));
        }
        self.turns.entry(id).or_default().push((group, output));
        None
    }

    pub fn end_turn(&mut self, id: LoopId) -> Result<()> {
        let Some(mut held) = self.turns.remove(&id) else {
            return Ok(());
        };
        self.totals.add("turns beside other loops", 1);
        held.sort_by_key(|(_, output)| matches!(output, Output::Reply { .. }));
        held.into_iter()
            .try_for_each(|(group, output)| self.carry_out(id.0, group, output))
    }
}

/// One node is the only voter of all groups, so its transactions commit with one sync.
fn single_node(seed: u64) -> Plan {
    Plan {
        nodes: 1,
        loops: 2,
        length_us: 10_000_000,
        only: Some((0..64).collect()),
        fault_interval_us: 300_000,
        ..Plan::plain(seed)
    }
}

#[test]
fn histories_hold_with_several_loops_per_node() {
    let replicated = |seed| Plan {
        nodes: 3,
        loops: 2 + seed as u8 % 2,
        length_us: 5_000_000,
        only: Some((0..64).collect()),
        ..Plan::of_seed(seed)
    };
    for totals in [run_all(0, 4, single_node), run_all(0, 2, replicated)] {
        assert!(totals.unwrap().get("turns beside other loops") > 0);
    }
}

#[test]
fn i12_a_response_that_leaves_its_loop_before_the_write_loses_a_prepare() {
    let broken = |seed| Plan {
        responds_before_writing: true,
        ..single_node(seed)
    };
    let failure = run_all(0, 60, broken).expect_err("no run finds the injected bug");
    run_all(failure.seed, 1, single_node).unwrap();
}

#[test]
#[ignore = "long: make test-long"]
fn long_single_sync_commits_hold_across_loops() {
    run_all(0, 200, single_node).unwrap();
}

//! Nodes that stay away while the production planner rebuilds their replicas, and zones that change.
//!
//! The mark in the topology comes at a random time, and may be wrong: some marked nodes keep
//! running. A node that returns only after the last move shows that healing does not need it.

use std::collections::BTreeSet;

use super::world::World;
use kernel_base::error::Error;

#[derive(Clone, Copy)]
pub struct Absence {
    node: u64,
    is_down: bool,
    marked_us: u64,
    /// The node returns at this time, or when no move is left.
    until_us: u64,
}

impl Absence {
    pub fn keeps_down(self, node: u64) -> bool {
        self.is_down && self.node == node
    }
}

impl World {
    pub fn change_zone(&mut self, node: u64) {
        let zone = self.moves.rng.range(0, 3).to_string();
        if let Some(next) = self.moves.topology.with_zone(node, &zone) {
            self.note(node, 0, || format!("is in zone {zone}"));
            self.totals.add("zones changed", 1);
            self.moves.topology = next;
        }
    }

    pub fn begin_absence(&mut self, any: u64) -> Result<(), Error> {
        // The hardest case is a node that a move waits for.
        let (topology, rng) = (&self.moves.topology, &mut self.moves.rng);
        let awaited = topology.moving.as_ref().and_then(|moving| {
            moving
                .voters
                .iter()
                .find(|node| !topology.voters(moving.group).contains(node))
        });
        let (node, marked_us) = (
            awaited.copied().unwrap_or(any),
            self.now + rng.range(0, 1_000_000),
        );
        let until_us = if rng.permille(400) {
            marked_us + rng.range(0, 3_000_000)
        } else {
            u64::MAX
        };
        let is_down = rng.permille(800);
        self.moves.absence = Some(Absence {
            node,
            is_down,
            marked_us,
            until_us,
        });
        self.note(node, 0, || "stays away".into());
        if is_down {
            self.crash(node, true)?;
        }
        self.ensure_spare_node()
    }

    /// Marks the absent node, or lets it return.
    pub fn follow_absence(&mut self) -> Result<(), Error> {
        let Some(Absence { node, until_us, .. }) = self
            .moves
            .absence
            .filter(|absence| absence.marked_us <= self.now)
        else {
            return Ok(());
        };
        self.mark_away(&[node].into());
        let topology = &self.moves.topology;
        if topology.moves_left() == 0 {
            if topology.groups.iter().flatten().any(|voter| *voter == node) {
                return Err(Error::internal(format!(
                    "n{node} is away and keeps a replica"
                )));
            }
            self.totals.add("absences healed", 1);
        } else if self.now >= until_us {
            self.totals.add("returns during healing", 1);
        } else {
            return Ok(());
        }
        self.note(node, 0, || "returns".into());
        self.moves.absence = None;
        self.mark_away(&BTreeSet::new());
        self.restart(node)
    }

    fn mark_away(&mut self, nodes: &BTreeSet<u64>) {
        if let Some(next) = self.moves.topology.with_away(nodes) {
            self.moves.topology = next;
        }
    }
}

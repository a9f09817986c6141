//! Nodes that stay away.
//!
//! Such a node remains in the cluster. It gets no new replica, and loses each one that another node
//! can take. A partition never shrinks because of it.

use std::collections::BTreeSet;

use super::Topology;
use crate::injected_bugs::InjectedBug;

impl Topology {
    /// The next version, in which exactly these nodes are away, and no move waits for one of them
    /// if it has a choice. None if that changes nothing.
    pub fn with_away(&self, away: &BTreeSet<u64>) -> Option<Self> {
        let mut next = self.next();
        next.away.clone_from(away);
        if !self.injected.is(InjectedBug::MoveAwaitsAbsentNode) {
            away.iter().for_each(|node| next.turn_back(*node));
        }
        (next.away != self.away || next.moving != self.moving).then_some(next)
    }

    /// The nodes that neither leave nor are away.
    pub fn present(&self) -> Vec<u64> {
        let mut nodes = self.staying();
        nodes.retain(|node| !self.away.contains(node));
        nodes
    }

    /// True if the voters that are not away are a majority. A move of any other group would never
    /// end, and would block all later moves.
    pub fn can_move(&self, group: u32) -> bool {
        let voters = self.voters(group);
        voters
            .iter()
            .filter(|node| self.away.contains(node))
            .count()
            * 2
            < voters.len()
    }

    /// The groups whose replica on `node` no move will replace.
    pub fn stranded_on(&self, node: u64) -> Vec<u32> {
        let stays = |group: &u32| {
            self.voters(*group).contains(&node)
                && self
                    .repair(*group)
                    .is_none_or(|next| next.voters.contains(&node))
        };
        (0..self.groups.len() as u32).filter(stays).collect()
    }
}

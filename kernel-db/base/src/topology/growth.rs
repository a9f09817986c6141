//! Groups that are added to a running cluster.
//!
//! An added group starts with one voter, so no two nodes have to agree on its first members. The
//! ordinary moves then give it its other replicas, and spread the leaders.

use std::ops::RangeInclusive;

use super::{Topology, partition_replicas};

impl Topology {
    /// The number of groups besides the system group. The last ones may hold no slots yet.
    pub fn partition_groups(&self) -> u32 {
        self.groups.len() as u32 - 1
    }

    /// The next version, with one more group. None if no node that stays is up.
    pub fn add_group(&self, is_up: impl Fn(u64) -> bool) -> Option<Self> {
        let candidates = self.present().into_iter().filter(|node| is_up(*node));
        let founder = candidates.min_by_key(|node| (self.leads(*node), *node))?;
        let mut next = self.next();
        next.groups.push(vec![founder]);
        Some(next)
    }

    /// True if these groups exist, each with its full number of voters.
    pub fn has_replicas_of(&self, mut groups: RangeInclusive<u32>) -> bool {
        let wanted = partition_replicas(self.staying().len(), self.replicas);
        groups.all(|group| self.voters(group).len() >= wanted)
    }
}

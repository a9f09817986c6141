//! Marks of damaged replicas in the topology.
//!
//! While a mark exists, the planned moves keep its group off its node. The group then has one voter
//! less, unless another node is free to take the replica.

use super::Topology;

/// With fewer voters, the others are no majority.
const VOTERS_MIN: usize = 3;

impl Topology {
    /// True if the other voters of `group` are enough to remove one.
    pub fn can_spare_a_voter(&self, group: u32) -> bool {
        self.voters(group).len() >= VOTERS_MIN
    }

    /// The next version, with a mark. None while the group moves or has a mark, and if it is too small.
    pub fn mark_damaged(&self, group: u32, node: u64) -> Option<Self> {
        let is_possible = self.is_settled(group, node) && self.can_spare_a_voter(group);
        (is_possible && !self.damaged.contains_key(&group)).then(|| {
            let mut next = self.next();
            next.damaged.insert(group, node);
            next
        })
    }

    /// The next version, without the mark of `group`.
    pub fn unmark_damaged(&self, group: u32) -> Self {
        let mut next = self.next();
        next.damaged.remove(&group);
        next
    }

    /// The groups whose replicas on `node` are marked.
    pub fn damaged_on(&self, node: u64) -> impl Iterator<Item = u32> {
        let marks = self.damaged.iter();
        marks.filter_map(move |(group, marked)| (*marked == node).then_some(*group))
    }

    pub(super) fn is_damaged(&self, group: u32, node: u64) -> bool {
        self.damaged.get(&group) == Some(&node)
    }
}

#[cfg(test)]
mod tests {
    use super::super::NodeAddress;
    use super::*;

    fn cluster(nodes: u16, replicas: u32) -> Topology {
        let node = |id: u16| NodeAddress {
            id: id.into(),
            sql: ([127, 0, 0, 1], id).into(),
            peer: ([127, 0, 0, 1], 100 + id).into(),
        };
        Topology::new((1..=nodes).map(node).collect(), 4, replicas)
    }

    fn after_all_moves(mut topology: Topology) -> Topology {
        while let Some(next) = topology.next_move() {
            topology = topology.begin(next).settle();
        }
        topology.forget_left().unwrap_or(topology)
    }

    #[test]
    fn a_group_avoids_the_node_until_the_mark_is_removed() {
        for (nodes, group, voters_meanwhile) in [(3, 0, 2), (3, 1, 2), (4, 1, 3), (5, 0, 4)] {
            let healthy = cluster(nodes, 3);
            let node = healthy.voters(group)[0];
            let marked = healthy.mark_damaged(group, node).unwrap();
            let stored = Topology::from_bytes(&marked.to_bytes().unwrap()).unwrap();
            let without = after_all_moves(stored);
            assert!(!without.concerns(group, node));
            assert_eq!(without.voters(group).len(), voters_meanwhile);
            let whole = after_all_moves(without.unmark_damaged(group));
            assert_eq!(whole.voters(group).len(), healthy.voters(group).len());
        }
    }

    #[test]
    fn a_group_loses_at_most_one_voter() {
        let marked = cluster(5, 5).mark_damaged(1, 1).unwrap();
        assert!(after_all_moves(marked).mark_damaged(1, 2).is_none());
        assert!(cluster(3, 1).mark_damaged(1, 1).is_none());
    }

    #[test]
    fn a_rebuild_does_not_let_a_needed_node_leave() {
        let mark = |topology: Topology, group| topology.mark_damaged(group, 1).unwrap();
        let rebuilding = after_all_moves((1..=4).fold(cluster(3, 3), mark));
        assert_eq!(rebuilding.remove(2).unwrap_err().sqlstate(), "55000");
    }

    #[test]
    fn the_mark_goes_with_its_node() {
        let marked = cluster(4, 3).mark_damaged(1, 1).unwrap();
        assert!(
            after_all_moves(marked.remove(1).unwrap())
                .damaged
                .is_empty()
        );
    }
}

//! Chooses the nodes of each group.
//!
//! In order of priority: nodes that are present, different zones, few moves, and an even load. A node
//! without a zone counts as a zone of its own.

use super::{Move, SYSTEM, Topology, partition_replicas, system_replicas};

/// Absences do not shrink the system group below the size that survives a failure.
const SYSTEM_REPLICAS_MIN: usize = 3;

impl Topology {
    /// The zone of `node`, or the empty string.
    pub fn zone(&self, node: u64) -> &str {
        self.zones.get(&node).map_or("", String::as_str)
    }

    /// The next version, with `node` in `zone`. None if it is there already, or is no member.
    pub fn with_zone(&self, node: u64, zone: &str) -> Option<Self> {
        if self.zone(node) == zone || !self.nodes.iter().any(|member| member.id == node) {
            return None;
        }
        let mut next = self.next();
        next.zones.insert(node, zone.to_owned());
        next.zones.retain(|_, zone| !zone.is_empty());
        // A move to a new node may have been planned before its zone was known.
        let crowds = |planned: &Move| next.neighbours(node, &planned.voters) > 0;
        if next.moving.as_ref().is_some_and(crowds) {
            next.turn_back(node);
        }
        Some(next)
    }

    /// How many other nodes of `among` are in the zone of `node`.
    fn neighbours(&self, node: u64, among: &[u64]) -> usize {
        let Some(zone) = self.zones.get(&node) else {
            return 0;
        };
        among
            .iter()
            .filter(|other| **other != node && self.zone(**other) == zone)
            .count()
    }

    pub(super) fn repair(&self, group: u32) -> Option<Move> {
        let voters = self.repaired(group)?;
        (self.can_move(group) && voters != self.voters(group)).then(|| Move {
            group,
            voters,
            ..Move::default()
        })
    }

    fn voters_wanted(&self, group: u32) -> usize {
        let staying = self.staying().len();
        if group != SYSTEM {
            return partition_replicas(staying, self.replicas);
        }
        let least = self.replicas.max(SYSTEM_REPLICAS_MIN);
        system_replicas(self.present().len().max(least).min(staying), self.replicas)
    }

    /// The best voters of `group`, those that it has first. None if there are too few nodes.
    pub(super) fn repaired(&self, group: u32) -> Option<Vec<u64>> {
        let (before, mut candidates) = (self.voters(group), self.staying());
        candidates.retain(|node| before.contains(node) || !self.away.contains(node));
        let mut wanted = self.voters_wanted(group);
        if self.damaged.contains_key(&group) {
            candidates.retain(|node| !self.is_damaged(group, *node));
            wanted = wanted.min(candidates.len());
        }
        let seniority = |node: &u64| {
            before
                .iter()
                .position(|voter| voter == node)
                .unwrap_or(usize::MAX)
        };
        candidates.sort_by_cached_key(|node| (seniority(node), self.load(*node), *node));
        let mut voters: Vec<u64> = Vec::new();
        while voters.len() < wanted {
            let free = candidates.iter().copied().filter(|n| !voters.contains(n));
            let best =
                free.min_by_key(|n| (self.away.contains(n), self.neighbours(*n, &voters)))?;
            voters.push(best);
        }
        voters.sort_by_key(seniority);
        Some(voters)
    }

    pub(super) fn spread_replicas(&self) -> Option<Move> {
        let mut loads: Vec<(usize, u64)> = self
            .present()
            .into_iter()
            .map(|node| (self.load(node), node))
            .collect();
        loads.sort_unstable();
        loads.iter().rev().find_map(|&(most, from)| {
            let mut lighter = loads.iter().take_while(|(load, _)| load + 2 <= most);
            lighter.find_map(|&(_, to)| self.shift_replica(from, to))
        })
    }

    /// A move of some replica between these nodes that spreads its group over the zones no worse.
    fn shift_replica(&self, from: u64, to: u64) -> Option<Move> {
        (1..=self.partition_groups()).find_map(|group| {
            let before = self.voters(group);
            let index = before.iter().position(|node| *node == from)?;
            let mut voters = before.to_vec();
            voters[index] = to;
            let is_possible = !before.contains(&to)
                && !self.is_damaged(group, to)
                && self.can_move(group)
                && self.neighbours(to, &voters) <= self.neighbours(from, before);
            is_possible.then(|| Move {
                group,
                voters,
                ..Move::default()
            })
        })
    }

    pub(super) fn spread_leaders(&self) -> Option<Move> {
        let present = self.present();
        let most = present.iter().max_by_key(|n| (self.leads(**n), **n))?;
        let most_leads = self.leads(*most);
        let is_better = |node: &u64| present.contains(node) && self.leads(*node) + 2 <= most_leads;
        (1..=self.partition_groups())
            .filter(|group| self.voters(*group).first() == Some(most) && self.can_move(*group))
            .find_map(|group| {
                let mut voters = self.voters(group).to_vec();
                let index = voters.iter().position(is_better)?;
                voters.swap(0, index);
                Some(Move {
                    group,
                    voters,
                    ..Move::default()
                })
            })
    }
}

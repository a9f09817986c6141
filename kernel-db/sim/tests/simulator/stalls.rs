//! An election across stalled links. A stalled link holds its messages, as a TCP connection does,
//! and later delivers them together and in order.
//!
//! The link from a leader to one follower stalls, and soon afterwards the leader is cut off. Each
//! other link to that follower stalls when it carries a request for its vote. When the links
//! recover, the follower hears from its old leader and right afterwards from the candidates.

use std::collections::{BTreeMap, BTreeSet};

use kernel_replication::raft::member_id::node_of;
use raft::eraftpb::{Message, MessageType};

use super::world::{Event, TICK_US, World};

/// The links to one follower that are stalled, or will be.
pub struct Stall {
    group: u32,
    leader: u64,
    follower: u64,
    /// The deliveries that wait, by sending node.
    held: BTreeMap<u64, Vec<Event>>,
}

impl World {
    /// Does nothing while another stall lasts, or if the group has no leader other than `follower`.
    pub fn stall_links_to(&mut self, follower: u64) {
        let group = self.rng.range(1, u64::from(self.plan.all_groups()) + 1) as u32;
        let leader = self.node_ids().find(|node| self.leads(*node, group));
        let Some(leader) = leader.filter(|leader| *leader != follower) else {
            return;
        };
        if self.links.stall.is_some() {
            return;
        }
        self.totals.add("fault: stalled links", 1);
        self.note(follower, 0, || format!("the link from n{leader} stalls"));
        self.links.stall = Some(Stall {
            group,
            leader,
            follower,
            held: BTreeMap::from([(leader, Vec::new())]),
        });
        let timeout_us = self.plan.election_ticks as u64 * TICK_US;
        let cut_us = self.now + self.rng.range(TICK_US, 3 * TICK_US);
        let end_us = cut_us + self.rng.range(2 * timeout_us, 6 * timeout_us);
        let others = self.node_ids().filter(|node| *node != leader);
        let cut: BTreeSet<_> = others
            .flat_map(|other| [(leader, other), (other, leader)])
            .collect();
        self.at(cut_us, Event::Cut(cut.clone()));
        self.at(end_us, Event::Release);
        self.at(end_us, Event::Join(cut));
    }

    /// Keeps the message if its link is stalled, and returns it otherwise.
    pub fn hold(&mut self, group: u32, number: u64, message: Message) -> Option<Message> {
        let (from, to) = (node_of(message.from), node_of(message.to));
        let Some(stall) = self.links.stall.as_mut().filter(|s| s.follower == to) else {
            return Some(message);
        };
        if group == stall.group && message.get_msg_type() == MessageType::MsgRequestVote {
            stall.held.entry(from).or_default();
        }
        let Some(held) = stall.held.get_mut(&from) else {
            return Some(message);
        };
        held.push(Event::Deliver(group, number, message));
        None
    }

    /// The stalled links deliver all that they hold, the old leader's first.
    pub fn release(&mut self) {
        let Some(mut stall) = self.links.stall.take() else {
            return;
        };
        self.note(stall.follower, 0, || "the stalled links recover".into());
        let first = stall.held.remove(&stall.leader);
        for delivery in first.into_iter().chain(stall.held.into_values()).flatten() {
            self.at(self.now, delivery);
        }
    }
}

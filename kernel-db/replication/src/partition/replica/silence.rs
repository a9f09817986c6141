//! A voter that has just started takes no part in elections for one election timeout. It has
//! forgotten its [promise](crate::raft::Lease), on which a leader's lease may still rest.
//!
//! After a clean stop it knows who led its last term, and so whom it has promised. The leaders of
//! earlier terms lost their leases before that one was elected. So the silence has two exceptions:
//!
//! * That leader may campaign, and gets votes for a later term. A member that campaigns has no
//!   lease (I6).
//! * The silence ends when a later term has a leader.
//!
//! A silent voter always accepts a transfer of leadership, because the leader has given up its lease
//! for it. That leader takes no writes until the transfer has ended.

use raft::eraftpb::{Message, MessageType};

use super::Replica;
use crate::raft::member_id::node_of;
use kernel_base::injected_bugs::InjectedBug;
use kernel_storage::StateStore;

impl<S: StateStore> Replica<S> {
    pub(super) fn begin_silence(&mut self) {
        if self.silent_until_us.is_some() {
            return;
        }
        // A member that never voted nor logged anything has promised nothing.
        let length_us = if self.driver.is_new() || self.is_alone() {
            0
        } else {
            self.config.tick_ms * 1000 * self.config.election_ticks as u64
        };
        self.silent_until_us = Some(self.now.mono_us + length_us);
        // The leader of a term in between may have been promised too.
        let term = self.driver.view().term;
        self.config.last_leader.take_if(|last| last.term != term);
    }

    pub(super) fn is_silent(&self) -> bool {
        let has_later_leader = || {
            let view = self.driver.view();
            let last = self.config.last_leader;
            last.is_some_and(|last| view.term > last.term && view.leader.is_some())
        };
        let until_us = self.silent_until_us;
        until_us.is_none_or(|until_us| self.now.mono_us < until_us && !has_later_leader())
    }

    /// True if `message` must not make this replica vote.
    pub(super) fn is_silent_to(&self, message: &Message) -> bool {
        let asks_for_vote = matches!(
            message.get_msg_type(),
            MessageType::MsgRequestPreVote | MessageType::MsgRequestVote
        );
        let is_from_last_leader =
            || message.term > self.driver.view().term && self.has_led_last(node_of(message.from));
        self.is_silent() && !(asks_for_vote && is_from_last_leader())
    }

    /// True if `node` led when this replica stopped, and no later term has begun here.
    pub fn has_led_last(&self, node: u64) -> bool {
        let last = self.config.last_leader;
        let last = last.filter(|last| last.term == self.driver.view().term);
        last.is_some_and(|last| {
            last.node == node || self.config.injected.is(InjectedBug::AnyoneLedLast)
        })
    }

    pub(super) fn campaign(&mut self) {
        if !self.is_silent() || self.has_led_last(self.config.node) {
            self.driver.campaign();
        }
    }

    /// True if this replica has won its pre-vote, so that another campaign would end its election.
    pub fn awaits_votes(&self) -> bool {
        self.driver.view().role == raft::StateRole::Candidate
    }
}

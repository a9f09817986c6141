//! The leader's part in the [heartbeats of quiet groups](crate::raft::heartbeat).

use raft::eraftpb::{Message, MessageType};

use super::Driver;
use crate::raft::heartbeat::{stamp, stamp_of};
use kernel_base::injected_bugs::InjectedBug;

impl Driver {
    /// Stamps the heartbeats that a tick has made for quiet followers. `first`: the first message
    /// of that tick.
    pub(super) fn stamp_heartbeats(&mut self, first: usize) {
        let raft = &mut self.node.raft;
        let last = raft.raft_log.last_index();
        for position in first..raft.msgs.len() {
            let message = &raft.msgs[position];
            let is_quiet = (raft.prs().get(message.to)).is_some_and(|follower| {
                follower.matched == last && follower.committed_index == last
            });
            // A context belongs to a read-index round, for which a reader waits.
            if is_quiet
                && message.get_msg_type() == MessageType::MsgHeartbeat
                && message.context.is_empty()
            {
                raft.msgs[position].context = stamp(self.now_us);
            }
        }
    }

    pub(super) fn note_echo(&mut self, response: &Message) {
        let raft = &self.node.raft;
        if let Some(mut stamp_us) = stamp_of(response).filter(|stamp_us| *stamp_us <= self.now_us)
            && self.is_leader()
            && response.term == raft.term
        {
            if self.config.injected.is(InjectedBug::LeaseFromLateEcho) {
                stamp_us = self.now_us;
            }
            self.echoed_us = self.echoes.add(response, stamp_us, raft.prs());
        }
    }

    /// True for a leader, and for a follower that has heard its leader within so many ticks.
    pub fn has_heard_leader_within(&self, ticks: usize) -> bool {
        let raft = &self.node.raft;
        self.is_leader() || raft.leader_id != raft::INVALID_ID && raft.election_elapsed < ticks
    }

    /// Some if the last message has shown that a quorum followed this leader after that time.
    pub fn take_echoed_time(&mut self) -> Option<u64> {
        self.echoed_us.take()
    }
}

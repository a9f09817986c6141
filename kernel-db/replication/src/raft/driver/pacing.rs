//! Flow control by bytes for followers that are far behind.
//!
//! raft-rs limits the number of messages in flight, but a message holds at least one entry of any
//! size, and one acknowledgement makes raft-rs read and send all that the limit allows. With large
//! entries that takes longer than an election timeout.
//!
//! So the driver paces a follower that lacks more than `in_flight_bytes_max` of the log. It sets
//! raft-rs's limit for that follower to zero, and itself asks for one message at a time while
//! fewer bytes than that are unacknowledged. The bytes in flight, and the bytes read in one step,
//! thus stay below `in_flight_bytes_max` plus one message. Other followers are left to raft-rs.

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use super::{Driver, MESSAGES_IN_FLIGHT_MAX};

/// A follower that the leader paces.
pub(super) struct Paced {
    pub(super) member: u64,
    /// An unanswered probe is not repeated before this time.
    next_probe_us: u64,
}

impl Driver {
    /// Starts and ends pacing, and sends paced followers what their windows allow. All entries must
    /// have been handed to the log view. Returns true if raft-rs may have new messages.
    pub(super) fn pace(&mut self) -> bool {
        if self.is_leader() {
            for (member, progress) in self.node.raft.prs().iter() {
                if self.is_far_behind(*member, progress.matched)
                    && !self.paced.iter().any(|paced| paced.member == *member)
                {
                    self.paced.push(Paced {
                        member: *member,
                        next_probe_us: 0,
                    });
                }
            }
        }
        if self.paced.is_empty() {
            return false;
        }
        let mut paced = std::mem::take(&mut self.paced);
        paced.retain(|paced| self.pace_follower(paced.member));
        self.paced = paced;
        !self.node.raft.msgs.is_empty()
    }

    fn is_far_behind(&self, member: u64, matched: u64) -> bool {
        let log = self.node.store();
        member != self.member()
            && log.bytes() - log.bytes_to(matched) > self.config.in_flight_bytes_max
    }

    /// Returns false if the follower needs no more pacing.
    fn pace_follower(&mut self, member: u64) -> bool {
        let Some(progress) = self.node.raft.prs().get(member) else {
            return false;
        };
        let replicating = self.is_leader() && progress.state == ProgressState::Replicate;
        let stays = self.is_leader() && self.is_far_behind(member, progress.matched);
        if replicating {
            self.fill_window(member);
        }
        let limit = if stays { 0 } else { MESSAGES_IN_FLIGHT_MAX };
        self.node.raft.adjust_max_inflight_msgs(member, limit);
        if replicating && !stays {
            // raft-rs could not send the commit index while the limit was zero.
            self.node.raft.send_append(member);
        }
        stays
    }

    fn fill_window(&mut self, member: u64) {
        let raft = &mut self.node.raft;
        let mut sent = None;
        while let Some(progress) = raft.prs().get(member) {
            let (log, next) = (raft.store(), progress.next_idx);
            if next <= log.boundary() {
                // It needs a checkpoint, which raft-rs offers to a follower that it probes.
                if let Some(progress) = raft.mut_prs().get_mut(member) {
                    progress.become_probe();
                }
                return;
            }
            let in_flight = log.bytes_to(next - 1) - log.bytes_to(progress.matched);
            let has_more = next <= raft.raft_log.last_index();
            // raft-rs sends nothing once its own limit on the number of messages is reached.
            let stalled = sent.replace(next) == Some(next);
            if !has_more || stalled || in_flight >= self.config.in_flight_bytes_max {
                return;
            }
            raft.adjust_max_inflight_msgs(member, MESSAGES_IN_FLIGHT_MAX);
            raft.send_append(member);
        }
    }

    /// Steps a heartbeat response. raft-rs answers one with entries, in case earlier messages were
    /// lost. After a stall many responses arrive together, and each would add a large message.
    pub(super) fn step_heartbeat_response(&mut self, message: Message) {
        let member = message.from;
        let current = self.is_leader() && message.term == self.node.raft.term;
        let paced = self.paced.iter_mut().find(|paced| paced.member == member);
        let mut defer = false;
        if let (true, Some(paced), Some(progress)) =
            (current, paced, self.node.raft.prs().get(member))
        {
            match progress.state {
                ProgressState::Probe if progress.paused => {
                    defer = self.now_us < paced.next_probe_us;
                    if !defer {
                        let timeout_us = self.config.tick_us * self.config.election_ticks as u64;
                        paced.next_probe_us = self.now_us + timeout_us;
                    }
                }
                ProgressState::Replicate if progress.matched + 1 < progress.next_idx => {
                    self.check_arrival(member, progress.next_idx - 1);
                }
                _ => {}
            }
        }
        self.node.mut_store().defer_sends(defer);
        let _ = self.node.step(message);
        self.node.mut_store().defer_sends(false);
        if defer && let Some(progress) = self.node.raft.mut_prs().get_mut(member) {
            progress.pause();
        }
    }

    /// Sends an append without entries after `index`. The follower rejects it if entries were lost.
    fn check_arrival(&mut self, member: u64, index: u64) {
        let raft = &self.node.raft;
        // `fill_window` deals with a follower whose next entry has left the log.
        let Ok(log_term @ 1..) = raft.raft_log.term(index) else {
            return;
        };
        let mut append = Message::default();
        append.set_msg_type(MessageType::MsgAppend);
        (append.from, append.to, append.term) = (raft.id, member, raft.term);
        (append.index, append.log_term) = (index, log_term);
        append.commit = raft.raft_log.committed;
        self.said.push(append);
    }
}

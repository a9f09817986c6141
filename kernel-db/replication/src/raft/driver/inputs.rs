//! Time, ticks and messages: which of them reach raft-rs, and when this member may campaign.

use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};
use raft::eraftpb::{Message, MessageType};

use super::super::member_id::node_of;
use super::{Driver, Pending};
use kernel_base::injected_bugs::InjectedBug;

/// With this many readies behind a write, heartbeats get no more responses.
const PENDING_MAX: usize = 1024;

impl Driver {
    /// Sets the monotonic time of the inputs that follow.
    pub fn set_time(&mut self, now_us: u64) {
        self.now_us = now_us;
    }

    pub fn tick(&mut self) {
        self.respond_past_slow_writes();
        let raft = &self.node.raft;
        let would_campaign = raft.election_elapsed + 1 >= raft.randomized_election_timeout();
        if would_campaign && self.must_delay_campaign() {
            return;
        }
        // A follower that must not vote must not ask for votes either.
        if self.may_vote() || self.is_leader() {
            let first = self.node.raft.msgs.len();
            self.node.tick();
            if self.config.shares_heartbeats {
                self.stamp_heartbeats(first);
            }
            self.draw_timeout();
        }
    }

    /// A message from another member. `silent`: this voter just booted, and grants no vote. An error must stop the node.
    pub fn receive(&mut self, mut message: Message, silent: bool) -> Result<()> {
        if !self.is_for(&message) || !is_well_formed(&message) || !self.promise_admits(&message) {
            return Ok(());
        }
        // From here on it is this member, and holds nothing that it has acknowledged as such.
        self.node.raft.id = message.to;
        match message.get_msg_type() {
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote if silent => return Ok(()),
            MessageType::MsgRequestVote
            | MessageType::MsgRequestPreVote
            | MessageType::MsgTimeoutNow
                if !self.may_vote() || self.is_blank() =>
            {
                return Ok(());
            }
            MessageType::MsgTimeoutNow
                if self.has_left() || self.stands_aside() || self.takes_a_checkpoint() =>
            {
                return Ok(());
            }
            MessageType::MsgTimeoutNow
            | MessageType::MsgRequestPreVoteResponse
            | MessageType::MsgRequestVoteResponse
                if self.would_lead_early() =>
            {
                return Ok(());
            }
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => {
                self.follow_up_on_candidate(&mut message);
            }
            MessageType::MsgHeartbeat if self.would_pile_up(&message) => {
                self.node.raft.election_elapsed = 0;
                return Ok(());
            }
            MessageType::MsgHeartbeat if self.commits_nothing() => message.commit = 0,
            MessageType::MsgHeartbeat => self.check_log_is_current(&message)?,
            // I1: proposals come from this node's executor only; transfers from its I/O layer only.
            MessageType::MsgPropose
            | MessageType::MsgTransferLeader
            | MessageType::MsgReadIndex => return Ok(()),
            // Of an earlier term than this node's, it is raft-rs's to answer.
            MessageType::MsgAppend if self.is_blank() && message.term >= self.node.raft.term => {
                self.ask_for_checkpoint(&message);
                return Ok(());
            }
            MessageType::MsgAppend | MessageType::MsgSnapshot if self.answers(&message)? => {
                return Ok(());
            }
            MessageType::MsgAppendResponse if !message.reject => {
                if self.config.injected.is(InjectedBug::LateAckCounts) {
                    let next = self.member_at(node_of(message.from));
                    message.from = next.unwrap_or(message.from);
                }
                // It has what it asked for: raft-rs would offer a checkpoint again and again.
                if let Some(progress) = self.node.raft.mut_prs().get_mut(message.from) {
                    progress.pending_request_snapshot = 0;
                }
            }
            _ => {}
        }
        self.step(message);
        self.draw_timeout();
        Ok(())
    }

    /// False for what was sent to another member, as a replica was that is gone. A leader that speaks to a newer member at this
    /// node knows of a change of members which this replica has not seen: it is that member from then on.
    pub fn is_for(&self, message: &Message) -> bool {
        let own = self.node.raft.id;
        let leads = matches!(
            message.get_msg_type(),
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
        );
        let earlier_too = self.config.injected.is(InjectedBug::LateHeartbeat);
        let is_here = node_of(message.to) == self.config.node;
        let newer = is_here && (message.to > own || earlier_too);
        // A leader is not renamed; one that is deposed by the message may be.
        let renames = !self.is_leader() || message.term > self.node.raft.term;
        message.to == own || leads && newer && renames
    }

    /// While set, this member neither leads nor campaigns, unless it is the only voter. A leader
    /// steps down at once, because that needs no write. Its lease ends with its executor (I6).
    pub fn stand_aside(&mut self, is_aside: bool) {
        self.is_aside = is_aside;
        if !self.stands_aside() {
            return;
        }
        match self.node.raft.state {
            raft::StateRole::Follower => {}
            raft::StateRole::Leader => self.hand_on(),
            _ => {
                let term = self.node.raft.term;
                self.node.raft.become_follower(term, 0);
            }
        }
        self.draw_timeout();
    }

    fn stands_aside(&self) -> bool {
        self.is_aside && !self.is_alone()
    }

    /// raft-rs holds all messages of a follower until its earlier writes are done. A slow disk that the
    /// followers share would thus make their leader step down. A heartbeat response promises nothing
    /// about entries, so it leaves once a write has taken a whole tick. It does wait for a new term:
    /// a lease rests on it, and after a restart the term in the log decides who may get a vote.
    fn respond_past_slow_writes(&mut self) {
        let before = std::mem::replace(&mut self.token_at_tick, self.last_token);
        let may_pass = |oldest: &Pending| (self.vote_token + 1..=before).contains(&oldest.token);
        if !self.pending.front().is_some_and(may_pass) {
            return;
        }
        let is_response =
            |message: &mut Message| message.get_msg_type() == MessageType::MsgHeartbeatResponse;
        for pending in &mut self.pending {
            self.said
                .extend(pending.messages.extract_if(.., is_response));
        }
    }

    /// Readies wait behind earlier writes, which a stalled disk may not complete for days.
    fn would_pile_up(&self, heartbeat: &Message) -> bool {
        let raft = &self.node.raft;
        self.pending.len() >= PENDING_MAX
            && (heartbeat.term, heartbeat.from) == (raft.term, raft.leader_id)
    }

    pub fn campaign(&mut self) {
        let ready = self.may_vote() && !self.must_delay_campaign();
        if ready && self.node.raft.promotable() && !self.has_left() {
            let _ = self.node.campaign();
            self.draw_timeout();
        }
    }

    /// A heartbeat commits only entries that this replica has acknowledged. If its log lacks one,
    /// the node was started from an older copy of its directory.
    fn check_log_is_current(&self, heartbeat: &Message) -> Result<()> {
        let (raft, group) = (&self.node.raft, self.config.group);
        let (last, acknowledged) = (raft.raft_log.last_index(), heartbeat.commit);
        if heartbeat.term < raft.term || acknowledged <= last {
            return Ok(());
        }
        let message = format!(
            "this node's data is older than the cluster knows: it has acknowledged entry \
             {acknowledged} of group {group}, but its log ends at entry {last}"
        );
        Err(Error::new(sqlstate::DATA_CORRUPTED, message)
            .detail("The data directory may be an older copy, or its disk has lost synced writes.")
            .hint(REPLACE_NODE_HINT))
    }

    fn step(&mut self, message: Message) {
        if message.get_msg_type() == MessageType::MsgHeartbeatResponse {
            self.note_echo(&message);
            return self.step_heartbeat_response(message);
        }
        // An error means a message that raft-rs does not want; the sender repeats what matters.
        let _ = self.node.step(message);
    }

    fn promise_admits(&mut self, message: &Message) -> bool {
        self.config.injected.is(InjectedBug::VoteInsideLease)
            || self
                .promise
                .admits(message, self.node.raft.term, self.now_us)
    }

    fn must_delay_campaign(&self) -> bool {
        // A candidate votes for itself. The only voter need not wait: its predecessor has given up
        // the lease (`leaves_a_single_voter`).
        let promised = self.promise.holds(self.now_us) && !self.is_leader() && !self.is_alone();
        promised || self.stands_aside() || self.takes_a_checkpoint() || self.would_lead_early()
    }
}

/// False for an append whose entries do not follow its index. With `batch_append`, raft-rs adds
/// entries to a queued empty append without that check, and a follower would acknowledge entries
/// that it lacks. Both ends drop such a message, which Raft treats like any other lost one.
pub(super) fn is_well_formed(message: &Message) -> bool {
    let first = message.get_entries().first();
    message.get_msg_type() != MessageType::MsgAppend
        || first.is_none_or(|entry| entry.index == message.index + 1)
}

//! The follower's half of the leader's [lease](super::lease): after a message from a leader, the
//! follower helps no other member to win an election until that leader's lease has ended.
//!
//! raft-rs has a similar rule (`check_quorum`), but applies it only while it knows a leader. Any
//! response with a higher term, such as a rejected pre-vote, makes it forget the leader, and it
//! then grants the next vote. It also lets the follower campaign on request, which is a vote for
//! itself. So the driver keeps the promise, whatever the term has become.
//!
//! The promise is measured by the clock, because ticks that were delayed arrive close together. It
//! lasts one tick less than the shortest election timeout, so it has ended when the first
//! follower campaigns after a leader failure. It is not persisted: a restarted voter stays silent
//! for an election timeout instead (`partition/replica/silence.rs`).

use raft::CAMPAIGN_TRANSFER;
use raft::eraftpb::{Message, MessageType};

pub struct Promise {
    length_us: u64,
    /// The term of the leader that the promise was made to.
    term: u64,
    until_us: u64,
}

impl Promise {
    pub fn new(tick_us: u64, election_ticks: usize) -> Self {
        Self {
            length_us: (election_ticks as u64).saturating_sub(1) * tick_us,
            term: 0,
            until_us: 0,
        }
    }

    pub fn holds(&self, now_us: u64) -> bool {
        now_us < self.until_us
    }

    /// Renews or ends the promise as `message` requires. Returns false if the message must be
    /// dropped. `own_term` is the receiver's term before the message.
    pub fn admits(&mut self, message: &Message, own_term: u64, now_us: u64) -> bool {
        match message.get_msg_type() {
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
                if message.term >= own_term =>
            {
                (self.term, self.until_us) = (message.term, now_us + self.length_us);
            }
            // A leader gives up its lease before it transfers leadership.
            MessageType::MsgTimeoutNow if message.term >= self.term => self.until_us = 0,
            // A request for the leader's term or an earlier one cannot replace that leader.
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
                if message.term > self.term =>
            {
                if message.context == CAMPAIGN_TRANSFER {
                    self.until_us = 0;
                }
                return !self.holds(now_us);
            }
            _ => {}
        }
        true
    }
}

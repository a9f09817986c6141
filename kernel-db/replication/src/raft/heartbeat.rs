//! The heartbeats of quiet groups, which share one frame between two nodes and renew the lease.
//!
//! A follower is quiet if it has the leader's whole log and knows that all of it is committed. The
//! leader puts its own time into a heartbeat to such a follower, and the response echoes it. Neither
//! message brings news, so the I/O layer may hold both for its next frame to that node, for up to
//! `heartbeat_ticks`. Two idle nodes thus exchange one frame in each direction per heartbeat.
//!
//! Each message still names its group, its members and its term. A follower that responds has given
//! its [promise](super::promise) after the echoed time. So a quorum of responses renews the lease
//! from that time, however long they were held.

use std::collections::HashSet;

use bytes::Bytes;
use raft::ProgressTracker;
use raft::eraftpb::{Message, MessageType};

/// Sets a stamp apart from the number of a read-index round, which has eight bytes.
const STAMP_TAG: u8 = b'q';

/// A follower may hear nothing for two intervals, and a leader for three.
const INTERVALS_PER_ELECTION_MIN: u64 = 4;

/// True if an election timeout leaves time to hold heartbeats and their responses.
pub fn can_be_shared(heartbeat_ticks: u64, election_ticks: u64) -> bool {
    election_ticks >= INTERVALS_PER_ELECTION_MIN * heartbeat_ticks
}

/// True if the message may wait for the next frame to its node.
#[inline]
pub fn may_wait(message: &Message) -> bool {
    stamp_of(message).is_some()
}

pub(super) fn stamp(now_us: u64) -> Bytes {
    [&[STAMP_TAG][..], &now_us.to_be_bytes()].concat().into()
}

/// The leader's time in the heartbeat of a quiet group, or in its response.
#[inline]
pub(super) fn stamp_of(message: &Message) -> Option<u64> {
    let [STAMP_TAG, time @ ..] = &message.context[..] else {
        return None;
    };
    let is_heartbeat = matches!(
        message.get_msg_type(),
        MessageType::MsgHeartbeat | MessageType::MsgHeartbeatResponse
    );
    let time = time.try_into().ok().filter(|_| is_heartbeat)?;
    Some(u64::from_be_bytes(time))
}

/// The newest stamp that each follower has echoed in one term.
#[derive(Default)]
pub(super) struct Echoes {
    term: u64,
    /// Each member with its stamp, the newest first.
    stamps: Vec<(u64, u64)>,
}

impl Echoes {
    /// Takes a response of the leader's present term. Returns the newest time that a quorum has
    /// echoed, which includes the leader.
    pub fn add(
        &mut self,
        response: &Message,
        stamp_us: u64,
        members: &ProgressTracker,
    ) -> Option<u64> {
        if self.term != response.term {
            self.term = response.term;
            self.stamps.clear();
        }
        match self
            .stamps
            .iter_mut()
            .find(|(member, _)| *member == response.from)
        {
            Some((_, newest_us)) => *newest_us = stamp_us.max(*newest_us),
            None => self.stamps.push((response.from, stamp_us)),
        }
        self.stamps
            .sort_unstable_by_key(|(_, stamp_us)| std::cmp::Reverse(*stamp_us));
        let mut quorum = HashSet::<u64, _>::from_iter([response.to]);
        self.stamps.iter().find_map(|(member, stamp_us)| {
            quorum.insert(*member);
            members.has_quorum(&quorum).then_some(*stamp_us)
        })
    }
}

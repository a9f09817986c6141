//! The invariant behind the leader's lease: a member that has responded to a leader casts no vote
//! in a later term, not even for itself, while that leader's lease may count on the response.

use std::collections::BTreeMap;

use kernel_replication::raft::member_id::node_of;
use raft::eraftpb::{Message, MessageType};

use super::plan::Plan;
use super::world::TICK_US;

/// A leader's term, and when a member received its message.
#[derive(Clone, Copy)]
struct Contact {
    term: u64,
    at_us: u64,
}

pub struct Votes {
    lease_us: u64,
    /// By node and group: the last message from a current leader.
    received: BTreeMap<(u64, u32), Contact>,
    /// The same, as of the last response.
    answered: BTreeMap<(u64, u32), Contact>,
    /// By group: the leaders of earlier terms have no lease.
    leases_from: BTreeMap<u32, u64>,
    /// By node and group: the last term in which it led. None unless nodes stop cleanly.
    led: Option<BTreeMap<(u64, u32), u64>>,
}

impl Votes {
    pub fn new(plan: &Plan) -> Self {
        Self {
            lease_us: (plan.election_ticks as u64 - 2) * TICK_US,
            received: BTreeMap::new(),
            answered: BTreeMap::new(),
            leases_from: BTreeMap::new(),
            led: (plan.stop_permille() > 0).then(BTreeMap::new),
        }
    }

    /// A member of term `own_term` is about to receive this message.
    pub fn receives(&mut self, now_us: u64, group: u32, message: &Message, own_term: u64) {
        let from_leader = matches!(
            message.get_msg_type(),
            MessageType::MsgAppend | MessageType::MsgHeartbeat
        );
        if from_leader && message.term >= own_term {
            let (term, at_us) = (message.term, now_us);
            let member = (node_of(message.to), group);
            self.received.insert(member, Contact { term, at_us });
        }
    }

    pub fn elected(&mut self, node: u64, group: u32, term: u64) {
        self.end_leases_before(group, term);
        if let Some(led) = &mut self.led {
            led.insert((node, group), term);
        }
    }

    pub fn end_leases_before(&mut self, group: u32, term: u64) {
        let from = self.leases_from.entry(group).or_default();
        *from = term.max(*from);
    }

    pub fn sends(&mut self, now_us: u64, group: u32, message: &Message) -> Result<(), String> {
        let member = (node_of(message.from), group);
        // A leader that campaigns again has lost its lease.
        if message.get_msg_type() == MessageType::MsgRequestVote
            && let Some(&term) = self.led.as_ref().and_then(|led| led.get(&member))
            && term < message.term
        {
            self.end_leases_before(group, term + 1);
        }
        match message.get_msg_type() {
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse => {
                let received = self.received.get(&member);
                if let Some(contact) = received.filter(|contact| contact.term == message.term) {
                    self.answered.insert(member, *contact);
                }
            }
            // A leader gives up its lease when it transfers leadership.
            MessageType::MsgTimeoutNow => self.end_leases_before(group, message.term + 1),
            MessageType::MsgRequestVote | MessageType::MsgRequestVoteResponse
                if !message.reject =>
            {
                let leases_from = self.leases_from.get(&group).copied().unwrap_or(0);
                if let Some(&Contact { term, at_us }) = self.answered.get(&member)
                    && (leases_from..message.term).contains(&term)
                    && now_us < at_us + self.lease_us
                {
                    return Err(format!(
                        "lease: a vote in term {}, {} us after a message from the leader of term {term}",
                        message.term,
                        now_us - at_us
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

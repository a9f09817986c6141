//! Turns the role changes of one replica into elections and failovers.
//!
//! Only the winner records an election, when it opens for requests. So each term has at most one
//! event.

use super::events::{Event, EventKind};
use kernel_replication::partition::RoleChange;

#[derive(Default)]
pub struct Leadership {
    /// The last leader that this replica has followed, or itself once it has opened.
    previous: Option<u64>,
    /// The last term whose leader asked this replica to take over.
    handed_over_in: Option<u64>,
    recorded_term: u64,
}

impl Leadership {
    pub fn note_handover(&mut self, term: u64) {
        self.handed_over_in = Some(term);
    }

    /// Returns the event if the replica has just opened as the leader of `partition`.
    pub fn observe(&mut self, partition: u32, role: RoleChange) -> Option<Event> {
        let leader = role.leader?;
        if role.is_leader && (!role.open || role.term == self.recorded_term) {
            return None;
        }
        let previous = self.previous.replace(leader).filter(|old| *old != leader);
        if !role.is_leader {
            return None;
        }
        let term = role.term;
        self.recorded_term = term;
        let was_asked = self.handed_over_in.is_some_and(|asked| asked + 1 == term);
        let (kind, cause) = match previous {
            None => (EventKind::Election, "was elected".to_string()),
            Some(old) if was_asked => (EventKind::Election, format!("took over from node {old}")),
            Some(old) => (EventKind::Failover, format!("replaced silent node {old}")),
        };
        let detail = format!("node {leader} {cause} in term {term}");
        Some(Event {
            partition: Some(partition),
            ..Event::now(kind, leader, &detail)
        })
    }
}

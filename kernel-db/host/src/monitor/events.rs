//! The cluster's recent events, as one node knows them.
//!
//! One node records each event and the others copy it, so equal events are the same event.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

use crate::clock::wall_us;
use kernel_sql::Value;

/// The retained events of each class. A flood in one class does not push out the others.
const RETAINED: [usize; 3] = [500, 500, 1000];
pub(super) const EVENTS_MAX: usize = RETAINED[0] + RETAINED[1] + RETAINED[2];
const DETAIL_CHARS_MAX: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    NodeStarted,
    NodeUnreachable,
    NodeReachable,
    Election,
    Failover,
    SchemaChange,
    Membership,
    Rollback,
    ConsumerBehind,
    ConsumersCaughtUp,
}

impl EventKind {
    fn name(self) -> &'static str {
        match self {
            Self::NodeStarted => "node_started",
            Self::NodeUnreachable => "node_unreachable",
            Self::NodeReachable => "node_reachable",
            Self::Election => "election",
            Self::Failover => "failover",
            Self::SchemaChange => "schema_change",
            Self::Membership => "membership",
            Self::Rollback => "rollback",
            Self::ConsumerBehind => "consumer_behind",
            Self::ConsumersCaughtUp => "consumers_caught_up",
        }
    }

    /// An index into `RETAINED`.
    fn class(self) -> usize {
        match self {
            Self::SchemaChange => 0,
            Self::Election => 1,
            _ => 2,
        }
    }

    fn says_reachable(self) -> Option<bool> {
        match self {
            Self::NodeReachable => Some(true),
            Self::NodeUnreachable => Some(false),
            _ => None,
        }
    }
}

/// Events are ordered by time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Event {
    pub at_us: i64,
    pub node: u64,
    pub kind: EventKind,
    pub partition: Option<u32>,
    pub detail: String,
}

impl Event {
    pub fn now(kind: EventKind, node: u64, detail: &str) -> Self {
        Self {
            at_us: wall_us(),
            node,
            kind,
            partition: None,
            detail: detail.chars().take(DETAIL_CHARS_MAX).collect(),
        }
    }

    /// One line, for the file and for peers.
    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// None for a torn line, and for a kind that only a later version knows.
    pub(super) fn from_json(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok()
    }

    fn row(&self) -> Vec<Value> {
        let partition = self.partition.map(|id| Value::Int4(id as i32));
        vec![
            Value::Timestamptz(self.at_us),
            Value::Int4(self.node as i32),
            Value::from(self.kind.name()),
            partition.unwrap_or(Value::Null),
            Value::from(self.detail.as_str()),
        ]
    }
}

#[derive(Clone, Default)]
pub(super) struct EventLog {
    /// Each event with the sequence number under which this node learned of it.
    classes: [BTreeMap<Event, u64>; 3],
    pub sequence: u64,
}

impl EventLog {
    pub fn add(&mut self, event: Event) {
        let class = event.kind.class();
        let events = &mut self.classes[class];
        if events.contains_key(&event) {
            return;
        }
        self.sequence += 1;
        events.insert(event, self.sequence);
        if events.len() > RETAINED[class] {
            events.pop_first();
        }
    }

    /// The events that this node has learned of after `sequence`, as JSON.
    pub fn after(&self, sequence: u64) -> Vec<String> {
        if sequence >= self.sequence {
            return Vec::new();
        }
        let new = self
            .classes
            .iter()
            .flatten()
            .filter(|(_, own)| **own > sequence);
        new.map(|(event, _)| event.to_json()).collect()
    }

    /// What the newest report about `node` says. Without one, the node counts as reachable.
    pub fn is_reachable(&self, node: u64) -> bool {
        let newest_first = self.classes[EventKind::NodeReachable.class()].keys().rev();
        let mut reports = newest_first.filter(|event| event.node == node);
        (reports.find_map(|event| event.kind.says_reachable())).unwrap_or(true)
    }

    /// The rows of `dbos.events`, oldest first. If two nodes have reported the same change of a
    /// node's reachability, only the first report is shown.
    pub fn rows(&self) -> Vec<Vec<Value>> {
        let mut events: Vec<&Event> = self.classes.iter().flat_map(BTreeMap::keys).collect();
        events.sort();
        let mut states = HashMap::new();
        events.retain(|event| match event.kind.says_reachable() {
            Some(state) => states.insert(event.node, state) != Some(state),
            None => true,
        });
        events.into_iter().map(Event::row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(at_us: i64, kind: EventKind) -> Event {
        let event = Event::now(kind, 2, "");
        Event { at_us, ..event }
    }

    #[test]
    fn schema_changes_do_not_push_out_a_failover() {
        let mut log = EventLog::default();
        log.add(event(0, EventKind::Failover));
        (1..5000).for_each(|at| log.add(event(at, EventKind::SchemaChange)));
        let rows = log.rows();
        assert_eq!(rows.len(), 501);
        assert_eq!(rows[0][2], Value::from("failover"));
        assert_eq!(rows[1][0], Value::Timestamptz(4500));
    }

    #[test]
    fn copies_and_repeated_reports_make_one_row() {
        let mut log = EventLog::default();
        for at in [2, 1, 1] {
            log.add(event(at, EventKind::NodeUnreachable));
        }
        assert_eq!((log.rows().len(), log.is_reachable(2)), (1, false));
        log.add(event(3, EventKind::NodeReachable));
        assert_eq!((log.rows().len(), log.is_reachable(2)), (2, true));
        assert_eq!(log.after(2).len(), 1);
    }
}

//! Records that a node has become unreachable or reachable.
//!
//! Of the nodes that reach each other, the one with the lowest id reports on the others, and the
//! next one reports on it. A node reports when its link disagrees with the newest report.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::events::{Event, EventKind};
use super::history::History;
use crate::peers::Peers;

/// The time that a link gets to come up after this node has started or stood still, or after the
/// peer has joined.
const GRACE: Duration = Duration::from_secs(5);
/// A longer time between two checks means that this node stood still. Its links then time out
/// although the peers are well.
const STALL: Duration = Duration::from_secs(1);

struct Link {
    /// No outage is reported before this time.
    grace_until: Instant,
    was_down: bool,
}

#[derive(Default)]
pub(super) struct Reachability {
    links: BTreeMap<u64, Link>,
    checked_at: Option<Instant>,
}

impl Reachability {
    pub fn check(&mut self, own: u64, peers: &Peers, history: &History) {
        let (now, nodes) = (Instant::now(), peers.nodes());
        let previous = self.checked_at.replace(now);
        let has_stalled = previous.is_some_and(|at| now - at > STALL);
        self.links
            .retain(|node, _| !has_stalled && nodes.contains(node));
        for &node in &nodes {
            let is_up = peers.connected(node);
            let Some(link) = self.links.get_mut(&node) else {
                let (grace_until, was_down) = (now + GRACE, false);
                let link = Link {
                    grace_until,
                    was_down,
                };
                self.links.insert(node, link);
                continue;
            };
            if is_up {
                link.grace_until = now;
            }
            // A link that reconnects between two checks is no outage.
            let was_down = std::mem::replace(&mut link.was_down, !is_up);
            let is_certain = is_up || (was_down && now >= link.grace_until);
            let reports_instead = |other: &u64| *other < own && *other != node;
            let mut reporters = nodes.iter().copied().filter(reports_instead);
            if !is_certain
                || reporters.any(|other| peers.connected(other))
                || history.events().is_reachable(node) == is_up
            {
                continue;
            }
            let (kind, verb) = match is_up {
                true => (EventKind::NodeReachable, "responds again"),
                false => (EventKind::NodeUnreachable, "does not respond"),
            };
            let detail = format!("node {node} {verb} to node {own}");
            history.record(Event::now(kind, node, &detail));
        }
    }
}

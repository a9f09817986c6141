//! Copies the peers' new events and samples into this node's history.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use prost::Message as _;

use super::history::History;
use crate::peers::{OnLoss, Peers};
use crate::protocol::{HistoryCursor, HistoryPage, PullHistory, answer, call};
use crate::tasks::spawn_local;

/// A peer normally sends only its own samples. After a gap this long it also sends those of the
/// other nodes, which may have died meanwhile.
const GAP: Duration = Duration::from_secs(3);

#[derive(Default)]
struct Source {
    cursor: Cell<Option<HistoryCursor>>,
    pulled_at: Cell<Option<Instant>>,
    is_pulling: Cell<bool>,
}

#[derive(Default)]
pub(super) struct Puller {
    sources: BTreeMap<u64, Rc<Source>>,
}

impl Puller {
    /// Starts a pull from each peer that has none under way. A silent peer delays no other.
    pub fn pull(&mut self, peers: &Peers, history: &Arc<History>) {
        let nodes = peers.nodes();
        history.vitals.set_peer_count(nodes.len());
        self.sources.retain(|node, _| nodes.contains(node));
        for node in nodes.into_iter().filter(|node| peers.connected(*node)) {
            let source = Rc::clone(self.sources.entry(node).or_default());
            if source.is_pulling.replace(true) {
                continue;
            }
            let request = PullHistory {
                after: source.cursor.get(),
                all_nodes: source.pulled_at.get().is_none_or(|at| at.elapsed() > GAP),
            };
            let asked_us = crate::steady_time::boot_us();
            let response = peers.call(node, call::Body::PullHistory(request), OnLoss::Retry);
            let history = Arc::clone(history);
            spawn_local(async move {
                // A peer that does not know the call responds with an error.
                if let Ok(Ok(answer::Body::Reply(bytes))) = response.await
                    && let Ok(page) = HistoryPage::decode(bytes)
                {
                    source.cursor.set(page.next);
                    source.pulled_at.set(Some(Instant::now()));
                    history.vitals.record_peer(node, &page, asked_us);
                    history.merge(page);
                }
                source.is_pulling.set(false);
            });
        }
    }
}

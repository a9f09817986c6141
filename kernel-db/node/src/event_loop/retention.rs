//! Ends the retention of old versions in a cluster without a history window.
//!
//! A leader starts to retain them when a snapshot is taken, and sets a deadline. Until then it asks
//! all nodes whether they have an open snapshot. A node counts a snapshot as open before it asks any
//! leader. So if none has one, all snapshots that were taken before the question have ended.

use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::join_all;

use super::EventLoop;
use crate::protocol::{answer, call};
use kernel_host::peers::{OnLoss, Peers};

/// A node that stays silent for this long may have one.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(400);

/// `retained` is the time from a snapshot to the deadline that it sets.
pub(super) async fn end_if_unused(event_loop: Rc<EventLoop>, peers: Rc<Peers>, retained: Duration) {
    let asked = Instant::now();
    if event_loop.loops().node.open_snapshots.has_any(asked) || !others_have_none(&peers).await {
        return;
    }
    for group in event_loop.groups().values() {
        if group.read_until.get() < asked + retained {
            group.read_until.set(asked);
        }
    }
}

async fn others_have_none(peers: &Peers) -> bool {
    let nodes = peers.nodes();
    let has_none = async |node| {
        let response = peers.call(node, call::Body::HasOpenSnapshot(true), OnLoss::Retry);
        matches!(response.await, Ok(Ok(answer::Body::Reply(reply))) if reply[..] == [0])
    };
    let responses = join_all(nodes.into_iter().map(has_none));
    let responses = tokio::time::timeout(RESPONSE_TIMEOUT, responses).await;
    responses.is_ok_and(|all| !all.contains(&false))
}

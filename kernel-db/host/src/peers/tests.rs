//! The queue to a peer, without a connection.

use super::*;
use crate::protocol::Frame;

fn connected_to_node_2() -> (Rc<Peers>, Rc<Link>) {
    let config = NodeConfig::default();
    let node = NodeAddress {
        id: 2,
        ..config.nodes[0].clone()
    };
    let versions = StoredVersions::open(tempfile::tempdir().unwrap().path()).unwrap();
    let links = NodeLinks {
        seen: Arc::default(),
        certificates: None,
        versions: Arc::new(versions),
        unsent: Unsent::new(1 << 20),
    };
    let peers = Peers::new(&config, 0, &[node], 0, links);
    let link = peers.link(2).unwrap();
    link.connected.set(true);
    (peers, link)
}

/// Flushes messages of these sizes, for groups 0, 1 and so on. Returns the groups in each frame.
fn flushed(sizes: &[usize]) -> Vec<Vec<u32>> {
    let (peers, link) = connected_to_node_2();
    let zeros = Bytes::from(vec![0; sizes.iter().copied().max().unwrap_or(0)]);
    for (group, size) in (0..).zip(sizes) {
        let message = zeros.slice(..*size);
        peers.send(2, GroupMessage { group, message });
    }
    peers.flush();
    let groups = |bytes: Bytes| match Frame::decode(bytes.slice(4..)).unwrap().body {
        Some(frame::Body::Raft(batch)) => batch.messages.iter().map(|m| m.group).collect(),
        _ => panic!("not a Raft frame"),
    };
    link.queue.take().into_iter().map(groups).collect()
}

#[test]
fn flush_splits_large_batches_into_frames_in_order() {
    assert!(flushed(&[]).is_empty());
    let frames = flushed(&[400_000, 400_000, 400_000, 10, 12_000_000, 10, 10]);
    assert_eq!(frames, [vec![0, 1], vec![2, 3], vec![4], vec![5, 6]]);
}

#[test]
fn flush_drops_what_exceeds_the_queue_and_keeps_heartbeats() {
    // Together more than a receiver accepts in one frame. The queue takes 64 MiB.
    let mut sizes = vec![12_000_000; 26];
    sizes.push(10);
    assert_eq!(flushed(&sizes), [[0], [1], [2], [3], [4], [26]]);
}

#[test]
fn the_messages_of_all_groups_for_a_node_travel_in_one_frame() {
    let (peers, link) = connected_to_node_2();
    for group in 0..50 {
        let message = Bytes::from_static(b"heartbeat");
        peers.send(2, GroupMessage { group, message });
    }
    peers.flush();
    assert_eq!(link.queue.borrow().len(), 1);
    // A node that is gone, and one that was never there, get nothing.
    peers.know(&[]);
    peers.send(2, GroupMessage::default());
    assert!(peers.nodes().is_empty() && !peers.connected(2));
}

#[test]
fn calls_to_a_leader_that_was_replaced_end_and_others_wait_on() {
    let (peers, link) = connected_to_node_2();
    let call = |group, on_loss| {
        peers
            .call_leader(group, 2, call::Body::Ping(Ping::default()), on_loss)
            .1
    };
    let mut write = call(Some(1), OnLoss::Unknown);
    let mut read = call(Some(1), OnLoss::Retry);
    let mut led_there = call(Some(2), OnLoss::Unknown);
    let mut of_no_group = call(None, OnLoss::Unknown);
    peers.set_leader(1, Some(2));
    peers.set_leader(2, Some(2));
    link.give_up_led_elsewhere();
    assert_eq!(link.calls.borrow().len(), 4);

    peers.set_leader(1, Some(3));
    // Nobody leads for a moment: that tells nothing.
    peers.set_leader(2, None);
    link.give_up_led_elsewhere();
    let class = |ended: Option<Result<answer::Body>>| ended.unwrap().unwrap_err().class();
    assert_eq!(
        class(write.try_recv().unwrap()),
        kernel_base::error::Class::Unknown
    );
    assert_eq!(
        class(read.try_recv().unwrap()),
        kernel_base::error::Class::Retry
    );
    assert!(led_there.try_recv().unwrap().is_none());
    assert!(of_no_group.try_recv().unwrap().is_none());
}

//! The queue to a peer, without a connection.

use super::*;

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

#[test]
fn only_a_connected_node_gets_raft_messages() {
    let (peers, link) = connected_to_node_2();
    peers.send(2, 1, &Message::default());
    assert!(link.outbox.borrow().bytes() > 0);
    peers.know(&[]);
    peers.send(2, 1, &Message::default());
    assert!(peers.nodes().is_empty() && !peers.connected(2));
    assert_eq!(link.outbox.borrow().bytes(), 0);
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

//! Messages that raft-rs would answer wrongly, or with a panic.

use super::*;

fn append(after: u64, indexes: std::ops::RangeInclusive<u64>) -> Message {
    let entry = |index| Entry {
        index,
        term: 1,
        ..Entry::default()
    };
    let mut message = from_peer(MessageType::MsgAppend, 1);
    (message.index, message.log_term) = (after, u64::from(after > 0));
    message.set_entries(indexes.map(entry).collect());
    message
}

fn acknowledged(effects: Vec<Effect>) -> Vec<u64> {
    let is_ack = |m: &Message| m.get_msg_type() == MessageType::MsgAppendResponse && !m.reject;
    let acks = sent(effects).into_iter().filter(is_ack);
    acks.map(|message| message.index).collect()
}

#[test]
fn an_append_whose_entries_do_not_follow_its_index_is_not_acknowledged() {
    let mut driver = driver(1, &[1, 2, 3]);
    assert_eq!(acknowledged(hear(&mut driver, append(0, 1..=4))), [4]);
    assert_eq!(acknowledged(hear(&mut driver, append(4, 2..=4))), [0; 0]);
    assert_eq!(acknowledged(hear(&mut driver, append(4, 5..=6))), [6]);
}

#[test]
fn a_replica_that_lacks_acknowledged_entries_says_that_its_data_is_old() {
    let mut driver = driver(1, &[1, 2, 3]);
    hear(&mut driver, append(0, 1..=4));
    let mut heartbeat = from_peer(MessageType::MsgHeartbeat, 1);
    heartbeat.commit = 4;
    hear(&mut driver, heartbeat.clone());
    heartbeat.commit = 5;
    let error = driver.receive(heartbeat, false).unwrap_err();
    assert!(error.message().contains("older than the cluster knows"));
    assert_eq!(
        error.get_hint(),
        Some(kernel_base::error::REPLACE_NODE_HINT)
    );
}

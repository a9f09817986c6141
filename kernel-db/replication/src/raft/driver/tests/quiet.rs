//! Heartbeats of quiet groups: which may wait, and which responses renew the lease.

use super::*;
use crate::raft::heartbeat::may_wait;

fn response(kind: MessageType, from: u64) -> Message {
    let mut response = from_peer(kind, 1);
    response.from = from;
    response
}

/// The leader of five voters, whose followers hold its log and know of its commit.
fn quiet_leader() -> Driver {
    let mut driver = driver(1, &[1, 2, 3, 4, 5]);
    driver.config.shares_heartbeats = true;
    driver.campaign();
    settle(&mut driver);
    for kind in [
        MessageType::MsgRequestPreVoteResponse,
        MessageType::MsgRequestVoteResponse,
    ] {
        hear(&mut driver, response(kind, 2));
        hear(&mut driver, response(kind, 3));
    }
    for from in 2..=5 {
        let mut acknowledgement = response(MessageType::MsgAppendResponse, from);
        acknowledgement.index = driver.view().last;
        acknowledgement.commit = acknowledgement.index;
        hear(&mut driver, acknowledgement);
    }
    driver
}

fn heartbeats(driver: &mut Driver, now_us: u64) -> Vec<Message> {
    driver.set_time(now_us);
    driver.tick();
    driver.tick();
    let heartbeats = sent(settle(driver));
    assert_eq!(heartbeats.len(), 4);
    heartbeats
}

fn echo(driver: &mut Driver, heartbeat: &Message, from: u64, term: u64) -> Option<u64> {
    let mut echo = response(MessageType::MsgHeartbeatResponse, from);
    echo.term = term;
    echo.context = heartbeat.context.clone();
    assert!(may_wait(&echo));
    hear(driver, echo);
    driver.take_echoed_time()
}

#[test]
fn a_quorum_of_echoes_confirms_the_time_of_its_oldest_heartbeat() {
    let mut driver = quiet_leader();
    let first = heartbeats(&mut driver, 100).remove(0);
    let second = heartbeats(&mut driver, 200).remove(0);
    driver.set_time(900);
    assert_eq!(echo(&mut driver, &second, 2, 1), None);
    assert_eq!(echo(&mut driver, &second, 2, 1), None);
    assert_eq!(echo(&mut driver, &second, 9, 1), None);
    assert_eq!(echo(&mut driver, &first, 3, 1), Some(100));
    assert_eq!(echo(&mut driver, &second, 4, 1), Some(200));
    assert_eq!(echo(&mut driver, &second, 5, 2), None);
}

#[test]
fn a_heartbeat_with_news_or_a_reader_does_not_wait() {
    let mut driver = quiet_leader();
    assert!(heartbeats(&mut driver, 100).iter().all(may_wait));
    driver.propose(1, b"x".to_vec());
    settle(&mut driver);
    assert!(!heartbeats(&mut driver, 200).iter().any(may_wait));

    let mut driver = quiet_leader();
    driver.read_index(u64::from_be_bytes([b'q'; 8]));
    assert!(!sent(settle(&mut driver)).iter().any(may_wait));
    assert!(!heartbeats(&mut driver, 100).iter().any(may_wait));
}

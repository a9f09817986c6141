//! A follower does not vote while its leader's lease may count on it.

use MessageType::{
    MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgHeartbeatResponse, MsgRequestPreVote,
    MsgRequestPreVoteResponse, MsgRequestVote, MsgRequestVoteResponse, MsgTimeoutNow,
};

use super::*;

/// One tick less than the election timeout.
const PROMISE_US: u64 = 9 * TICK_US;

/// Member 1, which has heard from leader 2 of term 1 at time 0.
fn follower(kind: MessageType) -> Driver {
    let mut driver = driver(1, &[1, 2, 3]);
    hear(&mut driver, from_peer(kind, 1));
    driver
}

fn from_rival(kind: MessageType, term: u64) -> Message {
    let mut message = from_peer(kind, term);
    message.from = 3;
    message
}

/// Makes raft-rs forget the leader.
fn enter_term_2(driver: &mut Driver, kind: MessageType) {
    let mut rejection = from_rival(kind, 2);
    rejection.reject = true;
    hear(driver, rejection);
    assert_eq!((driver.view().term, driver.view().leader), (2, None));
}

fn grants(driver: &mut Driver, request: Message) -> bool {
    let responses = sent(hear(driver, request));
    responses.iter().any(|response| !response.reject)
}

#[test]
fn a_higher_term_does_not_end_the_promise() {
    let responses = [
        MsgRequestPreVoteResponse,
        MsgRequestVoteResponse,
        MsgAppendResponse,
        MsgHeartbeatResponse,
    ];
    let requests = [
        (MsgRequestVote, 2),
        (MsgRequestPreVote, 3),
        (MsgRequestVote, 3),
    ];
    for heard in [MsgHeartbeat, MsgAppend] {
        for response in responses {
            for (kind, term) in requests {
                let mut driver = follower(heard);
                enter_term_2(&mut driver, response);
                driver.set_time(PROMISE_US - 1);
                assert!(!grants(&mut driver, from_rival(kind, term)));
                assert_eq!(driver.vote(), 0);
                driver.set_time(PROMISE_US);
                assert!(grants(&mut driver, from_rival(kind, term)));
            }
        }
    }
}

#[test]
fn a_follower_does_not_campaign_during_the_promise() {
    for forgets_leader in [false, true] {
        let mut driver = follower(MsgHeartbeat);
        if forgets_leader {
            enter_term_2(&mut driver, MsgRequestPreVoteResponse);
        }
        driver.set_time(PROMISE_US - 1);
        driver.campaign();
        (0..40).for_each(|_| driver.tick());
        assert_eq!(sent(settle(&mut driver)), []);
        driver.set_time(PROMISE_US);
        driver.tick();
        let requests = sent(settle(&mut driver));
        assert!(requests.len() == 2 && requests.iter().all(asks_for_votes));
    }
}

#[test]
fn ticks_that_arrive_together_do_not_end_the_promise() {
    let mut driver = follower(MsgHeartbeat);
    driver.set_time(8 * TICK_US);
    (0..10).for_each(|_| driver.tick());
    assert!(!grants(&mut driver, from_rival(MsgRequestVote, 2)));
}

#[test]
fn the_promise_does_not_delay_failover() {
    let mut driver = follower(MsgHeartbeat);
    // The earliest election: the first tick comes right after the last heartbeat.
    for tick in 0..10 {
        driver.set_time(tick * TICK_US);
        driver.tick();
    }
    assert!(grants(&mut driver, from_rival(MsgRequestPreVote, 2)));
    assert!(grants(&mut driver, from_rival(MsgRequestVote, 2)));
}

#[test]
fn a_deposed_leader_does_not_renew_the_promise() {
    let mut driver = follower(MsgHeartbeat);
    enter_term_2(&mut driver, MsgRequestPreVoteResponse);
    driver.set_time(PROMISE_US);
    hear(&mut driver, from_peer(MsgHeartbeat, 1));
    assert!(grants(&mut driver, from_rival(MsgRequestVote, 2)));
}

#[test]
fn a_leadership_transfer_ends_the_promise() {
    let mut request = from_rival(MsgRequestVote, 2);
    request.context = raft::CAMPAIGN_TRANSFER.into();
    assert!(grants(&mut follower(MsgHeartbeat), request));

    let requests = sent(hear(
        &mut follower(MsgHeartbeat),
        from_peer(MsgTimeoutNow, 1),
    ));
    assert!(requests.len() == 2 && requests.iter().all(asks_for_votes));
}

#[test]
fn a_transfer_of_an_earlier_term_does_not_end_the_promise() {
    let mut driver = driver(1, &[1, 2, 3]);
    hear(&mut driver, from_peer(MsgHeartbeat, 2));
    let mut request = from_rival(MsgRequestVote, 2);
    request.context = raft::CAMPAIGN_TRANSFER.into();
    assert!(!grants(&mut driver, request));
    hear(&mut driver, from_rival(MsgTimeoutNow, 1));
    driver.campaign();
    assert_eq!(sent(settle(&mut driver)), []);
}

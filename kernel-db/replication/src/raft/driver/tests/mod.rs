//! Rules of the driver that no golden transcript shows.

use super::super::member_id::{dropped, member_at};
use super::*;
use kernel_storage::memory::MemLog;
use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, HardState};

mod bad_messages;
mod bulk;
mod log_reads;
mod pacing;
mod promise;
mod quiet;

const TICK_US: u64 = 50_000;
const IN_FLIGHT_BYTES_MAX: u64 = 8 << 20;

fn driver(node: u64, voters: &[u64]) -> Driver {
    driver_on(Arc::new(MemLog::new()), node, voters)
}

fn config(node: u64, voters: &[u64]) -> DriverConfig {
    DriverConfig {
        node,
        group: 1,
        voters: voters.to_vec(),
        tick_us: TICK_US,
        election_ticks: 10,
        heartbeat_ticks: 2,
        shares_heartbeats: false,
        sends_in_bulk: false,
        in_flight_bytes_max: IN_FLIGHT_BYTES_MAX,
        cache_bytes_max: 16 << 20,
        uncommitted_bytes_max: 64 << 20,
        tells_commits: true,
        sync: true,
        tail_lost: false,
        seed: 1,
        injected: kernel_base::injected_bugs::Injection::default(),
    }
}

fn driver_on(log: Arc<dyn LogStore>, node: u64, voters: &[u64]) -> Driver {
    Driver::new(config(node, voters), log, &StateEnd::default()).unwrap()
}

/// The messages among these effects.
fn sent(effects: Vec<Effect>) -> Vec<Message> {
    let messages = effects.into_iter().filter_map(|effect| match effect {
        Effect::Send(messages) => Some(messages),
        _ => None,
    });
    messages.flatten().collect()
}

/// Writes are done at once.
fn settle(driver: &mut Driver) -> Vec<Effect> {
    let (mut all, mut effects) = (Vec::new(), Vec::new());
    loop {
        driver.drain(&mut effects);
        if effects.is_empty() {
            return all;
        }
        for effect in std::mem::take(&mut effects) {
            if let Effect::Write { token, .. } = effect {
                driver.persisted(token, &mut effects);
            }
            all.push(effect);
        }
    }
}

/// Takes a message, and settles what follows.
fn hear(driver: &mut Driver, message: Message) -> Vec<Effect> {
    driver.receive(message, false).unwrap();
    settle(driver)
}

fn from_peer(kind: MessageType, term: u64) -> Message {
    let mut message = Message::default();
    message.set_msg_type(kind);
    (message.from, message.to, message.term) = (2, 1, term);
    message
}

/// One other member votes for it.
fn lead(driver: &mut Driver) {
    driver.campaign();
    settle(driver);
    hear(driver, from_peer(MessageType::MsgRequestPreVoteResponse, 1));
    hear(driver, from_peer(MessageType::MsgRequestVoteResponse, 1));
    assert!(driver.is_leader());
}

#[test]
fn i1_a_follower_proposes_nothing_and_forwards_nothing() {
    let mut driver = driver(1, &[1, 2, 3]);
    hear(&mut driver, from_peer(MessageType::MsgHeartbeat, 1));
    assert_eq!(driver.view().leader, Some(2));
    assert_eq!(driver.propose(1, b"x".to_vec()), Proposed::Deposed);
    let sent = settle(&mut driver);
    assert!(!sent.iter().any(|effect| matches!(effect, Effect::Send(_))));
}

#[test]
fn only_heartbeat_responses_pass_a_write_that_takes_a_tick() {
    let kinds = |effects| Vec::from_iter(sent(effects).iter().map(Message::get_msg_type));
    let mut driver = driver(1, &[1, 2, 3]);
    hear(&mut driver, from_peer(MessageType::MsgHeartbeat, 1));
    let mut append = from_peer(MessageType::MsgAppend, 1);
    append.mut_entries().push(Entry {
        index: 1,
        term: 1,
        ..Entry::default()
    });
    let mut effects = Vec::new();
    for message in [append, from_peer(MessageType::MsgHeartbeat, 1)] {
        driver.receive(message, false).unwrap();
        driver.drain(&mut effects);
    }
    let write = token(&effects);
    driver.tick();
    driver.drain(&mut effects);
    assert_eq!(kinds(effects), []);
    driver.tick();
    let passed = kinds(settle(&mut driver));
    assert_eq!(passed, [MessageType::MsgHeartbeatResponse]);
    let mut effects = Vec::new();
    driver.persisted(write, &mut effects);
    assert_eq!(kinds(effects), [MessageType::MsgAppendResponse]);
}

#[test]
fn a_heartbeat_response_waits_until_its_term_is_written() {
    let mut driver = driver(1, &[1, 2, 3]);
    let mut effects = Vec::new();
    for _ in 0..4 {
        let heartbeat = from_peer(MessageType::MsgHeartbeat, 1);
        driver.receive(heartbeat, false).unwrap();
        driver.drain(&mut effects);
        driver.tick();
        driver.drain(&mut effects);
    }
    let write = token(&effects);
    assert_eq!(sent(effects).len(), 0);
    let mut effects = Vec::new();
    driver.persisted(write, &mut effects);
    assert_eq!(sent(effects).len(), 4);
}

#[test]
fn i1_an_executor_of_an_earlier_term_proposes_nothing() {
    let mut driver = driver(1, &[1]);
    driver.campaign();
    settle(&mut driver);
    let (term, last) = (driver.view().term, driver.view().last);
    assert_eq!(driver.propose(term, b"x".to_vec()), Proposed::At(last + 1));
    assert_eq!(driver.propose(term - 1, b"y".to_vec()), Proposed::Deposed);
    assert_eq!(driver.view().last, last + 1);
}

/// raft-rs may answer `Ok` to what it does not take, and an error to what it does.
#[test]
fn i1_what_is_not_in_the_log_is_not_said_to_be() {
    let mut driver = driver(1, &[1, 2, 3]);
    lead(&mut driver);
    let (term, last) = (driver.view().term, driver.view().last);
    assert!(driver.can_propose());
    driver.transfer(2);
    assert!(!driver.can_propose());
    assert_eq!(driver.propose(term, b"x".to_vec()), Proposed::Refused);
    assert_eq!(driver.view().last, last);
}

#[test]
fn i1_an_entry_is_ours_only_if_the_log_grew_by_it_alone() {
    let dropped = Err(raft::Error::ProposalDropped);
    assert_eq!(appended(&Ok(()), 7, 8), Proposed::At(8));
    assert_eq!(appended(&dropped, 7, 7), Proposed::Refused);
    for (result, after) in [(&Ok(()), 7), (&Ok(()), 9), (&dropped, 8)] {
        assert_eq!(appended(result, 7, after), Proposed::Deposed, "{after}");
    }
}

/// Refused behind the executor's back, a batch would end all that is in flight.
#[test]
fn no_more_is_proposed_than_may_wait_and_what_is_proposed_is_taken() {
    let mut driver = driver(1, &[1, 2, 3]);
    lead(&mut driver);
    let (term, last) = (driver.view().term, driver.view().last);
    let mut count = 0;
    while driver.can_propose() {
        count += 1;
        let data = vec![0; 15 << 20];
        assert_eq!(driver.propose(term, data), Proposed::At(last + count));
    }
    assert_eq!(count, 5);
}

#[test]
fn i1_proposals_of_others_are_dropped() {
    let mut driver = driver(1, &[1, 2, 3]);
    lead(&mut driver);
    let last = driver.view().last;
    let mut message = from_peer(MessageType::MsgPropose, 0);
    message.set_entries(vec![Entry::default()].into());
    hear(&mut driver, message);
    assert_eq!(driver.view().last, last);
}

/// A replica of node 1 on a log that outlived the one before it.
fn successor(log: &Arc<MemLog>) -> Driver {
    driver_on(log.clone(), 1, &[])
}

/// The replica that member 1 was is dropped.
fn after_a_drop() -> Arc<MemLog> {
    let log = Arc::new(MemLog::new());
    let end = LogWrite {
        group: 1,
        reset: true,
        hard_state: Some(HardState::default()),
        member: Some(dropped(1)),
        ..LogWrite::default()
    };
    log.append(vec![end], true).unwrap();
    log
}

fn checkpoint(to: u64, term: u64, voters: Vec<u64>) -> Message {
    let mut message = from_peer(MessageType::MsgSnapshot, term);
    message.to = to;
    let mut snapshot = Snapshot::default();
    let metadata = snapshot.mut_metadata();
    (metadata.index, metadata.term) = (50, term);
    metadata.set_conf_state(ConfState::from((voters, Vec::new())));
    message.set_snapshot(snapshot);
    message
}

#[test]
fn nothing_that_was_sent_to_a_dropped_replica_reaches_its_successor() {
    let mut driver = successor(&after_a_drop());
    let mut heartbeat = from_peer(MessageType::MsgHeartbeat, 3);
    heartbeat.commit = 362;
    let late = [
        heartbeat,
        from_peer(MessageType::MsgAppend, 3),
        from_peer(MessageType::MsgRequestVote, 4),
        // Of the members that were.
        checkpoint(1, 3, vec![1, 2, 3]),
    ];
    for message in late {
        assert!(!driver.is_for(&message));
        assert!(hear(&mut driver, message).is_empty());
        assert_eq!((driver.view().leader, driver.view().term), (None, 0));
    }
}

#[test]
fn a_successor_is_another_member_once_a_leader_says_so_and_keeps_it() {
    let log = after_a_drop();
    let mut driver = successor(&log);
    let mut heartbeat = from_peer(MessageType::MsgHeartbeat, 3);
    heartbeat.to = member_at(9, 1);
    for effect in hear(&mut driver, heartbeat.clone()) {
        if let Effect::Write { write, sync, .. } = effect {
            assert!(sync && write.member == Some(member_at(9, 1)));
            log.append(vec![write], sync).unwrap();
        }
    }
    assert_eq!(driver.view().leader, Some(2));
    // A start later too, and an earlier one is never heard again.
    let mut driver = successor(&log);
    assert_eq!(driver.member(), member_at(9, 1));
    assert!(driver.is_for(&heartbeat));
    heartbeat.to = member_at(8, 1);
    assert!(!driver.is_for(&heartbeat));
    let first = checkpoint(member_at(9, 1), 3, vec![2, 3, member_at(9, 1)]);
    let effects = hear(&mut driver, first);
    assert!(effects.iter().any(|e| matches!(e, Effect::Install(_))));
}

/// Found by the simulator: raft-rs panics, as it looks for entries that the checkpoint has replaced.
#[test]
fn nobody_campaigns_before_the_log_goes_on_behind_a_checkpoint() {
    let mut driver = driver(1, &[1, 2, 3]);
    let installs = hear(&mut driver, checkpoint(1, 3, vec![1, 2, 3]));
    assert!(installs.iter().any(|e| matches!(e, Effect::Install(_))));
    let mut effects = Vec::new();
    let wait = |driver: &mut Driver| {
        let go = from_peer(MessageType::MsgTimeoutNow, 3);
        driver.receive(go, false).unwrap();
        (0..40).for_each(|_| driver.tick());
        driver.campaign();
        driver.view().term
    };
    assert_eq!(wait(&mut driver), 3);
    driver.applied(50, &mut effects);
    assert_eq!(wait(&mut driver), 3);
    driver.persisted(token(&effects), &mut effects);
    wait(&mut driver);
    settle(&mut driver);
    assert!(driver.view().term > 3);
}

/// Of the first write.
fn token(effects: &[Effect]) -> u64 {
    let token = effects.iter().find_map(|effect| match effect {
        Effect::Write { token, .. } => Some(*token),
        _ => None,
    });
    token.unwrap()
}

/// It takes over from a leader that has left, whose last entries are on their way to the disk: raft-rs would panic.
#[test]
fn the_only_voter_campaigns_when_its_log_is_written() {
    let mut driver = driver(1, &[1]);
    let mut append = from_peer(MessageType::MsgAppend, 3);
    let mut entry = Entry::default();
    (entry.term, entry.index) = (3, 1);
    append.set_entries(vec![entry].into());
    driver.receive(append, false).unwrap();
    let mut effects = Vec::new();
    driver.drain(&mut effects);
    let go = from_peer(MessageType::MsgTimeoutNow, 3);
    driver.receive(go, false).unwrap();
    (0..40).for_each(|_| driver.tick());
    driver.campaign();
    assert!(!driver.is_leader());
    driver.persisted(token(&effects), &mut effects);
    driver.campaign();
    assert!(driver.is_leader());
}

/// It is removed and added again while its replica is there still, which knows of neither.
#[test]
fn a_replica_that_is_a_member_anew_does_not_campaign_as_what_it_was() {
    let mut driver = driver(1, &[1, 2, 3]);
    let mut heartbeat = from_peer(MessageType::MsgHeartbeat, 3);
    heartbeat.to = member_at(9, 1);
    hear(&mut driver, heartbeat);
    assert_eq!(driver.view().leader, Some(2));
    let mut go = from_peer(MessageType::MsgTimeoutNow, 3);
    go.to = member_at(9, 1);
    driver.receive(go, false).unwrap();
    driver.campaign();
    for _ in 0..40 {
        driver.tick();
        let asks = |effect: &Effect| matches!(effect, Effect::Send(_));
        assert!(!settle(&mut driver).iter().any(asks));
    }
    assert_eq!(driver.view().term, 3);
}

#[test]
fn an_acknowledgement_of_a_dropped_replica_does_not_count_for_its_successor() {
    let (old, new) = (member_at(0, 2), member_at(7, 2));
    let mut driver = driver(1, &[1, new, 3]);
    driver.campaign();
    settle(&mut driver);
    let say = |kind, from, index| {
        let mut message = from_peer(kind, 1);
        (message.from, message.index) = (from, index);
        message
    };
    let pre = MessageType::MsgRequestPreVoteResponse;
    hear(&mut driver, say(pre, 3, 0));
    let vote = MessageType::MsgRequestVoteResponse;
    hear(&mut driver, say(vote, old, 0));
    assert!(!driver.is_leader(), "its vote does not count");
    hear(&mut driver, say(vote, new, 0));
    assert!(driver.is_leader());
    let acknowledged = MessageType::MsgAppendResponse;
    hear(&mut driver, say(acknowledged, old, 1));
    assert_eq!((driver.view().commit, driver.members()[0].matched), (0, 0));
    hear(&mut driver, say(acknowledged, new, 1));
    assert_eq!((driver.view().commit, driver.members()[0].matched), (1, 1));
}

#[test]
fn a_member_that_lost_acknowledged_entries_enters_a_later_term_and_does_not_vote() {
    let log = Arc::new(MemLog::new());
    let config = |tail_lost| DriverConfig {
        sync: false,
        tail_lost,
        ..config(1, &[1, 2, 3])
    };
    let mut before = Driver::new(config(false), log.clone(), &StateEnd::default()).unwrap();
    for effect in hear(&mut before, from_peer(MessageType::MsgHeartbeat, 3)) {
        if let Effect::Write { write, sync, .. } = effect {
            log.append(vec![write], sync).unwrap();
        }
    }
    let mut after = Driver::new(config(true), log, &StateEnd::default()).unwrap();
    assert_eq!(after.view().term, 4);
    let vote = from_peer(MessageType::MsgRequestVote, 5);
    assert!(hear(&mut after, vote).is_empty());
    // To know a leader is not enough.
    hear(&mut after, from_peer(MessageType::MsgHeartbeat, 5));
    assert!(after.view().leader.is_some() && !after.may_vote());
    // A later leader's empty entry, committed: everything acknowledged before it is here again.
    let mut append = from_peer(MessageType::MsgAppend, 5);
    let mut entry = Entry::default();
    (entry.term, entry.index) = (5, 1);
    append.set_entries(vec![entry].into());
    append.commit = 1;
    hear(&mut after, append);
    assert!(after.may_vote());
}

/// The only voter hands its group over to node 2, with more to commit behind the change.
#[test]
fn a_leader_that_has_left_leads_no_more() {
    let mut driver = driver(1, &[1]);
    driver.campaign();
    settle(&mut driver);
    let term = driver.view().term;
    let change = |changes: &[(ConfChangeType, u64)]| {
        let mut entry = ConfChangeV2::default();
        if changes.len() > 1 {
            entry.set_transition(ConfChangeTransition::Implicit);
        }
        for (kind, member) in changes {
            let mut single = ConfChangeSingle::default();
            single.set_change_type(*kind);
            single.node_id = *member;
            entry.mut_changes().push(single);
        }
        entry
    };
    let new = member_at(driver.view().last + 1, 2);
    let learner = change(&[(ConfChangeType::AddLearnerNode, new)]);
    assert_eq!(driver.propose_members(term, learner), Proposed::At(2));
    settle(&mut driver);
    driver.applied(2, &mut Vec::new());
    let swap = change(&[
        (ConfChangeType::AddNode, new),
        (ConfChangeType::RemoveNode, 1),
    ]);
    assert_eq!(driver.propose_members(term, swap), Proposed::At(3));
    settle(&mut driver);
    driver.applied(3, &mut Vec::new());
    settle(&mut driver);
    for index in 5..8 {
        assert_eq!(driver.propose(term, b"x".to_vec()), Proposed::At(index));
    }
    settle(&mut driver);
    let mut last_words = Vec::new();
    for index in [4, 5, 6, 7] {
        let mut held = from_peer(MessageType::MsgAppendResponse, term);
        (held.from, held.index) = (new, index);
        for effect in hear(&mut driver, held) {
            if let Effect::Send(messages) = effect {
                last_words.extend(messages.into_iter().map(|m| (m.get_msg_type(), m.to)));
            }
        }
    }
    assert!(driver.has_left() && !driver.is_leader());
    assert_eq!(last_words.pop(), Some((MessageType::MsgTimeoutNow, new)));
    assert_eq!(driver.propose(term, b"x".to_vec()), Proposed::Deposed);
}

/// Entries of these terms, behind one of which index and term are told.
fn append(term: u64, (after, of): (u64, u64), terms: &[u64]) -> Message {
    let mut message = from_peer(MessageType::MsgAppend, term);
    (message.index, message.log_term) = (after, of);
    let entry = |(index, term): (u64, &u64)| {
        let mut entry = Entry::default();
        (entry.index, entry.term) = (index, *term);
        entry
    };
    let entries: Vec<Entry> = (after + 1..).zip(terms).map(entry).collect();
    message.set_entries(entries.into());
    message
}

/// A majority had lost it, and a person has accepted that. The leader would count its own entries as held here.
#[test]
fn a_leader_that_lacks_what_is_committed_here_hears_no_yes() {
    let mut driver = driver(1, &[1, 2, 3]);
    // Up to where this member says yes. An error stops its node.
    let mut answer = |message| -> Result<Option<u64>> {
        driver.receive(message, false)?;
        let mut yes = None;
        for effect in settle(&mut driver) {
            if let Effect::Send(messages) = effect {
                yes = messages.first().filter(|m| !m.reject).map(|m| m.index);
            }
        }
        Ok(yes)
    };
    let mut first = append(2, (0, 0), &[2; 9]);
    first.commit = 9;
    assert_eq!(answer(first).unwrap(), Some(9));
    let mut old = checkpoint(1, 3, vec![1, 2, 3]);
    old.mut_snapshot().mut_metadata().index = 9;
    let others = [
        append(3, (5, 2), &[3]),
        append(3, (5, 2), &[3; 9]),
        append(3, (6, 3), &[]),
        append(3, (9, 3), &[3]),
        old,
    ];
    for message in others {
        assert!(answer(message).is_err());
    }
    // What it has shown to hold it may count, in a term that is known here.
    let shown = append(3, (4, 2), &[2]);
    assert_eq!(answer(shown.clone()).unwrap(), None);
    answer(from_peer(MessageType::MsgHeartbeat, 3)).unwrap();
    assert_eq!(answer(shown).unwrap(), Some(5));
    let all = append(3, (4, 2), &[2; 5]);
    assert_eq!(answer(all).unwrap(), Some(9));
}

/// It may start anew with a state that knows an earlier change of members only: what is committed tells it to wait.
#[test]
fn entries_bring_along_what_was_known_to_be_committed_before_them() {
    let mut driver = driver(1, &[1, 2, 3]);
    let append = |after: u64, count: u64, commit: u64| {
        let mut message = from_peer(MessageType::MsgAppend, 1);
        (message.index, message.log_term) = (after, after.min(1));
        message.commit = commit;
        let entry = |index| {
            let mut entry = Entry::default();
            (entry.term, entry.index) = (1, index);
            entry
        };
        let entries: Vec<Entry> = (after + 1..=after + count).map(entry).collect();
        message.set_entries(entries.into());
        message
    };
    let mut written = Vec::new();
    for message in [append(0, 2, 0), append(2, 0, 2), append(2, 1, 2)] {
        for effect in hear(&mut driver, message) {
            if let Effect::Write { write, .. } = effect {
                let commit = write.hard_state.map(|hard_state| hard_state.commit);
                written.push((write.entries.len(), commit));
            }
        }
    }
    assert_eq!(written, [(2, Some(0)), (1, Some(2))]);
}

/// With durability memory the state may be flushed before the log is synced.
#[test]
fn a_log_that_lost_its_end_goes_on_behind_its_state() {
    for (held, origin) in [(0, (0, 0)), (4, (0, 0)), (9, (0, 0)), (0, (8, 2))] {
        let log: Arc<dyn LogStore> = Arc::new(MemLog::new());
        let entry = |index| {
            let mut entry = Entry::default();
            (entry.term, entry.index) = (1, index);
            entry
        };
        let hard_state = HardState {
            term: 2,
            commit: held,
            ..HardState::default()
        };
        let write = LogWrite {
            group: 1,
            entries: (1..=held).map(entry).collect(),
            hard_state: Some(hard_state),
            ..LogWrite::default()
        };
        log.append(vec![write], true).unwrap();
        let end = StateEnd {
            applied: (9, 2),
            origin,
            ..StateEnd::default()
        };
        let open = |tail_lost| LogView::open(1, 1, &[1, 2, 3], Arc::clone(&log), &end, tail_lost);
        assert!(open(false).is_err());
        // From then on it is whole, also for a person who has accepted the loss.
        for tail_lost in [true, false] {
            let view = open(tail_lost).unwrap();
            assert_eq!((view.boundary(), view.bytes()), (9, 0));
            assert_eq!(view.hard_state().commit, 9);
        }
    }
}

#[test]
fn a_number_that_only_an_installed_checkpoint_tells_is_kept_in_the_log() {
    let member = member_at(7, 3);
    let end = StateEnd {
        applied: (9, 2),
        origin: (9, 2),
        members: encode_members(&ConfState::from((vec![1, member], Vec::new()))),
    };
    let log: Arc<dyn LogStore> = Arc::new(MemLog::new());
    let view = LogView::open(3, 1, &[], Arc::clone(&log), &end, false).unwrap();
    assert_eq!(view.member(), member);
    assert_eq!(log.member(1).unwrap(), Some(member));
}

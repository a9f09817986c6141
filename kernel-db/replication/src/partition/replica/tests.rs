//! Rules of a replica that no golden transcript shows.

use bytes::Bytes;
use raft::eraftpb::MessageType;

use super::*;
use crate::partition::{Store, Transaction, TxnEnv, apply};
use crate::txn::messages::{Lock, Part, Prepare, Resolve, Settle, TxnId, Work, Write};
use kernel_storage::memory::{MemLog, MemState};

const NOW: Now = Now {
    mono_us: 10_000_000,
    wall_us: 1_000_000_000,
};

/// Member 1 of a group with these voters.
fn replica(voters: Vec<u64>) -> Replica<MemState> {
    let config = ReplicaConfig::new(1, 1, voters);
    let (store, log) = (Arc::new(MemState::new()), Arc::new(MemLog::new()));
    Replica::new(config, store, log).unwrap()
}

/// Gives an input, and does what is asked for until nothing is left. Returns all other outputs.
fn settle(replica: &mut Replica<MemState>, input: Input) -> Vec<Output> {
    drive(replica, input, true)
}

/// As [`settle`]. Unless it `applies`, the jobs of apply are among the outputs.
fn drive(replica: &mut Replica<MemState>, input: Input, applies: bool) -> Vec<Output> {
    let (mut inputs, mut others) = (VecDeque::from([input]), Vec::new());
    while let Some(input) = inputs.pop_front() {
        let mut out = Vec::new();
        replica.step(NOW, input, &mut out).unwrap();
        for output in out {
            match output {
                Output::Write { token, .. } => inputs.push_back(Input::Persisted { token }),
                Output::Apply(job) if applies => {
                    let report = apply::run(&*replica.store, job).unwrap();
                    inputs.push_back(Input::Applied(report));
                }
                other => others.push(other),
            }
        }
    }
    others
}

fn from_peer(kind: MessageType, term: u64) -> Message {
    let mut message = Message::default();
    message.set_msg_type(kind);
    (message.from, message.to, message.term) = (2, 1, term);
    message
}

/// Member 2 votes for this one.
fn lead(replica: &mut Replica<MemState>) {
    settle(replica, Input::Campaign);
    for kind in [
        MessageType::MsgRequestPreVoteResponse,
        MessageType::MsgRequestVoteResponse,
    ] {
        settle(replica, Input::Message(from_peer(kind, 1)));
    }
}

/// A request that writes, of somebody who has seen this time.
fn request(seen: u64) -> Input {
    let resolve = Resolve {
        txn: TxnId::default(),
        deadline_ts: 2_000_000_000,
    };
    asked(Task::Txn(Arc::new(Work::Resolve(resolve))), seen)
}

fn asked(task: Task, seen: u64) -> Input {
    Input::Request(Request {
        id: 7,
        awaits_from: 0,
        task,
        session: None,
        seen,
        cancel: None,
        waited: Waited::default(),
        place: None,
    })
}

/// Adds one to a row; then it may have a fault.
struct Add {
    panics: bool,
}

impl Transaction for Add {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        let key = Bytes::from_static(b"\0\0\0\x63\0\0n");
        let next = store.get(&key, None)?.map_or(1, |value| value[0] + 1);
        store.put(&key, vec![next].into(), None)?;
        assert!(!self.panics, "this is part of the test");
        Ok(vec![next].into())
    }
}

/// Records the event of one read.
struct CapturedRead;

impl Transaction for CapturedRead {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        assert!(store.journal_reads(kernel_base::journal::Entry {
            ts: 1,
            events: 1,
            shapes: &[],
            body: b"read",
        }));
        Ok(Bytes::new())
    }
}

#[test]
fn a_transfer_of_leadership_loses_no_event_of_a_read() {
    let mut replica = replica(vec![1]);
    settle(&mut replica, Input::Campaign);
    let read = || asked(Task::Run(Arc::new(CapturedRead)), 0);
    let mut events_after = |input| {
        settle(&mut replica, input);
        settle(&mut replica, Input::Flush);
        let mut reader = kernel_base::journal::Reader {
            store: &mut crate::partition::AppliedRows(&*replica.store),
            partition: 0,
        };
        let control = reader.control().unwrap();
        reader.head(&control).unwrap().position
    };
    assert_eq!(events_after(read()), 0);
    assert_eq!(events_after(Input::TransferLeader(2)), 1);
    assert_eq!(events_after(read()), 2, "the transfer has begun");
    assert_eq!(events_after(read()), 2, "the transfer has failed");
}

#[test]
fn a_transaction_that_panics_has_failed_and_others_go_on() {
    let mut replica = replica(vec![1]);
    settle(&mut replica, Input::Campaign);
    let mut add = |panics| {
        let task = Task::Run(Arc::new(Add { panics }));
        let mut told = settle(&mut replica, asked(task, 0));
        told.extend(settle(&mut replica, Input::Flush));
        let reply = told.into_iter().find_map(|output| match output {
            Output::Reply { result, .. } => Some(result),
            _ => None,
        });
        reply.unwrap()
    };
    assert_eq!(add(false).unwrap()[..], [1]);
    assert_eq!(add(true).unwrap_err().sqlstate(), "XX000");
    assert_eq!(add(false).unwrap()[..], [2]);
}

/// Writes 1,000 new rows of a few bytes.
struct SmallRows(u8);

impl Transaction for SmallRows {
    fn run(&self, store: &mut dyn Store, _env: &mut TxnEnv) -> Result<Bytes> {
        for number in 0..1000_u16 {
            let key = [&b"\0\0\0\x63\0\0"[..], &[self.0], &number.to_be_bytes()].concat();
            store.put(&key, Bytes::from_static(b"v"), None)?;
        }
        Ok(Bytes::new())
    }
}

#[test]
fn the_apply_backlog_counts_the_memory_of_small_rows() {
    let mut replica = replica(vec![1]);
    settle(&mut replica, Input::Campaign);
    // An entry has about 20 kB, and its rows take 160 kB more.
    replica.config.apply_backlog_bytes_max = 300_000;
    let mut unapplied = Vec::new();
    for number in 0..5 {
        let request = asked(Task::Run(Arc::new(SmallRows(number))), 0);
        drive(&mut replica, request, false);
        for output in drive(&mut replica, Input::Flush, false) {
            if let Output::Apply(job) = output {
                unapplied.push(job);
            }
        }
    }
    assert_eq!(unapplied.len(), 2);
    let mut job = unapplied.remove(0);
    job.merge(unapplied.remove(0));
    let report = apply::run(&*replica.store, job).unwrap();
    settle(&mut replica, Input::Applied(report));
    assert_eq!(replica.store.meta().applied_index, 4);
}

/// Its node has seen that elsewhere, before the wall clock was set back by a minute.
#[test]
fn an_idle_partition_follows_its_node_however_far_ahead() {
    let mut replica = replica(vec![1]);
    settle(&mut replica, Input::Campaign);
    let seen = NOW.wall_us as u64 + 60_000_000;
    settle(&mut replica, request(seen));
    let told = settle(&mut replica, Input::Flush);
    let is_later =
        |output: &Output| matches!(output, Output::Reply { result: Ok(_), ts, .. } if *ts > seen);
    assert!(told.iter().any(is_later));
    let ts = seen + 60_000_000;
    let told = settle(
        &mut replica,
        Input::SnapshotAt {
            id: 8,
            ts,
            large: LargeCommits::Await,
        },
    );
    let is_promised =
        |output: &Output| matches!(output, Output::SnapshotReady { result: Ok(_), .. });
    assert!(told.iter().any(is_promised));
}

/// An executor that opens behind it would trust its lease while another leader is elected.
#[test]
fn a_leader_hands_over_only_when_it_is_open() {
    let mut replica = replica(vec![1, 2]);
    lead(&mut replica);
    settle(&mut replica, Input::TransferLeader(2));
    assert!(replica.executor.is_none() && replica.driver.can_propose());
    let mut held = from_peer(MessageType::MsgAppendResponse, 1);
    held.index = 1;
    settle(&mut replica, Input::Message(held));
    settle(&mut replica, Input::TransferLeader(2));
    assert!(replica.executor.is_some() && !replica.driver.can_propose());
}

/// The member that gets the first one is not there yet.
#[test]
fn the_log_behind_a_checkpoint_outlasts_the_next_one() {
    let mut replica = replica(vec![1]);
    for term in [1, 3, 5, 7, 9] {
        // It leads again, and that is an entry.
        let heartbeat = from_peer(MessageType::MsgHeartbeat, term);
        settle(&mut replica, Input::Message(heartbeat));
        settle(&mut replica, Input::Campaign);
        let mut out = Vec::new();
        replica.want_checkpoint(&mut out);
        let Some(Output::Checkpoint { members }) = out.pop() else {
            panic!("none is made");
        };
        let made = replica.store.checkpoint(&members);
        replica.checkpointed(made).unwrap();
    }
    // More than half of it, and less than three quarters.
    replica.config.log_bytes_max = replica.driver.log_bytes() * 3 / 2;
    assert_eq!(replica.outgrown(), 1);
}

/// It computed on what the log no longer ends with.
#[test]
fn i1_an_executor_whose_entry_is_not_taken_is_closed() {
    let mut replica = replica(vec![1]);
    settle(&mut replica, Input::Campaign);
    settle(&mut replica, request(0));
    let term = replica.executor.as_ref().map(Executor::term);
    // Behind the executor's back this node is deposed, and leads again.
    let message = from_peer(MessageType::MsgHeartbeat, replica.driver.view().term + 1);
    replica.driver.receive(message, false).unwrap();
    replica.driver.campaign();
    let mut effects = Vec::new();
    replica.driver.drain(&mut effects);
    while let Some(effect) = effects.pop() {
        if let Effect::Write { token, .. } = effect {
            replica.driver.persisted(token, &mut effects);
        }
    }
    assert!(replica.driver.can_propose() && term < Some(replica.driver.view().term));
    replica.flush = true;
    let mut out = Vec::new();
    assert!(replica.propose(&mut out));
    assert!(replica.executor.is_none());
    assert!(matches!(
        &out[..],
        [Output::Reply {
            id: 7,
            result: Err(_),
            ..
        }]
    ));
}

const RESOLVED_KEY: Bytes = Bytes::from_static(b"\0\0\0\x63\0\0n");

fn work(work: Work) -> Input {
    asked(Task::Txn(Arc::new(work)), 0)
}

fn replies(outputs: &[Output]) -> usize {
    let is_reply = |output: &&Output| matches!(output, Output::Reply { result: Ok(_), .. });
    outputs.iter().filter(is_reply).count()
}

/// An only voter whose open batch resolves a write of `RESOLVED_KEY`.
fn resolving() -> Replica<MemState> {
    let mut replica = replica(vec![1]);
    settle(&mut replica, Input::Campaign);
    let part = Part {
        writes: vec![Write {
            key: RESOLVED_KEY,
            value: Some(vec![1].into()),
        }],
        deadline_ts: 1_001_000_000,
        ..Part::default()
    };
    let (txn, commit_ts) = (part.txn, Some(1_000_000_100));
    let prepare = Prepare {
        part,
        coordinator: 2,
        local_to: 1,
    };
    settle(&mut replica, work(Work::Prepare(prepare)));
    assert!(!replica.batch_may_wait());
    settle(&mut replica, Input::Flush);
    let resolved = settle(&mut replica, work(Work::Settle(Settle { txn, commit_ts })));
    assert_eq!(replies(&resolved), 0, "it is confirmed when it is durable");
    assert!(replica.batch_may_wait() && replica.log_may_wait());
    replica
}

#[test]
fn a_lock_does_not_wait_for_a_postponed_resolution() {
    let mut replica = resolving();
    let lock = Lock {
        txn: TxnId {
            number: 1,
            ..TxnId::default()
        },
        keys: vec![RESOLVED_KEY],
        ..Lock::default()
    };
    assert_eq!(replies(&settle(&mut replica, work(Work::Lock(lock)))), 1);
    assert!(replica.batch_may_wait());
}

#[test]
fn a_snapshot_or_a_transaction_ends_the_delay_of_a_resolution() {
    let ts = 1_000_000_100;
    let large = LargeCommits::Await;
    for input in [
        Input::SnapshotTs {
            id: 1,
            large,
            branch: None,
        },
        Input::SnapshotAt { id: 1, ts, large },
    ] {
        let outputs = settle(&mut resolving(), input);
        assert_eq!((replies(&outputs), outputs.len()), (1, 2));
    }
    let mut replica = resolving();
    let add = Task::Run(Arc::new(Add { panics: false }));
    settle(&mut replica, asked(add, 0));
    assert!(!replica.batch_may_wait() && !replica.log_may_wait());
}

#[test]
fn skipped_ticks_count_and_end_before_an_election_is_due() {
    let mut replica = replica(vec![1, 2, 3]);
    let tick_us = replica.config.tick_ms * 1000;
    assert!(!replica.may_skip_tick());
    let heartbeat = from_peer(MessageType::MsgHeartbeat, 1);
    settle(&mut replica, Input::Message(heartbeat));
    let mut ticks = 0;
    while replica.may_skip_tick() {
        ticks += 2;
        // The timer fires late by varying amounts.
        let mono_us = NOW.mono_us + ticks * tick_us + 900 / ticks;
        let mut out = Vec::new();
        for input in [Input::SkippedTick, Input::Tick] {
            (replica.step(Now { mono_us, ..NOW }, input, &mut out)).unwrap();
        }
        assert!(out.is_empty());
    }
    assert_eq!((ticks, replica.config.election_ticks), (6, 10));
}

/// Member 1 of three, started in term 3 with this record of a clean stop.
fn restarted(last_leader: Option<LastLeader>) -> Replica<MemState> {
    let log = Arc::new(MemLog::new());
    let write = kernel_storage::LogWrite {
        group: 1,
        hard_state: Some(raft::eraftpb::HardState {
            term: 3,
            ..Default::default()
        }),
        ..Default::default()
    };
    log.append(vec![write], true).unwrap();
    let config = ReplicaConfig {
        last_leader,
        ..ReplicaConfig::new(1, 1, vec![1, 2, 3])
    };
    Replica::new(config, Arc::new(MemState::new()), log).unwrap()
}

fn sends(replica: &mut Replica<MemState>, input: Input) -> bool {
    let outputs = settle(replica, input);
    outputs
        .iter()
        .any(|output| matches!(output, Output::Send(_)))
}

#[test]
fn after_a_clean_stop_only_the_last_leader_campaigns_and_gets_votes_at_once() {
    let led = |term, node| Some(LastLeader { term, node });
    for last in [None, led(3, 1), led(3, 2), led(3, 3), led(2, 1), led(2, 2)] {
        assert_eq!(
            sends(&mut restarted(last), Input::Campaign),
            last == led(3, 1)
        );
        for kind in [MessageType::MsgRequestPreVote, MessageType::MsgRequestVote] {
            let request = Input::Message(from_peer(kind, 4));
            assert_eq!(sends(&mut restarted(last), request), last == led(3, 2));
        }
    }
}

#[test]
fn after_a_clean_stop_the_leader_of_a_later_term_ends_the_silence() {
    for term in [3, 4] {
        let mut replica = restarted(Some(LastLeader { term: 3, node: 2 }));
        settle(
            &mut replica,
            Input::Message(from_peer(MessageType::MsgHeartbeat, term)),
        );
        assert_eq!(replica.is_silent(), term == 3);
    }
}

#[test]
fn a_silent_voter_accepts_a_transfer_unless_it_is_of_an_earlier_term() {
    for last in [None, Some(LastLeader { term: 3, node: 2 })] {
        for term in [2, 3, 4] {
            let mut replica = restarted(last);
            let transfer = from_peer(MessageType::MsgTimeoutNow, term);
            settle(&mut replica, Input::Message(transfer));
            assert_eq!(replica.awaits_votes(), term >= 3);
        }
    }
}

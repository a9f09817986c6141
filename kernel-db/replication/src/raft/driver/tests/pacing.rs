//! A follower that is far behind gets its entries in bounded portions.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use super::*;

const LARGE: usize = 12_000_000;

/// Counts the bytes of the entries that are read.
struct CountingLog {
    log: MemLog,
    read: AtomicU64,
}

impl LogStore for CountingLog {
    fn append(&self, writes: Vec<LogWrite>, sync: bool) -> Result<()> {
        self.log.append(writes, sync)
    }

    fn load(&self, group: u32) -> Result<(u64, u64, HardState)> {
        self.log.load(group)
    }

    fn member(&self, group: u32) -> Result<Option<u64>> {
        self.log.member(group)
    }

    fn entries(&self, group: u32, low: u64, high: u64, max_bytes: u64) -> Result<Vec<Entry>> {
        let entries = self.log.entries(group, low, high, max_bytes)?;
        self.read.fetch_add(bytes_of(&entries), Ordering::Relaxed);
        Ok(entries)
    }

    fn truncate(&self, group: u32, index: u64) -> Result<()> {
        self.log.truncate(group, index)
    }

    fn size_bytes(&self) -> u64 {
        self.log.size_bytes()
    }
}

fn bytes_of(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry.data.len() as u64).sum()
}

/// Leader 1 and follower 3, whose log is empty. Member 2 only votes.
struct Pair {
    log: Arc<CountingLog>,
    leader: Driver,
    follower: Driver,
    follower_log: Arc<MemLog>,
    /// Messages on their way to the follower.
    link: VecDeque<Message>,
    /// The most bytes that may be read in one step, or be on the link.
    limit: u64,
    now_us: u64,
}

impl Pair {
    /// The leader's log holds `count` committed entries of `size` bytes.
    fn new(count: u64, size: usize) -> Self {
        let data = Bytes::from(vec![0; size]);
        let mut entries = append(1, (0, 0), &vec![1; count as usize]).take_entries();
        entries.iter_mut().for_each(|e| e.data = data.clone());
        let log = Arc::new(CountingLog {
            log: MemLog::new(),
            read: AtomicU64::new(0),
        });
        let write = LogWrite {
            group: 1,
            entries: entries.into_vec(),
            ..LogWrite::default()
        };
        log.append(vec![write], true).unwrap();
        let end = StateEnd {
            applied: (count, 1),
            ..StateEnd::default()
        };
        let mut leader = Driver::new(config(1, &[1, 2, 3]), log.clone(), &end).unwrap();
        leader.campaign();
        settle(&mut leader);
        let pre_vote = from_peer(MessageType::MsgRequestPreVoteResponse, 2);
        hear(&mut leader, pre_vote);
        let follower_log = Arc::new(MemLog::new());
        let mut pair = Self {
            log,
            leader,
            follower: driver_on(follower_log.clone(), 3, &[1, 2, 3]),
            follower_log,
            link: VecDeque::new(),
            limit: IN_FLIGHT_BYTES_MAX + MESSAGE_BYTES_MAX.max(size as u64),
            now_us: 0,
        };
        pair.leader_hears(from_peer(MessageType::MsgRequestVoteResponse, 2));
        assert!(pair.leader.is_leader());
        pair
    }

    fn link_bytes(&self) -> u64 {
        self.link.iter().map(|m| bytes_of(&m.entries)).sum()
    }

    /// One input at the leader, which must keep both limits.
    fn step(&mut self, input: impl FnOnce(&mut Driver)) {
        self.log.read.store(0, Ordering::Relaxed);
        input(&mut self.leader);
        let mut effects = settle(&mut self.leader);
        for effect in &mut effects {
            if let Effect::Write { write, .. } = effect {
                self.log.append(vec![std::mem::take(write)], true).unwrap();
            }
        }
        let messages = sent(effects).into_iter();
        self.link.extend(messages.filter(|message| message.to == 3));
        let (read, in_flight) = (self.log.read.load(Ordering::Relaxed), self.link_bytes());
        assert!(read <= self.limit, "{read} bytes read in one step");
        assert!(in_flight <= self.limit, "{in_flight} bytes in flight");
    }

    fn leader_hears(&mut self, message: Message) {
        self.step(|leader| leader.receive(message, false).unwrap());
    }

    /// Delivers the oldest message and its responses. Returns false if there was none.
    fn deliver(&mut self) -> bool {
        let Some(message) = self.link.pop_front() else {
            return false;
        };
        let mut effects = Vec::new();
        self.follower.receive(message, false).unwrap();
        self.follower.drain(&mut effects);
        for effect in std::mem::take(&mut effects) {
            match effect {
                Effect::Write { token, write, sync } => {
                    self.follower_log.append(vec![write], sync).unwrap();
                    self.follower.persisted(token, &mut effects);
                }
                other => effects.push(other),
            }
        }
        sent(effects).into_iter().for_each(|m| self.leader_hears(m));
        true
    }

    fn deliver_until_entries_flow(&mut self) {
        while self.matched() == 0 {
            assert!(self.deliver());
        }
    }

    /// Lets one heartbeat interval pass.
    fn heartbeat(&mut self) {
        self.now_us += 2 * TICK_US;
        self.leader.set_time(self.now_us);
        self.leader_hears(from_peer(MessageType::MsgHeartbeatResponse, 2));
        self.step(|leader| (0..2).for_each(|_| leader.tick()));
    }

    fn heartbeat_response(&mut self) {
        let mut response = from_peer(MessageType::MsgHeartbeatResponse, 2);
        response.from = 3;
        self.leader_hears(response);
    }

    fn matched(&self) -> u64 {
        self.leader.members()[1].matched
    }

    fn assert_catches_up(&mut self) {
        while self.deliver() {}
        assert_eq!(self.matched(), self.leader.view().last);
    }
}

#[test]
fn a_follower_catches_up_in_bounded_steps_without_waiting_for_heartbeats() {
    for (count, size) in [(26, LARGE), (100, 1_000_000), (2_000, 20_000)] {
        let mut pair = Pair::new(count, size);
        pair.assert_catches_up();
        // The follower is left to raft-rs again, which sends a new entry at once.
        assert!(pair.leader.paced.iter().all(|paced| paced.member != 3));
        pair.step(|leader| assert_eq!(leader.propose(2, vec![1]), Proposed::At(count + 2)));
        assert_eq!(pair.link_bytes(), 1);
    }
}

#[test]
fn the_window_is_kept_full() {
    let mut pair = Pair::new(100, 1_000_000);
    pair.deliver_until_entries_flow();
    assert!(pair.link_bytes() >= IN_FLIGHT_BYTES_MAX);
}

#[test]
fn heartbeat_responses_and_proposals_do_not_overfill_the_window() {
    let mut pair = Pair::new(26, LARGE);
    pair.deliver_until_entries_flow();
    for _ in 0..40 {
        pair.heartbeat_response();
        pair.step(|leader| assert_ne!(leader.propose(2, vec![1]), Proposed::Refused));
    }
    assert_eq!(pair.link_bytes(), LARGE as u64);
    pair.assert_catches_up();
}

#[test]
fn a_follower_that_stalls_is_not_sent_every_new_entry() {
    let mut pair = Pair::new(1, 3_000_000);
    pair.assert_catches_up();
    for _ in 0..10 {
        let data = vec![0; 3_000_000];
        pair.step(|leader| assert_ne!(leader.propose(2, data), Proposed::Refused));
    }
    assert_eq!(pair.link_bytes(), 9_000_000);
    pair.assert_catches_up();
}

#[test]
fn lost_entries_are_sent_again_after_a_heartbeat() {
    let mut pair = Pair::new(26, LARGE);
    pair.deliver_until_entries_flow();
    pair.link.clear();
    pair.heartbeat();
    pair.assert_catches_up();
}

#[test]
fn a_lost_probe_is_repeated_once_per_election_timeout() {
    let mut pair = Pair::new(26, LARGE);
    // The follower rejects the first probe, and the second carries entry 1.
    assert!(pair.deliver());
    for expected in [LARGE as u64, LARGE as u64, 0, 0] {
        assert_eq!(pair.link_bytes(), expected);
        pair.link.clear();
        pair.heartbeat_response();
    }
    (0..5).for_each(|_| pair.heartbeat());
    pair.assert_catches_up();
}

#[test]
fn a_paced_follower_gets_a_checkpoint_when_the_log_is_truncated() {
    let mut pair = Pair::new(26, LARGE);
    pair.deliver_until_entries_flow();
    pair.step(|leader| assert_eq!(leader.truncate(20).unwrap(), 20));
    let checkpoint = Checkpoint {
        index: 26,
        term: 1,
        members: encode_members(pair.leader.conf()),
        data: Bytes::new(),
    };
    pair.leader.offer(&checkpoint).unwrap();
    pair.heartbeat_response();
    assert!(pair.leader.members()[1].snapshot);
}

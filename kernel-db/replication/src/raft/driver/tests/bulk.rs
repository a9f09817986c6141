//! Which followers get their entries late, and what ends the wait.

use super::*;
use crate::raft::View;

/// The time of a commit with healthy followers.
const COMMIT_US: u64 = 250;
const OVERDUE_US: u64 = 2_000;
const BULK_US: u64 = 10_000;

/// Members 1 and up, whose writes and links take no time.
struct Group {
    members: Vec<Driver>,
    leader: u64,
    /// The members that receive nothing.
    dead: Vec<u64>,
    /// The writes of each member since the warm-up.
    writes: Vec<usize>,
    now_us: u64,
}

impl Group {
    fn new(voters: u64, leader: u64) -> Self {
        let voters = Vec::from_iter(1..=voters);
        let member = |node: &u64| {
            let mut member = driver(*node, &voters);
            member.config.sends_in_bulk = true;
            member
        };
        let mut group = Self {
            members: voters.iter().map(member).collect(),
            leader,
            dead: Vec::new(),
            writes: vec![0; voters.len()],
            now_us: 0,
        };
        group.input(leader, Driver::campaign);
        group.input(leader, |leader| leader.applied(1, &mut Vec::new()));
        group.pass(100 * BULK_US);
        // The first entry after a pause goes to all.
        group.propose(1);
        assert_eq!(group.lagging(), [0; 0]);
        group.writes.fill(0);
        group
    }

    fn member(&mut self, node: u64) -> &mut Driver {
        &mut self.members[node as usize - 1]
    }

    /// Gives an input to one member, and delivers all messages that follow from it.
    fn input(&mut self, node: u64, input: impl FnOnce(&mut Driver)) {
        input(self.member(node));
        let mut messages = VecDeque::from(self.settle(node));
        while let Some(message) = messages.pop_front() {
            let to = message.to;
            if !self.dead.contains(&to) {
                self.member(to).receive(message, false).unwrap();
                messages.extend(self.settle(to));
            }
        }
    }

    fn settle(&mut self, node: u64) -> Vec<Message> {
        let effects = settle(self.member(node));
        let writes = effects.iter().filter(|e| matches!(e, Effect::Write { .. }));
        self.writes[node as usize - 1] += writes.count();
        sent(effects)
    }

    fn set_time(&mut self, now_us: u64) {
        self.now_us = now_us;
        self.members.iter_mut().for_each(|m| m.set_time(now_us));
    }

    /// Wakes the leader only when it has asked for that.
    fn pass(&mut self, time_us: u64) {
        let end_us = self.now_us + time_us;
        while let Some(due_us) = self.member(self.leader).held_until_us()
            && due_us <= end_us
        {
            assert!(due_us > self.now_us);
            self.set_time(due_us);
            self.input(self.leader, |_| {});
        }
        self.set_time(end_us);
    }

    fn propose(&mut self, bytes: usize) {
        self.input(self.leader, |leader| {
            assert!(matches!(leader.propose(1, vec![0; bytes]), Proposed::At(_)));
        });
    }

    /// Commits one entry. Returns for how long it waited for a timer.
    fn commit(&mut self) -> u64 {
        self.pass(COMMIT_US);
        let began_us = self.now_us;
        self.propose(1);
        while self.view().commit < self.view().last {
            assert!(
                self.now_us < began_us + BULK_US,
                "the entry does not commit"
            );
            self.pass(COMMIT_US);
        }
        self.now_us - began_us
    }

    fn view(&mut self) -> View {
        self.member(self.leader).view()
    }

    /// The members that lack the leader's last entry.
    fn lagging(&mut self) -> Vec<u64> {
        let last = self.view().last;
        let lagging = self.members.iter().filter(|m| m.view().last < last);
        lagging.map(Driver::member).collect()
    }
}

#[test]
fn the_leader_and_the_next_nodes_commit_and_the_others_write_in_bulk() {
    const COMMITS: usize = 2_000;
    let cases: [(u64, u64, &[u64]); 4] =
        [(3, 1, &[3]), (3, 2, &[1]), (5, 1, &[4, 5]), (5, 4, &[2, 3])];
    for (voters, leader, late) in cases {
        let mut group = Group::new(voters, leader);
        for _ in 0..COMMITS {
            assert_eq!(group.commit(), 0);
        }
        for (node, writes) in (1..).zip(&group.writes) {
            if late.contains(&node) {
                assert!(*writes <= COMMITS / 10, "{writes} writes at node {node}");
            } else {
                assert_eq!(*writes, COMMITS);
            }
        }
        group.pass(BULK_US);
        assert_eq!(group.lagging(), [0; 0]);
    }
}

#[test]
fn a_dead_prompt_follower_delays_one_commit_and_is_prompt_again_after_its_return() {
    for (voters, dead, late) in [
        (3, vec![2], vec![3]),
        (5, vec![3], vec![4, 5]),
        (5, vec![2, 3], vec![4, 5]),
    ] {
        let mut group = Group::new(voters, 1);
        group.commit();
        group.dead = dead;
        assert_eq!(group.commit(), OVERDUE_US);
        assert!((0..3_000).all(|_| group.commit() == 0));

        group.dead.clear();
        for _ in 0..8 {
            group.input(1, |leader| (0..2).for_each(|_| leader.tick()));
            assert!((0..400).all(|_| group.commit() == 0));
        }
        group.pass(BULK_US);
        group.commit();
        assert_eq!(group.lagging(), late);
    }
}

#[test]
fn both_followers_become_prompt_if_the_disk_of_the_leader_is_slow() {
    let mut group = Group::new(3, 1);
    let exchange = |group: &mut Group| {
        let mut effects = Vec::new();
        group.member(1).drain(&mut effects);
        for append in sent(effects) {
            for response in sent(hear(group.member(append.to), append)) {
                group.member(1).receive(response, false).unwrap();
            }
        }
        group.view().commit == group.view().last
    };
    group.member(1).propose(1, vec![0]);
    assert!(!exchange(&mut group));
    group.set_time(group.now_us + OVERDUE_US);
    assert!(!exchange(&mut group), "all disks may be that slow");
    group.set_time(group.now_us + 3_000);
    assert!(exchange(&mut group));
    group.member(1).propose(1, vec![0]);
    assert!(exchange(&mut group));
}

#[test]
fn a_large_entry_a_snapshot_and_a_change_of_members_end_the_wait() {
    let add_learner = |group: &mut Group| {
        let mut single = ConfChangeSingle::default();
        single.set_change_type(ConfChangeType::AddLearnerNode);
        single.node_id = 4;
        let mut change = ConfChangeV2::default();
        change.mut_changes().push(single);
        group.dead.push(4);
        group.input(1, |leader| _ = leader.propose_members(1, change));
    };
    let causes: [fn(&mut Group); 3] = [
        |group| group.propose(300_000),
        |group| group.input(1, Driver::hurry_followers),
        add_learner,
    ];
    for cause in causes {
        let mut group = Group::new(3, 1);
        group.commit();
        assert_eq!(group.lagging(), [3]);
        cause(&mut group);
        assert_eq!(group.lagging(), [0; 0]);
    }
}

#[test]
fn a_transfer_to_a_late_follower_waits_for_no_timer() {
    let mut group = Group::new(3, 1);
    group.commit();
    assert_eq!(group.lagging(), [3]);
    group.input(1, |leader| leader.transfer(3));
    assert!(group.member(3).is_leader());
}

#[test]
fn a_late_follower_wins_no_election_and_makes_the_prompt_one_campaign() {
    let mut group = Group::new(3, 1);
    group.commit();
    let committed = group.view().commit;
    group.dead.push(1);
    group.set_time(group.now_us + 10 * TICK_US);
    group.member(2).timeout = 19;
    group.member(2).draw_timeout();
    group.input(2, |prompt| (0..10).for_each(|_| prompt.tick()));
    group.input(3, Driver::campaign);
    assert!(!group.member(2).is_leader() && !group.member(3).is_leader());
    group.input(2, Driver::tick);
    assert!(group.member(2).is_leader());
    assert!(group.member(3).view().last > committed);
}

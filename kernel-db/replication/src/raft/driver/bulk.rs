//! The followers that a majority does not need get their entries in bulk.
//!
//! A commit waits for a majority of the voters, the **prompt** members. The leader holds its
//! appends to the other, **late** voters for up to a fifth of a tick, and joins them into one
//! message. A late follower then wakes and syncs once for many commits.
//!
//! To Raft, a held append is a message on a slow link. It counts for no commit until the follower
//! has acknowledged it, and a late follower that lacks a committed entry gets no majority of votes.
//! So the rules here decide only about speed:
//!
//! * The prompt members are the leader and the nodes that follow it in the ring of node numbers.
//!   All groups of a leader thus choose alike. They also send at the same times, and share one
//!   sync.
//! * If an entry is overdue, the leader holds nothing until it commits. The members that commit it
//!   become the prompt ones, until the leader reviews its choice.
//! * The leader holds nothing during a transfer or a change of members, or after a snapshot, which
//!   a gateway may want to read from its follower.
//! * It does not hold the first entry after a pause, or a large one. Neither would share a sync.
//! * Learners, and followers that are probed or [paced](super::pacing), get everything at once.

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use super::super::member_id::node_of;
use super::{Driver, Effect};
use kernel_base::injected_bugs::InjectedBug;

/// Late followers get their entries so many times in a tick: every 10 ms by default.
const SENDS_PER_TICK: u64 = 5;
/// An entry is overdue this fraction of a tick after the leader's own write: 2 ms by default. That
/// is above a round of group commit, for which a healthy follower may wait.
const OVERDUE_PER_TICK: u64 = 25;
/// It is overdue this fraction of a tick after its proposal in any case: 5 ms by default.
const OVERDUE_PER_TICK_UNWRITTEN: u64 = 10;
/// After so many ticks, a slow member that has caught up becomes prompt again.
const REVIEW_TICKS: u64 = 5;
/// Entries in a held append. It is below `MESSAGES_IN_FLIGHT_MAX`, because raft-rs counts the
/// joined messages one by one, and below the lag at which a follower no longer counts as caught up.
const HELD_ENTRIES_MAX: usize = 24;
/// Bytes of data in a held append.
const HELD_BYTES_MAX: usize = 256 << 10;

/// What a leader holds back, and from whom.
#[derive(Default)]
pub(super) struct Bulk {
    late: Vec<u64>,
    /// When `late` is chosen again.
    review_us: u64,
    /// A voter that lacks this entry at the review does not become prompt.
    review_index: u64,
    /// At most one append for each late follower.
    held: Vec<Message>,
    /// When the held appends leave.
    due_us: u64,
    watched: Option<Watched>,
    /// When the newest entry left for the prompt followers.
    appended_us: u64,
    /// Nothing is held before this time.
    hurry_until_us: u64,
}

/// A held entry whose commit is timed. Later entries wait for their turn.
#[derive(Clone, Copy)]
struct Watched {
    index: u64,
    overdue_us: u64,
}

impl Driver {
    /// When `drain` will send the held appends, unless another input comes first.
    #[inline]
    pub fn held_until_us(&self) -> Option<u64> {
        let bulk = &self.bulk;
        let overdue_us = bulk.watched.map_or(u64::MAX, |watched| watched.overdue_us);
        (!bulk.held.is_empty()).then(|| bulk.due_us.min(overdue_us))
    }

    /// A reader may wait for a late follower, which gets what is held and the next entries at once.
    pub fn hurry_followers(&mut self) {
        self.bulk.hurry_until_us = self.now_us + self.config.tick_us / SENDS_PER_TICK;
    }

    /// Takes a leader's new messages, and returns those that leave now.
    pub(super) fn hold_back(&mut self, messages: Vec<Message>) -> Vec<Message> {
        if !self.config.sends_in_bulk || !messages.iter().any(is_append) {
            return messages;
        }
        let follows_pause = self.now_us >= self.bulk.appended_us + self.config.tick_us;
        if messages.iter().any(|message| !message.entries.is_empty()) {
            self.bulk.appended_us = self.now_us;
        }
        self.review_late();
        let may_hold = !follows_pause && !self.is_urgent();
        let mut sent = Vec::with_capacity(messages.len());
        for message in messages {
            if !is_append(&message) {
                sent.push(message);
                continue;
            }
            let held = &mut self.bulk.held;
            let position = held.iter().position(|held| held.to == message.to);
            let earlier = position.map(|position| held.swap_remove(position));
            if may_hold && self.is_late(message.to) && can_join(earlier.as_ref(), &message) {
                self.hold(earlier, message);
            } else {
                sent.extend(earlier);
                sent.push(message);
            }
        }
        sent
    }

    fn hold(&mut self, earlier: Option<Message>, mut append: Message) {
        let index = last_index(&append);
        if self.config.injected.is(InjectedBug::HeldEntriesCounted)
            && let Some(progress) = self.node.raft.mut_prs().get_mut(append.to)
        {
            progress.matched = index;
        }
        if self.bulk.watched.is_none() {
            self.watch(index);
        }
        if let Some(mut earlier) = earlier {
            for entry in append.take_entries().into_vec() {
                earlier.entries.push(entry);
            }
            return self.bulk.held.push(earlier);
        }
        if self.bulk.held.is_empty() {
            // The groups of an event loop share its clock, and so these times.
            let interval_us = self.config.tick_us / SENDS_PER_TICK;
            self.bulk.due_us = (self.now_us + 1).next_multiple_of(interval_us);
        }
        self.bulk.held.push(append);
    }

    /// Sends the held appends if they are due.
    pub(super) fn send_held(&mut self, effects: &mut Vec<Effect>) {
        if self.bulk.held.is_empty() && self.bulk.watched.is_none() {
            return;
        }
        self.review_late();
        if self.bulk.held.is_empty() || self.now_us < self.bulk.due_us && !self.is_urgent() {
            return;
        }
        let mut appends = std::mem::take(&mut self.bulk.held);
        let raft = &self.node.raft;
        for append in appends.iter_mut().filter(|append| append.term == raft.term) {
            append.commit = raft.raft_log.committed;
        }
        effects.push(Effect::Send(appends));
    }

    /// False for a follower, and during a transfer or a change of members.
    fn leads_steadily(&self) -> bool {
        self.is_leader()
            && self.node.raft.lead_transferee.is_none()
            && !self.is_changing()
            && self.conf().voters_outgoing.is_empty()
    }

    fn is_urgent(&self) -> bool {
        let is_overdue = |watched: Watched| self.now_us >= watched.overdue_us;
        !self.leads_steadily()
            || self.now_us < self.bulk.hurry_until_us
            || self.bulk.watched.is_some_and(is_overdue)
    }

    fn is_late(&self, member: u64) -> bool {
        let progress = self.node.raft.prs().get(member);
        self.bulk.late.contains(&member)
            && progress.is_some_and(|progress| progress.state == ProgressState::Replicate)
            && self.paced.iter().all(|paced| paced.member != member)
    }

    fn watch(&mut self, index: u64) {
        let overdue_us = self.bulk.appended_us + self.config.tick_us / OVERDUE_PER_TICK_UNWRITTEN;
        self.bulk.watched = Some(Watched { index, overdue_us });
    }

    /// Follows the commit of the watched entry, and chooses the late followers when that is due.
    fn review_late(&mut self) {
        if !self.leads_steadily() {
            self.bulk.late.clear();
            self.bulk.watched = None;
            self.bulk.review_us = 0;
            return;
        }
        let log = &self.node.raft.raft_log;
        let committed = log.committed;
        let last = log.last_index();
        let written = log.persisted;
        if let Some(watched) = (self.bulk.watched).take_if(|watched| watched.index <= committed) {
            if self.now_us >= watched.overdue_us {
                self.choose_late(watched.index);
            }
            if committed < last && !self.bulk.held.is_empty() {
                self.watch(last);
            }
        }
        if let Some(watched) = &mut self.bulk.watched
            && watched.index <= written
        {
            let overdue_us = self.now_us + self.config.tick_us / OVERDUE_PER_TICK;
            watched.overdue_us = watched.overdue_us.min(overdue_us);
        }
        if self.now_us >= self.bulk.review_us {
            // A member that has not responded to this leader holds no entry that it knows of.
            self.choose_late(self.bulk.review_index.max(1));
        }
    }

    /// The first majority of voters that hold the entry at `index` becomes prompt. That leaves out
    /// a leader whose own disk is slow.
    fn choose_late(&mut self, index: u64) {
        let raft = &self.node.raft;
        let voters = &raft.store().members().voters;
        let holds = |member: &u64| raft.prs().get(*member).is_some_and(|p| p.matched >= index);
        let mut prompt: Vec<u64> = voters.iter().copied().filter(holds).collect();
        prompt.sort_unstable_by_key(|member| node_of(*member).wrapping_sub(self.config.node));
        let majority = voters.len() / 2 + 1;
        prompt.truncate(majority);
        let bulk = &mut self.bulk;
        bulk.late.clear();
        if prompt.len() < majority {
            // A new leader chooses again with its next entry.
            return;
        }
        let late = voters.iter().filter(|member| !prompt.contains(member));
        bulk.late.extend(late);
        bulk.review_index = raft.raft_log.committed;
        bulk.review_us = self.now_us + REVIEW_TICKS * self.config.tick_us;
    }

    /// A late follower may be the first to miss its leader, and cannot win. A voter with the longer
    /// log then campaigns at its next tick, so that the failover takes no longer than without late
    /// followers. Ticks are not aligned between nodes, which keeps two such voters apart.
    pub(super) fn follow_up_on_candidate(&mut self, request: &mut Message) {
        let has_heard_leader = self.has_heard_leader_within(self.config.election_ticks);
        let raft = &mut self.node.raft;
        let log = &raft.raft_log;
        if !self.config.sends_in_bulk || log.is_up_to_date(request.index, request.log_term) {
            return;
        }
        if self.config.injected.is(InjectedBug::LateFollowerElected) {
            request.index = log.last_index();
        } else if raft.leader_id != raft::INVALID_ID && !has_heard_leader {
            raft.election_elapsed = raft.randomized_election_timeout();
        }
    }
}

fn is_append(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgAppend
}

fn last_index(append: &Message) -> u64 {
    append.index + append.entries.len() as u64
}

/// True if `append` can be held, alone or at the end of the `earlier` one.
fn can_join(earlier: Option<&Message>, append: &Message) -> bool {
    let follows =
        |earlier: &Message| earlier.term == append.term && last_index(earlier) == append.index;
    let both = earlier.into_iter().chain([append]);
    let entries = both.flat_map(|append| append.get_entries());
    earlier.is_none_or(follows)
        && (1..=HELD_ENTRIES_MAX).contains(&entries.clone().count())
        && entries.map(|entry| entry.data.len()).sum::<usize>() <= HELD_BYTES_MAX
}

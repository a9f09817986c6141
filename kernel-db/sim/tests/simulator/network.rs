//! The network between nodes, and between clients and nodes: what is lost, late, doubled, cut off, overtaken.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raft::eraftpb::{Message, MessageType};

use super::clients::{Ask, Heard, Promise, Want, What};
use super::load::{Row, rows_at};
use super::loops::LoopId;
use super::plan::HEARTBEAT_TICKS;
use super::stalls::Stall;
use super::world::{Event, TICK_US, World};
use kernel_base::error::Error;
use kernel_replication::partition::attached::with_chunks;
use kernel_replication::partition::{Input, Request, Task, Waited};
use kernel_replication::raft::heartbeat;
use kernel_replication::raft::member_id::node_of;
use kernel_replication::txn::LargeCommits;
use kernel_replication::txn::messages::Work;
use kernel_replication::txn_manager::{Far, Page, PageRequest};
use kernel_storage::StateStore;

/// A client gives up on an answer after this time, and asks again.
const PATIENCE_US: u64 = 700_000;

const PAGE_ROWS_MAX: usize = 8;

/// In a run with lulls, clients begin operations only in the first third of each such period.
const LULL_PERIOD_US: u64 = 4_500_000;

/// Who asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Lane(usize),
    /// The gateway of this loop.
    Gateway(LoopId),
    /// Who moves groups between nodes.
    Mover,
    /// Of a lane: what a group wants back.
    Listener(usize, u32),
}

/// Which links are cut, what is on its way, and who waits for what.
pub struct Links {
    /// How many faults have cut a link.
    cut: BTreeMap<(u64, u64), u64>,
    /// Extra time on a link, in microseconds, and until when.
    slow: BTreeMap<(u64, u64), (u64, u64)>,
    pub stall: Option<Stall>,
    sent: u64,
    /// The newest message that has arrived on a link.
    arrived: BTreeMap<(u64, u64), u64>,
    /// When the last question of a gateway arrives at a node. A connection keeps their order.
    calls: BTreeMap<(LoopId, u64), u64>,
    /// Present question of each lane, and the owner and node of each question under way.
    asked: Vec<u64>,
    /// Number of each lane's last sleep; it wakes from no other.
    sleeps: Vec<u64>,
    questions: BTreeMap<u64, (Owner, u64)>,
    /// Time and rows of the snapshots asked for.
    promised: BTreeMap<u64, (u64, Vec<Row>)>,
}

impl Links {
    pub fn new(lanes: usize) -> Self {
        Self {
            cut: BTreeMap::new(),
            slow: BTreeMap::new(),
            stall: None,
            sent: 0,
            arrived: BTreeMap::new(),
            calls: BTreeMap::new(),
            asked: vec![0; lanes],
            sleeps: vec![0; lanes],
            questions: BTreeMap::new(),
            promised: BTreeMap::new(),
        }
    }

    pub fn cut(&mut self, links: &BTreeSet<(u64, u64)>) {
        for link in links {
            *self.cut.entry(*link).or_default() += 1;
        }
    }

    fn is_cut(&self, link: (u64, u64)) -> bool {
        self.cut.get(&link).is_some_and(|count| *count > 0)
    }

    pub fn join(&mut self, links: &BTreeSet<(u64, u64)>) {
        for link in links {
            if let Some(count) = self.cut.get_mut(link) {
                *count = count.saturating_sub(1);
            }
        }
    }

    pub fn slow(&mut self, link: (u64, u64), extra_us: u64, until_us: u64) {
        self.slow.insert(link, (extra_us, until_us));
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        self.slow.clear();
    }

    pub fn no_questions(&self) -> bool {
        self.questions.is_empty()
    }
}

fn is_local_commit(what: &What, node: u64) -> bool {
    matches!(what, What::Work(Work::Commit(commit)) if commit.local_to == node)
}

impl World {
    pub fn change_links(&mut self, event: &Event) {
        match event {
            Event::Cut(cut) if !self.calm => {
                self.links.cut(cut);
                self.note(0, 0, || format!("cut: {cut:?}"));
            }
            Event::Join(cut) => {
                self.links.join(cut);
                self.note(0, 0, || "the cut is over".into());
            }
            Event::Release => self.release(),
            _ => {}
        }
    }

    pub fn send(&mut self, group: u32, message: Message) {
        if message.get_msg_type() == MessageType::MsgSnapshot {
            return self.ship(group, message);
        }
        let link = (node_of(message.from), node_of(message.to));
        self.links.sent += 1;
        let number = self.links.sent;
        if self.links.is_cut(link) {
            if self.has_relay(link) {
                self.totals.add("messages relayed", 1);
                return self.after(100, 50_000, Event::Deliver(group, number, message));
            }
            self.totals.add("messages cut off", 1);
            return;
        }
        let Some(message) = self.hold(group, number, message) else {
            return;
        };
        if self.calm {
            return self.after(50, 2_000, Event::Deliver(group, number, message));
        }
        if self.rng.permille(self.plan.loss) {
            return self.totals.add("fault: message lost", 1);
        }
        if self.rng.permille(self.plan.double) {
            self.totals.add("fault: message doubled", 1);
            self.after(50, 400_000, Event::Deliver(group, number, message.clone()));
        }
        let mut high = 2_000;
        let is_ack = message.get_msg_type() == MessageType::MsgAppendResponse;
        if self.rng.permille(self.plan.late_permille(is_ack)) {
            self.totals.add("fault: message late", 1);
            high = self.plan.late_us();
        }
        let extra = self.links.slow.get(&link);
        let extra = extra.filter(|(_, until)| *until > self.now);
        let mut extra = extra.map_or(0, |(extra, _)| *extra);
        if heartbeat::may_wait(&message) {
            self.totals.add("quiet heartbeats", 1);
            extra += self.rng.range(0, HEARTBEAT_TICKS * TICK_US);
        }
        self.after(
            50 + extra,
            high + extra,
            Event::Deliver(group, number, message),
        );
    }

    /// A model of the relay: a slower route, which ends with the third node or one of its links.
    fn has_relay(&self, (from, to): (u64, u64)) -> bool {
        let relays = |via: u64| {
            let node = &self.nodes[via as usize - 1];
            let hops = [(from, via), (via, from), (via, to), (to, via)];
            node.machine.is_up()
                && node.paused_until <= self.now
                && !hops.into_iter().any(|hop| self.links.is_cut(hop))
        };
        self.plan.has_full_disks_and_relays() && self.node_ids().any(relays)
    }

    /// A checkpoint goes over a side channel, which takes longer and tells its sender how it ended, if both live.
    fn ship(&mut self, group: u32, message: Message) {
        self.totals.add("snapshots sent", 1);
        let (from, to) = (node_of(message.from), node_of(message.to));
        let cut = |link| self.links.cut.get(&link).is_some_and(|count| *count > 0);
        let arrives = !cut((from, to)) && !cut((to, from));
        let took = self.rng.range(10_000, 1_000_000);
        if arrives {
            self.links.sent += 1;
            let number = self.links.sent;
            self.at(self.now + took, Event::Deliver(group, number, message));
        }
        if self.calm || !self.rng.permille(100) {
            let told = self.now + took + self.rng.range(1_000, 100_000);
            self.at(told, Event::Shipped(from, group, to, arrives));
        }
    }

    pub fn deliver(&mut self, group: u32, number: u64, message: Message) -> Result<(), Error> {
        let newest = self
            .links
            .arrived
            .entry((node_of(message.from), node_of(message.to)))
            .or_default();
        let overtaken = number < *newest;
        *newest = number.max(*newest);
        self.totals
            .add("fault: message overtaken", u64::from(overtaken));
        let node = node_of(message.to);
        let replica = self.nodes[node as usize - 1]
            .machine
            .member(group)
            .replica();
        if let Some(replica) = replica.filter(|replica| replica.is_for(&message)) {
            let term = replica.status().term;
            self.watch.votes.receives(self.now, group, &message, term);
        }
        let is_echo = message.get_msg_type() == MessageType::MsgHeartbeatResponse;
        if is_echo && heartbeat::may_wait(&message) && self.plan.has_lulls() {
            // No client would notice a lease that the echo has wrongly renewed.
            self.after(0, 100, Event::Probe(node, group));
        }
        self.input(node, group, Input::Message(message))
    }

    /// A client's question arrives.
    pub fn ask(&mut self, question: u64, ask: Ask) -> Result<(), Error> {
        let Ask {
            node,
            group,
            what,
            seen,
        } = ask;
        if !self.node(node).machine.is_up() {
            let error = Error::retry("08006", "node down");
            self.answer(question, Heard::Reply(Err(error), 0));
            return Ok(());
        }
        if is_local_commit(&what, node) && !self.links.questions.contains_key(&question) {
            // A call within a process does not outlive it.
            return Ok(());
        }
        let request = |task, session, waited| {
            Input::Request(Request {
                id: question,
                awaits_from: 0,
                task,
                session,
                seen,
                cancel: None,
                waited,
                place: None,
            })
        };
        let plain = |task, waited| request(task, None, waited);
        let id = question;
        let input = match what {
            What::Run {
                task,
                session,
                waited,
            } => request(Task::Run(Arc::new(task)), session, waited),
            What::Work(work) => plain(Task::Txn(Arc::new(work)), Waited::default()),
            What::Shipped(statement) => plain(Task::Shipped(statement), Waited::default()),
            What::Fence(fence) => plain(Task::Run(Arc::new(fence)), Waited::default()),
            What::Recalls(recalls) => {
                let waited = Waited {
                    gone: Some(Arc::default()),
                    ..Waited::default()
                };
                plain(Task::Run(Arc::new(recalls)), waited)
            }
            What::SnapshotTs(large, branch) => Input::SnapshotTs { id, large, branch },
            What::Promise(ts, large) => {
                self.watch.asks(question, ts);
                Input::SnapshotAt { id, ts, large }
            }
            What::Page(far, request) => {
                let page = self.page(far, &request);
                let heard = page.map_or_else(|e| Heard::Reply(Err(e), 0), Heard::Page);
                self.answer(question, heard);
                return Ok(());
            }
            What::Overlays(request) => {
                return self.serve_overlays(self.loop_of(node, group), question, request, seen);
            }
            What::SnapshotAt { ts, rows } => {
                self.watch.asks(question, ts);
                self.links.promised.insert(question, (ts, rows));
                let large = LargeCommits::Await;
                Input::SnapshotAt { id, ts, large }
            }
        };
        self.input(node, group, input)
    }

    /// Rows of a snapshot. Pages are short, so that ranges take several.
    fn page(&self, far: Far, request: &PageRequest) -> Result<Page, Error> {
        let machine = &self.nodes[far.node as usize - 1].machine;
        let state = machine.member(request.group).state();
        if state.meta().applied_index < far.applied {
            return Err(Error::retry("08006", "the replica has not caught up"));
        }
        let state = with_chunks(machine.member(request.group).shared_state(), request.ts)?;
        let (from, ts, mut rows) = (&request.from, request.ts, Vec::new());
        let limit = (request.limit as usize).min(PAGE_ROWS_MAX);
        match &request.to {
            Some(to) => state.scan_at(from, to, request.reverse, limit, ts, &mut rows)?,
            None => rows.extend(state.get_at(from, ts)?.map(|row| (from.clone(), row))),
        }
        Ok(Page {
            more: rows.len() == PAGE_ROWS_MAX,
            rows: rows
                .into_iter()
                .map(|(key, row)| (key, row.value))
                .collect(),
        })
    }

    /// A leader begins: does an earlier one still answer? Its lease must be over by now.
    pub fn probe_others(&mut self, node: u64, group: u32) {
        for other in self.node_ids().filter(|other| *other != node) {
            if self.leads(other, group) {
                self.after(0, 100, Event::Probe(other, group));
            }
        }
    }

    pub fn probe(&mut self, node: u64, group: u32) -> Result<(), Error> {
        self.totals.add("old leaders asked", 1);
        self.sequence += 1;
        // Not a read of a row: that waits for what is in flight, which is for ever at a leader that is cut off.
        let id = u64::MAX - self.sequence;
        self.input(
            node,
            group,
            Input::SnapshotTs {
                id,
                large: LargeCommits::Await,
                branch: None,
            },
        )
    }

    pub fn snapshot_ready(
        &mut self,
        node: u64,
        group: u32,
        id: u64,
        result: Result<(), Error>,
    ) -> Result<(), Error> {
        let Some((ts, rows)) = self.links.promised.remove(&id) else {
            let store = self.node(node).machine.member(group).shared_state();
            let applied = store.meta().applied_index;
            let promised = result.map(|()| Heard::Promised(Promise { store, applied }));
            self.answer(
                id,
                promised.unwrap_or_else(|error| Heard::Reply(Err(error), 0)),
            );
            return Ok(());
        };
        let heard = match result {
            Ok(_) => {
                let store = self.nodes[node as usize - 1].machine.member(group).store();
                Ok(rows_at(store, &rows, ts)?)
            }
            Err(error) => Err(error),
        };
        self.answer(id, Heard::Rows(heard));
        Ok(())
    }

    pub fn answer(&mut self, question: u64, heard: Heard) {
        let Some((owner, _)) = self.links.questions.remove(&question) else {
            return;
        };
        if !self.calm && self.rng.permille(self.plan.loss) {
            if let Owner::Gateway(_) = owner {
                // A gateway waits for as long as the connection lasts.
                self.after(
                    50,
                    PATIENCE_US,
                    Event::Hear(owner, question, Heard::Timeout),
                );
            }
            return self.totals.add("fault: answer lost", 1);
        }
        self.after(50, 1_000, Event::Hear(owner, question, heard));
    }

    /// Connections to a node are gone with it.
    pub fn hang_up(&mut self, node: u64) {
        let questions = self.links.questions.iter();
        let lost = questions.filter(|(_, (_, at))| *at == node);
        let lost: Vec<u64> = lost.map(|(question, _)| *question).collect();
        for question in lost {
            let error = Error::unknown("connection lost");
            self.answer(question, Heard::Reply(Err(error), 0));
        }
    }

    pub fn hear(&mut self, owner: Owner, question: u64, heard: Heard) -> Result<(), Error> {
        match owner {
            Owner::Lane(lane) if self.links.asked[lane] == question => self.lane_hears(lane, heard),
            Owner::Lane(_) => Ok(()),
            Owner::Gateway(id) => self.gateway_hears(id, question, heard),
            Owner::Mover => self.mover_hears(question, heard),
            Owner::Listener(lane, group) => self.listener_hears(lane, group, question, heard),
        }
    }

    pub fn lane_hears(&mut self, lane: usize, heard: Heard) -> Result<(), Error> {
        let before = self.clients.lanes[lane].operation();
        self.note(0, 0, || format!("lane {lane} hears {heard:?}"));
        let want = self.clients.hear(lane, self.now, heard, &mut self.rng);
        if let Some(operation) = before
            && self.clients.lanes[lane].operation() != before
        {
            let operation = &self.clients.operations[operation];
            let (op, known) = (operation.op, operation.known.clone());
            self.note(0, 0, || format!("lane {lane} ends {op}: {known:?}"));
        }
        self.begin_listening();
        self.obey(lane, want)?;
        match self.clients.broken.take() {
            Some(error) => Err(Error::internal(format!("lane {lane} was told: {error}"))),
            None => Ok(()),
        }
    }

    pub fn wake(&mut self, lane: usize, sleep: u64) -> Result<(), Error> {
        if self.links.sleeps[lane] != sleep {
            return Ok(());
        }
        let (before, hits) = (self.clients.lanes[lane].operation(), self.clients.hits);
        let want = self.clients.wake(lane, self.now, &mut self.rng);
        if self.clients.hits > hits
            && let Some(hit) = self.clients.operations.last()
        {
            let (op, job, known) = (hit.op, hit.job.clone(), hit.known.clone());
            self.note(0, 0, || {
                format!("lane {lane} has kept {op}: {job:?} {known:?}")
            });
        }
        if let (None, Some(operation)) = (before, self.clients.lanes[lane].operation()) {
            let operation = &self.clients.operations[operation];
            let (op, job) = (operation.op, operation.job.clone());
            self.note(0, 0, || format!("lane {lane} begins {op}: {job:?}"));
        }
        self.obey(lane, want)
    }

    fn obey(&mut self, lane: usize, want: Want) -> Result<(), Error> {
        match want {
            Want::Send(ask, repeatable) => {
                self.question(Owner::Lane(lane), *ask, repeatable);
            }
            Want::Run(node, operation) => return self.start_operation(node, lane, operation),
            Want::Sleep(us) => self.sleep(lane, us),
            Want::Rest => {}
        }
        Ok(())
    }

    fn sleep(&mut self, lane: usize, us: u64) {
        self.links.asked[lane] = 0;
        self.links.sleeps[lane] += 1;
        let sleep = self.links.sleeps[lane];
        let mut wake_us = self.now + us;
        if self.plan.has_lulls() && !self.calm && wake_us % LULL_PERIOD_US > LULL_PERIOD_US / 3 {
            wake_us = wake_us.next_multiple_of(LULL_PERIOD_US);
        }
        self.at(wake_us, Event::Wake(lane, sleep));
    }

    /// Sends a question; a `repeatable` one may arrive twice.
    pub fn question(&mut self, owner: Owner, ask: Ask, repeatable: bool) -> u64 {
        // A copy that arrives much later must not be executed again; nobody waits for its answer.
        if repeatable && !self.calm && self.rng.permille(self.plan.double) {
            self.totals.add("fault: request doubled", 1);
            self.sequence += 1;
            let copy = u64::MAX - self.sequence;
            self.after(0, 1_500_000, Event::Ask(copy, ask.clone()));
        }
        self.sequence += 1;
        let question = self.sequence;
        if let Owner::Lane(lane) = owner {
            self.links.asked[lane] = question;
        }
        self.links.questions.insert(question, (owner, ask.node));
        let arrives = self.now + self.rng.range(50, 1_000);
        if let Owner::Gateway(id) = owner {
            let last = self.links.calls.entry((id, ask.node)).or_default();
            *last = arrives.max(*last);
            let arrives = *last;
            self.at(arrives, Event::Ask(question, ask));
            return question;
        }
        self.at(arrives, Event::Ask(question, ask));
        let timeout = Event::Hear(owner, question, Heard::Timeout);
        self.at(self.now + PATIENCE_US, timeout);
        question
    }

    /// The gateways of a node are gone: what they were doing is left as it is.
    pub fn abandon(&mut self, node: u64) {
        for lane in 0..self.clients.lanes.len() {
            let want = self.clients.abandon(lane, node, self.now, &mut self.rng);
            if let Some(Want::Sleep(us)) = want {
                self.totals.add("gateways lost in a transaction", 1);
                self.sleep(lane, us);
            }
        }
    }
}

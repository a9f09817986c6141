//! Connections to the other nodes: one per event loop, node and direction, kept open, with a bounded queue.
//!
//! A node that is silent for `SILENCE_MAX` although it was asked counts as gone, as if its connection had broken: a stopped
//! process keeps its sockets open.
//!
//! Raft messages to a node that is not connected are dropped: raft-rs sends them again. A call to it is refused at once
//! with an error to try again. When a connection breaks, calls that were under way end as *outcome unknown*, unless
//! they change nothing. A call to a group's leader ends so earlier, once the group has another leader and the old one is
//! quiet.

pub mod disks;
#[cfg(test)]
mod fuzz;
#[cfg(feature = "next-version")]
pub mod next_version;
mod outbox;
pub mod placement;
mod pong;
mod route;
#[cfg(test)]
mod tests;
pub mod tls;
pub mod versions;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use raft::eraftpb::Message;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::clock::NodeClock;
use super::{NodeAddress, NodeConfig};
use crate::protocol::{
    Answer, Call, Cancel, FrameReader, Ping, REFUSAL_ID, answer, call, encode_frame, frame,
    from_failure, write_frames,
};
use crate::tasks::spawn_local;
use kernel_base::error::{Error, Result};
use kernel_replication::partition::Unsent;
use kernel_replication::raft::heartbeat;
use outbox::Outbox;
use pg_wire::tls::Certificates;
use pg_wire::{ReadHalf, Socket, WriteHalf};
pub use pong::Marks;
use versions::StoredVersions;

/// A busy peer is pinged this often, so that its `Pong` stays current.
const PING_INTERVAL: Duration = Duration::from_millis(500);

/// A peer that nothing was heard of for this long is asked.
const SILENCE: Duration = Duration::from_millis(250);
/// A peer that nothing was heard of for this long, although it was asked, has no answers on their way.
const QUIET: Duration = Duration::from_millis(500);
/// A peer that nothing was heard of for this long is gone: above an election timeout, so that its groups have a new leader
/// when calls to it end.
const SILENCE_MAX: Duration = Duration::from_millis(1500);
/// Nobody waits for the answer to a ping or a cancel.
const PING_ID: u64 = 0;
/// More than a jumbo frame. A route that drops large packets thus counts as cut from the start.
static PADDING: [u8; 10_000] = [0; 10_000];
/// How often the silence is looked at.
const WATCH: Duration = Duration::from_millis(100);

/// What becomes of a call whose connection breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLoss {
    /// It changes nothing: try again.
    Retry,
    /// It may have been done.
    Unknown,
}

/// A call without an answer.
struct Waiting {
    /// The group whose leader it is for.
    group: Option<u32>,
    on_loss: OnLoss,
    /// The answer is for a client.
    unsent: Option<Arc<Unsent>>,
    sender: oneshot::Sender<Result<answer::Body>>,
}

/// Who leads which group, as far as this node's replicas know.
type Leaders = Rc<RefCell<BTreeMap<u32, u64>>>;

/// How busy the way to one node is.
pub struct LinkLoad {
    pub node: u64,
    pub connected: bool,
    pub queued_bytes: u64,
    /// Calls without an answer.
    pub calls: usize,
}

/// The way to one node.
struct Link {
    node: u64,
    address: SocketAddr,
    connected: Cell<bool>,
    /// The node that the connection goes through.
    relay: Cell<Option<u64>>,
    /// The direct route passes small packets only.
    drops_large_packets: Cell<bool>,
    pong: RefCell<pong::Pong>,
    heard: Cell<tokio::time::Instant>,
    outbox: RefCell<Outbox>,
    /// The outbox has got a Raft message in this turn.
    is_due: Cell<bool>,
    /// A second descriptor of a connection without TLS, for the event loop.
    tcp: RefCell<Option<TcpStream>>,
    calls: RefCell<HashMap<u64, Waiting>>,
    leaders: Leaders,
    next_call: Cell<u64>,
    wake: Notify,
    clock: Rc<NodeClock>,
}

/// The ways to all other nodes.
pub struct Peers {
    own: u64,
    cluster: u128,
    /// This node's data directory.
    disk: u64,
    /// Which of the node's event loops uses these links.
    event_loop: u32,
    links: RefCell<BTreeMap<u64, Rc<Link>>>,
    tasks: RefCell<BTreeMap<u64, JoinHandle<()>>>,
    bytes_max: u64,
    leaders: Leaders,
    clock: Rc<NodeClock>,
    certificates: Option<Arc<Certificates>>,
    /// A peer must run as this node's Unix user or as root.
    owner_only: bool,
    versions: Arc<StoredVersions>,
    marks: Cell<Option<Marks>>,
    /// Memory of results that wait for this node's clients.
    pub unsent: Arc<Unsent>,
}

/// What the links of all event loops share.
pub struct NodeLinks {
    pub seen: Arc<crossbeam::utils::CachePadded<std::sync::atomic::AtomicU64>>,
    pub certificates: Option<Arc<Certificates>>,
    pub versions: Arc<StoredVersions>,
    pub unsent: Arc<Unsent>,
}

impl Peers {
    /// `disk` names this node's data directory.
    pub fn new(
        config: &NodeConfig,
        disk: u64,
        nodes: &[NodeAddress],
        index: usize,
        node: NodeLinks,
    ) -> Rc<Self> {
        let peers = Self {
            own: config.node_id,
            cluster: config.cluster_number(),
            disk,
            event_loop: index as u32,
            links: RefCell::default(),
            tasks: RefCell::default(),
            bytes_max: config.peer_queue_bytes_max,
            leaders: Leaders::default(),
            clock: NodeClock::new(node.seen),
            certificates: node.certificates,
            owner_only: !config.is_secure() && !config.admits_local_users(),
            versions: node.versions,
            marks: Cell::new(None),
            unsent: node.unsent,
        };
        peers.know(nodes);
        Rc::new(peers)
    }

    /// What calls and answers carry.
    pub fn clock(&self) -> Rc<NodeClock> {
        Rc::clone(&self.clock)
    }

    /// Makes links to new nodes, without starting them, and drops those to nodes that are gone.
    fn know(&self, nodes: &[NodeAddress]) {
        let mut links = self.links.borrow_mut();
        let is_there = |node: u64, address| {
            nodes
                .iter()
                .any(|n| n.id == node && n.peer == address && n.id != self.own)
        };
        links.retain(|node, link| {
            let stays = is_there(*node, link.address);
            if !stays {
                if let Some(task) = self.tasks.borrow_mut().remove(node) {
                    task.abort();
                }
                link.disconnected();
            }
            stays
        });
        for node in nodes.iter().filter(|n| n.id != self.own) {
            let new = || {
                let leaders = Rc::clone(&self.leaders);
                let address = node.peer;
                let clock = self.clock();
                Rc::new(Link::new(node.id, address, self.bytes_max, leaders, clock))
            };
            links.entry(node.id).or_insert_with(new);
        }
        self.clock.set_alone(links.is_empty());
    }

    /// Starts one task per peer on the current `LocalSet`.
    pub fn start(self: &Rc<Self>) {
        for link in self.links.borrow().values() {
            let start = || spawn_local(Rc::clone(self).keep_connected(Rc::clone(link)));
            self.tasks
                .borrow_mut()
                .entry(link.node)
                .or_insert_with(start);
        }
    }

    /// From now on the cluster has these nodes.
    pub fn set_nodes(self: &Rc<Self>, nodes: &[NodeAddress]) {
        self.know(nodes);
        self.start();
    }

    /// Closes all connections, for good.
    pub fn stop(&self) {
        for task in self.tasks.take().into_values() {
            task.abort();
        }
        for link in self.links.borrow().values() {
            link.disconnected();
        }
    }

    pub fn nodes(&self) -> Vec<u64> {
        self.links.borrow().keys().copied().collect()
    }

    fn link(&self, node: u64) -> Option<Rc<Link>> {
        self.links.borrow().get(&node).cloned()
    }

    /// How busy the ways to all other nodes are.
    pub fn loads(&self) -> Vec<LinkLoad> {
        let load = |link: &Rc<Link>| LinkLoad {
            node: link.node,
            connected: link.connected.get(),
            queued_bytes: link.outbox.borrow().bytes(),
            calls: link.calls.borrow().len(),
        };
        self.links.borrow().values().map(load).collect()
    }

    pub fn connected(&self, node: u64) -> bool {
        self.link(node).is_some_and(|l| l.connected.get())
    }

    /// Adds a Raft message for `node` to those of this turn. One that does not fit into the queue is
    /// dropped; smaller ones behind it, such as heartbeats, may still fit.
    pub fn send(&self, node: u64, group: u32, message: &Message) {
        let links = self.links.borrow();
        let Some(link) = links.get(&node).filter(|link| link.connected.get()) else {
            return;
        };
        let mut outbox = link.outbox.borrow_mut();
        #[cfg(not(feature = "next-version"))]
        let pushed = outbox.push_raft(group, message);
        #[cfg(feature = "next-version")]
        let pushed = next_version::push(&mut outbox, group, message, self.versions.get().active);
        match pushed {
            Some(_) if heartbeat::may_wait(message) => {}
            Some(_) => link.is_due.set(true),
            None => tracing::debug!(node, "queue full, message dropped"),
        }
    }

    /// Has the next [`Self::flush`] send the heartbeats of quiet groups, which wait for any other
    /// message to their node until then.
    pub fn release_heartbeats(&self) {
        for link in self.links.borrow().values() {
            link.is_due.set(true);
        }
    }

    /// Sends the Raft messages of this turn.
    pub fn flush(&self) {
        for link in self.links.borrow().values() {
            if link.is_due.take() {
                link.flush();
            }
        }
    }

    /// A replica here has learned who leads `group`.
    pub fn set_leader(&self, group: u32, leader: Option<u64>) {
        if let Some(leader) = leader {
            self.leaders.borrow_mut().insert(group, leader);
        }
    }

    /// Calls `node`. Queued when this returns, in order of calls.
    pub fn call(
        &self,
        node: u64,
        body: call::Body,
        on_loss: OnLoss,
    ) -> oneshot::Receiver<Result<answer::Body>> {
        self.call_leader(None, node, body, on_loss).1
    }

    /// Calls `node` as the leader of `group`. With the number by which the call can be given up.
    pub fn call_leader(
        &self,
        group: Option<u32>,
        node: u64,
        body: call::Body,
        on_loss: OnLoss,
    ) -> (u64, oneshot::Receiver<Result<answer::Body>>) {
        let (sender, receiver) = oneshot::channel();
        let Some(link) = self.link(node).filter(|l| l.connected.get()) else {
            let _ = sender.send(Err(Error::retry(
                sqlstate::CANNOT_CONNECT_NOW,
                format!("node {node} is not reachable"),
            )));
            return (PING_ID, receiver);
        };
        let is_sql = matches!(body, call::Body::Execute(_));
        let unsent = is_sql.then(|| Arc::clone(&self.unsent));
        let id = link.next_call.get();
        link.next_call.set(id + 1);
        if link.enqueue(encode_frame(frame::Body::Call(Call {
            id,
            seen: self.clock.seen(),
            body: Some(body),
        }))) {
            let waiting = Waiting {
                group,
                on_loss,
                unsent,
                sender,
            };
            link.calls.borrow_mut().insert(id, waiting);
        } else {
            let _ = sender.send(Err(Error::busy(format!(
                "the queue to node {node} is full (peer_queue_bytes_max)"
            ))));
        }
        (id, receiver)
    }

    /// Tells `node` that nobody needs what the call asked for. Its answer comes all the same.
    pub fn cancel(&self, node: u64, call: u64) {
        if let Some(link) = self.link(node).filter(|l| l.connected.get()) {
            // A full queue delays the end of the statement to its own; nothing is lost.
            link.enqueue(encode_frame(frame::Body::Call(Call {
                id: PING_ID,
                seen: self.clock.seen(),
                body: Some(call::Body::Cancel(Cancel { call })),
            })));
        }
    }
}

impl Link {
    fn new(
        node: u64,
        address: SocketAddr,
        bytes_max: u64,
        leaders: Leaders,
        clock: Rc<NodeClock>,
    ) -> Self {
        Self {
            node,
            address,
            connected: Cell::new(false),
            relay: Cell::new(None),
            drops_large_packets: Cell::new(false),
            pong: RefCell::default(),
            heard: Cell::new(tokio::time::Instant::now()),
            outbox: RefCell::new(Outbox::new(bytes_max)),
            is_due: Cell::new(false),
            tcp: RefCell::default(),
            calls: RefCell::default(),
            leaders,
            next_call: Cell::new(1),
            wake: Notify::new(),
            clock,
        }
    }

    fn enqueue(&self, frame: Bytes) -> bool {
        self.wake.notify_one();
        self.outbox.borrow_mut().push(frame)
    }

    fn flush(&self) {
        let mut outbox = self.outbox.borrow_mut();
        if let Some(tcp) = &*self.tcp.borrow()
            && outbox.bytes() > 0
        {
            outbox.try_write(tcp);
        }
        if outbox.bytes() > 0 {
            self.wake.notify_one();
        }
    }

    fn is_direct(&self) -> bool {
        self.connected.get() && self.relay.get().is_none()
    }

    /// The handshake must be in the queue.
    async fn serve(&self, mut socket: Socket) -> Error {
        if let Socket::Tcp(tcp) = &socket {
            let second = tcp.as_fd().try_clone_to_owned().ok();
            self.tcp.replace(second.map(TcpStream::from));
        }
        let (read, write) = socket.split();
        self.heard.set(tokio::time::Instant::now());
        self.enqueue(self.ping_frame(&PADDING));
        let result = tokio::select! {
            r = self.read(read) => r,
            r = self.write(write) => r,
            r = self.watch() => r,
        };
        result
            .err()
            .unwrap_or_else(|| Error::retry(sqlstate::CONNECTION_FAILURE, "closed by the peer"))
    }

    fn ping_frame(&self, padding: &'static [u8]) -> Bytes {
        encode_frame(frame::Body::Call(Call {
            id: PING_ID,
            seen: self.clock.seen(),
            body: Some(call::Body::Ping(Ping {
                padding: padding.into(),
            })),
        }))
    }

    /// Ends when the peer has been silent for too long.
    async fn watch(&self) -> Result<()> {
        let mut pinged = tokio::time::Instant::now();
        loop {
            crate::metronome::pause(WATCH).await;
            let silence = self.heard.get().elapsed();
            if silence > SILENCE_MAX {
                return Err(Error::retry(
                    sqlstate::CONNECTION_FAILURE,
                    format!("nothing heard for {} ms", silence.as_millis()),
                ));
            }
            if silence >= SILENCE || pinged.elapsed() >= PING_INTERVAL {
                pinged = tokio::time::Instant::now();
                self.enqueue(self.ping_frame(&[]));
            }
            if silence >= QUIET {
                self.give_up_led_elsewhere();
            }
        }
    }

    async fn read(&self, read: ReadHalf<'_>) -> Result<()> {
        let mut frames = FrameReader::new(read);
        while let Some(body) = frames.next().await? {
            self.heard.set(tokio::time::Instant::now());
            if let frame::Body::Answer(Answer {
                id: REFUSAL_ID,
                body: Some(answer::Body::Failure(failure)),
                ..
            }) = body
            {
                // It refuses this node: its version, its cluster or its certificate.
                return Err(from_failure(failure));
            }
            // Only a response shows that the peer runs: a stopped process accepts connections too.
            self.connected.set(true);
            let frame::Body::Answer(Answer { id, seen, body }) = body else {
                return Err(Error::retry(
                    sqlstate::PROTOCOL_VIOLATION,
                    "the peer sent a frame that is not a response",
                ));
            };
            // Before the caller goes on.
            self.clock.learn(seen);
            if let (PING_ID, Some(answer::Body::Reply(response))) = (id, &body) {
                self.pong.borrow_mut().update(response);
            }
            // The caller may have given up already.
            if let Some(waiting) = self.calls.borrow_mut().remove(&id) {
                let result = match body {
                    Some(answer::Body::Failure(failure)) => Err(from_failure(failure)),
                    Some(body) => Ok(body),
                    None => Err(Error::unknown("the peer's answer is empty")),
                };
                waiting.end(result);
            }
        }
        Ok(())
    }

    async fn write(&self, mut write: WriteHalf<'_>) -> Result<()> {
        loop {
            let pieces = self.outbox.borrow_mut().take();
            if pieces.is_empty() {
                self.wake.notified().await;
                continue;
            }
            write_frames(&mut write, &pieces).await?;
            self.outbox.borrow_mut().written(&pieces);
        }
    }

    fn disconnected(&self) {
        self.connected.set(false);
        self.pong.take();
        self.tcp.take();
        self.outbox.borrow_mut().clear();
        let message = format!("connection to node {} was lost", self.node);
        for (_, waiting) in self.calls.borrow_mut().drain() {
            waiting.lose(&message);
        }
    }

    /// Ends calls to a leader that has been replaced.
    fn give_up_led_elsewhere(&self) {
        let leaders = self.leaders.borrow();
        let elsewhere = |_: &u64, waiting: &mut Waiting| {
            let leader = waiting.group.and_then(|group| leaders.get(&group));
            leader.is_some_and(|leader| *leader != self.node)
        };
        let message = format!(
            "node {} does not respond and is no longer the leader",
            self.node
        );
        for (_, waiting) in self.calls.borrow_mut().extract_if(elsewhere) {
            waiting.lose(&message);
        }
    }
}

impl Waiting {
    fn end(self, result: Result<answer::Body>) {
        let result = match (&self.unsent, result) {
            (Some(unsent), Ok(answer::Body::Reply(reply))) => match self.on_loss {
                OnLoss::Retry => unsent.admit(Ok(reply)).map(answer::Body::Reply),
                OnLoss::Unknown => Ok(answer::Body::Reply(unsent.arrived(reply))),
            },
            (Some(unsent), Err(error)) => Err(unsent.told(error)),
            (_, result) => result,
        };
        let _ = self.sender.send(result);
    }

    fn lose(self, message: &str) {
        let _ = self.sender.send(Err(match self.on_loss {
            OnLoss::Retry => Error::retry(sqlstate::CONNECTION_FAILURE, message),
            OnLoss::Unknown => Error::unknown(message),
        }));
    }
}

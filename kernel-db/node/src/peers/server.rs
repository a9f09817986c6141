//! Connections from the other nodes: Raft messages go to the event loop's inbox, calls to the
//! gateway.
//!
//! Calls are started in the order in which they arrive and answered in the order in which they finish.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::arrivals::Arrivals;
use crate::event_loop::EventLoop;
use crate::protocol::{
    Answer, Call, FetchPiece, FrameReader, Hello, PROTOCOL, RaftBatch, answer, call, encode_frame,
    frame, to_failure, write_frames,
};
use kernel_base::error::{Error, Result};
use kernel_host::clock::NodeClock;
use kernel_host::peers::disks::Disks;
use kernel_host::peers::tls;
use kernel_host::tasks::{spawn_blocking, spawn_local};
use kernel_replication::partition::Input;
use kernel_storage::transfer::read_piece;
use pg_wire::login::{Guest, Lobby};
use pg_wire::{ReadHalf, Socket, WriteHalf, keep_alive};

/// Calls of one peer under way at once.
const CALLS_MAX: usize = 65_536;
/// Log entries from this length on share the memory of the frame that they came in, if a good part of it is theirs.
const SHARED_BYTES_MIN: usize = 64 << 10;
/// Bytes of a checkpoint sent at once at most, whatever is asked for.
const PIECE_BYTES_MAX: u64 = 4 << 20;

/// Answers the calls of peers. Must start the work before it returns, so that order is kept.
pub trait Calls {
    /// `cancel` is set when the caller gives up.
    fn call(
        &self,
        from: u64,
        body: call::Body,
        cancel: Arc<AtomicBool>,
    ) -> LocalBoxFuture<'static, Result<answer::Body>>;
}

/// What every connection of peers needs.
pub struct PeerServer {
    pub own: u64,
    pub cluster: u128,
    pub event_loop: Rc<EventLoop>,
    pub arrivals: Rc<Arrivals>,
    pub calls: Rc<dyn Calls>,
}

impl PeerServer {
    /// Accepts connections for ever; they end with this. With `owner_only`, it refuses all Unix
    /// users but its own and root.
    pub async fn run(self: Rc<Self>, listener: TcpListener, disks: Disks, owner_only: bool) {
        let disks = Rc::new(disks);
        let mut connections = JoinSet::new();
        let lobby = Lobby::new();
        loop {
            while connections.try_join_next().is_some() {}
            lobby.wait_for_room().await;
            match listener.accept().await {
                Ok((stream, _)) => {
                    // Without it small frames wait for the peer's acknowledgement.
                    let _ = stream.set_nodelay(true);
                    let (server, disks) = (Rc::clone(&self), Rc::clone(&disks));
                    let is_secure = self.event_loop.loops().node.certificates.is_some();
                    let guest = (is_secure || owner_only).then(|| lobby.enter());
                    connections.spawn_local(async move {
                        if let Some(socket) = server.authenticate(stream, guest).await
                            && let Err(error) = server.greet(socket, &disks).await
                        {
                            tracing::info!("peer connection closed: {error}");
                        }
                    });
                }
                // Out of file descriptors: it may pass.
                Err(error) => {
                    tracing::warn!("cannot accept a peer connection: {error}");
                    tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                }
            }
        }
    }

    /// Returns the connection if it may come from a node. Without `guest`, any connection may.
    async fn authenticate(&self, stream: TcpStream, guest: Option<Guest>) -> Option<Socket> {
        let accepted = match (&self.event_loop.loops().node.certificates, guest) {
            (Some(certificates), guest) => tls::accept(certificates, stream, guest?).await,
            (None, Some(guest)) => tls::accept_local(stream, guest).await,
            (None, None) => Ok(Socket::Tcp(stream)),
        };
        // Strangers must not fill the log. A refused node logs the cause itself.
        let accepted =
            accepted.inspect_err(|error| tracing::debug!("peer connection refused: {error}"));
        accepted.inspect(keep_alive).ok()
    }

    /// Checks the handshake, and serves the connection on the loop that matches the caller's. With
    /// the same `cores` on both nodes, Raft messages then arrive at the loop of their group.
    async fn greet(&self, mut stream: Socket, disks: &Disks) -> Result<()> {
        let mut frames = FrameReader::new(&mut stream);
        let Some(frame::Body::Hello(hello)) = frames.next().await? else {
            return Err(Error::retry(
                sqlstate::PROTOCOL_VIOLATION,
                "the peer did not begin with a handshake",
            ));
        };
        let buffered = frames.into_buffered();
        let from = match self.check(&hello, disks) {
            Ok(from) => from,
            Err(error) => {
                write_frames(&mut stream, &[tls::refusal(&error)]).await?;
                return Err(error);
            }
        };
        let loops = self.event_loop.loops();
        let index = hello.event_loop as usize % loops.count();
        if index == self.event_loop.index() {
            return self.serve(from, stream, buffered).await;
        }
        let not_moved = |e| {
            Error::retry(
                sqlstate::CONNECTION_FAILURE,
                format!("cannot move it to its event loop: {e}"),
            )
        };
        let stream = stream.into_std().map_err(not_moved)?;
        let served = loops.ask(index, move |server: Rc<Self>| async move {
            let stream = stream.register().map_err(not_moved)?;
            server.serve(from, stream, buffered).await
        });
        served.await.unwrap_or(Ok(()))
    }

    fn serve(
        &self,
        from: u64,
        mut stream: Socket,
        buffered: BytesMut,
    ) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (read, write) = stream.split();
            let mut frames = FrameReader::resume(read, buffered);
            let answers = Rc::new(Answers::new(self.event_loop.clock()));
            let onward = tokio::select! {
                result = self.read(from, &mut frames, &answers) => result?,
                result = answers.write(write) => return result,
            };
            let Some(hello) = onward else { return Ok(()) };
            let buffered = frames.into_buffered().freeze();
            self.event_loop.peers().relay(stream, hello, buffered).await
        })
    }

    fn check(&self, hello: &Hello, disks: &Disks) -> Result<u64> {
        let versions = &self.event_loop.loops().node.versions;
        versions.admit(hello.from, hello.protocol, hello.floor)?;
        if hello.cluster[..] != self.cluster.to_be_bytes() || hello.to != self.own {
            return Err(Error::new(
                sqlstate::SQLSERVER_REJECTED_ESTABLISHMENT_OF_SQLCONNECTION,
                format!(
                    "node {} belongs to another cluster, or wrongly expects node {} at this address",
                    hello.from, hello.to
                ),
            )
            .hint("`nodes` must be the same list in every node's configuration"));
        }
        disks.check(hello.from, hello.disk)?;
        // A new node must have the cluster's floor before it stores anything in a newer format.
        if hello.from != 0 {
            versions.raise(hello.floor.min(PROTOCOL), 0)?;
        }
        Ok(hello.from)
    }

    /// Returns a second handshake, by which a node asks this one to relay its connection.
    async fn read(
        &self,
        from: u64,
        frames: &mut FrameReader<ReadHalf<'_>>,
        answers: &Rc<Answers>,
    ) -> Result<Option<Hello>> {
        while let Some(body) = frames.next().await? {
            match body {
                frame::Body::Raft(batch) => self.raft(batch)?,
                frame::Body::Call(call) => self.start(from, call, answers),
                frame::Body::Hello(hello) if from != 0 && hello.from == from => {
                    return Ok(Some(hello));
                }
                _ => {
                    return Err(Error::retry(
                        sqlstate::PROTOCOL_VIOLATION,
                        "unexpected frame from a peer",
                    ));
                }
            }
        }
        Ok(None)
    }

    fn raft(&self, batch: RaftBatch) -> Result<()> {
        #[cfg(feature = "next-version")]
        let batch = kernel_host::peers::next_version::decode(batch);
        let frame: usize = batch.messages.iter().map(|m| m.message.len()).sum();
        for message in batch.messages {
            let mut decoded =
                Message::parse_from_carllerche_bytes(&message.message).map_err(|e| {
                    Error::retry(
                        sqlstate::PROTOCOL_VIOLATION,
                        format!("cannot decode a Raft message: {e}"),
                    )
                })?;
            for entry in decoded.mut_entries().iter_mut() {
                if entry.data.len() < SHARED_BYTES_MIN.max(frame / 4) {
                    entry.data = Bytes::copy_from_slice(&entry.data);
                }
            }
            let (group, loops) = (message.group, self.event_loop.loops());
            if self.event_loop.owns(group) {
                self.deliver(group, decoded);
            } else {
                loops.post(loops.owner(group), move |server: Rc<Self>| {
                    server.deliver(group, decoded)
                });
            }
        }
        Ok(())
    }

    /// Runs on the loop of `group`.
    fn deliver(&self, group: u32, message: Message) {
        // The leader of a group that this node is to have a replica of.
        let fills = matches!(
            message.get_msg_type(),
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
        );
        if fills && let Err(error) = self.event_loop.join(group) {
            // The leader says it again.
            tracing::warn!(group, "cannot create a replica: {error}");
        }
        if message.get_msg_type() == MessageType::MsgTimeoutNow
            && let Some(replica) = self.event_loop.group(group)
        {
            replica.leadership.borrow_mut().note_handover(message.term);
        }
        if message.get_msg_type() == MessageType::MsgSnapshot {
            self.arrivals.arrive(group, message);
        } else {
            self.event_loop.send(group, Input::Message(message));
        }
    }

    /// A piece of a checkpoint that is offered here.
    fn piece(&self, from: u64, ask: FetchPiece) -> LocalBoxFuture<'static, Result<answer::Body>> {
        let Some(store) = self.event_loop.store(ask.group) else {
            let error = Error::retry(
                sqlstate::CHECKPOINT_GONE,
                "this node has no replica of the partition",
            );
            return std::future::ready(Err(error)).boxed_local();
        };
        self.event_loop
            .send(ask.group, Input::SnapshotProgress { to: from });
        let work = spawn_blocking(move || {
            let limit = ask.limit.min(PIECE_BYTES_MAX);
            read_piece(store.dir(), ask.checkpoint, &ask.file, ask.offset, limit)
        });
        async move {
            let piece = work.await.unwrap_or_else(|e| {
                Err(Error::internal(format!(
                    "the checkpoint read task failed: {e}"
                )))
            });
            piece.map(answer::Body::Reply)
        }
        .boxed_local()
    }

    fn start(&self, from: u64, call: Call, answers: &Rc<Answers>) {
        let id = call.id;
        let Some(body) = call.body else {
            answers.push(id, Err(Error::unsupported("this kind of peer request")));
            return;
        };
        if answers.open.get() >= CALLS_MAX {
            answers.push(
                id,
                Err(Error::busy("too many concurrent requests from one peer")),
            );
            return;
        }
        if let Err(error) = self.event_loop.clock().observe(call.seen)
            && is_for_a_partition(&body)
        {
            answers.push(id, Err(error));
            return;
        }
        answers.open.set(answers.open.get() + 1);
        let cancel = Arc::new(AtomicBool::new(false));
        answers.cancels.borrow_mut().insert(id, Arc::clone(&cancel));
        let work = match body {
            call::Body::FetchPiece(ask) => self.piece(from, ask),
            call::Body::SnapshotDone(done) => {
                let (to, arrived) = (from, done.arrived);
                self.event_loop
                    .send(done.group, Input::SnapshotDone { to, arrived });
                std::future::ready(Ok(answer::Body::Reply(Bytes::new()))).boxed_local()
            }
            call::Body::Cancel(given_up) => {
                // What is over already has no flag any more.
                if let Some(cancel) = answers.cancels.borrow().get(&given_up.call) {
                    cancel.store(true, Ordering::Relaxed);
                }
                std::future::ready(Ok(answer::Body::Reply(Bytes::new()))).boxed_local()
            }
            body => self.calls.call(from, body, cancel),
        };
        let answers = Rc::clone(answers);
        spawn_local(async move {
            let result = work.await;
            answers.open.set(answers.open.get() - 1);
            answers.cancels.borrow_mut().remove(&id);
            answers.push(id, result);
        });
    }
}

/// It is done at a time, which must be above what the caller has seen.
fn is_for_a_partition(body: &call::Body) -> bool {
    matches!(
        body,
        call::Body::Execute(_)
            | call::Body::Transact(_)
            | call::Body::Statement(_)
            | call::Body::ReadOverlays(_)
            | call::Body::SnapshotTs(_)
            | call::Body::SnapshotAt(_)
    )
}

/// Answers waiting to be written; at most `CALLS_MAX`.
struct Answers {
    clock: Rc<NodeClock>,
    queue: RefCell<Vec<Bytes>>,
    open: Cell<usize>,
    /// Of the calls under way, by their ids.
    cancels: RefCell<HashMap<u64, Arc<AtomicBool>>>,
    wake: Notify,
}

impl Answers {
    fn new(clock: Rc<NodeClock>) -> Self {
        Self {
            clock,
            queue: RefCell::default(),
            open: Cell::new(0),
            cancels: RefCell::default(),
            wake: Notify::new(),
        }
    }

    fn push(&self, id: u64, result: Result<answer::Body>) {
        let body = result.unwrap_or_else(|error| answer::Body::Failure(to_failure(&error)));
        let frame = encode_frame(frame::Body::Answer(Answer {
            id,
            seen: self.clock.seen(),
            body: Some(body),
        }));
        self.queue.borrow_mut().push(frame);
        self.wake.notify_one();
    }

    async fn write(&self, mut write: WriteHalf<'_>) -> Result<()> {
        loop {
            let frames = std::mem::take(&mut *self.queue.borrow_mut());
            if frames.is_empty() {
                self.wake.notified().await;
                continue;
            }
            write_frames(&mut write, &frames).await?;
        }
    }
}

//! Accepts clients and starts their connections.
//!
//! Runs inside a `LocalSet` on the event loop. Past the bound of connections new ones get 53300
//! after their startup message (cancel requests still work); far past it they are closed unheard.
//! The same holds when file descriptors run short (`descriptors`).

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use pg_wire::login::{Guest, Lobby};
use pg_wire::startup::Encryption;
use pg_wire::{Socket, StdSocket};
use pgwire::messages::response::TransactionStatus;
use pgwire::messages::startup::{Authentication, BackendKeyData, SecretKey};
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::backend::{Backend, ConnInfo, Login};
use super::budget::{Budget, Share};
use super::connection;
use super::descriptors::{self, Room};
use super::dispatch::{Arrival, Dispatcher, Seat, Transfer};
use super::listener::{Listener, OFFER};
use super::local_users::check_local_user;
use super::login::Gate;
use super::pipelined::Pipelined;
use super::queue::Queue;
use super::reader::Reader;
use super::reply;
use super::running::Running;
use super::settings::{Changed, Settings};
use super::startup::{self, Hello, Opened};
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::unsent::Unsent;

/// Connections that may be in their startup, or waiting to be told 53300, beyond the bound.
const STARTUP_EXTRA: usize = 64;
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Bounds of the client side.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Connections of this node; past it 53300.
    pub connections: usize,
    /// Bytes of one message; past it 54000.
    pub message_bytes: usize,
    /// Memory for the messages of all connections; past it 53200.
    pub requests: Arc<Budget>,
    /// Memory for prepared statements of all connections; past it 53200.
    pub kept: Arc<Budget>,
    /// Memory for results that clients have not read; past it 53200.
    pub unsent: Arc<Unsent>,
    /// Unanswered Syncs of one connection; past it nothing more is read from it.
    pub pending: usize,
    /// Transactions of all deep pipelines; past it nothing more is read from those connections.
    pub pipelined: Arc<Pipelined>,
    /// Time to send the startup message and, on a secure node, to log in.
    pub startup: Duration,
    /// Time that connections get to receive what is running when the node stops.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 1_000,
            message_bytes: 64 << 20,
            requests: Budget::new(256 << 20),
            kept: Budget::new(256 << 20),
            unsent: Unsent::new(256 << 20),
            pending: 1_024,
            pipelined: Pipelined::new(8_192),
            startup: Duration::from_secs(10),
            drain: Duration::from_secs(2),
        }
    }
}

/// The client side of one event loop. It can move to that loop's thread.
pub struct Server {
    /// Only the first loop has one.
    listener: Option<Listener>,
    transfers: UnboundedReceiver<Transfer>,
    event_loop: usize,
    dispatcher: Arc<Dispatcher>,
    limits: Limits,
    stop: CancellationToken,
    offer: Option<String>,
    owner_only: Option<SocketAddr>,
}

struct Shared {
    backend: Rc<dyn Backend>,
    event_loop: usize,
    dispatcher: Arc<Dispatcher>,
    limits: Limits,
    stop: CancellationToken,
    /// The Unix socket, as TCP clients are told of it.
    offer: Option<String>,
    /// See [`Listener::for_owner_only`].
    owner_only: Option<SocketAddr>,
    /// Only the accepting loop of a secure node has one.
    gate: Option<Gate>,
}

/// [`Server::serve`] for a backend with one event loop and one partition.
pub async fn serve(
    listener: impl Into<Listener>,
    backend: Rc<dyn Backend>,
    limits: Limits,
    stop: CancellationToken,
) {
    let mut servers = Server::for_loops(listener.into(), 1, &[0], &limits, &stop);
    servers.remove(0).serve(backend).await;
}

impl Server {
    /// One server for each loop. `owners` names the loop of each partition, and `limits` hold for
    /// all loops together.
    pub fn for_loops(
        listener: Listener,
        loops: usize,
        owners: &[usize],
        limits: &Limits,
        stop: &CancellationToken,
    ) -> Vec<Self> {
        let (dispatcher, queues) = Dispatcher::new(loops, owners);
        let owner_only = listener.owner_only;
        let (offer, mut listener) = (listener.offer(), Some(listener));
        let server = |(event_loop, transfers)| Self {
            listener: listener.take(),
            transfers,
            event_loop,
            dispatcher: Arc::clone(&dispatcher),
            limits: limits.clone(),
            stop: stop.clone(),
            offer: offer.clone(),
            owner_only,
        };
        queues.into_iter().enumerate().map(server).collect()
    }

    /// Serves clients until `stop` is cancelled, then waits for their connections to end, at most
    /// `limits.drain`.
    pub fn serve(self, backend: Rc<dyn Backend>) -> futures::future::LocalBoxFuture<'static, ()> {
        // Boxed, so that the connections' code is compiled in this crate.
        Box::pin(self.accept_all(backend))
    }

    async fn accept_all(mut self, backend: Rc<dyn Backend>) {
        let security = self.listener.as_mut().and_then(|own| own.security.take());
        let shared = Rc::new(Shared {
            gate: security.map(|security| Gate::new(security, Rc::clone(&backend))),
            backend,
            event_loop: self.event_loop,
            dispatcher: self.dispatcher,
            limits: self.limits,
            // Each poll of a token takes its lock, which the loops must not share.
            stop: self.stop.child_token(),
            offer: self.offer,
            owner_only: self.owner_only,
        });
        let lobby = shared.gate.as_ref().map(|gate| &gate.lobby);
        // Connections that have not logged in never take the seats of those that have.
        let sockets_max =
            shared.limits.connections + STARTUP_EXTRA + lobby.map_or(0, |_| Lobby::GUESTS_MAX);
        let mut clients = JoinSet::new();
        loop {
            tokio::select! {
                (socket, peer) = accept(self.listener.as_ref(), lobby) => {
                    let room = Room::of(&socket);
                    if room == Room::None {
                        continue;
                    }
                    if let Some(seat) = shared.dispatcher.seat(sockets_max) {
                        let guest = lobby.map(Lobby::enter);
                        clients.spawn_local(client(shared.clone(), socket, peer, seat, guest, room));
                    } else {
                        // Nothing is read, and the error fits the empty socket, so the task ends at once.
                        let error = too_many_clients(shared.limits.connections);
                        clients.spawn_local(async move { refuse(socket, &error).await });
                    }
                }
                Some(transfer) = self.transfers.recv() => match transfer {
                    Transfer::Cancel(pid, socket, seat) => {
                        shared.backend.cancel(pid);
                        if let Some(Ok(socket)) = socket.map(StdSocket::register) {
                            clients.spawn_local(close(socket, seat));
                        }
                    }
                    Transfer::Client(socket, arrival) => match socket.register() {
                        Ok(socket) => drop(clients.spawn_local(session(shared.clone(), socket, arrival))),
                        Err(error) => tracing::warn!(%error, "cannot take over a client connection"),
                    },
                },
                () = shared.stop.cancelled() => break,
            }
            while clients.try_join_next().is_some() {}
        }
        drop((self.listener, self.transfers));
        let drained = tokio::time::timeout(shared.limits.drain, async {
            while clients.join_next().await.is_some() {}
        });
        if drained.await.is_err() {
            tracing::warn!(
                connections = clients.len(),
                "closing client connections that did not drain"
            );
        }
    }
}

/// Without a listener it never returns.
async fn accept(listener: Option<&Listener>, lobby: Option<&Arc<Lobby>>) -> (Socket, String) {
    let Some(listener) = listener else {
        return std::future::pending().await;
    };
    if let Some(lobby) = lobby {
        lobby.wait_for_room().await;
    }
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => {
                // Out of file descriptors, mostly: let some be closed.
                tracing::warn!(%error, "cannot accept a client connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Reads the startup message. On a secure node it also runs the login. `None` if the client was
/// refused or has gone.
async fn open(
    shared: &Shared,
    mut socket: Socket,
    input: &mut BytesMut,
    peer: &str,
) -> Option<(Socket, Opened)> {
    let (socket, opened) = match &shared.gate {
        Some(gate) => Box::pin(gate.open(socket, input, peer)).await?,
        None => {
            let opened = startup::open(&mut socket, input, Encryption::Unavailable).await;
            (socket, opened)
        }
    };
    // A cancel request has its key, and its sender may have closed the socket already.
    let opened = match opened {
        Ok(Opened::Hello(hello)) if shared.owner_only.is_some() => {
            let admitted = check_local_user(&socket, shared.owner_only).await;
            admitted.map(|()| Opened::Hello(hello))
        }
        other => other,
    };
    match opened {
        Ok(opened) => Some((socket, opened)),
        Err(error) => {
            refuse(socket, &error).await;
            None
        }
    }
}

/// Opens a connection, and passes it or its cancel request to the right loop.
async fn client(
    shared: Rc<Shared>,
    socket: Socket,
    peer: String,
    mut seat: Seat,
    guest: Option<Guest>,
    room: Room,
) {
    let mut input = BytesMut::with_capacity(1 << 10);
    let opening = async {
        let (limit, opening) = (
            shared.limits.startup,
            open(&shared, socket, &mut input, &peer),
        );
        match guest {
            Some(guest) => guest.run(limit, opening).await?,
            None => tokio::time::timeout(limit, opening).await.ok()?,
        }
    };
    let Some(Some((socket, opened))) = shared.stop.run_until_cancelled(Box::pin(opening)).await
    else {
        return;
    };
    let hello = match opened {
        Opened::Hello(hello) => *hello,
        Opened::Cancel { pid, secret } => {
            // A client may take the closing of the socket as the sign that its request has arrived.
            if let Some(event_loop) = shared.dispatcher.loop_of(pid, &secret) {
                shared.dispatcher.send(
                    event_loop,
                    Transfer::Cancel(pid, socket.into_std().ok(), seat),
                );
            } else {
                close(socket, seat).await;
            }
            return;
        }
        Opened::Tls | Opened::Gone => return,
    };
    let assigned = match room {
        Room::Enough => seat.assign(hello.partition),
        Room::ForRefusal | Room::None => Err(descriptors::exhausted()),
    };
    let event_loop = match assigned {
        Ok(event_loop) => event_loop,
        Err(error) => return refuse_login(&shared, socket, &hello.login(&peer), &error).await,
    };
    let arrival = Box::new(Arrival {
        hello,
        peer,
        input,
        seat,
    });
    if event_loop == shared.event_loop {
        return session(shared, socket, arrival).await;
    }
    match socket.into_std() {
        Ok(socket) => shared
            .dispatcher
            .send(event_loop, Transfer::Client(socket, arrival)),
        Err(error) => tracing::warn!(%error, "cannot hand over a client connection"),
    }
}

/// Serves a connection on its own loop.
async fn session(shared: Rc<Shared>, mut socket: Socket, arrival: Box<Arrival>) {
    let mut seat = arrival.seat;
    let login = arrival.hello.login(&arrival.peer);
    match start(&shared, &mut socket, arrival.hello, &login, &mut seat).await {
        Ok(Some(started)) => started.run(&shared, socket, arrival.input).await,
        Ok(None) => {}
        Err(error) => refuse_login(&shared, socket, &login, &error).await,
    }
}

/// Ends a cancel request. Over TLS, libpq reports an error unless it gets a close_notify.
async fn close(mut socket: Socket, _seat: Seat) {
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, socket.shutdown()).await;
}

fn too_many_clients(connections_max: usize) -> Error {
    let message =
        format!("sorry, too many clients already: the limit is {connections_max} per node");
    Error::retry(sqlstate::TOO_MANY_CONNECTIONS, message)
        .hint("connect to another node, or raise connections_max")
}

async fn refuse_login(shared: &Shared, socket: Socket, login: &Login, error: &Error) {
    if login.method.is_some() {
        shared.backend.login_refused(login, error.message());
    }
    refuse(socket, error).await;
}

async fn refuse(mut socket: Socket, error: &Error) {
    let mut out = BytesMut::new();
    if reply::error(&mut out, error, true).is_ok() {
        // The client may be gone already; there is nobody else to tell.
        let _ = socket.write_all(&out).await;
        let _ = socket.shutdown().await;
    }
}

/// Greets the client; `None` if it went away meanwhile.
async fn start(
    shared: &Shared,
    socket: &mut Socket,
    mut hello: Hello,
    login: &Login,
    seat: &mut Seat,
) -> Result<Option<Started>> {
    let admission = shared.backend.admit(login).await?;
    let mut context = admission.context;
    for (name, value) in std::mem::take(&mut context.settings) {
        hello.settings.inherit(name, value);
    }
    let timeout = admission.statement_timeout.with_session(&hello.settings);
    hello.warnings.extend(admission.warnings);
    hello.warnings.extend(timeout.warning());
    let key = if hello.long_keys {
        SecretKey::Bytes(Bytes::copy_from_slice(&rand::random::<[u8; 32]>()))
    } else {
        SecretKey::I32(rand::random())
    };
    let (pids, connections_max) = (shared.backend.pids(), shared.limits.connections);
    let Some(pid) = seat.register(key.to_bytes(), &pids, connections_max) else {
        return Err(too_many_clients(connections_max));
    };
    if login.method.is_some() {
        shared.backend.logged_in(login, pid);
    }
    let offer = shared
        .offer
        .as_deref()
        .filter(|_| matches!(socket, Socket::Tcp(_)));
    let owner = shared.owner_only.map(|_| socket_owner::own_uid());
    let announcement = shared.backend.announcement();
    let key = BackendKeyData::new(pid, key);
    let greeting = greeting(&hello, key, offer, owner, announcement)?;
    if socket.send(&greeting).await.is_err() {
        return Ok(None);
    }
    let started = Started::new(pid, login.client.clone(), hello, context);
    started.info.set_statement_timeout(timeout);
    Ok(Some(Started {
        _permit: admission.permit,
        ..started
    }))
}

fn greeting(
    hello: &Hello,
    key: BackendKeyData,
    offer: Option<&str>,
    owner: Option<u32>,
    announcement: Option<(&str, String)>,
) -> Result<BytesMut> {
    let mut out = BytesMut::new();
    if let Some(negotiate) = &hello.negotiate {
        reply::put(&mut out, negotiate)?;
    }
    reply::put(&mut out, &Authentication::Ok)?;
    for (name, value) in hello.settings.all(true) {
        reply::parameter_status(&mut out, name, &value)?;
    }
    reply::parameter_status(&mut out, "session_authorization", &hello.user)?;
    if let Some(offer) = offer {
        reply::parameter_status(&mut out, OFFER, offer)?;
    }
    if let Some(uid) = owner {
        reply::parameter_status(&mut out, socket_owner::PARAMETER, &uid.to_string())?;
    }
    if let Some((name, value)) = announcement {
        reply::parameter_status(&mut out, name, &value)?;
    }
    reply::put(&mut out, &key)?;
    for warning in &hello.warnings {
        reply::notice(&mut out, warning)?;
    }
    reply::ready(&mut out, TransactionStatus::Idle)?;
    Ok(out)
}

/// A connection that has been greeted.
struct Started {
    info: Rc<ConnInfo>,
    settings: Settings,
    next_request: u64,
    _permit: Option<Rc<dyn std::any::Any>>,
}

impl Started {
    fn new(pid: i32, peer: String, hello: Hello, context: Context) -> Self {
        let mut context = Context { pid, ..context };
        context.put_all(hello.settings.values());
        let info = Rc::new(ConnInfo::new(
            peer,
            hello.session,
            hello.next_request,
            context,
        ));
        Self {
            info,
            settings: hello.settings,
            next_request: hello.next_request,
            _permit: None,
        }
    }

    async fn run(self, shared: &Shared, socket: Socket, input: BytesMut) {
        let info = self.info;
        let queue = Rc::new(Queue::new(
            shared.limits.pending,
            Share::of(&shared.limits.requests),
            Arc::clone(&shared.limits.unsent),
            Running::new(
                shared.backend.direct_calls(&info),
                Arc::clone(&shared.limits.pipelined),
            ),
        ));
        let names: Vec<_> = self.settings.all(false).map(|(name, _)| name).collect();
        let mut reader = Reader::new(
            shared.backend.clone(),
            info.clone(),
            queue.clone(),
            Share::of(&shared.limits.kept),
            self.settings,
            self.next_request,
        );
        for name in names {
            reader.took_effect(&Changed {
                name,
                reported: false,
            });
        }
        let _registered = Registered::new(shared, info.clone());
        let message_bytes = shared.limits.message_bytes;
        connection::run(
            socket,
            input,
            reader,
            info,
            queue,
            message_bytes,
            shared.stop.clone(),
        )
        .await;
    }
}

/// The backend's knowledge of a connection: taken back however the connection ends, also when its task is dropped.
struct Registered<'a> {
    shared: &'a Shared,
    info: Rc<ConnInfo>,
}

impl<'a> Registered<'a> {
    fn new(shared: &'a Shared, info: Rc<ConnInfo>) -> Self {
        shared.backend.connected(&info);
        Self { shared, info }
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        self.shared.backend.disconnected(&self.info);
    }
}

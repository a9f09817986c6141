//! Keeps a link connected: directly, or through one other node while the direct route is cut.
//!
//! The caller greets the relay as usual, and then sends a second `Hello` that names the peer. The
//! relay connects to that peer, passes the `Hello` on, and copies bytes in both directions. So Raft
//! messages and calls keep their order, and the peer checks the caller as on a direct connection.
//! A relay uses only a direct link of its own, so no route has a cycle. Each hop has its own TLS.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use kernel_api::certificates;
use kernel_base::error::{Class, Error, Result};
use rand::seq::IteratorRandom;
use socket_owner::Owner;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::disks::LOST;
use super::{Link, PADDING, PING_ID, Peers, SILENCE_MAX, Socket};
use crate::process::fatal;
use crate::protocol::{Answer, FrameReader, Hello, PROTOCOL, encode_frame, frame, write_frames};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Between two attempts: short at first, so that a node that starts is found at once.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));
/// A relayed link returns to the direct route after this many good probes in a row.
const GOOD_PROBES: u32 = 3;
/// The return ends the calls under way, so it waits this long for a moment without any.
const IDLE_WAIT: Duration = Duration::from_secs(5);
const IDLE_POLL: Duration = Duration::from_millis(5);
/// Between two looks at why a link is not direct.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(2);
/// A relay's buffer for each direction.
const RELAY_BYTES: usize = 64 << 10;

fn lost(cause: impl ToString) -> Error {
    Error::retry(sqlstate::CONNECTION_FAILURE, cause.to_string())
}

async fn dial(address: SocketAddr) -> Option<TcpStream> {
    let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
        .await
        .ok()?
        .ok()?;
    // Without it small frames wait for the peer's acknowledgement.
    let _ = stream.set_nodelay(true);
    Some(stream)
}

/// Any Unix user can take the port of a stopped node, and must not get its log entries.
async fn check_listener(stream: &TcpStream) -> Result<()> {
    let accepted = timeout(SILENCE_MAX, Owner::of_server(stream)).await;
    let accepted = accepted.map_err(|_| lost("the peer does not accept the connection"))?;
    let owner = accepted.map_err(lost)?;
    if owner.is_own_or_root() {
        return Ok(());
    }
    let message = format!("Unix user {} listens on the peer's port", owner.uid);
    let error = Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message);
    Err(error.hint("stop that program, and start the node"))
}

impl Peers {
    /// The peers that this loop reaches only through a relay, each with that relay.
    pub fn relayed(&self) -> Vec<(u64, u64)> {
        let links = self.links.borrow();
        let connected = links.values().filter(|link| link.connected.get());
        connected
            .filter_map(|link| Some((link.node, link.relay.get()?)))
            .collect()
    }

    /// The peers whose direct route passes small packets only.
    pub fn dropping_large_packets(&self) -> Vec<(u64, SocketAddr)> {
        let links = self.links.borrow();
        let dropping = links.values().filter(|link| link.drops_large_packets.get());
        dropping.map(|link| (link.node, link.address)).collect()
    }

    pub fn address(&self, node: u64) -> Option<SocketAddr> {
        self.link(node).map(|link| link.address)
    }

    /// Runs until its task is aborted.
    pub(super) async fn keep_connected(self: Rc<Self>, link: Rc<Link>) {
        tokio::join!(self.reconnect(&link), self.diagnose(&link));
    }

    /// A peer that is paused between two probes looks the same once, so it takes two rounds.
    async fn diagnose(&self, link: &Link) {
        let mut was_suspect = false;
        loop {
            crate::metronome::pause(DIAGNOSIS_INTERVAL).await;
            let is_suspect = !link.is_direct()
                && self.probe(link, &[]).await
                && !self.probe(link, &PADDING).await;
            link.drops_large_packets.set(is_suspect && was_suspect);
            was_suspect = is_suspect;
        }
    }

    async fn reconnect(&self, link: &Link) {
        let mut backoff = BACKOFF.0;
        loop {
            let started = Instant::now();
            let mut has_responded = self.connect(link, None).await;
            if !has_responded && let Some(relay) = self.relay_to(link.node) {
                has_responded = self.connect(link, Some(&relay)).await;
            }
            if has_responded && started.elapsed() > BACKOFF.1 {
                backoff = BACKOFF.0;
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF.1);
        }
    }

    fn relay_to(&self, node: u64) -> Option<Rc<Link>> {
        let links = self.links.borrow();
        let reaches =
            |link: &&Rc<Link>| link.is_direct() && link.pong.borrow().reaches.contains(&node);
        links
            .values()
            .filter(reaches)
            .choose(&mut rand::rng())
            .cloned()
    }

    /// Serves one connection to its end. Returns true if the peer has responded, even with a
    /// refusal, which no relay may get around.
    async fn connect(&self, link: &Link, relay: Option<&Link>) -> bool {
        let Some(stream) = dial(relay.unwrap_or(link).address).await else {
            return false;
        };
        let (node, relay) = (link.node, relay.map(|relay| relay.node));
        tracing::info!(node, relay, "connected");
        link.relay.set(relay);
        let error = match self.secure(stream).await {
            Ok(socket) => {
                for to in relay.into_iter().chain([node]) {
                    link.enqueue(self.hello(to));
                }
                tokio::select! {
                    error = link.serve(socket) => error,
                    () = self.until_direct(link), if relay.is_some() => lost("the direct route works again"),
                }
            }
            Err(error) => error,
        };
        let was_connected = link.connected.get();
        link.disconnected();
        if error.sqlstate() == LOST {
            fatal(&error);
        }
        if error.class() == Class::Request {
            tracing::warn!(node, "refused: {error}");
            return true;
        }
        tracing::info!(node, "disconnected: {error}");
        was_connected
    }

    async fn secure(&self, stream: TcpStream) -> Result<Socket> {
        if self.owner_only {
            check_listener(&stream).await?;
        }
        certificates::connect(self.certificates.as_deref(), stream).await
    }

    fn hello(&self, to: u64) -> Bytes {
        encode_frame(frame::Body::Hello(Hello {
            protocol: PROTOCOL,
            floor: self.versions.get().floor,
            cluster: Bytes::copy_from_slice(&self.cluster.to_be_bytes()),
            from: self.own,
            to,
            disk: self.disk,
            event_loop: self.event_loop,
        }))
    }

    /// Resolves when a relayed link should return to the direct route.
    async fn until_direct(&self, link: &Link) {
        let mut good = 0;
        while good < GOOD_PROBES {
            sleep(BACKOFF.1).await;
            let is_good = self.probe(link, &PADDING).await;
            good = if is_good { good + 1 } else { 0 };
        }
        let deadline = Instant::now() + IDLE_WAIT;
        while !link.calls.borrow().is_empty() && Instant::now() < deadline {
            sleep(IDLE_POLL).await;
        }
    }

    /// True if the peer responds to a ping on a new direct connection.
    async fn probe(&self, link: &Link, padding: &'static [u8]) -> bool {
        timeout(SILENCE_MAX, self.ping(link, padding)).await == Ok(Some(()))
    }

    async fn ping(&self, link: &Link, padding: &'static [u8]) -> Option<()> {
        let mut socket = self.secure(dial(link.address).await?).await.ok()?;
        let frames = [self.hello(link.node), link.ping_frame(padding)];
        write_frames(&mut socket, &frames).await.ok()?;
        let response = FrameReader::new(socket).next().await.ok()??;
        matches!(response, frame::Body::Answer(Answer { id: PING_ID, .. })).then_some(())
    }

    /// Relays the connection of another node to `hello.to`. `buffered` has followed `hello`.
    pub async fn relay(&self, mut caller: Socket, hello: Hello, buffered: Bytes) -> Result<()> {
        let to = hello.to;
        let unreachable = || lost(format!("cannot relay to node {to}, which is not reachable"));
        let link = self
            .link(to)
            .filter(|link| link.is_direct())
            .ok_or_else(unreachable)?;
        let mut peer = self
            .secure(dial(link.address).await.ok_or_else(unreachable)?)
            .await?;
        write_frames(
            &mut peer,
            &[encode_frame(frame::Body::Hello(hello)), buffered],
        )
        .await?;
        let copy = tokio::io::copy_bidirectional_with_sizes(
            &mut caller,
            &mut peer,
            RELAY_BYTES,
            RELAY_BYTES,
        );
        // A peer that has vanished would never close its half.
        let vanished = async {
            while link.is_direct() {
                sleep(SILENCE_MAX).await;
            }
        };
        tokio::select! {
            copied = copy => copied.map(drop).map_err(lost),
            () = vanished => Err(unreachable()),
        }
    }
}

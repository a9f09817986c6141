//! The addresses that a task reaches from a network of its own.
//!
//! Process 1 listens on each, inside that network, and forwards the connections to the worker's
//! socket. It first sends the connection's [`Route`]. The worker checks every route, because the
//! task can use that socket too.
//!
//! A name gets an address on loopback, and a line in the task's `/etc/hosts`. So a client of any
//! protocol finds the cluster and the granted hosts. The HTTP proxy serves the ports that have no
//! listener.

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;
use std::time::Duration;

use dbos_client::listener::with_long_queue;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, UnixStream};

use super::{AllowedHost, RUNTIME, SOCKET_NAME, Sandbox, sys};
use crate::runner::protocol::{context, encode};

/// The address of the first name.
const NAMES: Ipv4Addr = Ipv4Addr::new(127, 78, 0, 1);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What a connection asks of the worker. It is sent as a line of JSON.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(tag = "route")]
pub enum Route {
    /// The database, as the task's owner. A connection without a route gets this one.
    Task,
    /// The database, as the user that the client names.
    Node,
    /// The host that the client's HTTP request names.
    Proxy,
    /// This host. For this route and for the proxy, the worker first sends a line. That is empty,
    /// or a refusal for the job's log.
    Host { host: AllowedHost },
}

/// An address inside the sandbox, and where it leads.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Forward {
    /// An address or a name.
    pub host: String,
    pub port: u16,
    pub route: Route,
}

impl Sandbox {
    /// True if the task is in the worker's network, from which it could reach the trunk.
    pub fn shares_network(&self) -> bool {
        self.grants.allow_network && !self.is_kept_apart()
    }

    /// Each forward with its address. All forwards of a name have the same one.
    fn addresses(&self) -> impl Iterator<Item = (&Forward, IpAddr)> {
        self.forwards.iter().map(|forward| {
            let address = match forward.host.parse::<IpAddr>() {
                Ok(address) if !address.is_unspecified() => address,
                Err(_) if forward.host != "localhost" => {
                    let before = self
                        .forwards
                        .iter()
                        .take_while(|other| other.host != forward.host);
                    Ipv4Addr::from_bits(NAMES.to_bits() + before.count() as u32).into()
                }
                _ => Ipv4Addr::LOCALHOST.into(),
            };
            (forward, address)
        })
    }

    /// The lines that the task needs in `/etc/hosts`.
    pub(super) fn host_lines(&self) -> String {
        let is_name = |host: &str| host != "localhost" && host.parse::<IpAddr>().is_err();
        let named = self
            .addresses()
            .filter(|(forward, _)| is_name(&forward.host));
        let lines = named.map(|(forward, address)| format!("{address} {}\n", forward.host));
        String::from_iter(std::collections::BTreeSet::from_iter(lines))
    }
}

/// The listeners of a sandbox's forwards.
#[derive(Default)]
pub struct Forwards(Vec<(TcpListener, Route)>);

impl Forwards {
    /// The caller is in the task's network, and may configure it. Of two forwards with the same
    /// address, the first counts.
    pub fn bind(sandbox: &Sandbox) -> io::Result<Self> {
        let mut bound = Vec::new();
        let mut listeners = Vec::new();
        for (index, (forward, ip)) in sandbox.addresses().enumerate() {
            let address = SocketAddr::new(ip, forward.port);
            if bound.contains(&address) {
                continue;
            }
            bound.push(address);
            let listen = || {
                if !ip.is_loopback() {
                    sys::add_loopback_address(ip, index)?;
                }
                TcpListener::bind(address).and_then(with_long_queue)
            };
            let failed = context(format!("cannot listen on {address} for {}", forward.host));
            listeners.push((listen().map_err(failed)?, forward.route.clone()));
        }
        Ok(Self(listeners))
    }

    pub fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        self.0.iter().map(|(listener, _)| listener.as_raw_fd())
    }

    /// Starts a thread that serves all listeners. Call this inside.
    pub fn serve(self) -> io::Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let accepting = self
            .0
            .into_iter()
            .map(|(listener, route)| accept(listener, route));
        let all = futures::future::join_all(accepting);
        std::thread::Builder::new().spawn(move || runtime.block_on(all))?;
        Ok(())
    }
}

async fn accept(listener: TcpListener, route: Route) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    loop {
        match listener.accept().await {
            Ok((client, _)) => drop(tokio::spawn(forward(client, route.clone()))),
            Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}

async fn forward(mut client: TcpStream, route: Route) -> io::Result<()> {
    client.set_nodelay(true)?;
    let mut worker = UnixStream::connect(Path::new(RUNTIME).join(SOCKET_NAME)).await?;
    worker.write_all(&encode(&route)?).await?;
    let (mut from_client, mut to_client) = client.split();
    let (from_worker, mut to_worker) = worker.split();
    let send = async {
        // A server that has stopped reading may still have sent its response.
        let _ = tokio::io::copy(&mut from_client, &mut to_worker).await;
        let _ = to_worker.shutdown().await;
        Ok(())
    };
    let receive = async {
        let mut from_worker = BufReader::with_capacity(64 << 10, from_worker);
        let mut refusal = String::new();
        if matches!(route, Route::Proxy | Route::Host { .. })
            && from_worker.read_line(&mut refusal).await? > 1
        {
            io::stderr().write_all(format!("dbos: {refusal}").as_bytes())?;
        }
        tokio::io::copy_buf(&mut from_worker, &mut to_client).await?;
        to_client.shutdown().await
    };
    tokio::try_join!(send, receive).map(drop)
}

//! The step server: the command of a gang's member that only runs what clients send.

use std::cell::Cell;
use std::io::{self, Error};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep_until, timeout};

use super::channel::Channel;
use super::node;
use crate::jobs::variables::GANG_KEY;

/// Rank 0 ends the job if its client has not come by then.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);
const PROOF_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECTIONS_MAX: usize = 512;
const TERMINATED: u8 = 128 + libc::SIGTERM as u8;

/// Returns the exit code of the member. After SIGTERM, it still passes on what its steps print.
pub async fn serve() -> io::Result<u8> {
    let variable = |name| {
        std::env::var(name).map_err(|_| Error::other("only a worker starts the step server"))
    };
    let (key, peers) = (variable(GANG_KEY)?, variable("DBOS_GANG_PEERS")?);
    let rank: usize = variable("DBOS_GANG_RANK")?.parse().map_err(Error::other)?;
    let address = peers.split(',').nth(rank).unwrap_or_default();
    rustix::thread::set_name(crate::runner::STEP_SERVER)?;
    let mut terminated = signal(SignalKind::terminate())?;
    let mut listener = dbos_client::listener::bind(address).await;
    if listener.is_err() && std::env::var_os("DBOS_SANDBOX").is_some() {
        // A sandbox without the worker's network forwards the port to its loopback interface.
        let port = address.rsplit(':').next().unwrap_or_default();
        listener = dbos_client::listener::bind(format!("127.0.0.1:{port}")).await;
    }
    let listener =
        listener.map_err(|error| Error::other(format!("cannot listen on {address}: {error}")))?;
    let (awaits_client, late) = (Cell::new(rank == 0), Instant::now() + CLIENT_TIMEOUT);
    let host = async |stream: TcpStream| {
        let channel = Channel::secure(stream, &key, address, true);
        let channel = timeout(PROOF_TIMEOUT, channel).await??;
        awaits_client.set(false);
        node::host(channel, true).await
    };
    let (mut open, mut is_stopping) = (FuturesUnordered::new(), false);
    while !is_stopping || !open.is_empty() {
        tokio::select! {
            Some(ended) = open.next() => if let (Ok(Some(code)), 0) = (ended, rank) {
                return Ok(code);
            },
            accepted = listener.accept(), if open.len() < CONNECTIONS_MAX => open.push(host(accepted?.0)),
            _ = terminated.recv() => is_stopping = true,
            () = sleep_until(late), if awaits_client.get() => if awaits_client.get() {
                return Err(Error::other(format!("the client has not connected to {address}")));
            },
        }
    }
    Ok(TERMINATED)
}

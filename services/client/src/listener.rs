//! TCP listeners that take a burst of connections.
//!
//! `TcpListener::bind` lets only 128 connections wait. Linux drops the packets of further ones, and
//! their clients try again after a second or more.

use std::io;
use std::os::fd::AsFd;

use tokio::net::{TcpListener, ToSocketAddrs};

/// Linux lowers it to `net.core.somaxconn`.
const BACKLOG: i32 = 65_535;

/// As `TcpListener::bind`, with the longest queue that the machine allows.
pub async fn bind(address: impl ToSocketAddrs) -> io::Result<TcpListener> {
    with_long_queue(TcpListener::bind(address).await?)
}

/// Gives a socket that listens already the longest queue that the machine allows.
pub fn with_long_queue<L: AsFd>(listener: L) -> io::Result<L> {
    rustix::net::listen(&listener, BACKLOG)?;
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    #[tokio::test]
    async fn more_than_128_connections_wait() {
        let limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let count = limit.trim().parse::<usize>().unwrap().min(300);
        let listener = super::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let connect = |_| std::net::TcpStream::connect_timeout(&address, Duration::from_secs(30));
        let waiting: Result<Vec<_>, _> = (0..count).map(connect).collect();
        assert_eq!(waiting.unwrap().len(), count);
    }
}

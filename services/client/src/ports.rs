//! Ports for servers that tests and benchmarks start on this machine.
//!
//! A port is unused while its server starts or restarts, so a test for a listener is not enough.
//! A process therefore claims ports in blocks, by binding an abstract Unix socket that is named
//! after the block. Linux ends the claim with the process.

use std::collections::VecDeque;
use std::net::Ipv4Addr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{LazyLock, Mutex, PoisonError};

use tokio::net::TcpSocket;

const FIRST: u16 = 10_000;
/// Linux deals out ports from 32,768 to clients: below them, a server that restarts finds its own free again.
const END: u16 = 32_000;
const BLOCK_PORTS: u16 = 32;
/// Each claim takes a file descriptor, so a process gives up its oldest ones.
const CLAIMS_MAX: usize = 32;

/// The first of `count` ports in a row that nobody listens on at 127.0.0.1. No two callers in this process get the same, as
/// long as fewer than 22,000 are asked for. No other process gets one of this process's last 1,000.
///
/// # Panics
/// If no such row is free.
pub fn free(count: u16) -> u16 {
    static PORTS: LazyLock<Mutex<Ports>> =
        LazyLock::new(|| Mutex::new(Ports::starting_at(rand::random_range(FIRST..END))));
    let mut ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    ports.take(count)
}

struct Ports {
    next: u16,
    /// Block numbers and their sockets, oldest first.
    claims: VecDeque<(u16, UnixDatagram)>,
}

impl Ports {
    fn starting_at(next: u16) -> Self {
        let claims = VecDeque::new();
        Self { next, claims }
    }

    fn take(&mut self, count: u16) -> u16 {
        for _ in FIRST..END {
            let base = if self.next + count > END {
                FIRST
            } else {
                self.next
            };
            self.next = base + count;
            if (base..base + count).all(|port| self.claim(port) && is_free(port)) {
                return base;
            }
        }
        panic!("no {count} ports in a row are free on 127.0.0.1 from {FIRST} to {END}");
    }

    /// False if another process has claimed the port's block.
    fn claim(&mut self, port: u16) -> bool {
        let block = port / BLOCK_PORTS;
        if self.claims.iter().any(|(claimed, _)| *claimed == block) {
            return true;
        }
        let name = SocketAddr::from_abstract_name(format!("dbos-ports-{block}"));
        let Ok(socket) = name.and_then(|name| UnixDatagram::bind_addr(&name)) else {
            return false;
        };
        if self.claims.len() == CLAIMS_MAX {
            self.claims.pop_front();
        }
        self.claims.push_back((block, socket));
        true
    }
}

/// Binds the port without listening. A child that another thread is spawning holds a copy of the
/// socket until its `exec`, and a listening copy would keep the caller's server from the port.
fn is_free(port: u16) -> bool {
    let bind = || {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, port).into())
    };
    bind().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_processes_that_start_at_one_port_get_different_blocks() {
        let mut one = Ports::starting_at(FIRST);
        let taken = one.take(1);
        let other = Ports::starting_at(taken).take(1);
        assert_ne!(taken / BLOCK_PORTS, other / BLOCK_PORTS);
    }

    #[test]
    fn a_port_with_a_listener_is_not_free() {
        let port = free(1);
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        assert!(!is_free(port));
        drop(listener);
        assert!(is_free(port));
    }
}

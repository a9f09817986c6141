//! Ports for servers that tests and benchmarks start on this machine.

use std::net::Ipv4Addr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};

use tokio::net::TcpSocket;

const FIRST: u16 = 10_000;
/// Linux deals out ports from 32,768 to clients: below them, a server that restarts finds its own free again.
const END: u16 = 32_000;

/// The first of `count` ports in a row that nobody listens on at 127.0.0.1. No two callers in this process get the same, as
/// long as fewer than 22,000 are asked for.
///
/// # Panics
/// If no such row is free.
pub fn free(count: u16) -> u16 {
    static NEXT: LazyLock<AtomicU16> =
        LazyLock::new(|| AtomicU16::new(rand::random_range(FIRST..END)));
    for _ in FIRST..END {
        let after = |base: u16| {
            if base + 2 * count > END {
                FIRST
            } else {
                base + count
            }
        };
        let base = NEXT.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |base| {
            Some(after(base))
        });
        let base = base.unwrap_or(FIRST);
        if (base..base + count).all(is_free) {
            return base;
        }
    }
    panic!("no {count} ports in a row are free on 127.0.0.1 from {FIRST} to {END}");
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
    fn a_port_with_a_listener_is_not_free() {
        let port = free(1);
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        assert!(!is_free(port));
        drop(listener);
        assert!(is_free(port));
    }
}

//! TCP keepalive, which ends the connection of a client whose machine has vanished.

use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use rustix::net::sockopt;

use crate::socket::Socket;

/// Linux refuses larger values.
const SECONDS_MAX: u32 = 32_767;
const COUNT_MAX: u32 = 127;

/// The options of one socket. As in PostgreSQL, 0 selects the operating system's default.
#[derive(Clone, Copy)]
pub struct Keepalive {
    pub idle_s: u32,
    pub interval_s: u32,
    pub count: u32,
    pub user_timeout_ms: u32,
}

impl Keepalive {
    /// A failure is only logged, as in PostgreSQL.
    pub(crate) fn apply(self, socket: BorrowedFd<'_>) {
        if let Err(error) = self.set_options(socket) {
            tracing::debug!(%error, "cannot set the TCP keepalive options");
        }
    }

    fn set_options(self, socket: BorrowedFd<'_>) -> io::Result<()> {
        let seconds = |seconds: u32| Duration::from_secs(seconds.min(SECONDS_MAX).into());
        sockopt::set_socket_keepalive(socket, true)?;
        sockopt::set_tcp_user_timeout(socket, self.user_timeout_ms)?;
        let idle = or_system(self.idle_s, "time", 7_200);
        sockopt::set_tcp_keepidle(socket, seconds(idle))?;
        let interval = or_system(self.interval_s, "intvl", 75);
        sockopt::set_tcp_keepintvl(socket, seconds(interval))?;
        let count = or_system(self.count, "probes", 9);
        Ok(sockopt::set_tcp_keepcnt(socket, count.min(COUNT_MAX))?)
    }
}

/// A socket option cannot be unset, so 0 is replaced by the value of its sysctl.
fn or_system(value: u32, sysctl: &str, fallback: u32) -> u32 {
    if value > 0 {
        return value;
    }
    let text = std::fs::read_to_string(format!("/proc/sys/net/ipv4/tcp_keepalive_{sysctl}"));
    let number = text.ok().and_then(|text| text.trim().parse().ok());
    number.unwrap_or(fallback)
}

/// Gives a TCP connection the keepalive that a node's clients have by default.
pub fn keep_alive(socket: &Socket) {
    let keepalive = Keepalive {
        idle_s: 60,
        interval_s: 10,
        count: 6,
        user_timeout_ms: 0,
    };
    // A socket without a descriptor is already disconnected.
    let _ = socket.with_descriptor(|descriptor| keepalive.apply(descriptor));
}

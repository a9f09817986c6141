//! Keeps clients from using up the file descriptors that storage needs.
//!
//! Linux gives a new socket the lowest free number. Refusing the clients with the highest numbers
//! therefore reserves those numbers, however many files the node has open.

use std::os::fd::AsRawFd;

use pg_wire::Socket;
use rustix::process::{Resource, getrlimit};

use kernel_base::error::Error;

/// The reserve is a quarter of the limit of open files, and at most this.
const RESERVE_MAX: u64 = 4_096;
/// This fraction of the reserve serves cancel requests, and clients that wait for their refusal.
const REFUSAL_SHARE: u64 = 8;

/// Whether the node can afford a client's descriptor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Enough,
    /// The client gets [`exhausted`] after its startup message.
    ForRefusal,
    /// The socket must be closed at once.
    None,
}

impl Room {
    pub(super) fn of(accepted: &Socket) -> Self {
        let number = accepted.with_descriptor(|descriptor| descriptor.as_raw_fd() as u64);
        let limit = limit();
        let reserve = RESERVE_MAX.min(limit / 4);
        match number.unwrap_or(0).checked_sub(limit - reserve) {
            None => Self::Enough,
            Some(used) if used < reserve / REFUSAL_SHARE => Self::ForRefusal,
            Some(_) => Self::None,
        }
    }
}

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

pub(super) fn exhausted() -> Error {
    let message = format!(
        "sorry, too many clients already: the node may open {} files, and reserves the rest for \
         its storage",
        limit()
    );
    Error::retry(sqlstate::TOO_MANY_CONNECTIONS, message).hint(
        "connect to another node, or raise the node's hard limit of open files (ulimit -Hn, or \
         LimitNOFILE in systemd)",
    )
}

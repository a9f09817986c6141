//! The byte counters of open TCP connections, from sock_diag(7).
//!
//! Linux counts no traffic by process. A connection's counters vanish when it closes, so their sum is
//! a lower bound.

use std::collections::HashMap;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const INET_DIAG_INFO: u16 = 2;
/// All states but TIME_WAIT and LISTEN.
const STATES: u32 = !(1 << 6 | 1 << 10);
/// A `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Offsets in a response, which is a `nlmsghdr`, an `inet_diag_msg` and attributes.
const TYPE_AT: usize = 4;
const INODE_AT: usize = 84;
const ATTRIBUTES_AT: usize = 88;
/// Offsets in the attribute that holds a `tcp_info`.
const ACKED_AT: usize = 124;
const RECEIVED_AT: usize = 132;

/// The bytes received and sent, by the socket's inode.
#[derive(Default)]
pub struct Connections(pub(super) HashMap<u64, [u64; 2]>);

impl Connections {
    /// Those of this network namespace, or none if Linux does not report them.
    pub fn read() -> Self {
        let mut all = Self::default();
        for family in [AddressFamily::INET, AddressFamily::INET6] {
            all.add_family(family);
        }
        all
    }

    fn add_family(&mut self, family: AddressFamily) -> Option<()> {
        let socket = rustix::net::socket_with(
            AddressFamily::NETLINK,
            SocketType::DGRAM,
            SocketFlags::CLOEXEC,
            Some(netlink::SOCK_DIAG),
        )
        .ok()?;
        rustix::net::connect(&socket, &netlink::SocketAddrNetlink::new(0, 0)).ok()?;
        rustix::net::send(&socket, &request(family), SendFlags::empty()).ok()?;
        let mut buffer = vec![0; 32 << 10];
        loop {
            // Linux queues each part of the list before the previous call returns.
            let (length, _) =
                rustix::net::recv(&socket, &mut buffer[..], RecvFlags::DONTWAIT).ok()?;
            let mut rest = &buffer[..length];
            while !rest.is_empty() {
                let length = u32::from_ne_bytes(bytes(rest, 0)?) as usize;
                let message = rest.get(..length)?;
                if u16::from_ne_bytes(bytes(message, TYPE_AT)?) != SOCK_DIAG_BY_FAMILY {
                    return Some(());
                }
                self.0.extend(counters(message));
                rest = rest.get(length.next_multiple_of(4)..)?;
            }
        }
    }
}

fn request(family: AddressFamily) -> Vec<u8> {
    let mut out = REQUEST_BYTES.to_ne_bytes().to_vec();
    out.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    out.extend(((libc::NLM_F_REQUEST | libc::NLM_F_DUMP) as u16).to_ne_bytes());
    // The sequence number and the sender.
    out.extend([0; 8]);
    out.extend([
        family.as_raw() as u8,
        libc::IPPROTO_TCP as u8,
        1 << (INET_DIAG_INFO - 1),
        0,
    ]);
    out.extend(STATES.to_ne_bytes());
    out.resize(REQUEST_BYTES as usize, 0);
    out
}

fn counters(message: &[u8]) -> Option<(u64, [u64; 2])> {
    let inode = u32::from_ne_bytes(bytes(message, INODE_AT)?);
    let mut rest = message.get(ATTRIBUTES_AT..)?;
    loop {
        let length = usize::from(u16::from_ne_bytes(bytes(rest, 0)?));
        let attribute = rest.get(..length)?;
        if u16::from_ne_bytes(bytes(attribute, 2)?) == INET_DIAG_INFO {
            let pair = [bytes(attribute, RECEIVED_AT)?, bytes(attribute, ACKED_AT)?];
            return Some((inode.into(), pair.map(u64::from_ne_bytes)));
        }
        rest = rest.get(length.next_multiple_of(4)..)?;
    }
}

fn bytes<const N: usize>(data: &[u8], at: usize) -> Option<[u8; N]> {
    data.get(at..)?.first_chunk().copied()
}

//! Finds a TCP socket by its two addresses: with sock_diag(7), or in `/proc/net` if Linux lacks that.
//!
//! A socket that its process has closed has no inode, and Linux may report root as its owner. Such
//! a socket counts as missing.

use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

use crate::{Holder, Owner};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;
/// A `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Offsets in the response, which is a `nlmsghdr` and an `inet_diag_msg`.
const TYPE_AT: usize = 4;
const STATE_AT: usize = 17;
const UID_AT: usize = 80;
const INODE_AT: usize = 84;

fn owner(uid: u32, inode: u64) -> Option<Owner> {
    let holder = Holder::Socket(inode);
    (inode != 0).then_some(Owner { uid, holder })
}

/// What sock_diag reports of a socket.
struct Found {
    is_listener: bool,
    uid: u32,
    inode: u32,
}

pub fn from_netlink(source: SocketAddr, destination: SocketAddr) -> io::Result<Option<Owner>> {
    let found = look_up(source, destination)?;
    if found.is_listener {
        return Err(io::ErrorKind::NotFound.into());
    }
    Ok(owner(found.uid, found.inode.into()))
}

pub fn listener_from_netlink(address: SocketAddr) -> io::Result<u32> {
    // No connection comes from port 0.
    let nobody: IpAddr = match address {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    look_up(address, SocketAddr::new(nobody, 0)).map(|found| found.uid)
}

/// Without such a connection, Linux returns a socket that listens on the source port.
///
/// Does not block, because Linux responds before `send` returns. It reports a missing socket and a
/// missing sock_diag module with the same error.
fn look_up(source: SocketAddr, destination: SocketAddr) -> io::Result<Found> {
    let socket = rustix::net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )?;
    // A connected netlink socket receives from no other process.
    rustix::net::connect(&socket, &netlink::SocketAddrNetlink::new(0, 0))?;
    rustix::net::send(&socket, &request(source, destination), SendFlags::empty())?;
    let mut response = [0u8; 1024];
    let (length, _) = rustix::net::recv(&socket, &mut response[..], RecvFlags::DONTWAIT)?;
    let is_socket = response[TYPE_AT..].starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    if !is_socket || length < INODE_AT + 4 {
        return Err(io::ErrorKind::NotFound.into());
    }
    let number = |at: usize| u32::from_ne_bytes(std::array::from_fn(|n| response[at + n]));
    Ok(Found {
        is_listener: response[STATE_AT] == TCP_LISTEN,
        uid: number(UID_AT),
        inode: number(INODE_AT),
    })
}

fn request(source: SocketAddr, destination: SocketAddr) -> Vec<u8> {
    let family = if source.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    let mut out = REQUEST_BYTES.to_ne_bytes().to_vec();
    out.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    out.extend(NLM_F_REQUEST.to_ne_bytes());
    // The sequence number and the sender.
    out.extend([0; 8]);
    out.extend([family.as_raw() as u8, IPPROTO_TCP, 0, 0]);
    // All states.
    out.extend([0xff; 4]);
    out.extend(source.port().to_be_bytes());
    out.extend(destination.port().to_be_bytes());
    for address in [source.ip(), destination.ip()] {
        match address {
            IpAddr::V4(ip) => out.extend(ip.octets().into_iter().chain([0; 12])),
            IpAddr::V6(ip) => out.extend(ip.octets()),
        }
    }
    // Any interface, and no cookie.
    out.extend([0; 4]);
    out.extend([0xff; 8]);
    out
}

pub fn from_proc(source: SocketAddr, destination: SocketAddr) -> io::Result<Option<Owner>> {
    search_proc(|fields| {
        let addresses = (address(fields.get(1)?)?, address(fields.get(2)?)?);
        let found = owner(fields.get(7)?.parse().ok()?, fields.get(9)?.parse().ok()?);
        found.filter(|_| addresses == (source, destination))
    })
}

pub fn listener_from_proc(wanted: SocketAddr) -> io::Result<Option<u32>> {
    search_proc(|fields| {
        let bound = address(fields.get(1)?)?;
        let covers =
            bound == wanted || bound.ip().is_unspecified() && bound.port() == wanted.port();
        let is_listener = u8::from_str_radix(fields.get(3)?, 16) == Ok(TCP_LISTEN);
        let uid: u32 = fields.get(7)?.parse().ok()?;
        (covers && is_listener).then_some(uid)
    })
}

/// Reads the list of all sockets, which takes milliseconds.
fn search_proc<T>(in_fields: impl Fn(&[&str]) -> Option<T>) -> io::Result<Option<T>> {
    // An IPv6 socket can connect to an IPv4 address.
    for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
        let file = match std::fs::File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        for line in BufReader::new(file).lines() {
            let line = line?;
            if let Some(found) = in_fields(&Vec::from_iter(line.split_whitespace())) {
                return Ok(Some(found));
            }
        }
    }
    Ok(None)
}

/// Parses `0100007F:1540`. The IP address is printed as 32-bit words in the machine's byte order.
fn address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut octets = Vec::new();
    for at in (0..words.len()).step_by(8) {
        let word = u32::from_str_radix(words.get(at..at + 8)?, 16).ok()?;
        octets.extend(word.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(&octets[..]) {
        Ok(octets) => IpAddr::from(octets),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(&octets[..]).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn both_sources_name_the_owner_until_it_closes_its_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap();
        let (_accepted, source) = listener.accept().unwrap();
        let found = from_proc(source, server).unwrap().unwrap();
        assert_eq!(found.uid, crate::own_uid());
        // This machine's Linux may lack sock_diag.
        assert!(from_netlink(source, server).map_or(true, |owner| owner == Some(found)));
        drop(client);
        assert_eq!(from_proc(source, server).unwrap(), None);
        assert_eq!(from_netlink(source, server).unwrap_or(None), None);
    }

    #[test]
    fn a_listener_is_not_taken_for_a_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (source, unconnected) = (listener.local_addr().unwrap(), ([127, 0, 0, 1], 1).into());
        assert_eq!(from_netlink(source, unconnected).unwrap_or(None), None);
        assert_eq!(from_proc(source, unconnected).unwrap(), None);
        assert_eq!(listener_from_proc(source).unwrap(), Some(crate::own_uid()));
        assert!(listener_from_netlink(source).map_or(true, |uid| uid == crate::own_uid()));
    }
}

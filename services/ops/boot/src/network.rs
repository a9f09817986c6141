//! Sets interfaces up and gives them addresses, with the requests of rtnetlink(7).

use std::fs::{self, File};
use std::io::{self, Read, Write};

use dbos_operation::{Result, cannot};
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

use crate::settings::Interface;

const RTM_NEWLINK: u16 = 16;
const RTM_NEWADDR: u16 = 20;
const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
const NLM_F_CREATE: u16 = 0x400;
const AF_INET: u8 = 2;
const IFA_LOCAL: u16 = 2;
const IFF_UP: u32 = 1;
/// The size of `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;

/// `addresses` belong to eth0, eth1 and so on. Loopback gets its address from the kernel.
pub fn configure(addresses: &[Interface]) -> Result<()> {
    let (family, flags) = (AddressFamily::Netlink, SockFlag::SOCK_CLOEXEC);
    let netlink = socket(family, SockType::Raw, flags, SockProtocol::NetlinkRoute);
    let netlink = File::from(netlink.map_err(cannot("open a netlink socket"))?);
    set_up(&netlink, "lo").map_err(cannot("set up lo"))?;
    for (number, address) in addresses.iter().enumerate() {
        let name = format!("eth{number}");
        set_up(&netlink, &name)
            .and_then(|index| add_address(&netlink, index, address))
            .map_err(cannot(format!("give {name} the address {}", address.ip)))?;
    }
    Ok(())
}

/// Returns the interface's index.
fn set_up(netlink: &File, name: &str) -> io::Result<u32> {
    let index = fs::read_to_string(format!("/sys/class/net/{name}/ifindex"))
        .map_err(|_| io::Error::other("the machine has no such virtio network card"))?;
    let index = index.trim().parse().map_err(io::Error::other)?;
    // struct ifinfomsg: family and type, index, flags, and the mask of the flags to change.
    let body = [0, index, IFF_UP, IFF_UP].map(u32::to_ne_bytes).concat();
    request(netlink, RTM_NEWLINK, 0, &body)?;
    Ok(index)
}

fn add_address(netlink: &File, index: u32, address: &Interface) -> io::Result<()> {
    // struct ifaddrmsg: family, prefix, flags, scope and index. One attribute of 8 bytes follows.
    let mut body = vec![AF_INET, address.prefix_bits, 0, 0];
    body.extend(index.to_ne_bytes());
    body.extend([8, IFA_LOCAL].map(u16::to_ne_bytes).concat());
    body.extend(address.ip.octets());
    request(netlink, RTM_NEWADDR, NLM_F_CREATE, &body)
}

/// Sends one request to the kernel, and reads its acknowledgement.
fn request(mut netlink: &File, kind: u16, flags: u16, body: &[u8]) -> io::Result<()> {
    let mut message = ((HEADER_BYTES + body.len()) as u32).to_ne_bytes().to_vec();
    message.extend(kind.to_ne_bytes());
    message.extend((flags | NLM_F_REQUEST | NLM_F_ACK).to_ne_bytes());
    // The sequence number and the sender stay 0.
    message.resize(HEADER_BYTES, 0);
    message.extend(body);
    netlink.write_all(&message)?;
    let mut reply = [0; 1024];
    let length = netlink.read(&mut reply)?;
    let code = reply[..length].get(HEADER_BYTES..);
    match code.and_then(<[u8]>::first_chunk).copied() {
        Some([0, 0, 0, 0]) => Ok(()),
        Some(code) => Err(io::Error::from_raw_os_error(-i32::from_ne_bytes(code))),
        None => Err(io::Error::other("the kernel's reply is too short")),
    }
}

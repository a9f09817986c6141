//! The address of a machine: a host name or an IP address, and perhaps a port.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs, UdpSocket};
use std::str::FromStr;

use dbos_operation::{Failure, Result, cannot, notify};
use serde::{Deserialize, Serialize};

use crate::home::BASE_PORT;

/// This machine's place in the network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Machine {
    /// As the user gave it. The node's certificate is valid for it.
    pub host: String,
    /// What `host` resolved to when the machine joined. The nodes know each other by this address.
    pub ip: IpAddr,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Address {
    host: String,
    pub port: Option<u16>,
}

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
            _ => (text, None),
        };
        let bare = host.strip_prefix('[').and_then(|h| h.strip_suffix(']'));
        let is_valid = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        let host = match bare.unwrap_or(host).parse::<IpAddr>() {
            Ok(ip) => ip.to_string(),
            Err(_) if (1..=253).contains(&host.len()) && host.chars().all(is_valid) => host.into(),
            Err(_) => return Err("expected a host name or an IP address, and an optional :PORT"),
        };
        let port = port.map(|port| port.parse().ok().filter(|n| (1024..=65_000).contains(n)));
        let port = port.map(|port| port.ok_or("the port must be from 1024 to 65000"));
        Ok(Self {
            host,
            port: port.transpose()?,
        })
    }
}

impl Address {
    /// All addresses of the host, with the default port if none was given.
    pub fn resolve(&self) -> Result<Vec<SocketAddr>> {
        let found = (self.host.as_str(), self.port.unwrap_or(BASE_PORT)).to_socket_addrs();
        let found = found.map_err(cannot(format!("resolve {}", self.host)))?;
        Ok(found.collect())
    }

    /// Picks an address of the host on which this machine can listen.
    pub fn machine(&self) -> Result<Machine> {
        let host = self.host.clone();
        let mut ips: Vec<IpAddr> = self.resolve()?.iter().map(SocketAddr::ip).collect();
        if ips.iter().any(IpAddr::is_unspecified) {
            return Err(Failure::usage(format!(
                "--listen {host}: the other machines need one address at which they reach this one"
            )));
        }
        ips.sort_by_key(IpAddr::is_loopback);
        let is_own = |ip: &IpAddr| TcpListener::bind((*ip, 0)).is_ok();
        let ip = ips.into_iter().find(is_own).ok_or_else(|| {
            Failure::usage(format!("--listen {host} is not an address of this machine"))
                .hint("`ip address` lists them")
        })?;
        if ip.is_loopback() && host != ip.to_string() {
            notify(format!(
                "warning: {host} resolves to {ip}, which other machines cannot reach"
            ));
        }
        Ok(Machine { host, ip })
    }
}

impl Machine {
    /// The address from which this machine reaches `other`. Finding it sends nothing.
    pub fn facing(other: SocketAddr) -> Result<Self> {
        let any: IpAddr = match other {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(other)?;
        let ip = socket.local_addr()?.ip();
        let host = ip.to_string();
        Ok(Self { host, ip })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_name_or_an_ip_address_with_an_optional_port() {
        for (text, host, port) in [
            ("db-1.example", "db-1.example", None),
            ("10.0.0.1:6000", "10.0.0.1", Some(6000)),
            ("fd00::1", "fd00::1", None),
            ("[fd00:0::1]", "fd00::1", None),
            ("[::1]:6000", "::1", Some(6000)),
        ] {
            let host = host.to_owned();
            assert_eq!(text.parse(), Ok(Address { host, port }));
        }
        for text in [
            "", ":6000", "a:", "a:80", "a b", "[a]:6000", "u@a", "a/b", "[::1",
        ] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}

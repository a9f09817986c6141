//! Connects sandboxed tasks to the hosts that they were granted.
//!
//! A connection names its host in its route, or in a request to an HTTP proxy. The worker resolves the
//! name, and checks the addresses to which it then connects. No grant covers a port of the cluster.
//! The worker knows those of the nodes. The dashboard and the history service listen anywhere, but
//! they refuse the source address that the worker uses on its own machine. On a node's other machine,
//! a port must be granted by its number.

use std::collections::HashSet;
use std::io::{self, Error, ErrorKind};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use dbos_client::{ServerKind, field};
use scheduler::runner::{AllowedHost, Grants, Host};
use socket_owner::SANDBOX_SOURCE;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UnixStream, lookup_host};
use tokio::time::timeout;

use super::SandboxHost;

const HEAD_BYTES_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 128;
/// For each address of a host.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// An attempt's log gets each refusal once, and so many at most.
const REFUSALS_MAX: usize = 100;
const PEERS: &str = "SELECT peer_address FROM dbos.nodes";

/// The proxy of one attempt.
pub struct Proxy {
    host: SandboxHost,
    grants: Grants,
    cluster_ports: tokio::sync::Mutex<ClusterPorts>,
    refusals: Mutex<HashSet<String>>,
}

#[derive(Default)]
struct ClusterPorts {
    /// The cluster's SQL addresses when `ports` were found.
    addresses: Vec<(String, u16)>,
    ports: Vec<SocketAddr>,
}

/// What a client asks of the proxy.
#[derive(Debug, PartialEq)]
struct Request {
    host: AllowedHost,
    /// The client waits for the proxy's response.
    is_tunnel: bool,
    /// What the host gets first.
    forwarded: Vec<u8>,
}

impl Proxy {
    pub fn new(host: SandboxHost, grants: Grants) -> Self {
        Self {
            host,
            grants,
            cluster_ports: Default::default(),
            refusals: Mutex::default(),
        }
    }

    /// Serves a connection whose route names its host.
    pub async fn serve_host(&self, mut task: UnixStream, host: &AllowedHost) -> io::Result<()> {
        match self.connect(host).await {
            Ok(server) => copy(task, b"\n", server).await,
            Err(error) => task.write_all(self.log_line(&error).as_bytes()).await,
        }
    }

    /// Serves a client of the HTTP proxy.
    pub async fn serve_http(&self, mut task: UnixStream) -> io::Result<()> {
        let open = async {
            let request = read_request(&mut task).await?;
            let mut server = self.connect(&request.host).await?;
            server.write_all(&request.forwarded).await?;
            io::Result::Ok((server, request.is_tunnel))
        };
        match open.await {
            Ok((server, true)) => copy(task, b"\nHTTP/1.1 200 OK\r\n\r\n", server).await,
            Ok((server, false)) => copy(task, b"\n", server).await,
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
            Err(error) => {
                let response = self.log_line(&error) + &http_error(&error);
                task.write_all(response.as_bytes()).await
            }
        }
    }

    /// The line before a response. It is empty if the log has the error already.
    fn log_line(&self, error: &Error) -> String {
        let mut refusals = self.refusals.lock().unwrap_or_else(PoisonError::into_inner);
        if refusals.len() < REFUSALS_MAX && refusals.insert(error.to_string()) {
            return format!("{error}\n");
        }
        "\n".into()
    }

    async fn connect(&self, host: &AllowedHost) -> io::Result<TcpStream> {
        let refused = |reason: &str| {
            Error::new(
                ErrorKind::PermissionDenied,
                format!("the sandbox refuses a connection to {host}: {reason}"),
            )
        };
        let failed = |error| Error::other(format!("the worker cannot connect to {host}: {error}"));
        if !self.grants.covers_host(host) {
            return Err(refused(&format!("--allow-host {host} grants it")));
        }
        let cluster_ports = self.cluster_ports().await.map_err(failed)?;
        let found = lookup_host((&*host.name, host.port.unwrap_or(0))).await;
        let mut addresses = Vec::from_iter(found.map_err(failed)?.map(canonical));
        if addresses.iter().any(|address| {
            cluster_ports
                .iter()
                .any(|port| is_same_port(*address, *port))
        }) {
            return Err(refused("that is a port of the cluster"));
        }
        let is_of_node = |address: &SocketAddr| {
            !is_local(address.ip()) && cluster_ports.iter().any(|port| port.ip() == address.ip())
        };
        if addresses.iter().any(is_of_node) && !self.grants.allow_host.contains(host) {
            return Err(refused(&format!(
                "a node runs there, so only --allow-host {host} grants it"
            )));
        }
        // IPv6 has no address on loopback that could mark the source.
        addresses.retain(|address| address.is_ipv4() || !is_local(address.ip()));
        let mut last = refused("the worker's own machine is reached only over IPv4");
        for address in addresses {
            match timeout(CONNECT_TIMEOUT, open(address)).await {
                Ok(Ok(server)) => return Ok(server),
                Ok(Err(error)) => last = failed(error),
                Err(elapsed) => last = failed(elapsed.into()),
            }
        }
        Err(last)
    }

    async fn cluster_ports(&self) -> io::Result<Vec<SocketAddr>> {
        let addresses = self.host.addresses();
        let mut known = self.cluster_ports.lock().await;
        if known.addresses != addresses {
            let ports = self.find_cluster_ports(&addresses).await?;
            *known = ClusterPorts { addresses, ports };
        }
        Ok(known.ports.clone())
    }

    async fn find_cluster_ports(&self, addresses: &[(String, u16)]) -> io::Result<Vec<SocketAddr>> {
        let mut ports = Vec::new();
        for address in addresses {
            // A name that this machine cannot resolve leads nowhere.
            ports.extend(lookup_host(address).await.into_iter().flatten());
        }
        let client = &self.host.0.client;
        if client.kind() == ServerKind::KernelDb {
            for row in client
                .read_all(PEERS, &[])
                .await
                .map_err(Error::other)?
                .iter()
            {
                ports.extend(lookup_host(field::<&str>(row, 0).map_err(Error::other)?).await?);
            }
        }
        Ok(ports.into_iter().map(canonical).collect())
    }
}

fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// True if the address belongs to this machine. The check sends no packet.
fn is_local(ip: IpAddr) -> bool {
    // A machine may let its programs bind any address, but it routes only its own.
    let is_source = |socket: UdpSocket| socket.connect((ip, 1)).is_ok();
    ip.is_loopback() || ip.is_unspecified() || UdpSocket::bind((ip, 0)).is_ok_and(is_source)
}

/// A server on this machine may listen on all its addresses.
fn is_same_port(a: SocketAddr, b: SocketAddr) -> bool {
    a.port() == b.port() && (a.ip() == b.ip() || is_local(a.ip()) && is_local(b.ip()))
}

async fn open(mut address: SocketAddr) -> io::Result<TcpStream> {
    if !is_local(address.ip()) {
        return TcpStream::connect(address).await;
    }
    // Linux would take the source for this destination.
    if address.ip().is_unspecified() {
        address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
    }
    let socket = TcpSocket::new_v4()?;
    socket.bind((SANDBOX_SOURCE, 0).into())?;
    socket.connect(address).await
}

async fn copy(mut task: UnixStream, first: &[u8], mut server: TcpStream) -> io::Result<()> {
    const BUFFER_BYTES: usize = 64 << 10;
    server.set_nodelay(true)?;
    task.write_all(first).await?;
    tokio::io::copy_bidirectional_with_sizes(&mut task, &mut server, BUFFER_BYTES, BUFFER_BYTES)
        .await?;
    Ok(())
}

fn http_error(error: &Error) -> String {
    let status = match error.kind() {
        ErrorKind::PermissionDenied => "403 Forbidden",
        ErrorKind::InvalidData => "400 Bad Request",
        _ => "502 Bad Gateway",
    };
    let body = format!("{error}\n");
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
}

fn invalid(cause: impl std::fmt::Display) -> Error {
    Error::new(
        ErrorKind::InvalidData,
        format!("the sandbox's proxy got an invalid request: {cause}"),
    )
}

async fn read_request(task: &mut UnixStream) -> io::Result<Request> {
    let mut input = Vec::with_capacity(4096);
    while input.len() < HEAD_BYTES_MAX {
        if task.read_buf(&mut input).await? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        } else if let Some(request) = parse_request(&input)? {
            return Ok(request);
        }
    }
    Err(invalid("its head has more than 64 KiB"))
}

/// None until `input` has the whole head.
fn parse_request(input: &[u8]) -> io::Result<Option<Request>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Request::new(&mut headers);
    let httparse::Status::Complete(length) = head.parse(input).map_err(invalid)? else {
        return Ok(None);
    };
    let method = head.method.unwrap_or_default();
    let target = head.path.unwrap_or_default();
    let is_tunnel = method == "CONNECT";
    let mut forwarded = Vec::new();
    let mut authority = target;
    if !is_tunnel {
        let url = target.strip_prefix("http://");
        let url = url.ok_or_else(|| invalid("it names no http:// URL"))?;
        let path;
        (authority, path) = url.split_at(url.find(['/', '?']).unwrap_or(url.len()));
        let slash = if path.starts_with('/') { "" } else { "/" };
        let version = head.version.unwrap_or(1);
        forwarded.extend(format!("{method} {slash}{path} HTTP/1.{version}\r\n").bytes());
        for header in head.headers.iter() {
            let name = header.name.to_ascii_lowercase();
            if name != "connection" && !name.starts_with("proxy-") {
                forwarded.extend([header.name.as_bytes(), b": ", header.value, b"\r\n"].concat());
            }
        }
        // The client's next request may be for another host.
        forwarded.extend(b"Connection: close\r\n\r\n");
    }
    forwarded.extend(&input[length..]);
    let authority = authority.rsplit('@').next().unwrap_or_default();
    let mut host: AllowedHost = authority.parse().map_err(invalid)?;
    host.port.get_or_insert(if is_tunnel { 443 } else { 80 });
    Ok(Some(Request {
        host,
        is_tunnel,
        forwarded,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> (String, String) {
        let request = parse_request(text.as_bytes()).unwrap().unwrap();
        (
            request.host.to_string(),
            String::from_utf8(request.forwarded).unwrap(),
        )
    }

    #[test]
    fn a_request_goes_to_the_host_of_its_url_and_ends_the_connection() {
        let (host, sent) = parsed(
            "POST http://u:p@A.org?q HTTP/1.1\r\nHost: b\r\nProxy-Connection: x\r\nConnection: keep-alive\r\n\r\nbody",
        );
        assert_eq!(host, "a.org:80");
        assert_eq!(
            sent,
            "POST /?q HTTP/1.1\r\nHost: b\r\nConnection: close\r\n\r\nbody"
        );
        assert_eq!(
            parsed("CONNECT [::1]:22 HTTP/1.1\r\n\r\nearly"),
            ("[::1]:22".into(), "early".into())
        );
        assert_eq!(parse_request(b"CONNECT a:1 HTTP/1.1\r\n").unwrap(), None);
        for text in [
            "GET / HTTP/1.1\r\n\r\n",
            "CONNECT a:b HTTP/1.1\r\n\r\n",
            "\0\0\0\x08",
        ] {
            assert_eq!(
                parse_request(text.as_bytes()).unwrap_err().kind(),
                ErrorKind::InvalidData
            );
        }
    }

    #[test]
    fn every_local_address_counts_as_that_of_a_local_node() {
        let is_node = |text: &str| {
            is_same_port(
                canonical(text.parse().unwrap()),
                "127.0.0.1:5440".parse().unwrap(),
            )
        };
        for text in [
            "127.0.0.9:5440",
            "0.0.0.0:5440",
            "[::1]:5440",
            "[::ffff:127.0.0.1]:5440",
        ] {
            assert!(is_node(text), "{text}");
        }
        assert!(!is_node("127.0.0.1:5441"));
    }
}

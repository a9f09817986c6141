//! The choice between TCP, a node's Unix socket and shared memory.
//!
//! A node offers its Unix socket in the greeting of a TCP connection, with its own TCP address and
//! process id. The client accepts the offer only if it has dialled that very address, so it never
//! bypasses a proxy or a forwarded port. It sends nothing on the socket before the operating system
//! has confirmed the process id, so another process that has taken the name receives nothing.
//!
//! The process remembers the offers, and opens later connections without TCP. A command on a local
//! cluster knows the offers from the cluster's files ([`LocalNode`]), and needs no TCP at all.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Mutex;

use shm_stream::SOCKET_SUFFIX;
use tokio::net::UnixStream;
use tokio::task::JoinHandle;
use tokio_postgres::config::Host;

use crate::connection::{lock, not_connected};
use crate::error::{Error, Result};
use crate::login::Login;
use crate::retry::Failure;
use crate::unix_socket::UnixSocket;
use crate::wire::{Library, Wire};

const VARIABLE: &str = "DBOS_TRANSPORT";

static SELECTED: Mutex<Option<Transport>> = Mutex::new(None);
/// By the host and port that were dialled.
static OFFERS: Mutex<BTreeMap<(String, u16), Offer>> = Mutex::new(BTreeMap::new());

/// How this process reaches a server whose URL names a TCP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// The Unix socket if the server offers one on this machine, and TCP otherwise.
    Auto,
    Tcp,
    /// It is an error if the server offers no Unix socket on this machine.
    Unix,
    /// Rings in memory that is shared with the node. It is an error if the node offers no Unix
    /// socket on this machine, or if either process is at its limit of such connections.
    SharedMemory,
}

/// A connection without a session, routing or retries.
pub struct Connected {
    pub client: tokio_postgres::Client,
    /// The task that serves the socket. It ends after `client` is dropped.
    pub driver: JoinHandle<()>,
    /// Never `Auto`.
    pub transport: Transport,
}

impl Transport {
    /// Applies to every connection that this process opens from here on.
    pub fn select(self) {
        *lock(&SELECTED) = Some(self);
    }

    /// The last choice of [`Transport::select`], or else that of the variable `DBOS_TRANSPORT`, or
    /// else `Auto`. It is an error if the variable has an unknown value.
    pub fn selected() -> Result<Self> {
        match (*lock(&SELECTED), std::env::var_os(VARIABLE)) {
            (Some(selected), _) => Ok(selected),
            (None, Some(value)) if !value.is_empty() => value.to_string_lossy().parse(),
            (None, _) => Ok(Self::Auto),
        }
    }

    /// Opens one connection to `url` over this transport.
    pub async fn connect(self, url: &str) -> Result<Connected> {
        let login = Login::parse(url)
            .map_err(|error| Error::environment(format!("cannot understand the URL: {error}")))?;
        let opened = self.open(&"the server", &login).await;
        let (Library { client, driver, .. }, transport) = opened.map_err(Failure::into_error)?;
        Ok(Connected {
            client,
            driver,
            transport,
        })
    }

    /// Also returns the transport that it has taken. Errors call the server `endpoint`.
    pub(crate) async fn open<W: Wire>(
        self,
        endpoint: &(impl fmt::Display + Sync),
        login: &Login,
    ) -> Result<(W, Self), Failure> {
        let config = &login.config;
        let address = match (config.get_hosts(), config.get_ports()) {
            ([Host::Tcp(host)], [port]) if self != Self::Tcp => Some((host.clone(), *port)),
            _ => None,
        };
        let address =
            address.filter(|_| config.get_hostaddrs().is_empty() && !login.requires_tls());
        let known = address
            .as_ref()
            .and_then(|address| lock(&OFFERS).get(address).cloned());
        if let Some(offer) = known
            && let Ok(connected) = offer.log_in(self, login).await
        {
            return Ok(connected);
        }
        let connected = login.dial().await;
        let direct: W = connected.map_err(|error| not_connected(endpoint, error))?;
        let offer = direct.offer().and_then(Offer::parse);
        let transport = match config.get_hosts() {
            [Host::Unix(_)] => Self::Unix,
            _ => Self::Tcp,
        };
        let mut cause = "the server offers none at this address".to_owned();
        if let Some((offer, address)) = offer.zip(address).filter(|(o, a)| o.is_for(&a.0, a.1)) {
            match offer.log_in(self, login).await {
                Ok(connected) => {
                    lock(&OFFERS).insert(address, offer);
                    return Ok(connected);
                }
                Err(error) => cause = format!("{}: {error}", offer.name),
            }
        }
        if matches!(self, Self::Unix | Self::SharedMemory) && transport != self {
            let way = match self {
                Self::Unix => "a Unix socket",
                _ => "shared memory",
            };
            let message = format!("cannot reach {endpoint} over {way}: {cause}");
            let hint = "use the transport auto or tcp, or check the node's socket_directory";
            return Err(Failure::Answered(Error::environment(message).hint(hint)));
        }
        Ok((direct, transport))
    }
}

/// A node on this machine, as the files of its cluster describe it.
pub struct LocalNode {
    /// Its TCP listener.
    pub address: SocketAddr,
    pub pid: i32,
    /// The Unix user who owns the cluster.
    pub uid: u32,
    /// Its setting of this name.
    pub socket_directory: String,
}

impl LocalNode {
    /// Makes this process try the node's Unix socket first, as if the node had offered it.
    pub fn prefer_socket(self) {
        let port = self.address.port();
        let offer = Offer {
            address: self.address,
            pid: self.pid,
            uid: Some(self.uid),
            name: format!("{}/.s.PGSQL.{port}", self.socket_directory),
        };
        let host = self.address.ip().to_string();
        if !self.socket_directory.is_empty() && offer.is_for(&host, port) {
            lock(&OFFERS).insert((host, port), offer);
        }
    }
}

#[derive(Clone, Debug)]
struct Offer {
    /// The node's TCP listener.
    address: SocketAddr,
    pid: i32,
    /// The owner of a [`LocalNode`]. A pid from a file may have passed to another user's process.
    uid: Option<u32>,
    /// A path, or `@` and an abstract name.
    name: String,
}

impl Offer {
    fn parse(text: &str) -> Option<Self> {
        let mut fields = text.splitn(3, ' ');
        let offer = Self {
            address: fields.next()?.parse().ok()?,
            pid: fields.next()?.parse().ok()?,
            uid: None,
            name: fields.next()?.to_owned(),
        };
        let file = format!("/.s.PGSQL.{}", offer.address.port());
        offer.name.ends_with(&file).then_some(offer)
    }

    /// True if `host` and `port` name the node's own listener on this machine.
    fn is_for(&self, host: &str, port: u16) -> bool {
        let own = self.address.ip();
        let is_same = host == "localhost" || host.parse::<IpAddr>() == Ok(own);
        is_same && own.is_loopback() && port == self.address.port()
    }

    async fn log_in<W: Wire>(
        &self,
        wanted: Transport,
        login: &Login,
    ) -> std::io::Result<(W, Transport)> {
        let config = &login.config;
        if wanted != Transport::SharedMemory {
            let wire = W::over(UnixSocket::new(self.dial("").await?)?, config).await;
            return Ok((wire.map_err(std::io::Error::other)?, Transport::Unix));
        }
        let stream = shm_stream::Stream::connect(self.dial(SOCKET_SUFFIX).await?).await?;
        let wire = W::over(stream, config).await;
        Ok((wire.map_err(std::io::Error::other)?, wanted))
    }

    /// Connects to the node's socket whose name ends with `suffix`.
    async fn dial(&self, suffix: &str) -> std::io::Result<UnixStream> {
        let stream = match self.name.strip_prefix('@') {
            Some(name) => UnixStream::connect(format!("\0{name}{suffix}")).await?,
            None => UnixStream::connect(format!("{}{suffix}", self.name)).await?,
        };
        let listener = stream.peer_cred()?;
        let is_of_owner = self
            .uid
            .is_none_or(|uid| [uid, 0].contains(&listener.uid()));
        if listener.pid() != Some(self.pid) || !is_of_owner {
            return Err(std::io::Error::other("another process listens on it"));
        }
        Ok(stream)
    }
}

impl FromStr for Transport {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "auto" => Ok(Self::Auto),
            "tcp" => Ok(Self::Tcp),
            "unix" => Ok(Self::Unix),
            "shm" => Ok(Self::SharedMemory),
            _ => Err(Error::environment(format!(
                "unknown transport {text:?}: --transport and {VARIABLE} take auto, tcp, unix or shm"
            ))),
        }
    }
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Auto => "auto",
            Self::Tcp => "tcp",
            Self::Unix => "unix",
            Self::SharedMemory => "shm",
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[test]
    fn an_offer_counts_only_at_the_nodes_own_address() {
        let offer = Offer::parse("127.0.0.1:5440 7 /a b/.s.PGSQL.5440").unwrap();
        assert_eq!(offer.name, "/a b/.s.PGSQL.5440");
        assert!(offer.is_for("127.0.0.1", 5440) && offer.is_for("localhost", 5440));
        assert!(!offer.is_for("127.0.0.1", 5441) && !offer.is_for("127.0.0.2", 5440));
        assert!(Offer::parse("127.0.0.1:5440 7 /a/other").is_none());
    }

    #[tokio::test]
    async fn a_socket_of_another_process_receives_nothing() {
        let name = format!("dbos-test-{}/.s.PGSQL.1", std::process::id());
        let listener = tokio::net::UnixListener::bind(format!("\0{name}")).unwrap();
        let other = std::process::id() + 1;
        let offer = Offer::parse(&format!("127.0.0.1:1 {other} @{name}")).unwrap();
        let error = offer.dial("").await.err().unwrap();
        assert!(error.to_string().contains("another process"), "{error}");
        let (mut stream, _) = listener.accept().await.unwrap();
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    }
}

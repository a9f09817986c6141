//! The port's connections to the nodes. They never use the service's own credentials.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::BytesMut;
use dbos_client::{Login, Target, first_success};
use pg_wire::Socket;
use pg_wire::startup::Hello;
use pg_wire::tls::{Acceptor, Certificates, TlsStream};
use pgwire::messages::startup::Authentication;
use pgwire::messages::{DecodeContext, Message, PgWireBackendMessage as Backend};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::config::Host;
use tokio_postgres::{Config, NoTls};

use super::wire::{CHUNK_BYTES, violation};
use crate::error::{SqlError, SqlState};
use crate::kernel::{APPLICATION_NAME, CONNECT_TIMEOUT, Kernel};

/// A node and the port each notice new certificate files within a second.
const ROTATION_WAIT: Duration = Duration::from_secs(3);
const ROTATION_POLL: Duration = Duration::from_millis(250);

/// The nodes of the service's target, and those of their certificates that the port can present.
pub struct Nodes {
    addresses: Vec<Address>,
    certificates: Vec<Arc<Certificates>>,
}

struct Address {
    host: String,
    port: u16,
    /// Says only how to check the node.
    login: Login,
}

/// A connection to a node that has not finished its login.
pub struct Node {
    socket: Socket,
    input: BytesMut,
}

/// Loads the certificates in `directories`, or else those of the local cluster's nodes.
pub fn load_certificates(
    directories: &[PathBuf],
    cluster_dir: Option<&Path>,
) -> Result<Vec<Arc<Certificates>>> {
    let Some(cluster_dir) = cluster_dir.filter(|_| directories.is_empty()) else {
        let opened = directories.iter().map(|dir| Certificates::open(dir));
        return Ok(opened.collect::<pg_wire::Result<_>>()?);
    };
    let (mut loaded, mut failure) = (Vec::new(), None);
    for entry in cluster_dir.read_dir()? {
        let entry = entry?;
        let dir = entry.path().join("tls");
        if entry.file_name().as_encoded_bytes().starts_with(b"node-") && dir.is_dir() {
            match Certificates::open(&dir) {
                Ok(certificates) => loaded.push(certificates),
                Err(error) => {
                    tracing::warn!("leaving out a node's certificate: {error}");
                    failure = Some(error);
                }
            }
        }
    }
    // One node's damaged files must not stop the service, but the port must not lose TLS silently.
    match failure {
        Some(error) if loaded.is_empty() => Err(error.into()),
        _ => Ok(loaded),
    }
}

impl Nodes {
    pub fn new(target: &Target, certificates: Vec<Arc<Certificates>>) -> Result<Self> {
        let mut addresses = Vec::new();
        for login in target.logins() {
            // A server may identify the client of a Unix socket by the service's Unix user.
            let [Host::Tcp(host)] = login.config.get_hosts() else {
                bail!("the port needs the TCP address of the cluster, not a Unix socket");
            };
            addresses.push(Address {
                host: host.clone(),
                port: *login.config.get_ports().first().unwrap_or(&5432),
                login: login.clone(),
            });
        }
        for own in &certificates {
            tokio::spawn(Arc::clone(own).watch());
        }
        Ok(Self {
            addresses,
            certificates,
        })
    }

    /// `None` if the port has no TLS.
    pub fn any_acceptor(&self) -> Option<Arc<Acceptor>> {
        self.certificates.first().map(|own| own.acceptor())
    }

    /// Starts a login at the first node that accepts it. Also returns that node's first request.
    pub async fn start_login(&self, hello: &Hello) -> Result<(Node, Authentication)> {
        let attempts = self.addresses.iter().map(|at| at.start_login(hello));
        first_node(attempts.collect()).await
    }

    /// Connects to the first node whose certificate the port can present.
    pub async fn dial_for_tls(&self) -> Result<(Node, Arc<Acceptor>)> {
        let attempts = self.addresses.iter().map(|at| self.dial_matching(at));
        first_node(attempts.collect()).await
    }

    async fn dial_matching(&self, address: &Address) -> Result<(Node, Arc<Acceptor>)> {
        let deadline = Instant::now() + ROTATION_WAIT;
        while Instant::now() < deadline {
            let node = address.dial().await?;
            if let Some(acceptor) = self.acceptor_for(&node) {
                return Ok((node, acceptor));
            }
            sleep(ROTATION_POLL).await;
        }
        let Address { host, port, .. } = address;
        let message = format!("the port lacks the certificate of the node at {host}:{port}");
        let error = SqlError::new(SqlState::CONFIG_FILE_ERROR, message);
        bail!(error.hint("pass that node's tls_dir to `dbos history serve --tls-dir`"))
    }

    fn acceptor_for(&self, node: &Node) -> Option<Arc<Acceptor>> {
        let Socket::Tls(stream) = &node.socket else {
            return None;
        };
        let mut acceptors = self.certificates.iter().map(|own| own.acceptor());
        acceptors.find(|acceptor| acceptor.has_certificate_of(stream))
    }
}

async fn first_node<T>(attempts: Vec<impl Future<Output = Result<T>>>) -> Result<T> {
    let found = first_success(attempts).await;
    found.or_else(|last| Err(last.context("the target names no node")?))
}

impl Address {
    async fn start_login(&self, hello: &Hello) -> Result<(Node, Authentication)> {
        let mut node = self.dial().await?;
        let request = node.start_login(hello).await?;
        Ok((node, request))
    }

    async fn dial(&self) -> Result<Node> {
        let cause = match timeout(CONNECT_TIMEOUT, self.open_socket()).await {
            Ok(Ok(socket)) => {
                let input = BytesMut::new();
                return Ok(Node { socket, input });
            }
            Ok(Err(error)) => format!("{error:#}"),
            Err(_) => format!("no response within {CONNECT_TIMEOUT:?}"),
        };
        let message = format!("cannot connect to the cluster: {cause}");
        bail!(SqlError::new(SqlState::CONNECTION_FAILURE, message))
    }

    async fn open_socket(&self) -> Result<Socket> {
        let mut tcp = TcpStream::connect((self.host.as_str(), self.port)).await?;
        tcp.set_nodelay(true)?;
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        tcp.write_all(&request).await?;
        let socket = if tcp.read_u8().await? == b'S' {
            let config = Arc::new(self.login.anonymous_tls()?);
            let name = self.host.clone().try_into()?;
            Socket::Tls(TlsStream::connect(config, name, tcp).await?)
        } else {
            let is_allowed = self.login.required_ssl_mode().is_none();
            ensure!(is_allowed, "the server does not support TLS");
            Socket::Tcp(tcp)
        };
        pg_wire::keep_alive(&socket);
        Ok(socket)
    }
}

impl Node {
    /// Sends the client's user and database. Returns the node's first request.
    pub async fn start_login(&mut self, hello: &Hello) -> Result<Authentication> {
        let parameters = [
            ("user", hello.user.as_str()),
            ("database", hello.database.as_deref().unwrap_or("dbos")),
            ("application_name", APPLICATION_NAME),
            ("client_encoding", "UTF8"),
        ];
        let mut out = BytesMut::new();
        frontend::startup_message(parameters, &mut out)?;
        self.socket.send(&out).await?;
        self.next_request().await
    }

    /// Passes on the body of the client's response.
    pub async fn respond(&mut self, body: &[u8]) -> Result<()> {
        let mut out = BytesMut::new();
        frontend::sasl_response(body, &mut out)?;
        Ok(self.socket.send(&out).await?)
    }

    /// The node's next message of the login. Its refusal is the error.
    pub async fn next_request(&mut self) -> Result<Authentication> {
        loop {
            let message = Backend::decode(&mut self.input, &DecodeContext::default())?;
            match message {
                Some(Backend::Authentication(request)) => return Ok(request),
                Some(Backend::ErrorResponse(refusal)) => bail!(error_of(&refusal.fields)),
                Some(_) => bail!(violation("the node sent an unexpected message")),
                None => {}
            }
            if self.socket.read_buf(&mut self.input).await? == 0 {
                let message = "the node closed the connection during the login";
                bail!(SqlError::new(SqlState::CONNECTION_FAILURE, message));
            }
        }
    }

    /// Hands the connection to tokio-postgres after [`Authentication::Ok`]. Also returns true if
    /// the node has no logins, and has admitted this process for its Unix user.
    pub async fn into_session(self) -> Result<(Kernel, bool)> {
        let (driver_end, own_end) = tokio::io::duplex(CHUNK_BYTES);
        tokio::spawn(self.forward(own_end));
        let mut config = Config::new();
        let (sql, driver) = config
            .user("relayed")
            .connect_raw(driver_end, NoTls)
            .await?;
        let checks_unix_user = driver.parameter(socket_owner::PARAMETER).is_some();
        tokio::spawn(driver);
        Ok((Kernel::relayed(sql), checks_unix_user))
    }

    /// tokio-postgres cannot adopt a connection that has logged in. So this discards its startup
    /// message, replies with success, and then copies bytes in both directions.
    async fn forward(mut self, mut driver: DuplexStream) -> Result<()> {
        let length = driver.read_u32().await? as usize;
        driver.read_exact(&mut vec![0; length - 4]).await?;
        let mut greeting = BytesMut::new();
        Authentication::Ok.encode(&mut greeting)?;
        greeting.unsplit(self.input);
        driver.write_all(&greeting).await?;
        let (node, size) = (&mut self.socket, CHUNK_BYTES);
        tokio::io::copy_bidirectional_with_sizes(&mut driver, node, size, size).await?;
        Ok(())
    }
}

fn error_of(fields: &[(u8, String)]) -> SqlError {
    let field = |code| {
        let found = fields.iter().find(|(own, _)| *own == code);
        found.map(|(_, text)| text.as_str())
    };
    let state = field(b'C').map_or(SqlState::INTERNAL_ERROR, SqlState::from_code);
    SqlError::of_server(
        state,
        field(b'M').unwrap_or_default(),
        field(b'D'),
        field(b'H'),
    )
}

//! Accepts HTTP and HTTPS on one port. A connection's first byte tells them apart.
//!
//! Each handshake reads the certificate's file again, so a rotation needs no restart.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, crypto};

use crate::cluster::Cluster;

/// The content type of a TLS handshake record (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The client of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    pub address: SocketAddr,
    is_encrypted: bool,
}

impl Peer {
    /// True if the connection does not cross a network as plain text.
    pub fn is_private(self) -> bool {
        self.is_encrypted || self.address.ip().to_canonical().is_loopback()
    }
}

impl Connected<IncomingStream<'_, Port>> for Peer {
    fn connect_info(stream: IncomingStream<'_, Port>) -> Self {
        *stream.remote_addr()
    }
}

type Accepted = (Box<dyn Stream>, Peer);

pub struct Port {
    tcp: TcpListener,
    cluster: Arc<dyn Cluster>,
    /// They run concurrently, so that a silent client delays no other.
    handshakes: JoinSet<io::Result<Accepted>>,
}

impl Port {
    pub fn new(tcp: TcpListener, cluster: Arc<dyn Cluster>) -> Self {
        Self {
            tcp,
            cluster,
            handshakes: JoinSet::new(),
        }
    }
}

impl Listener for Port {
    type Io = Box<dyn Stream>;
    type Addr = Peer;

    async fn accept(&mut self) -> Accepted {
        loop {
            tokio::select! {
                (tcp, address) = Listener::accept(&mut self.tcp) => {
                    let opening = open(tcp, address, Arc::clone(&self.cluster));
                    self.handshakes.spawn(async { timeout(HANDSHAKE_TIMEOUT, opening).await? });
                }
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok(Ok(accepted)) = ended {
                        return accepted;
                    }
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<Peer> {
        Ok(Peer {
            address: self.tcp.local_addr()?,
            is_encrypted: false,
        })
    }
}

async fn open(
    tcp: TcpStream,
    address: SocketAddr,
    cluster: Arc<dyn Cluster>,
) -> io::Result<Accepted> {
    let mut first = [0];
    tcp.peek(&mut first).await?;
    let peer = Peer {
        address,
        is_encrypted: first == [TLS_HANDSHAKE],
    };
    if !peer.is_encrypted {
        return Ok((Box::new(tcp), peer));
    }
    let path = cluster.certificate().ok_or(io::ErrorKind::Unsupported)?;
    Ok((Box::new(acceptor(&path)?.accept(tcp).await?), peer))
}

/// Fails unless the PEM file holds a certificate chain and its key.
pub fn check_certificate(path: &Path) -> io::Result<()> {
    acceptor(path).map(drop)
}

fn acceptor(path: &Path) -> io::Result<TlsAcceptor> {
    let pem = std::fs::read(path)?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| io::Error::other("it holds no PEM certificate"))?;
    let key = PrivateKeyDer::from_pem_slice(&pem)
        .map_err(|_| io::Error::other("it holds no unencrypted PEM key"))?;
    #[expect(
        deprecated,
        reason = "ring has no post-quantum key exchange, but builds quickly"
    )]
    let provider = Arc::new(crypto::ring::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config).into())
}

//! Opens the certificates that a node's configuration names, and connects to a node with them.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use pg_wire::Socket;
use pg_wire::tls::{Certificates, TlsStream, cause_of, node_name};
use tokio::net::TcpStream;

use super::NodeConfig;
use kernel_base::error::{Error, Result};

pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
pub const HANDSHAKE_HINT: &str =
    "every node needs tls_dir, with a node's certificate of the same authority";

/// `None` if the node is not secure. F0000 names the file that is wrong, and why.
pub fn open(config: &NodeConfig) -> Result<Option<Arc<Certificates>>> {
    if !config.is_secure() {
        return Ok(None);
    }
    let opened = Certificates::open(&config.tls_dir).map_err(|error| {
        let converted = Error::new(error.sqlstate(), error.message());
        error.get_hint().into_iter().fold(converted, Error::hint)
    });
    opened.map(Some)
}

/// Secures a new connection to a node, if there are `certificates`.
pub async fn connect(certificates: Option<&Certificates>, tcp: TcpStream) -> Result<Socket> {
    let Some(certificates) = certificates else {
        return Ok(Socket::Tcp(tcp));
    };
    let handshake = TlsStream::connect(certificates.connector(), node_name(), tcp);
    let error = match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(Ok(stream)) => return Ok(Socket::Tls(stream)),
        Ok(Err(error)) => error,
        Err(_) => ErrorKind::TimedOut.into(),
    };
    Err(
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(cause @ rustls::Error::InvalidCertificate(_)) => {
                let message = format!("the other node's certificate {}", cause_of(cause));
                Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message)
                    .hint(HANDSHAKE_HINT)
            }
            _ => Error::retry(
                sqlstate::CONNECTION_FAILURE,
                format!("the TLS handshake failed: {error}"),
            )
            .hint(HANDSHAKE_HINT),
        },
    )
}

//! TLS for a task that connects to an address of a secure cluster.
//!
//! The task's URL may demand a certificate of the cluster's authority for that address. Each machine of
//! the cluster has the authority's key, so its workers issue one. The certificate's key stays in the worker.

use std::io::{self, Error};
use std::sync::Arc;
use std::time::Duration;

use dbos_cluster::ClusterSpec;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, crypto};

/// A certificate serves one handshake. The task has the worker's clock.
const LIFETIME: Duration = Duration::from_secs(600);

pub fn acceptor(spec: &ClusterSpec, hosts: Vec<String>) -> io::Result<TlsAcceptor> {
    let issued = dbos_cluster::security::issue_server(spec, hosts, LIFETIME);
    let pem = issued.map_err(|failure| Error::other(failure.message))?;
    let chain = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>();
    let chain = chain.map_err(Error::other)?;
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(Error::other)?;
    #[expect(
        deprecated,
        reason = "ring has no post-quantum key exchange, but builds quickly"
    )]
    let provider = Arc::new(crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key));
    Ok(Arc::new(config.map_err(Error::other)?).into())
}

//! The files of a node's `tls_dir`: loading, checking and reloading them.
//!
//! A reload replaces the certificate and the authorities together, and only if they fit each other.
//! Open connections keep what they began with.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::{ClientConfig, RootCertStore};

use super::{Acceptor, Identity, cause_of, node_name};
use crate::error::{Error, Result};

/// A filter in a node's `log_level` that selects the node also selects this file's messages.
pub const LOG_TARGET: &str = "kernel_node::certificates";

const AUTHORITIES: &str = "ca.crt";
const OWN: &str = "node.pem";
const FILE_BYTES_MAX: u64 = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A node warns once a day from so long before its certificate expires.
const WARNING_DAYS: i64 = 30;
const DAY_S: i64 = 86_400;
const RENEWAL: &str = "run `dbos cluster cert rotate` on this machine, or replace the file";
/// The group may read the key. Others may do nothing.
const FORBIDDEN_MODE: u32 = 0o037;

/// The certificates that a secure node uses for new connections.
pub struct Certificates {
    dir: PathBuf,
    current: RwLock<Loaded>,
}

#[derive(PartialEq)]
struct Files {
    authorities: Vec<u8>,
    own: Vec<u8>,
}

struct Loaded {
    files: Files,
    acceptor: Arc<Acceptor>,
    connector: Arc<ClientConfig>,
}

impl Certificates {
    /// F0000 names the file that is wrong, and why.
    pub fn open(dir: &Path) -> Result<Arc<Self>> {
        let dir = dir.to_owned();
        let current = RwLock::new(Files::read(&dir)?.load(&dir)?);
        Ok(Arc::new(Self { dir, current }))
    }

    fn with<T>(&self, read: impl FnOnce(&Loaded) -> T) -> T {
        read(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// For connections of clients and of other nodes.
    pub fn acceptor(&self) -> Arc<Acceptor> {
        self.with(|current| Arc::clone(&current.acceptor))
    }

    /// For connections to other nodes.
    pub fn connector(&self) -> Arc<ClientConfig> {
        self.with(|current| Arc::clone(&current.connector))
    }

    /// Reloads the files whenever they change. It logs an error once, and keeps trying. It also
    /// reports when the node's certificate is about to expire.
    pub async fn watch(self: Arc<Self>) {
        let (mut logged, mut reported_day) = (None, None);
        loop {
            self.report_expiry(&mut reported_day);
            tokio::time::sleep(POLL_INTERVAL).await;
            let own = Arc::clone(&self);
            let Ok(reloaded) = tokio::task::spawn_blocking(move || own.reload()).await else {
                continue;
            };
            let error = reloaded.err().map(|error| error.message().to_owned());
            if let Some(error) = error.as_ref().filter(|_| error != logged) {
                tracing::warn!(target: LOG_TARGET, "keeping the old certificates: {error}");
            }
            logged = error;
        }
    }

    /// Logs at most once for each day, counted from the expiry.
    fn report_expiry(&self, reported_day: &mut Option<i64>) {
        let left_s = self.acceptor().expires_s() as i64 - UnixTime::now().as_secs() as i64;
        let day = left_s.div_euclid(DAY_S);
        if reported_day.replace(day) == Some(day) || day >= WARNING_DAYS {
            return;
        }
        let path = self.dir.join(OWN);
        let path = path.display();
        if left_s < 0 {
            tracing::error!(target: LOG_TARGET,
                "the certificate in {path} has expired, so clients and other nodes cannot connect; {RENEWAL}"
            );
        } else {
            let hours = left_s % DAY_S / 3_600;
            tracing::warn!(target: LOG_TARGET,
                "the certificate in {path} expires in {day} days and {hours} hours; {RENEWAL}"
            );
        }
    }

    fn reload(&self) -> Result<()> {
        let files = Files::read(&self.dir)?;
        if self.with(|current| current.files != files) {
            let loaded = files.load(&self.dir)?;
            *self.current.write().unwrap_or_else(PoisonError::into_inner) = loaded;
            tracing::info!(target: LOG_TARGET, "loaded new certificates");
        }
        Ok(())
    }
}

impl Files {
    fn read(dir: &Path) -> Result<Self> {
        let (authorities, _) = read(&dir.join(AUTHORITIES))?;
        let (own, mode) = read(&dir.join(OWN))?;
        if mode & FORBIDDEN_MODE != 0 {
            let cause = format!("holds a key, but its mode is {:04o}", mode & 0o777);
            return Err(invalid(&dir.join(OWN), cause).hint("run chmod 600 on it"));
        }
        Ok(Self { authorities, own })
    }

    fn load(self, dir: &Path) -> Result<Loaded> {
        let (authorities, own) = (dir.join(AUTHORITIES), dir.join(OWN));
        let mut roots = RootCertStore::empty();
        for authority in certificates(&authorities, &self.authorities)? {
            let added = roots.add(authority);
            added.map_err(|error| invalid(&authorities, format!("is not valid: {error}")))?;
        }
        let chain = certificates(&own, &self.own)?;
        // The parser's errors may quote the file, so they are left out.
        let key = PrivateKeyDer::from_pem_slice(&self.own);
        let key = key.map_err(|_| invalid(&own, "holds no private key in PEM format"))?;
        let (acceptor, connector) = configure(Arc::new(roots), chain, key)
            .map_err(|cause| invalid(&own, format!("holds a certificate that {cause}")))?;
        Ok(Loaded {
            files: self,
            acceptor: Arc::new(acceptor),
            connector: Arc::new(connector),
        })
    }
}

/// Checks the node's own chain as its peers will. An error completes "the certificate ...".
fn configure(
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<(Acceptor, ClientConfig), String> {
    let cause = |error: rustls::Error| match error {
        rustls::Error::InconsistentKeys(_) => "does not match the key".to_owned(),
        error => cause_of(&error),
    };
    let acceptor = Acceptor::new(Arc::clone(&roots), chain.clone(), key.clone_key());
    let acceptor = acceptor.map_err(cause)?;
    if let Identity::Invalid(cause) = acceptor.identify(&chain) {
        return Err(cause);
    }
    #[expect(
        deprecated,
        reason = "ring has no post-quantum key exchange, but builds quickly"
    )]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider));
    let verifier = verifier
        .build()
        .map_err(|error| format!("cannot be verified: {error}"))?;
    verifier
        .verify_server_cert(&chain[0], &chain[1..], &node_name(), &[], UnixTime::now())
        .map_err(cause)?;
    let mut connector = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(cause)?
        .with_webpki_verifier(verifier)
        .with_client_auth_cert(chain, key)
        .map_err(cause)?;
    connector.resumption = Resumption::disabled();
    Ok((acceptor, connector))
}

/// A file's bytes and its mode.
fn read(path: &Path) -> Result<(Vec<u8>, u32)> {
    let failed = |error| invalid(path, format!("cannot be read: {error}"));
    let file = std::fs::File::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.permissions().mode();
    let mut bytes = Vec::new();
    (file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)).map_err(failed)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(invalid(
            path,
            format!("is larger than {FILE_BYTES_MAX} bytes"),
        ));
    }
    Ok((bytes, mode))
}

/// Returns at least one.
fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    match CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>() {
        Ok(all) if !all.is_empty() => Ok(all),
        Ok(_) => Err(invalid(path, "holds no certificate in PEM format")),
        Err(_) => Err(invalid(path, "is not in PEM format")),
    }
}

fn invalid(path: &Path, cause: impl std::fmt::Display) -> Error {
    Error::new(
        sqlstate::CONFIG_FILE_ERROR,
        format!("{} {cause}", path.display()),
    )
    .hint("tls_dir needs ca.crt, and node.pem with a node's certificate and its key")
}

#[cfg(test)]
mod tests {
    use testkit::tls::{Authority, Credential, install};

    use super::*;

    #[test]
    fn wrong_files_are_refused_with_their_cause() {
        let dir = tempfile::tempdir().unwrap();
        let assert_refused = |cause: &str| {
            let error = Certificates::open(dir.path()).err().expect(cause);
            assert!(error.message().contains(cause), "{error}");
        };
        assert_refused("ca.crt cannot be read");
        let authority = Authority::generate();
        let with_key = |key: String| Credential {
            key,
            ..authority.node()
        };
        for (own, cause) in [
            (
                Authority::generate().node(),
                "is not signed by a trusted authority",
            ),
            (authority.expired("node"), "has expired"),
            (authority.user("node"), "does not allow extended key usage"),
            (with_key(authority.node().key), "does not match the key"),
            (with_key(String::new()), "holds no private key"),
        ] {
            install(dir.path(), &authority.pem(), &own);
            assert_refused(cause);
        }
        install(dir.path(), "rubbish", &authority.node());
        assert_refused("ca.crt holds no certificate");
        install(dir.path(), &authority.pem(), &authority.node());
        assert!(Certificates::open(dir.path()).is_ok());
        let readable = std::fs::Permissions::from_mode(0o644);
        std::fs::set_permissions(dir.path().join(OWN), readable).unwrap();
        assert_refused("its mode is 0644");
    }
}

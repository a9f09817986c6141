//! Certificates for secure nodes, and connections that use them.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio_postgres::{Client, Error};
pub use tokio_postgres_rustls::MakeRustlsConnect;

/// A certificate authority that exists only in memory.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key, in PEM format.
pub struct Credential {
    pub certificate: String,
    pub key: String,
}

impl Credential {
    /// Both in one file.
    pub fn pem(&self) -> String {
        format!("{}{}", self.certificate, self.key)
    }
}

fn node_params() -> CertificateParams {
    let mut params = params(
        "node",
        &["node.dbos.invalid", "localhost", "127.0.0.1", "::1"],
    );
    params.extended_key_usages.push(ServerAuth);
    params
}

fn params(common_name: &str, names: &[&str]) -> CertificateParams {
    let names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
    let mut params = CertificateParams::new(names).expect("valid names");
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.extended_key_usages = vec![ClientAuth];
    params
}

impl Authority {
    pub fn generate() -> Self {
        let mut params = params("test authority", &[]);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.extended_key_usages.clear();
        let key = KeyPair::generate().expect("a key");
        Self(CertifiedIssuer::self_signed(params, key).expect("a certificate"))
    }

    /// The authority's own certificate.
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// For a node on loopback.
    pub fn node(&self) -> Credential {
        self.sign(&node_params())
    }

    /// As [`Self::node`], valid until `end` after the Unix epoch.
    pub fn node_until(&self, end: std::time::Duration) -> Credential {
        let mut params = node_params();
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + end;
        self.sign(&params)
    }

    pub fn user(&self, name: &str) -> Credential {
        self.sign(&params(name, &[]))
    }

    /// A user's certificate that has expired.
    pub fn expired(&self, name: &str) -> Credential {
        let mut params = params(name, &[]);
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        self.sign(&params)
    }

    fn sign(&self, params: &CertificateParams) -> Credential {
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.0).expect("a certificate");
        Credential {
            certificate: certificate.pem(),
            key: key.serialize_pem(),
        }
    }

    /// A client that trusts this authority, and presents `own`.
    pub fn client(&self, own: Option<&Credential>) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).expect("a valid authority");
        #[expect(
            deprecated,
            reason = "ring has no post-quantum key exchange, but builds quickly"
        )]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("protocol versions")
            .with_root_certificates(roots);
        let Some(own) = own else {
            return builder.with_no_client_auth();
        };
        let certificate = CertificateDer::from_pem_slice(own.certificate.as_bytes());
        let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).expect("a key");
        let config = builder.with_client_auth_cert(vec![certificate.expect("a certificate")], key);
        config.expect("a matching key")
    }

    /// Makes one attempt to connect with [`Self::client`].
    pub async fn try_connect(&self, url: &str, own: Option<&Credential>) -> Result<Client, Error> {
        let tls = MakeRustlsConnect::new(self.client(own));
        let (client, connection) = tokio_postgres::connect(url, tls).await?;
        tokio::spawn(connection);
        Ok(client)
    }
}

/// Fills a node's `tls_dir`. `authorities` is the text of `ca.crt`.
pub fn install(dir: &Path, authorities: &str, own: &Credential) {
    fs::create_dir_all(dir).expect("a directory");
    write_private(&dir.join("ca.crt"), authorities);
    write_private(&dir.join("node.pem"), &own.pem());
}

/// Replaces a file atomically, with the mode 0600.
pub fn write_private(path: &Path, text: &str) {
    let dir = path.parent().expect("a directory");
    let mut file = tempfile::NamedTempFile::new_in(dir).expect("a temporary file");
    file.write_all(text.as_bytes()).expect("a written file");
    file.persist(path).expect("a renamed file");
}

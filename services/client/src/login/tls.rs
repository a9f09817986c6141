//! libpq's TLS parameters, as a configuration of rustls.
//!
//! Each connection reads the files again, so a long-lived client picks up rotated certificates.

use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::parameters::Parameters;
use crate::error::Error;

/// A bundle of all public authorities has about a quarter of this.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The values of `sslmode`, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    #[default]
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Mode {
    pub fn parse(text: &str) -> Result<Self, String> {
        match text {
            "disable" => Ok(Self::Disable),
            "allow" => Ok(Self::Allow),
            "prefer" => Ok(Self::Prefer),
            "require" => Ok(Self::Require),
            "verify-ca" => Ok(Self::VerifyCa),
            "verify-full" => Ok(Self::VerifyFull),
            // The value is not quoted: a second URL, with its password, may follow the mode.
            _ => Err(
                "sslmode must be disable, allow, prefer, require, verify-ca or verify-full".into(),
            ),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tls {
    pub mode: Mode,
    pub roots: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    /// `None`: the key is in the certificate's file.
    pub key: Option<PathBuf>,
    /// The handshake does not name the host (`sslsni=0`).
    pub hides_host: bool,
}

impl Tls {
    /// `default` is the mode if the parameters name neither a mode nor a file.
    pub fn of(all: &Parameters, default: Mode) -> Result<Self, Error> {
        let file = |key| all.filled(key).map(PathBuf::from);
        let roots = file("sslrootcert");
        let certificate = file("sslcert");
        let mode = match all.text("sslmode")? {
            Some(mode) => Mode::parse(mode).map_err(Error::environment)?,
            None if roots.is_some() || certificate.is_some() => default.max(Mode::Prefer),
            None => default,
        };
        if mode >= Mode::VerifyCa && roots.is_none() {
            return Err(Error::environment(
                "sslmode verify-ca and verify-full need sslrootcert, a file of trusted authorities",
            ));
        }
        Ok(Self {
            mode,
            roots,
            certificate,
            key: file("sslkey"),
            hides_host: all.text("sslsni")?.is_some_and(|on| !on.starts_with('1')),
        })
    }

    pub fn connector(&self) -> Result<MakeRustlsConnect, String> {
        self.config().map(MakeRustlsConnect::new)
    }

    /// Reads the files. The error names the parameter and the file.
    pub fn config(&self) -> Result<ClientConfig, String> {
        #[expect(
            deprecated,
            reason = "ring has no post-quantum key exchange, but builds quickly"
        )]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let verifier = Verifier {
            roots: self.roots.as_deref().map(read_roots).transpose()?,
            checks_name: self.mode == Mode::VerifyFull,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match &self.certificate {
            None => builder.with_no_client_auth(),
            Some(path) => {
                let (chain, key) = read_identity(path, self.key.as_deref().unwrap_or(path))?;
                let config = builder.with_client_auth_cert(chain, key);
                config.map_err(|error| invalid("sslcert", path, error))?
            }
        };
        config.enable_sni = !self.hides_host;
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(config)
    }
}

fn invalid(parameter: &str, path: &Path, cause: impl std::fmt::Display) -> String {
    format!("{parameter} {}: {cause}", path.display())
}

fn read(parameter: &str, path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| invalid(parameter, path, error))?;
    match bytes.len() as u64 > FILE_BYTES_MAX {
        true => Err(invalid(parameter, path, "the file is larger than 1 MiB")),
        false => Ok(bytes),
    }
}

type Chain = Vec<CertificateDer<'static>>;

fn certificates(parameter: &str, path: &Path, pem: &[u8]) -> Result<Chain, String> {
    match CertificateDer::pem_slice_iter(pem).collect::<Result<Chain, _>>() {
        Ok(chain) if !chain.is_empty() => Ok(chain),
        _ => Err(invalid(parameter, path, "it holds no PEM certificate")),
    }
}

fn read_roots(path: &Path) -> Result<RootCertStore, String> {
    let found = certificates("sslrootcert", path, &read("sslrootcert", path)?)?;
    let mut roots = RootCertStore::empty();
    match roots.add_parsable_certificates(found) {
        (0, _) => Err(invalid("sslrootcert", path, "its certificates are invalid")),
        _ => Ok(roots),
    }
}

fn read_identity(path: &Path, key_path: &Path) -> Result<(Chain, PrivateKeyDer<'static>), String> {
    let mut pem = read("sslcert", path)?;
    let chain = certificates("sslcert", path, &pem)?;
    // A file that holds both is read once, because a rotation may replace it at any time.
    if key_path != path {
        pem = read("sslkey", key_path)?;
    }
    let key = PrivateKeyDer::from_pem_slice(&pem)
        .map_err(|_| invalid("sslkey", key_path, "it holds no unencrypted PEM key"))?;
    // As in libpq, a key that belongs to root may be shared with a group.
    let file = std::fs::metadata(key_path).map_err(|error| invalid("sslkey", key_path, error))?;
    if file.mode() & if file.uid() == 0 { 0o037 } else { 0o077 } != 0 {
        let cause = "other users have access to the key: run chmod 600 on it";
        return Err(invalid("sslkey", key_path, cause));
    }
    Ok((chain, key))
}

/// Checks as much of the server's certificate as the parameters ask for.
#[derive(Debug)]
struct Verifier {
    roots: Option<RootCertStore>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(roots) = &self.roots {
            let (parsed, all) = (
                ParsedCertificate::try_from(end_entity)?,
                self.algorithms.all,
            );
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all)?;
            if self.checks_name {
                verify_server_name(&parsed, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

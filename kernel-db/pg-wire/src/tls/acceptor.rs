//! The server's side of TLS, and who a certificate names.
//!
//! The handshake only checks that the client holds its certificate's key. The chain is verified
//! right after it, so that a refusal can state its cause in the application's own protocol.

use std::io;
use std::sync::Arc;

use ring::digest;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
use tokio::net::TcpStream;
use x509_parser::oid_registry as oids;
use x509_parser::parse_x509_certificate;

use super::TlsStream;

/// The DNS name in the certificate of every node, and of no user.
pub const NODE_NAME: &str = "node.dbos.invalid";

/// [`NODE_NAME`] for rustls.
pub fn node_name() -> ServerName<'static> {
    ServerName::try_from(NODE_NAME).unwrap_or_else(|_| unreachable!("the name is a DNS name"))
}

/// Who is at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// It sent no certificate.
    Anonymous,
    Node,
    /// With the certificate's common name.
    User(String),
    /// With a text that completes "the certificate ...".
    Invalid(String),
}

/// One certificate of a node, with the authorities that it trusts.
pub struct Acceptor {
    config: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    certificate: Option<CertificateDer<'static>>,
    end_point: Option<Vec<u8>>,
    expires_s: u64,
}

impl Acceptor {
    /// Fails if there is no authority, or if the key does not belong to the first certificate.
    pub(super) fn new(
        roots: Arc<RootCertStore>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, Error> {
        #[expect(
            deprecated,
            reason = "ring has no post-quantum key exchange, but builds quickly"
        )]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
        let verifier = verifier
            .build()
            .map_err(|error| Error::General(error.to_string()))?;
        let certificate = chain.first().cloned();
        let end_point = certificate.as_ref().and_then(end_point);
        let not_after = |der: &CertificateDer<'_>| {
            let (_, certificate) = parse_x509_certificate(der).ok()?;
            u64::try_from(certificate.validity().not_after.timestamp()).ok()
        };
        let expires_s = chain.iter().filter_map(not_after).min().unwrap_or(0);
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::new(KeyOnly(Arc::clone(&verifier))))
            .with_single_cert(chain, key)?;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Self {
            config: Arc::new(config),
            verifier,
            certificate,
            end_point,
            expires_s,
        })
    }

    /// When the first certificate of the node's chain expires, in seconds since the Unix epoch.
    pub fn expires_s(&self) -> u64 {
        self.expires_s
    }

    /// Runs the handshake. It succeeds for any client, so the caller must check the identity.
    pub async fn accept(&self, tcp: TcpStream) -> io::Result<(TlsStream, Identity)> {
        let stream = TlsStream::accept(Arc::clone(&self.config), tcp).await?;
        let identity = self.identify(&stream.peer_chain());
        Ok((stream, identity))
    }

    /// True if the server at the other end of `stream` has presented this acceptor's certificate.
    pub fn has_certificate_of(&self, stream: &TlsStream) -> bool {
        self.certificate.as_ref() == stream.peer_chain().first()
    }

    /// Verifies a client's chain, whose first certificate is its own.
    pub(super) fn identify(&self, chain: &[CertificateDer<'_>]) -> Identity {
        let Some((own, intermediates)) = chain.split_first() else {
            return Identity::Anonymous;
        };
        let verified = self
            .verifier
            .verify_client_cert(own, intermediates, UnixTime::now());
        match verified.and_then(|_| ParsedCertificate::try_from(own)) {
            Err(error) => Identity::Invalid(cause_of(&error)),
            Ok(parsed) if verify_server_name(&parsed, &node_name()).is_ok() => Identity::Node,
            Ok(_) => match common_name(own) {
                Some(name) => Identity::User(name),
                None => Identity::Invalid("does not have exactly one common name".into()),
            },
        }
    }

    /// The data of the channel binding `tls-server-end-point`, if the certificate defines any.
    pub fn end_point(&self) -> Option<&[u8]> {
        self.end_point.as_deref()
    }
}

/// Completes "the certificate ..." for an error of its verification.
pub fn cause_of(error: &Error) -> String {
    use CertificateError as Bad;
    let Error::InvalidCertificate(cause) = error else {
        return format!("is not valid: {error}");
    };
    match cause {
        Bad::Expired | Bad::ExpiredContext { .. } => "has expired".into(),
        Bad::NotValidYet | Bad::NotValidYetContext { .. } => "is not valid yet".into(),
        // Another cluster's authority may have the same name as this one's.
        Bad::UnknownIssuer | Bad::BadSignature => "is not signed by a trusted authority".into(),
        Bad::NotValidForName | Bad::NotValidForNameContext { .. } => {
            format!("lacks the name {NODE_NAME}")
        }
        other => format!("is not valid: {other}"),
    }
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let mut names = parsed.subject().iter_common_name();
    let name = names.next()?.as_str().ok()?;
    names.next().is_none().then(|| name.to_owned())
}

/// RFC 5929, section 4.1: the certificate's hash, by the hash function of its signature.
fn end_point(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let hashes = [
        (oids::OID_SIG_ECDSA_WITH_SHA256, &digest::SHA256),
        (oids::OID_SIG_ECDSA_WITH_SHA384, &digest::SHA384),
        (oids::OID_PKCS1_SHA256WITHRSA, &digest::SHA256),
        (oids::OID_PKCS1_SHA384WITHRSA, &digest::SHA384),
        (oids::OID_PKCS1_SHA512WITHRSA, &digest::SHA512),
    ];
    let signature = &parsed.signature_algorithm.algorithm;
    let (_, hash) = hashes.iter().find(|(oid, _)| oid == signature)?;
    Some(digest::digest(hash, certificate).as_ref().to_vec())
}

/// Verifies the handshake's signature, and leaves the chain to [`Acceptor::identify`].
#[derive(Debug)]
struct KeyOnly(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for KeyOnly {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        _own: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

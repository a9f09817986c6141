//! A certificate authority, and the certificates that it signs. All keys are ECDSA P-256.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dbos_operation::{Failure, Result};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

pub const YEAR: Duration = Duration::from_secs(365 * 86_400);
const AUTHORITY_LIFETIME: Duration = YEAR.saturating_mul(20);
/// A new certificate is also valid on a machine whose clock is this far behind.
const CLOCK_SKEW: Duration = Duration::from_secs(3_600);
/// The name by which the nodes recognise each other's certificates.
const PEER_NAME: &str = "node.dbos.invalid";
const KEY_START: &str = "-----BEGIN PRIVATE KEY-----";

pub struct Authority {
    /// In PEM.
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub fn generate() -> Result<Self> {
        let name = format!("DBOS authority {}", uuid::Uuid::new_v4().simple());
        let mut params = parameters(&name, Vec::new(), AUTHORITY_LIFETIME)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = new_key()?;
        Ok(Self {
            certificate: params.self_signed(&key).map_err(failure)?.pem(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Reads the result of [`Authority::to_pem`].
    pub fn from_pem(text: &str) -> Option<Self> {
        let (certificate, key) = text.split_at(text.find(KEY_START)?);
        let key = KeyPair::from_pem(key).ok()?;
        Some(Self {
            certificate: certificate.to_owned(),
            issuer: Issuer::from_ca_cert_pem(certificate, key).ok()?,
        })
    }

    /// The certificate, followed by the private key.
    pub fn to_pem(&self) -> String {
        format!("{}{}", self.certificate, self.issuer.key().serialize_pem())
    }

    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// The certificate and key of a node that clients reach at `hosts`.
    pub fn issue_node(&self, mut hosts: Vec<String>, lifetime: Duration) -> Result<String> {
        hosts.extend([PEER_NAME.to_owned(), "localhost".to_owned()]);
        hosts.sort();
        hosts.dedup();
        let mut params = parameters("node", hosts, lifetime)?;
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        self.sign(params)
    }

    /// A certificate and key that log in as `role`.
    pub fn issue_user(&self, role: &str, lifetime: Duration) -> Result<String> {
        let mut params = parameters(role, Vec::new(), lifetime)?;
        params.extended_key_usages = vec![ClientAuth];
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> Result<String> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(failure)?;
        Ok(format!("{}{}", certificate.pem(), key.serialize_pem()))
    }
}

/// When the first certificate in `pem` expires.
pub fn not_after(pem: &[u8]) -> Option<SystemTime> {
    let (_, block) = x509_parser::pem::parse_x509_pem(pem).ok()?;
    let seconds = block.parse_x509().ok()?.validity().not_after.timestamp();
    Some(UNIX_EPOCH + Duration::from_secs(seconds.try_into().ok()?))
}

/// The library's default is P-384, whose handshakes take many times as long.
fn new_key() -> Result<KeyPair> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(failure)
}

fn parameters(name: &str, hosts: Vec<String>, lifetime: Duration) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts).map_err(failure)?;
    params.distinguished_name.push(DnType::CommonName, name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + UNIX_EPOCH.elapsed().unwrap_or_default();
    params.not_before = now - CLOCK_SKEW;
    params.not_after = now + lifetime;
    Ok(params)
}

fn failure(error: rcgen::Error) -> Failure {
    Failure::new(format!("cannot make a certificate: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_authority_and_its_certificates_have_p256_keys() {
        let authority = Authority::generate().unwrap();
        for pem in [
            authority.to_pem(),
            authority.issue_user("ann", YEAR).unwrap(),
        ] {
            let key = KeyPair::from_pem(&pem[pem.find(KEY_START).unwrap()..]).unwrap();
            assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
        }
    }
}

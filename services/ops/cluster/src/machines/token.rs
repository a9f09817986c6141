//! The join token.
//!
//! It holds an expiry time, a random secret and the authority's certificate. The certificate lets
//! the joiner check the cluster before it sends anything. Three values derive from the secret: a
//! role's name, its password, and the key that encrypts the invitation. The database never sees the
//! key, so its files and backups do not reveal the authority's key.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use dbos_operation::{Failure, Result};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

/// Names the format, and lets commands recognise a token among their arguments.
pub const PREFIX: &str = "dbos-join-1.";
pub const VARIABLE: &str = "DBOS_JOIN_TOKEN";
const ROLE_PREFIX: &str = "dbos_join_";
const CHECKSUM_BYTES: usize = 4;

pub struct Token {
    /// Seconds since 1970.
    expires_s: u32,
    secret: [u8; 32],
    /// The authority's certificate, in DER.
    authority: Vec<u8>,
}

impl Token {
    /// `authority` is a certificate in PEM.
    pub fn generate(authority: &str, lifetime: Duration) -> Result<Self> {
        let mut secret = [0; 32];
        let filled = SystemRandom::new().fill(&mut secret);
        filled.map_err(|_| Failure::new("the system provides no random numbers"))?;
        let (_, pem) = x509_parser::pem::parse_x509_pem(authority.as_bytes())
            .map_err(|error| Failure::new(format!("invalid certificate: {error}")))?;
        let expires = UNIX_EPOCH.elapsed().unwrap_or_default() + lifetime;
        Ok(Self {
            expires_s: expires.as_secs().try_into().map_err(Failure::new)?,
            secret,
            authority: pem.contents,
        })
    }

    pub fn encode(&self) -> String {
        let expires = self.expires_s.to_be_bytes();
        let body = [&expires[..], &self.secret, &self.authority].concat();
        let checksum = digest(&SHA256, &body);
        let bytes = [&checksum.as_ref()[..CHECKSUM_BYTES], &body].concat();
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    pub fn decode(text: &str) -> Result<Self> {
        let Some(encoded) = text.trim().strip_prefix(PREFIX) else {
            let message = format!("this is not a join token: those begin with {PREFIX}");
            return Err(Failure::usage(message));
        };
        Self::from_base64(encoded).ok_or_else(|| {
            Failure::usage("the join token is incomplete or mistyped").hint(
                "copy the whole line that `dbos cluster init` or `dbos cluster token` printed",
            )
        })
    }

    /// True for a token, even a damaged one.
    pub fn has_prefix(text: &str) -> bool {
        text.trim().starts_with(PREFIX)
    }

    fn from_base64(encoded: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(encoded).ok()?;
        let (checksum, body) = bytes.split_at_checked(CHECKSUM_BYTES)?;
        let (expires, rest) = body.split_first_chunk()?;
        let (secret, authority) = rest.split_first_chunk()?;
        let is_intact = digest(&SHA256, body).as_ref().starts_with(checksum);
        is_intact.then(|| Self {
            expires_s: u32::from_be_bytes(*expires),
            secret: *secret,
            authority: authority.to_vec(),
        })
    }

    pub fn expires(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(self.expires_s.into())
    }

    /// The authority's certificate, in PEM.
    pub fn authority(&self) -> String {
        let line = |bytes: &[u8]| STANDARD.encode(bytes) + "\n";
        let lines: String = self.authority.chunks(48).map(line).collect();
        format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
    }

    /// Backups recognise such a role by the form of its name.
    pub fn role(&self) -> String {
        format!(
            "{ROLE_PREFIX}{}",
            hex::encode(&self.derive("role").as_ref()[..8])
        )
    }

    pub fn password(&self) -> String {
        hex::encode(self.derive("password"))
    }

    /// Encrypts one message. The nonce is fixed, so a token must never seal a second one.
    pub fn seal(&self, mut message: Vec<u8>) -> Option<Vec<u8>> {
        let (key, nonce) = self.key()?;
        let sealed = key.seal_in_place_append_tag(nonce, Aad::empty(), &mut message);
        sealed.ok().map(|()| message)
    }

    /// `None` if the message was changed, or sealed by another token.
    pub fn open(&self, mut sealed: Vec<u8>) -> Option<Vec<u8>> {
        let (key, nonce) = self.key()?;
        let opened = key.open_in_place(nonce, Aad::empty(), &mut sealed);
        opened.ok().map(|message| message.to_vec())
    }

    fn key(&self) -> Option<(LessSafeKey, Nonce)> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, self.derive("key").as_ref()).ok()?;
        Some((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12])))
    }

    fn derive(&self, purpose: &str) -> hmac::Tag {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.secret);
        hmac::sign(&key, purpose.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::Authority;

    #[test]
    fn only_the_whole_token_opens_its_invitation() {
        let authority = Authority::generate().unwrap();
        let generate = || Token::generate(authority.certificate(), Duration::ZERO).unwrap();
        let token = generate();
        let (text, sealed) = (token.encode(), token.seal(b"key".to_vec()).unwrap());
        let decoded = Token::decode(&text).unwrap();
        assert_eq!(decoded.authority(), authority.certificate());
        assert_eq!(decoded.open(sealed.clone()).unwrap(), b"key");
        assert_eq!(generate().open(sealed), None);
        assert!(kernel_api::records::is_join_role(&token.role()));
        for length in 0..text.len() {
            assert!(Token::decode(&text[..length]).is_err(), "{length}");
        }
    }
}

//! Makes the SCRAM-SHA-256 verifier of a password (RFC 5802).

use std::borrow::Cow;
use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2, rand};

use kernel_base::error::{Error, Result};

/// PostgreSQL's default.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).unwrap();

/// As in PostgreSQL and libpq, a password is taken as it is if SASLprep refuses it or maps it to
/// nothing.
pub(super) fn verifier(password: &str) -> Result<String> {
    let prepared = stringprep::saslprep(password).ok();
    let prepared = prepared.filter(|prepared| !prepared.is_empty());
    let password = prepared.unwrap_or(Cow::Borrowed(password));
    let salt = rand::generate::<[u8; 16]>(&rand::SystemRandom::new());
    let salt = (salt.map_err(|_| Error::internal("cannot generate a salt"))?).expose();
    let (algorithm, mut salted) = (pbkdf2::PBKDF2_HMAC_SHA256, [0; 32]);
    pbkdf2::derive(
        algorithm,
        ITERATIONS,
        &salt,
        password.as_bytes(),
        &mut salted,
    );
    let key = hmac::Key::new(hmac::HMAC_SHA256, &salted);
    let stored_key = digest::digest(&digest::SHA256, hmac::sign(&key, b"Client Key").as_ref());
    Ok(format!(
        "SCRAM-SHA-256${ITERATIONS}:{}${}:{}",
        STANDARD.encode(salt),
        STANDARD.encode(stored_key),
        STANDARD.encode(hmac::sign(&key, b"Server Key"))
    ))
}

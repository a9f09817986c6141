//! The key of an encrypted store. docs/internals/backup.md describes the construction.

use std::io::Write;
use std::path::Path;

use dbos_operation::{Failure, Result, cannot};
use dbos_text::escape;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

use super::access::read_secret;
use super::directory::{at, private, sync_ancestors};

const SALT_BYTES: usize = 32;
/// The salt and the authentication tag.
pub const OVERHEAD_BYTES: u64 = SALT_BYTES as u64 + 16;

pub struct Key {
    names: hmac::Key,
    contents: hmac::Key,
}

/// Writes a random key to a new file that only its owner can read.
pub fn generate_key(path: &Path) -> Result<()> {
    let line = format!("{}\n", hex::encode(random()?));
    let mut file = at(path, private().create_new(true).open(path))?;
    at(path, file.write_all(line.as_bytes()))?;
    at(path, file.sync_all())?;
    sync_ancestors(path)
}

pub fn random() -> Result<[u8; 32]> {
    let mut bytes = [0; 32];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(cannot("get random bytes"))?;
    Ok(bytes)
}

impl Key {
    pub fn read(path: &Path) -> Result<Self> {
        let mut secret = [0; 32];
        if hex::decode_to_slice(read_secret(path, "key file")?.trim(), &mut secret).is_err() {
            let message = format!(
                "{} is not a key file: expected 64 hexadecimal digits",
                escape::path(path)
            );
            return Err(Failure::usage(message).hint("`dbos backup key FILE` makes a new key"));
        }
        let master = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let derive = |purpose: &[u8]| {
            hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&master, purpose).as_ref())
        };
        Ok(Self {
            names: derive(b"dbos backup names"),
            contents: derive(b"dbos backup contents"),
        })
    }

    pub fn checksum(&self, data: &[u8]) -> String {
        hex::encode(hmac::sign(&self.names, data))
    }

    /// The name is authenticated too, so one file cannot stand in for another.
    pub fn seal(&self, name: &str, data: &[u8]) -> Result<Vec<u8>> {
        let (salt, mut sealed) = (random()?, data.to_vec());
        let (cipher, nonce) = self.cipher(&salt);
        cipher
            .seal_in_place_append_tag(nonce, Aad::from(name), &mut sealed)
            .map_err(cannot("encrypt"))?;
        sealed.extend(salt);
        Ok(sealed)
    }

    pub fn open(&self, name: &str, mut sealed: Vec<u8>) -> Option<Vec<u8>> {
        let salt = sealed.split_off(sealed.len().checked_sub(SALT_BYTES)?);
        let (cipher, nonce) = self.cipher(&salt);
        let bytes = cipher
            .open_in_place(nonce, Aad::from(name), &mut sealed)
            .ok()?
            .len();
        sealed.truncate(bytes);
        Some(sealed)
    }

    /// Each salt gives a key that seals one file, so the nonce can be constant.
    fn cipher(&self, salt: &[u8]) -> (LessSafeKey, Nonce) {
        let key = UnboundKey::new(&AES_256_GCM, hmac::sign(&self.contents, salt).as_ref());
        let key = key.expect("SHA-256 has the length of an AES-256 key");
        (
            LessSafeKey::new(key),
            Nonce::assume_unique_for_key([0; NONCE_LEN]),
        )
    }
}

//! The server's side of SCRAM-SHA-256 (RFC 5802, RFC 7677), with optional channel binding.
//!
//! As in PostgreSQL, the user comes from the startup message, and the name in the exchange is
//! ignored. Errors never quote a message, because it holds the client's proof.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::BytesMut;
use ring::{digest, hmac};
use subtle::ConstantTimeEq;
use tokio::io::AsyncReadExt;

use crate::Socket;
use crate::error::{Error, Result, protocol};

const PLAIN: &str = "SCRAM-SHA-256";
/// The mechanism with channel binding.
pub const PLUS: &str = "SCRAM-SHA-256-PLUS";
/// Bytes of one message of the client.
const MESSAGE_BYTES_MAX: usize = 2048;
/// What CREATE ROLE uses.
const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 16;

type Key = [u8; 32];

/// What is stored for a password.
pub struct Verifier {
    iterations: u32,
    salt: Vec<u8>,
    stored_key: Key,
    server_key: Key,
}

impl Verifier {
    /// From `SCRAM-SHA-256$ITERATIONS:SALT$STORED_KEY:SERVER_KEY`.
    pub fn parse(text: &str) -> Option<Self> {
        let (parameters, keys) = text.strip_prefix("SCRAM-SHA-256$")?.split_once('$')?;
        let (iterations, salt) = parameters.split_once(':')?;
        let (stored_key, server_key) = keys.split_once(':')?;
        Some(Self {
            iterations: iterations.parse().ok().filter(|count| *count > 0)?,
            salt: BASE64.decode(salt).ok()?,
            stored_key: key(stored_key)?,
            server_key: key(server_key)?,
        })
    }

    /// A verifier that no password matches. Like a real one, it always shows the same salt.
    pub fn decoy(secret: u128, user: &str) -> Self {
        Self {
            iterations: ITERATIONS,
            salt: sign(&secret.to_be_bytes(), user).as_ref()[..SALT_BYTES].to_vec(),
            stored_key: rand::random(),
            server_key: rand::random(),
        }
    }
}

fn key(text: &str) -> Option<Key> {
    BASE64.decode(text).ok()?.try_into().ok()
}

fn sign(key: &[u8], text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
}

/// The mechanisms to offer, the preferred one first.
pub fn mechanisms(can_bind: bool) -> Vec<String> {
    let all = can_bind.then_some(PLUS).into_iter().chain([PLAIN]);
    all.map(str::to_owned).collect()
}

/// The server's part of a nonce.
pub fn nonce() -> String {
    BASE64.encode(rand::random::<[u8; 18]>())
}

/// Reads the body of the client's next SASL message. `None` if the client has gone.
pub async fn receive(socket: &mut Socket, input: &mut BytesMut) -> Result<Option<BytesMut>> {
    loop {
        if let Some(body) = take_message(input)? {
            return Ok(Some(body));
        }
        if !matches!(socket.read_buf(input).await, Ok(1..)) {
            return Ok(None);
        }
    }
}

/// Takes the body of the next SASL message out of `input`. `None` if more bytes are needed.
pub(crate) fn take_message(input: &mut BytesMut) -> Result<Option<BytesMut>> {
    let Some(&[kind, a, b, c, d]) = input.first_chunk() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes([a, b, c, d]) as usize;
    if kind != b'p' {
        let message = format!("expected a SASL response, got message type {kind}");
        return Err(protocol(message));
    }
    if !(4..=MESSAGE_BYTES_MAX).contains(&length) {
        let message = format!("a SASL response must have 4 to {MESSAGE_BYTES_MAX} bytes");
        return Err(protocol(message));
    }
    Ok((input.len() > length).then(|| input.split_to(1 + length).split_off(5)))
}

/// An exchange that waits for the client's proof.
pub struct Exchange {
    verifier: Verifier,
    /// The attributes that the client's last message must begin with.
    binding: String,
    nonce: String,
    client_first: String,
    /// The reply to the client's first message.
    pub challenge: String,
}

impl Exchange {
    /// Reads a SASLInitialResponse. `end_point` is the channel binding that the server has offered.
    pub fn start(
        verifier: Verifier,
        end_point: Option<&[u8]>,
        initial: &[u8],
        server_nonce: &str,
    ) -> Result<Self> {
        let (mechanism, message) = split_initial(initial).ok_or_else(|| malformed("first"))?;
        let (flag, rest) = message.split_once(',').ok_or_else(|| malformed("first"))?;
        let bound: &[u8] = match (mechanism, flag, end_point) {
            (PLAIN, "n", _) | (PLAIN, "y", None) => &[],
            (PLUS, "p=tls-server-end-point", Some(end_point)) => end_point,
            // The client could bind, but has not seen the offer: an attacker removed it.
            (PLAIN, "y", Some(_)) => return Err(binding_failed()),
            _ => return Err(protocol("unsupported SASL mechanism or channel binding")),
        };
        let client_first = (rest.strip_prefix(','))
            .ok_or_else(|| Error::unsupported("a SCRAM authorization identity"))?;
        let client_nonce = client_nonce(client_first).ok_or_else(|| malformed("first"))?;
        let nonce = format!("r={client_nonce}{server_nonce}");
        let (salt, iterations) = (BASE64.encode(&verifier.salt), verifier.iterations);
        let binding = BASE64.encode([flag.as_bytes(), b",,", bound].concat());
        Ok(Self {
            challenge: format!("{nonce},s={salt},i={iterations}"),
            binding: format!("c={binding}"),
            client_first: client_first.to_owned(),
            verifier,
            nonce,
        })
    }

    /// Reads the client's last message. Returns the server's, or `None` for a wrong password.
    pub fn finish(&self, message: &[u8]) -> Result<Option<String>> {
        let text = std::str::from_utf8(message).ok();
        let parts = text.and_then(|text| text.rsplit_once(",p="));
        let parts = parts.and_then(|(signed, proof)| Some((signed, key(proof)?)));
        let (signed, proof) = parts.ok_or_else(|| malformed("last"))?;
        let mut attributes = signed.split(',');
        if attributes.next() != Some(&self.binding) {
            return Err(binding_failed());
        }
        if attributes.next() != Some(&self.nonce) {
            return Err(protocol("the SCRAM nonce does not match"));
        }
        let transcript = format!("{},{},{signed}", self.client_first, self.challenge);
        let signature = sign(&self.verifier.stored_key, &transcript);
        let client_key: Key = std::array::from_fn(|at| proof[at] ^ signature.as_ref()[at]);
        let hashed = digest::digest(&digest::SHA256, &client_key);
        let is_right = bool::from(hashed.as_ref().ct_eq(&self.verifier.stored_key));
        let own = sign(&self.verifier.server_key, &transcript);
        Ok(is_right.then(|| format!("v={}", BASE64.encode(own))))
    }
}

/// The mechanism, and the client's first message.
fn split_initial(body: &[u8]) -> Option<(&str, &str)> {
    let (mechanism, rest) = body.split_at(body.iter().position(|byte| *byte == 0)?);
    let (length, message) = rest[1..].split_first_chunk()?;
    let text = |bytes| std::str::from_utf8(bytes).ok();
    let is_whole = u32::from_be_bytes(*length) as usize == message.len();
    is_whole.then_some((text(mechanism)?, text(message)?))
}

fn client_nonce(client_first: &str) -> Option<&str> {
    let mut attributes = client_first.split(',');
    attributes.next()?.strip_prefix("n=")?;
    let nonce = attributes.next()?.strip_prefix("r=")?;
    (!nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic())).then_some(nonce)
}

fn malformed(which: &str) -> Error {
    protocol(format!("the client's {which} SCRAM message is malformed"))
}

fn binding_failed() -> Error {
    Error::new(
        sqlstate::INVALID_AUTHORIZATION_SPECIFICATION,
        "SCRAM channel binding check failed",
    )
    .hint("connect directly, without a proxy that ends TLS")
}

/// The example of RFC 7677, whose password is `pencil`.
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod example {
    use super::*;

    pub const VERIFIER: &str = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$\
        WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=";
    pub const FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    pub const LAST: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
        p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

    pub fn initial(mechanism: &str, first: &str) -> Vec<u8> {
        let length = (first.len() as u32).to_be_bytes();
        [mechanism.as_bytes(), b"\0", &length, first.as_bytes()].concat()
    }

    pub fn start(initial: &[u8]) -> Result<Exchange> {
        let verifier = Verifier::parse(VERIFIER).unwrap();
        let nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        Exchange::start(verifier, Some(b"hash"), initial, nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::example::{FIRST, LAST, initial, start};
    use super::*;

    #[test]
    fn the_example_of_the_rfc_logs_in_and_another_proof_does_not() {
        let exchange = start(&initial(PLAIN, FIRST)).unwrap();
        assert_eq!(
            exchange.finish(LAST.as_bytes()).unwrap().unwrap(),
            "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
        );
        let wrong = LAST.replace("p=d", "p=e");
        assert_eq!(exchange.finish(wrong.as_bytes()).unwrap(), None);
        let replayed = LAST.replace("%hv", "%xx");
        assert!(exchange.finish(replayed.as_bytes()).is_err());
    }

    #[test]
    fn channel_binding_cannot_be_removed_or_faked() {
        let stripped = start(&initial(PLAIN, "y,,n=,r=abc")).err().unwrap();
        assert_eq!(stripped.sqlstate(), "28000");
        assert!(start(&initial(PLUS, FIRST)).is_err());
        let bound = start(&initial(
            PLUS,
            &FIRST.replacen('n', "p=tls-server-end-point", 1),
        ));
        let other = BASE64.encode("p=tls-server-end-point,,other");
        let error = bound
            .unwrap()
            .finish(LAST.replace("biws", &other).as_bytes());
        assert_eq!(error.unwrap_err().sqlstate(), "28000");
    }

    #[test]
    fn a_decoy_has_a_stable_salt_of_the_usual_size() {
        let salt = |secret, user| Verifier::decoy(secret, user).salt;
        assert_eq!(salt(1, "ann"), salt(1, "ann"));
        assert_ne!(salt(1, "ann"), salt(1, "bob"));
        assert_ne!(salt(1, "ann"), salt(2, "ann"));
        let real = Verifier::parse(example::VERIFIER).unwrap();
        assert_eq!(salt(1, "ann").len(), real.salt.len());
    }
}

//! The start of a connection: encryption requests, cancel requests, the startup message and its parameters.
//!
//! A server with a certificate accepts a request for TLS, and then runs the handshake. Other
//! requests for encryption are refused ('N'). Protocol 3.0 and 3.2 are spoken; other minor versions
//! and unknown `_pq_.` options are negotiated down.

use std::collections::BTreeMap;

use bytes::{Buf, BytesMut};
use pgwire::messages::cancel::CancelRequest;
use pgwire::messages::startup::{NegotiateProtocolVersion, Startup};
use pgwire::messages::{DecodeContext, Message};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::error::{Error, Result, protocol};

/// PostgreSQL's own bound.
pub const STARTUP_BYTES_MAX: usize = 10_000;
const SSL_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;
const CANCEL_REQUEST: u32 = 80_877_102;

/// The content of a startup message.
#[derive(Default)]
pub struct Hello {
    pub user: String,
    pub database: Option<String>,
    /// The settings in the parameter `options`, in their order.
    pub options: Vec<(String, String)>,
    /// The settings that are parameters of their own. They override `options`.
    pub parameters: Vec<(String, String)>,
    /// The client speaks 3.2, so cancel keys may be longer than four bytes.
    pub long_keys: bool,
    /// The server must send this before any other message.
    pub negotiate: Option<NegotiateProtocolVersion>,
}

/// Whether a connection can begin TLS.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    Unavailable,
    Offered,
    Established,
}

/// How the first messages ended.
pub enum Opened<H = Hello> {
    Hello(Box<H>),
    Cancel {
        pid: i32,
        secret: Vec<u8>,
    },
    /// The request for TLS was accepted, and the handshake comes next.
    Tls,
    /// The client went away or only asked for encryption.
    Gone,
}

impl Opened {
    /// Converts a startup message into the server's own type.
    pub fn try_map<H, E>(
        self,
        convert: impl FnOnce(Hello) -> Result<H, E>,
    ) -> Result<Opened<H>, E> {
        Ok(match self {
            Self::Hello(hello) => Opened::Hello(Box::new(convert(*hello)?)),
            Self::Cancel { pid, secret } => Opened::Cancel { pid, secret },
            Self::Tls => Opened::Tls,
            Self::Gone => Opened::Gone,
        })
    }
}

/// Reads up to and including the startup message. `input` keeps what the client sent after it. Errors are fatal.
pub async fn open(
    socket: &mut (impl AsyncRead + AsyncWrite + Unpin),
    input: &mut BytesMut,
    encryption: Encryption,
) -> Result<Opened> {
    // Each kind of encryption may be asked for once.
    let is_encrypted = encryption == Encryption::Established;
    let (mut ssl, mut gss) = (is_encrypted, is_encrypted);
    loop {
        let Some(mut packet) = packet(socket, input).await? else {
            return Ok(Opened::Gone);
        };
        let code = u32::from_be_bytes([packet[4], packet[5], packet[6], packet[7]]);
        let begins_tls = code == SSL_REQUEST && encryption == Encryption::Offered;
        match code {
            SSL_REQUEST if begins_tls => {}
            SSL_REQUEST if !ssl => ssl = true,
            GSS_REQUEST if !gss => gss = true,
            CANCEL_REQUEST => {
                let request = CancelRequest::decode(&mut packet, &DecodeContext::default());
                let request = request
                    .ok()
                    .flatten()
                    .ok_or_else(|| protocol("invalid cancel request"))?;
                return Ok(Opened::Cancel {
                    pid: request.pid,
                    secret: request.secret_key.to_bytes().to_vec(),
                });
            }
            SSL_REQUEST | GSS_REQUEST => return Err(protocol("encryption was already negotiated")),
            version => return hello(version, packet).map(|hello| Opened::Hello(Box::new(hello))),
        }
        // Bytes sent before the answer would have been meant for the encrypted stream.
        if !input.is_empty() {
            return Err(protocol(
                "received unencrypted data after encryption request",
            ));
        }
        let answer = if begins_tls { b"S" } else { b"N" };
        if socket.write_all(answer).await.is_err() {
            return Ok(Opened::Gone);
        }
        if begins_tls {
            return Ok(Opened::Tls);
        }
    }
}

/// One length-prefixed packet without a type byte.
async fn packet(
    socket: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
) -> Result<Option<BytesMut>> {
    loop {
        if input.len() >= 4 {
            let length = u32::from_be_bytes([input[0], input[1], input[2], input[3]]) as usize;
            if !(8..=STARTUP_BYTES_MAX).contains(&length) {
                let hint = format!("it has {length} bytes, and must have 8 to {STARTUP_BYTES_MAX}");
                return Err(protocol("invalid length of startup packet").hint(hint));
            }
            if input.len() >= length {
                return Ok(Some(input.split_to(length)));
            }
        }
        match socket.read_buf(input).await {
            Ok(n) if n > 0 => {}
            _ => return Ok(None),
        }
    }
}

fn hello(version: u32, mut packet: BytesMut) -> Result<Hello> {
    let (major, minor) = (version >> 16, version & 0xffff);
    if major != 3 {
        let message =
            format!("unsupported frontend protocol {major}.{minor}: server supports 3.0 to 3.2");
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let body = &packet[8..];
    if body.last() != Some(&0) || std::str::from_utf8(body).is_err() {
        return Err(protocol(
            "invalid startup packet layout: expected terminator as last byte",
        ));
    }
    let length = packet.len();
    packet.advance(4);
    let startup = Startup::decode_body(&mut packet, length, &DecodeContext::default());
    let startup = startup.map_err(|error| protocol(error.to_string()))?;
    if !packet.is_empty() {
        return Err(protocol(
            "invalid startup packet layout: bytes after the last parameter",
        ));
    }
    let mut hello = parameters(&startup.parameters)?;
    hello.long_keys = minor >= 2;
    let unknown: Vec<String> = startup
        .parameters
        .keys()
        .filter(|name| name.starts_with("_pq_."))
        .cloned()
        .collect();
    if !matches!(minor, 0 | 2) || !unknown.is_empty() {
        let newest = if minor >= 2 { 2 } else { 0 };
        hello.negotiate = Some(NegotiateProtocolVersion::new(3 << 16 | newest, unknown));
    }
    Ok(hello)
}

fn parameters(given: &BTreeMap<String, String>) -> Result<Hello> {
    let mut hello = Hello::default();
    for (name, value) in given {
        match name.as_str() {
            "user" => hello.user.clone_from(value),
            "database" => hello.database = Some(value.clone()).filter(|name| !name.is_empty()),
            "options" => hello.options = parse_options(value)?,
            "replication" if !matches!(value.as_str(), "false" | "off" | "no" | "0") => {
                return Err(Error::unsupported("replication connections"));
            }
            "replication" => {}
            name if name.starts_with("_pq_.") => {}
            _ => hello.parameters.push((name.clone(), value.clone())),
        }
    }
    if hello.user.is_empty() {
        return Err(Error::new(
            sqlstate::INVALID_AUTHORIZATION_SPECIFICATION,
            "no PostgreSQL user name specified in startup packet",
        ));
    }
    Ok(hello)
}

/// The startup parameter `options`: command line arguments `-c name=value` and `--name=value`.
fn parse_options(text: &str) -> Result<Vec<(String, String)>> {
    let mut settings = Vec::new();
    let mut words = words(text).into_iter();
    while let Some(word) = words.next() {
        let pair = match (word.strip_prefix("--"), word.strip_prefix("-c")) {
            (Some(pair), _) => pair.replacen(
                '-',
                "_",
                pair.split('=').next().unwrap_or("").matches('-').count(),
            ),
            (_, Some("")) => words.next().unwrap_or_default(),
            (_, Some(pair)) => pair.to_owned(),
            _ => return Err(bad_option(&word)),
        };
        let (name, value) = pair.split_once('=').ok_or_else(|| bad_option(&pair))?;
        settings.push((name.to_owned(), value.to_owned()));
    }
    Ok(settings)
}

fn bad_option(word: &str) -> Error {
    Error::new(
        sqlstate::SYNTAX_ERROR,
        format!("invalid command-line argument for server process: {word}"),
    )
    .hint("use -c name=value in the startup parameter \"options\"")
}

/// Separated by white space; a backslash keeps the next character.
fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c.is_whitespace() {
            words.extend(word.take());
        } else {
            let kept = if c == '\\' { chars.next() } else { Some(c) };
            word.get_or_insert_default().extend(kept);
        }
    }
    words.extend(word);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(minor: u32, pairs: &[(&str, &str)]) -> BytesMut {
        let mut body = BytesMut::from(&(3 << 16 | minor).to_be_bytes()[..]);
        for (name, value) in pairs {
            body.extend_from_slice(format!("{name}\0{value}\0").as_bytes());
        }
        body.extend_from_slice(b"\0");
        let mut packet = BytesMut::from(&(body.len() as u32 + 4).to_be_bytes()[..]);
        packet.extend_from_slice(&body);
        packet
    }

    fn greet(minor: u32, pairs: &[(&str, &str)]) -> Result<Hello> {
        hello(3 << 16 | minor, packet(minor, pairs))
    }

    #[test]
    fn newer_minor_versions_are_negotiated_and_nonsense_is_refused() {
        let newer = greet(9999, &[("user", "u"), ("_pq_.x", "1")])
            .ok()
            .unwrap()
            .negotiate
            .unwrap();
        assert_eq!(
            (newer.newest_minor_protocol, newer.unsupported_options.len()),
            (3 << 16 | 2, 1)
        );
        assert!(greet(2, &[("user", "u")]).ok().unwrap().negotiate.is_none());
        for (pairs, state) in [
            (vec![("database", "d")], "28000"),
            (vec![("user", "u"), ("options", "-z")], "42601"),
            (vec![("user", "u"), ("replication", "database")], "0A000"),
        ] {
            assert_eq!(
                greet(0, &pairs).err().unwrap().sqlstate(),
                state,
                "{pairs:?}"
            );
        }
        assert_eq!(
            hello(2 << 16, packet(0, &[])).err().unwrap().sqlstate(),
            "0A000"
        );
    }

    proptest::proptest! {
        #[test]
        fn random_startup_packets_never_panic(body in proptest::collection::vec(0u8..4, 0..40)) {
            let mut bytes = BytesMut::from(&(body.len() as u32 + 8).to_be_bytes()[..]);
            bytes.extend_from_slice(&(3u32 << 16).to_be_bytes());
            bytes.extend_from_slice(&body);
            let _ = hello(3 << 16, bytes);
        }
    }
}

//! The connection between a step's client and a node. It carries the messages of `wire`.
//!
//! Over TCP, both sides first exchange nonces, and prove that they know the gang's key. Each message
//! is then a length and JSON that is sealed with ChaCha20-Poly1305. Each direction of a connection
//! has a key of its own. Without encryption, a message is one line of JSON.
//!
//! The nonce of a side that can encrypt has a mark. A worker that has not been restarted since an
//! upgrade may lack it. The proofs cover both nonces, so nobody between the sides can remove a mark.

use std::io::{self, Error};

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use uuid::Uuid;

const MESSAGE_BYTES_MAX: u32 = 64 << 20;
/// The mark is the version of the nonce as a UUID. An unmarked nonce has version 4.
const ENCRYPTING_VERSION: usize = 8;

pub struct Channel {
    pub sender: Sender,
    pub receiver: Receiver,
}

pub struct Sender {
    stream: Box<dyn AsyncWrite + Send + Unpin>,
    cipher: Option<Cipher>,
}

pub struct Receiver {
    stream: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    cipher: Option<Cipher>,
}

/// One direction of a connection.
struct Cipher {
    key: LessSafeKey,
    messages: u64,
}

impl Cipher {
    fn new(secret: &hmac::Tag) -> io::Result<Self> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, secret.as_ref());
        Ok(Self {
            key: LessSafeKey::new(key.map_err(|_| Error::other("the key has a wrong length"))?),
            messages: 0,
        })
    }

    fn next_nonce(&mut self) -> Nonce {
        let mut bytes = [0; NONCE_LEN];
        bytes[..8].copy_from_slice(&self.messages.to_be_bytes());
        self.messages += 1;
        Nonce::assume_unique_for_key(bytes)
    }

    /// Returns the message as it is sent, with its length.
    fn seal(&mut self, mut message: Vec<u8>) -> io::Result<Vec<u8>> {
        let nonce = self.next_nonce();
        self.key
            .seal_in_place_append_tag(nonce, Aad::empty(), &mut message)
            .map_err(|_| Error::other("cannot encrypt a message"))?;
        let length = u32::try_from(message.len()).map_err(Error::other)?;
        Ok([&length.to_be_bytes()[..], &message[..]].concat())
    }

    fn open<'a>(&mut self, sealed: &'a mut [u8]) -> io::Result<&'a mut [u8]> {
        let nonce = self.next_nonce();
        self.key
            .open_in_place(nonce, Aad::empty(), sealed)
            .map_err(|_| Error::other("a message was changed on its way"))
    }
}

impl Channel {
    /// For a stream that does not leave this process.
    pub fn plain(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> Self {
        let (from, to) = tokio::io::split(stream);
        let from: Box<dyn AsyncRead + Send + Unpin> = Box::new(from);
        Self {
            sender: Sender {
                stream: Box::new(to),
                cipher: None,
            },
            receiver: Receiver {
                stream: BufReader::new(from),
                cipher: None,
            },
        }
    }

    /// `address` is the server's, so a proof for one node is none for another.
    pub async fn secure(
        stream: TcpStream,
        key: &str,
        address: &str,
        is_server: bool,
    ) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        rustix::net::sockopt::set_socket_keepalive(&stream, true)?;
        let builder = uuid::Builder::from_bytes(Uuid::new_v4().into_bytes());
        let nonce = builder.with_version(uuid::Version::Custom).into_uuid();
        Self::handshake(stream, key, address, is_server, nonce).await
    }

    async fn handshake(
        mut stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        key: &str,
        address: &str,
        is_server: bool,
        own: Uuid,
    ) -> io::Result<Self> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
        stream.write_all(own.as_bytes()).await?;
        let other = Uuid::from_u128(stream.read_u128().await?);
        let text = |side: bool, first: Uuid, second: Uuid| {
            let nonces = [first.into_bytes(), second.into_bytes()].concat();
            [&[u8::from(side)][..], &nonces[..], address.as_bytes()].concat()
        };
        let own_text = text(is_server, own, other);
        let other_text = text(!is_server, other, own);
        let own_proof = hmac::sign(&key, &own_text);
        stream.write_all(own_proof.as_ref()).await?;
        let mut proof = [0; 32];
        stream.read_exact(&mut proof).await?;
        hmac::verify(&key, &other_text, &proof)
            .map_err(|_| Error::other("the peer belongs to another job"))?;

        let mut channel = Self::plain(stream);
        let is_marked = |nonce: Uuid| nonce.get_version_num() == ENCRYPTING_VERSION;
        if is_marked(own) && is_marked(other) {
            // No text of a proof has this prefix, so no key is ever sent.
            let secret = |text: &[u8]| hmac::sign(&key, &[&b"key"[..], text].concat());
            channel.sender.cipher = Some(Cipher::new(&secret(&own_text))?);
            channel.receiver.cipher = Some(Cipher::new(&secret(&other_text))?);
        }
        Ok(channel)
    }
}

impl Sender {
    pub async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut bytes = serde_json::to_vec(message)?;
        match &mut self.cipher {
            Some(cipher) => bytes = cipher.seal(bytes)?,
            None => bytes.push(b'\n'),
        }
        self.stream.write_all(&bytes).await
    }
}

impl Receiver {
    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let Some(cipher) = &mut self.cipher else {
            let mut line = Vec::new();
            let mut bounded = (&mut self.stream).take(MESSAGE_BYTES_MAX.into());
            bounded.read_until(b'\n', &mut line).await?;
            return Ok(serde_json::from_slice(&line)?);
        };
        let length = self.stream.read_u32().await?;
        if length > MESSAGE_BYTES_MAX {
            return Err(Error::other("a message is too long"));
        }
        let mut sealed = vec![0; length as usize];
        self.stream.read_exact(&mut sealed).await?;
        Ok(serde_json::from_slice(cipher.open(&mut sealed)?)?)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    const TEXT: &str = "PGPASSWORD=secret";

    /// The client's end and the server's.
    async fn sockets() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await;
        (client.unwrap(), listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn only_the_same_key_and_address_pass() {
        for (key, address, passes) in [("k", "a", true), ("x", "a", false), ("k", "b", false)] {
            let (client, server) = sockets().await;
            let both = tokio::join!(
                Channel::secure(client, key, address, false),
                Channel::secure(server, "k", "a", true)
            );
            assert_eq!((both.0.is_ok(), both.1.is_ok()), (passes, passes));
        }
    }

    #[tokio::test]
    async fn a_message_is_unreadable_on_its_way_and_valid_once() {
        let (client, server) = sockets().await;
        let (mut client, mut server) = tokio::try_join!(
            Channel::secure(client, "k", "a", false),
            Channel::secure(server, "k", "a", true)
        )
        .unwrap();
        server.sender.send(&TEXT).await.unwrap();
        assert_eq!(client.receiver.receive::<String>().await.unwrap(), TEXT);

        client.sender.send(&TEXT).await.unwrap();
        let length = server.receiver.stream.read_u32().await.unwrap();
        let mut sent = vec![0; length as usize];
        server.receiver.stream.read_exact(&mut sent).await.unwrap();
        assert!(!String::from_utf8_lossy(&sent).contains("secret"));
        for is_first in [true, false] {
            client.sender.stream.write_u32(length).await.unwrap();
            client.sender.stream.write_all(&sent).await.unwrap();
            assert_eq!(server.receiver.receive::<String>().await.is_ok(), is_first);
        }
    }

    #[tokio::test]
    async fn a_peer_without_the_mark_gets_lines() {
        let (client, server) = sockets().await;
        let (mut client, mut server) = tokio::try_join!(
            Channel::secure(client, "k", "a", false),
            Channel::handshake(server, "k", "a", true, Uuid::new_v4())
        )
        .unwrap();
        client.sender.send(&7).await.unwrap();
        let mut line = String::new();
        server.receiver.stream.read_line(&mut line).await.unwrap();
        assert_eq!(line, "7\n");
    }
}

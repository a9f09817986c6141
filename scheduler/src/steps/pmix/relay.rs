//! Passes a rank's connection on to its server, and hides a refusal from the rank.
//!
//! Only the start of a connection is read. The rank sends a header, the name of its security module,
//! a credential, its namespace and its rank. The server's first four bytes are a status.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::RANK_USER;

const HANDSHAKE_BYTES_MAX: u64 = 2048;
/// The security module, and the length of its credential: a user and a group.
const BEFORE_CREDENTIAL: &[u8] = b"native\0\0\0\0\x08";

/// The first bytes from a rank that speaks PMIx.
pub struct Handshake {
    pub rank: usize,
    bytes: Vec<u8>,
}

impl Handshake {
    /// None for a rank that speaks PMI 1. A stranger, who lacks the namespace, is an error.
    pub async fn read(
        stream: &mut BufReader<TcpStream>,
        namespace: &str,
    ) -> io::Result<Option<Self>> {
        if stream.fill_buf().await?.starts_with(b"c") {
            return Ok(None);
        }
        let namespace = format!("{namespace}\0");
        let mut start = stream.take(HANDSHAKE_BYTES_MAX);
        let mut bytes = Vec::new();
        while !bytes.ends_with(namespace.as_bytes()) {
            if start.read_until(0, &mut bytes).await? == 0 {
                return Err(io::ErrorKind::PermissionDenied.into());
            }
        }
        let rank = stream.read_u32().await?;
        bytes.extend(rank.to_be_bytes());
        let mut windows = bytes.windows(BEFORE_CREDENTIAL.len() + 8);
        if let Some(at) = windows.position(|window| window.starts_with(BEFORE_CREDENTIAL)) {
            let credential = [RANK_USER.to_ne_bytes(); 2].concat();
            bytes[at + BEFORE_CREDENTIAL.len()..][..8].copy_from_slice(&credential);
        }
        Ok(Some(Self {
            rank: rank as usize,
            bytes,
        }))
    }

    /// Returns when either side has closed. After an error, the server has not accepted the rank,
    /// and the rank still waits for its response.
    pub async fn relay(
        &self,
        rank: &mut BufReader<TcpStream>,
        mut server: TcpStream,
    ) -> io::Result<()> {
        rank.get_ref().set_nodelay(true)?;
        server.set_nodelay(true)?;
        server.write_all(&self.bytes).await?;
        let (mut from_rank, mut to_rank) = tokio::io::split(rank);
        let (mut from_server, mut to_server) = server.split();
        let requests = async {
            if tokio::io::copy(&mut from_rank, &mut to_server)
                .await
                .is_err()
            {
                // If the error was the server's, its responses end too.
                let _ = tokio::io::copy(&mut from_rank, &mut tokio::io::sink()).await;
            }
        };
        let responses = async {
            let status = from_server.read_i32().await?;
            if status != 0 {
                return Err(io::Error::other(format!(
                    "the library's status is {status}"
                )));
            }
            if to_rank.write_i32(status).await.is_ok() {
                let _ = tokio::io::copy(&mut from_server, &mut to_rank).await;
            }
            Ok(())
        };
        tokio::select! {
            result = responses => result,
            () = requests => Ok(()),
        }
    }
}

//! The messages between a step's client and a node. Each is one line of JSON.
//!
//! Over TCP, both sides first prove that they know the gang's key. The messages are not encrypted.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::hmac;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

pub const CHUNK_BYTES: usize = 32 << 10;
const MESSAGE_BYTES_MAX: u64 = 64 << 20;

/// What all tasks of a step share.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Launch {
    pub command: Vec<String>,
    /// The default is the job's, as for `environment`.
    pub cwd: Option<PathBuf>,
    pub environment: Option<Vec<(OsString, OsString)>>,
    pub variables: Vec<(String, String)>,
    /// Task 0 gets a terminal.
    pub has_terminal: bool,
    /// The job ends with this step.
    pub owns_job: bool,
    #[serde(default)]
    pub limits: crate::runner::Limits,
    /// The directory for the files of MPI, which each node provides while the step runs.
    pub scratch: Option<PathBuf>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Task {
    pub rank: usize,
    pub variables: Vec<(String, String)>,
    /// Its GPUs, as positions among those of the job on its node.
    pub gpus: Option<Vec<usize>>,
    pub input: Input,
    /// The files on the node for standard output and error, in place of the client's streams.
    pub files: [Option<PathBuf>; 2],
    pub appends: bool,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub enum Input {
    #[default]
    Client,
    File(PathBuf),
}

#[derive(Clone, Deserialize, Serialize)]
pub enum Request {
    /// With the rows and columns of the terminal.
    Start(Box<Launch>, Vec<Task>, [u16; 2]),
    /// The response is [`Report::Consumed`]. No bytes are the end of the input.
    Input(Data),
    Signal(i32),
    Resize([u16; 2]),
    /// The exit code of the whole step.
    Finish(u8),
}

#[derive(Deserialize, Serialize)]
pub enum Report {
    /// `stream` is 0 for standard output, and 1 for standard error.
    Output {
        rank: usize,
        stream: usize,
        data: Data,
    },
    Consumed,
    /// After all its output. The status is that of `wait`.
    Ended {
        rank: usize,
        status: i32,
    },
}

#[derive(Clone, Deserialize, Serialize)]
pub struct Data(String);

impl Data {
    pub fn of(bytes: &[u8]) -> Self {
        Self(BASE64_STANDARD.encode(bytes))
    }

    pub fn bytes(&self) -> io::Result<Vec<u8>> {
        BASE64_STANDARD.decode(&self.0).map_err(io::Error::other)
    }
}

pub async fn send(to: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    to.write_all(&line).await
}

pub async fn receive<T: DeserializeOwned>(
    from: &mut BufReader<impl AsyncRead + Unpin>,
) -> io::Result<T> {
    let mut line = Vec::new();
    from.take(MESSAGE_BYTES_MAX)
        .read_until(b'\n', &mut line)
        .await?;
    Ok(serde_json::from_slice(&line)?)
}

/// `address` is the server's, so a proof for one node is none for another.
pub async fn authenticate(
    stream: &mut TcpStream,
    key: &str,
    address: &str,
    is_server: bool,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    rustix::net::sockopt::set_socket_keepalive(&*stream, true)?;
    let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes());
    let (own, mut other, mut proof) = (uuid::Uuid::new_v4().into_bytes(), [0; 16], [0; 32]);
    stream.write_all(&own).await?;
    stream.read_exact(&mut other).await?;
    let text = |side: bool, first: &[u8], second: &[u8]| {
        [&[u8::from(side)], first, second, address.as_bytes()].concat()
    };
    stream
        .write_all(hmac::sign(&key, &text(is_server, &own, &other)).as_ref())
        .await?;
    stream.read_exact(&mut proof).await?;
    hmac::verify(&key, &text(!is_server, &other, &own), &proof)
        .map_err(|_| io::Error::other("the peer belongs to another job"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_same_key_and_address_pass() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        for (key, address, passes) in [("k", "a", true), ("x", "a", false), ("k", "b", false)] {
            let mut client = TcpStream::connect(listener.local_addr().unwrap())
                .await
                .unwrap();
            let mut server = listener.accept().await.unwrap().0;
            let both = tokio::join!(
                authenticate(&mut client, key, address, false),
                authenticate(&mut server, "k", "a", true)
            );
            assert_eq!((both.0.is_ok(), both.1.is_ok()), (passes, passes));
        }
    }
}

//! gRPC (tonic): unary calls, or one bidirectional stream whose responder answers after n messages.
//!
//! tonic merges the messages that are ready into one write. The paper's stream is gRPC for C++,
//! whose blocking API writes each message separately. [`Calls::UnbatchedStream`] does the same:
//! each side yields after a message, so that the connection's task writes it before the next one
//! exists. Every run counts its writes to confirm that.

use std::pin::Pin;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use dbos_client::Transport;
use futures::channel::mpsc;
use futures::{SinkExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::transport::server::{Connected, TcpIncoming};
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Request, Response, Status, Streaming};

use crate::messages::{self, Spec, request_rounds};
use crate::peers::Background;
use crate::run::Prepared;

/// Generated from proto/echo.proto.
#[allow(clippy::all, missing_docs)]
mod echo {
    tonic::include_proto!("bench");
}

use echo::Payload;
use echo::echo_client::EchoClient;
use echo::echo_server::{Echo, EchoServer};

const OUTSTANDING: &str = "outstanding";
const UNBATCHED: &str = "unbatched";
/// Messages of one round that wait for the network.
const QUEUE_MAX: usize = 1024;

/// The share of an unbatched stream's messages that must have a write of their own. A full socket
/// buffer may merge a few.
const UNBATCHED_SHARE_MIN: f64 = 0.9;

/// How the messages of a round travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Calls {
    /// One call for each message, all at the same time.
    Unary,
    /// One stream, which merges messages into few writes.
    Stream,
    /// One stream with one write for each message.
    UnbatchedStream,
}

/// Rounds of messages to a responder in this process.
pub(crate) async fn prepare(
    transport: Transport,
    calls: Calls,
    spec: Spec,
) -> anyhow::Result<Prepared> {
    let (uri, responder) = responder(transport)?;
    let connect = async || Link::connect(&uri, spec.size, spec.per_link(), calls).await;
    let operation = request_rounds(spec, connect).await?;
    let writes_before = (calls == Calls::UnbatchedStream).then(writes).transpose()?;
    let check = move |rounds: u64| async move {
        let messages = rounds * 2 * u64::from(spec.links() * spec.per_link());
        writes_before.map_or(Ok(()), |before| expect_unbatched(before, messages))
    };
    Ok(Prepared::new(operation, check).keep(Some(responder)))
}

struct Responder;

#[tonic::async_trait]
impl Echo for Responder {
    async fn unary(&self, request: Request<Payload>) -> Result<Response<Payload>, Status> {
        Ok(Response::new(request.into_inner()))
    }

    type RoundsStream = Pin<Box<dyn Stream<Item = Result<Payload, Status>> + Send>>;

    async fn rounds(
        &self,
        request: Request<Streaming<Payload>>,
    ) -> Result<Response<Self::RoundsStream>, Status> {
        let outstanding = request.metadata().get(OUTSTANDING);
        let outstanding: usize = outstanding
            .and_then(|value| value.to_str().ok()?.parse().ok())
            .ok_or_else(|| Status::invalid_argument("no metadata key outstanding"))?;
        let unbatched = request.metadata().contains_key(UNBATCHED);
        let messages = request.into_inner().chunks(outstanding);
        let answers = messages.flat_map(futures::stream::iter);
        if !unbatched {
            return Ok(Response::new(Box::pin(answers)));
        }
        let (mut sender, receiver) = mpsc::channel(QUEUE_MAX);
        tokio::spawn(async move {
            let mut answers = std::pin::pin!(answers);
            while let Some(answer) = answers.next().await {
                if write_one(&mut sender, answer).await.is_err() {
                    break;
                }
            }
        });
        Ok(Response::new(Box::pin(receiver)))
    }
}

/// Queues a message, and lets the other tasks of this thread write it to the socket.
async fn write_one<T>(sender: &mut mpsc::Sender<T>, message: T) -> Result<(), mpsc::SendError> {
    sender.feed(message).await?;
    tokio::task::yield_now().await;
    Ok(())
}

/// The write calls of this process so far, including those of threads that have ended.
fn writes() -> anyhow::Result<u64> {
    let io = procfs::process::Process::myself().and_then(|process| process.io());
    Ok(io.context("counting the stream's writes")?.syscw)
}

/// Fails unless each of `messages` had its own write since [`writes`] returned `before`.
fn expect_unbatched(before: u64, messages: u64) -> anyhow::Result<()> {
    let writes = writes()? - before;
    ensure!(
        writes as f64 >= messages as f64 * UNBATCHED_SHARE_MIN,
        "the unbatched stream merged {messages} messages into {writes} writes"
    );
    Ok(())
}

/// One server with any number of connections, on a thread of its own. Returns its URI.
fn responder(transport: Transport) -> anyhow::Result<(String, Background)> {
    if transport == Transport::Tcp {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let uri = format!("http://{}", listener.local_addr()?);
        let background = Background::start("grpc-responder", move || async move {
            if let Ok(listener) = tokio::net::TcpListener::from_std(listener) {
                serve(TcpIncoming::from(listener).with_nodelay(Some(true))).await;
            }
        })?;
        return Ok((uri, background));
    }
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("grpc");
    let listener = std::os::unix::net::UnixListener::bind(&path)
        .with_context(|| format!("listening on {}", path.display()))?;
    listener.set_nonblocking(true)?;
    let background = Background::start("grpc-responder", move || async move {
        let _directory = directory;
        if let Ok(listener) = tokio::net::UnixListener::from_std(listener) {
            let accept = |cx: &mut std::task::Context<'_>| {
                let accepted = listener.poll_accept(cx);
                accepted.map_ok(|(stream, _)| stream).map(Some)
            };
            serve(futures::stream::poll_fn(accept)).await;
        }
    })?;
    Ok((format!("unix://{}", path.display()), background))
}

async fn serve<S>(incoming: impl Stream<Item = std::io::Result<S>>)
where
    S: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    let server = Server::builder().add_service(EchoServer::new(Responder));
    if let Err(error) = server.serve_with_incoming(incoming).await {
        tracing::warn!(%error, "the gRPC responder ended");
    }
}

/// A connection to a responder.
struct Link {
    client: EchoClient<Channel>,
    message: Bytes,
    outstanding: u32,
    calls: Calls,
    stream: Option<(mpsc::Sender<Payload>, Streaming<Payload>)>,
}

impl Link {
    async fn connect(
        uri: &str,
        size: usize,
        outstanding: u32,
        calls: Calls,
    ) -> anyhow::Result<Self> {
        let channel = Endpoint::from_shared(uri.to_owned())?;
        let mut client = EchoClient::new(channel.connect().await?);
        let stream = if calls != Calls::Unary {
            let (sender, receiver) = mpsc::channel(QUEUE_MAX);
            let mut request = Request::new(receiver);
            let value = outstanding.to_string().parse()?;
            request.metadata_mut().insert(OUTSTANDING, value);
            if calls == Calls::UnbatchedStream {
                request.metadata_mut().insert(UNBATCHED, "1".parse()?);
            }
            Some((sender, client.rounds(request).await?.into_inner()))
        } else {
            None
        };
        Ok(Self {
            client,
            message: vec![7; size].into(),
            outstanding,
            calls,
            stream,
        })
    }
}

impl messages::Link for Link {
    async fn round(&mut self) -> anyhow::Result<()> {
        let payload = || Payload {
            data: self.message.clone(),
        };
        match &mut self.stream {
            None => {
                let calls = (0..self.outstanding).map(|_| {
                    let (mut client, message) = (self.client.clone(), payload());
                    async move { client.unary(message).await }
                });
                for answer in futures::future::try_join_all(calls).await? {
                    check(&answer.into_inner(), self.message.len())?;
                }
            }
            Some((sender, answers)) => {
                for _ in 0..self.outstanding {
                    let message = Payload {
                        data: self.message.clone(),
                    };
                    if self.calls == Calls::UnbatchedStream {
                        write_one(sender, message).await?;
                    } else {
                        sender.feed(message).await?;
                    }
                }
                for _ in 0..self.outstanding {
                    let answer = answers.message().await?;
                    check(&answer.context("the stream ended")?, self.message.len())?;
                }
            }
        }
        Ok(())
    }
}

fn check(answer: &Payload, size: usize) -> anyhow::Result<()> {
    if answer.data.len() != size {
        bail!("{} bytes came back instead of {size}", answer.data.len());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::Link as _;

    const ROUNDS: u64 = 50;
    const OUTSTANDING: u32 = 20;

    /// The write calls of this thread and of the responder's.
    fn writes_of_both_sides() -> [u64; 2] {
        let own = rustix::thread::gettid().as_raw_nonzero().get();
        let mut writes = [0; 2];
        let threads = procfs::process::Process::myself().unwrap().tasks().unwrap();
        for thread in threads.flatten() {
            let responds = thread.stat().is_ok_and(|of| of.comm == "grpc-responder");
            if thread.tid == own || responds {
                writes[usize::from(responds)] += thread.io().unwrap().syscw;
            }
        }
        writes
    }

    #[tokio::test]
    async fn only_the_unbatched_stream_writes_each_message() {
        let (uri, _responder) = responder(Transport::Tcp).unwrap();
        for (calls, size, expected) in [
            (Calls::UnbatchedStream, 64, 20..=22),
            (Calls::UnbatchedStream, 8192, 20..=22),
            (Calls::Stream, 64, 1..=2),
        ] {
            let mut link = Link::connect(&uri, size, OUTSTANDING, calls).await.unwrap();
            let before = writes_of_both_sides();
            for _ in 0..ROUNDS {
                link.round().await.unwrap();
            }
            for (after, before) in writes_of_both_sides().into_iter().zip(before) {
                let per_round = (after - before + ROUNDS / 2) / ROUNDS;
                assert!(expected.contains(&per_round), "{calls:?}: {per_round}");
            }
        }
        assert!(expect_unbatched(writes().unwrap(), u64::MAX).is_err());
    }
}

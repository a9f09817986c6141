//! One HTTP exchange with a store's endpoint. It follows no redirect, and uses no proxy.
//!
//! A deadline bounds silence, not the transfer, so a slow link only delays a request. A silent
//! upload may be lost, or still be in buffers on its way. It goes on, and a second attempt starts
//! beside it. The first response counts.

use std::convert::Infallible;
use std::error::Error;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use dbos_operation::{Result, cannot, notify};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::{Request, Response};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::TokioExecutor;
use tokio::runtime::{Handle, Runtime};
use tokio::task::JoinSet;

use super::Guard;

const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Buffers on the way may hold so much of an upload, and hide its progress.
const BUFFERED_BYTES_MAX: u64 = 8 << 20;
/// They get the time to drain at this rate.
const DRAINED_BYTES_PER_S: u64 = 16 << 10;
const PIECE_BYTES: usize = 16 << 10;
const GUARD_INTERVAL: Duration = Duration::from_millis(250);

type Body = BoxBody<Bytes, Infallible>;
type Transport = Box<dyn Fn(Request<Body>) -> ResponseFuture + Send + Sync>;
type AnyError = Box<dyn Error + Send + Sync>;

pub struct Http {
    transport: Transport,
    /// The caller's own runtime is blocked during a request.
    runtime: Option<Runtime>,
    handle: Handle,
    pub silence_max: Duration,
}

/// The last sign of life of an attempt.
struct Activity {
    at: Instant,
    /// Of the upload, until the response begins.
    sent_bytes: u64,
}

type SharedActivity = Arc<Mutex<Activity>>;

fn lock(activity: &SharedActivity) -> MutexGuard<'_, Activity> {
    activity.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Http {
    pub fn new(scheme: &str) -> Result<Self> {
        let transport = transport(scheme)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        Ok(Self {
            transport,
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
            silence_max: SILENCE_MAX,
        })
    }

    /// The outer error is the guard's. The inner one says why there is no whole response. The
    /// response's body is cut off somewhere beyond `bytes_max`.
    pub fn exchange(
        &self,
        request: &dyn Fn() -> Result<Request<Bytes>>,
        bytes_max: u64,
        guard: Guard<'_>,
    ) -> Result<Result<Response<Vec<u8>>, String>> {
        let (sender, receiver) = std::sync::mpsc::channel();
        // Dropping the set ends the other attempts.
        let mut tasks = JoinSet::new();
        let mut start = || -> Result<SharedActivity> {
            let activity = Arc::new(Mutex::new(Activity {
                at: Instant::now(),
                sent_bytes: 0,
            }));
            let request = request()?.map(|data| in_pieces(data, activity.clone()));
            let response = read((self.transport)(request), bytes_max, activity.clone());
            let sender = sender.clone();
            tasks.spawn_on(
                async move { drop(sender.send(response.await)) },
                &self.handle,
            );
            Ok(activity)
        };
        let mut attempts = vec![start()?];
        let mut patience = self.silence_max;
        loop {
            if let Ok(response) = receiver.recv_timeout(GUARD_INTERVAL) {
                return Ok(response.map_err(|error| root_cause(&*error)));
            }
            guard()?;
            let silences = attempts.iter().map(|attempt| lock(attempt).at.elapsed());
            let silence = silences.min().unwrap_or_default();
            let cause = format!("no response for {} s", silence.as_secs());
            if silence > self.silence_max && !self.may_be_draining(&attempts[0]) {
                return Ok(Err(cause));
            }
            if silence > patience {
                notify(format!("S3: {cause}; sending the upload once more"));
                attempts.push(start()?);
                patience *= 2;
            }
        }
    }

    fn may_be_draining(&self, attempt: &SharedActivity) -> bool {
        let last = lock(attempt);
        let draining_s = last.sent_bytes.min(BUFFERED_BYTES_MAX) / DRAINED_BYTES_PER_S;
        last.at.elapsed() <= self.silence_max + Duration::from_secs(draining_s)
    }
}

impl Drop for Http {
    /// A plain drop would panic inside the caller's runtime.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn in_pieces(mut data: Bytes, activity: SharedActivity) -> Body {
    if data.is_empty() {
        return Body::default();
    }
    let pieces = std::iter::from_fn(move || {
        let piece = data.split_to(data.len().min(PIECE_BYTES));
        let mut last = lock(&activity);
        last.at = Instant::now();
        last.sent_bytes += piece.len() as u64;
        (!piece.is_empty()).then(|| Ok(Frame::data(piece)))
    });
    Body::new(StreamBody::new(futures::stream::iter(pieces)))
}

async fn read(
    response: ResponseFuture,
    bytes_max: u64,
    activity: SharedActivity,
) -> Result<Response<Vec<u8>>, AnyError> {
    let (head, mut incoming) = response.await?.into_parts();
    let mut body = Vec::new();
    while body.len() as u64 <= bytes_max {
        *lock(&activity) = Activity {
            at: Instant::now(),
            sent_bytes: 0,
        };
        let Some(frame) = incoming.frame().await else {
            break;
        };
        body.extend_from_slice(&frame?.into_data().unwrap_or_default());
    }
    Ok(Response::from_parts(head, body))
}

fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// Plain HTTP also works on a machine without root certificates.
fn transport(scheme: &str) -> Result<Transport> {
    let builder = Client::builder(TokioExecutor::new());
    if scheme == "http" {
        let client = builder.build_http();
        return Ok(Box::new(move |request| client.request(request)));
    }
    #[expect(
        deprecated,
        reason = "ring has no post-quantum key exchange, but builds quickly"
    )]
    let provider = rustls::crypto::ring::default_provider();
    let tls = HttpsConnectorBuilder::new()
        .with_provider_and_native_roots(provider)
        .map_err(cannot("load the root certificates"))?;
    let client = builder.build(tls.https_only().enable_http1().build());
    Ok(Box::new(move |request| client.request(request)))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    const SILENCE: Duration = Duration::from_secs(2);
    const PIECES: usize = 30;
    const LARGE: usize = 8 << 20;

    /// Sends `data` to a server that `serve` plays, and returns the response's body.
    fn exchange(data: Vec<u8>, serve: fn(TcpListener)) -> Result<Vec<u8>, String> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let request = Request::put(format!("http://{}/", listener.local_addr().unwrap()))
            .header("content-length", data.len())
            .body(Bytes::from(data))
            .unwrap();
        std::thread::spawn(move || serve(listener));
        let mut http = Http::new("http").unwrap();
        http.silence_max = SILENCE;
        let response = http.exchange(&|| Ok(request.clone()), 1000, &|| Ok(()));
        response.unwrap().map(Response::into_body)
    }

    #[test]
    fn a_transfer_that_makes_progress_has_no_deadline() {
        let slowly = |listener: TcpListener| {
            let (mut client, _) = listener.accept().unwrap();
            for _ in 0..PIECES {
                std::thread::sleep(SILENCE / 20);
                client.read_exact(&mut [0; 10_000]).unwrap();
            }
            write!(
                client,
                "HTTP/1.1 200 OK\r\ncontent-length: {PIECES}\r\n\r\n"
            )
            .unwrap();
            for _ in 0..PIECES {
                std::thread::sleep(SILENCE / 20);
                client.write_all(b"x").unwrap();
            }
            let _ = client.read_to_end(&mut Vec::new());
        };
        let body = exchange(vec![0; PIECES * 10_000], slowly);
        assert_eq!(body, Ok(vec![b'x'; PIECES]));
    }

    /// Reads two attempts of a large upload, and responds to the one with this index.
    fn respond_to(listener: &TcpListener, index: usize) {
        let accept = |()| {
            let (mut client, _) = listener.accept().unwrap();
            client.read_exact(&mut vec![0; LARGE]).unwrap();
            client
        };
        let mut clients: [TcpStream; 2] = [(); 2].map(accept);
        let client = &mut clients[index];
        write!(
            client,
            "HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\n{index}"
        )
        .unwrap();
        let _ = client.read_to_end(&mut Vec::new());
    }

    #[test]
    fn a_silent_upload_is_repeated_and_the_first_response_counts() {
        let lost = exchange(vec![0; LARGE], |listener| respond_to(&listener, 1));
        assert_eq!(lost, Ok(b"1".to_vec()));
        let slow = exchange(vec![0; LARGE], |listener| respond_to(&listener, 0));
        assert_eq!(slow, Ok(b"0".to_vec()));
    }

    #[test]
    fn silence_ends_a_request() {
        let silent = |listener: TcpListener| {
            let (mut client, _) = listener.accept().unwrap();
            let _ = client.read_to_end(&mut Vec::new());
        };
        let cause = exchange(vec![0; 10], silent).unwrap_err();
        assert!(cause.starts_with("no response for"), "{cause}");
    }
}

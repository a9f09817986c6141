//! One HTTP exchange with a store's endpoint. It follows no redirect, and uses no proxy.
//!
//! A deadline bounds silence, not the transfer, so a slow link only delays a request.

use std::convert::Infallible;
use std::error::Error;
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use dbos_operation::{Result, cannot};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper::{Request, Response};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::TokioExecutor;
use tokio::runtime::{Handle, Runtime};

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

/// The last sign of life of an exchange.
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
        request: Request<Bytes>,
        bytes_max: u64,
        guard: Guard<'_>,
    ) -> Result<Result<Response<Vec<u8>>, String>> {
        let activity = Arc::new(Mutex::new(Activity {
            at: Instant::now(),
            sent_bytes: 0,
        }));
        let response = (self.transport)(request.map(|data| in_pieces(data, activity.clone())));
        let response = read(response, bytes_max, activity.clone());
        let (sender, receiver) = std::sync::mpsc::channel();
        let task = self
            .handle
            .spawn(async move { sender.send(response.await).is_ok() });
        let result = loop {
            match receiver.recv_timeout(GUARD_INTERVAL) {
                Ok(response) => break Ok(response.map_err(|error| root_cause(&*error))),
                Err(RecvTimeoutError::Disconnected) => break Ok(Err("it was cancelled".into())),
                Err(RecvTimeoutError::Timeout) => {}
            }
            if let Err(failure) = guard() {
                break Err(failure);
            }
            let last = lock(&activity);
            let draining_s = last.sent_bytes.min(BUFFERED_BYTES_MAX) / DRAINED_BYTES_PER_S;
            if last.at.elapsed() > self.silence_max + Duration::from_secs(draining_s) {
                let silent_s = last.at.elapsed().as_secs();
                break Ok(Err(format!("no response for {silent_s} s")));
            }
        };
        task.abort();
        result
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
    let tls = HttpsConnectorBuilder::new()
        .with_provider_and_native_roots(rustls::crypto::ring::default_provider())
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

    /// Sends `data` to a server that `serve` plays, and returns the response's body.
    fn exchange(data: Vec<u8>, serve: fn(TcpStream)) -> Result<Vec<u8>, String> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let request = Request::put(format!("http://{}/", listener.local_addr().unwrap()))
            .header("content-length", data.len())
            .body(data.into());
        std::thread::spawn(move || serve(listener.accept().unwrap().0));
        let mut http = Http::new("http").unwrap();
        http.silence_max = SILENCE;
        let response = http.exchange(request.unwrap(), 1000, &|| Ok(())).unwrap();
        response.map(Response::into_body)
    }

    #[test]
    fn a_transfer_that_makes_progress_has_no_deadline() {
        let slowly = |mut client: TcpStream| {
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

    #[test]
    fn silence_ends_a_request() {
        let silent = |mut client: TcpStream| drop(client.read_to_end(&mut Vec::new()));
        let cause = exchange(vec![0; 10], silent).unwrap_err();
        assert!(cause.starts_with("no response for"), "{cause}");
    }
}

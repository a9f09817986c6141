//! Requests to S3-compatible storage. They go to the given endpoint only, and follow no redirect.
//!
//! A signed URL is a secret, and an error's body may repeat it. Messages hold neither.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use dbos_operation::{Failure, Result, TRY_AGAIN, cannot};
use http_body_util::{BodyExt, Full};
use hyper::header::CONTENT_LENGTH;
use hyper::{Method, Request, StatusCode};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::TokioExecutor;
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action, UrlStyle};
use tokio::runtime::{Handle, Runtime};

use super::Access;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const ATTEMPTS_MAX: u32 = 4;
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// It allows for a clock that differs from the server's.
const SIGNATURE_LIFE: Duration = Duration::from_secs(15 * 60);
/// Of a listing or an error.
const XML_BYTES_MAX: u64 = 8 << 20;

type Transport = Box<dyn Fn(Request<Full<Bytes>>) -> ResponseFuture + Send + Sync>;
/// Runs before each attempt at a change, and may forbid it.
pub type Guard<'a> = &'a dyn Fn() -> Result<()>;

pub struct Bucket {
    url: String,
    signer: rusty_s3::Bucket,
    /// Empty, or ends with a slash.
    prefix: String,
    credentials: Credentials,
    transport: Transport,
    /// The caller's own runtime is blocked during a request.
    runtime: Option<Runtime>,
    handle: Handle,
}

pub struct Entry {
    pub name: String,
    /// Seconds since the epoch, by the server's clock. A folder has none.
    pub modified_s: Option<i64>,
}

/// The bucket and the prefix of a URL.
pub fn split(url: &str) -> Result<(&str, &str)> {
    let is_plain = |part: &str| {
        !matches!(part, "" | "." | "..")
            && part
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    let rest = url.trim_end_matches('/').strip_prefix("s3://");
    let rest = rest
        .filter(|rest| rest.split('/').all(is_plain))
        .ok_or_else(|| {
            Failure::usage(
                "expected a directory, or s3://BUCKET/PREFIX of letters, digits and - _ . /",
            )
        })?;
    Ok(rest.split_once('/').unwrap_or((rest, "")))
}

impl Bucket {
    pub fn new(url: &str, access: &Access) -> Result<Self> {
        let (name, prefix) = split(url)?;
        let endpoint = Some(access.endpoint()?).filter(|text| !text.contains(['@', '?', '#']));
        let signer = endpoint.and_then(|text| {
            let base = format!("{}/", text.trim_end_matches('/')).parse().ok()?;
            rusty_s3::Bucket::new(base, UrlStyle::Path, name.to_owned(), access.region()).ok()
        });
        let signer = signer.ok_or_else(|| {
            Failure::usage("the S3 endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
        })?;
        let credentials = access.credentials()?;
        let transport = transport(signer.base_url().scheme())?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        Ok(Self {
            url: url.to_owned(),
            signer,
            prefix: as_folder(prefix),
            credentials,
            transport,
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }

    pub fn get(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>> {
        let key = format!("{}{name}", self.prefix);
        let url = self
            .signer
            .get_object(Some(&self.credentials), &key)
            .sign(SIGNATURE_LIFE);
        self.send(
            Method::GET,
            url.as_str(),
            &[],
            bytes_max.max(XML_BYTES_MAX),
            &|| Ok(()),
        )
    }

    pub fn put(&self, name: &str, data: &[u8], guard: Guard<'_>) -> Result<()> {
        let key = format!("{}{name}", self.prefix);
        let url = self
            .signer
            .put_object(Some(&self.credentials), &key)
            .sign(SIGNATURE_LIFE);
        self.send(Method::PUT, url.as_str(), data, XML_BYTES_MAX, guard)
            .map(drop)
    }

    pub fn delete(&self, name: &str, guard: Guard<'_>) -> Result<()> {
        let key = format!("{}{name}", self.prefix);
        let url = self
            .signer
            .delete_object(Some(&self.credentials), &key)
            .sign(SIGNATURE_LIFE);
        self.send(Method::DELETE, url.as_str(), &[], XML_BYTES_MAX, guard)
            .map(drop)
    }

    pub fn list(&self, folder: &str) -> Result<Vec<Entry>> {
        let prefix = format!("{}{}", self.prefix, as_folder(folder));
        let mut action = self.signer.list_objects_v2(Some(&self.credentials));
        action.with_prefix(prefix.as_str());
        action.with_delimiter("/");
        let entry = |(key, modified): (String, Option<String>)| {
            let name = key.strip_prefix(&prefix)?.trim_end_matches('/').to_owned();
            let modified =
                modified.and_then(|text| chrono::DateTime::parse_from_rfc3339(&text).ok());
            let modified_s = modified.map(|time| time.timestamp());
            (!name.is_empty()).then_some(Entry { name, modified_s })
        };
        let mut entries = Vec::new();
        loop {
            let url = action.sign(SIGNATURE_LIFE);
            let body = self.send(Method::GET, url.as_str(), &[], XML_BYTES_MAX, &|| Ok(()))?;
            let page =
                ListObjectsV2::parse_response(&String::from_utf8_lossy(&body.unwrap_or_default()))
                    .map_err(|_| self.refusal("its response is not an S3 listing"))?;
            let files = page
                .contents
                .into_iter()
                .map(|file| (file.key, file.last_modified));
            let folders = page
                .common_prefixes
                .into_iter()
                .map(|folder| (folder.prefix, None));
            entries.extend(files.chain(folders).filter_map(entry));
            match page
                .next_continuation_token
                .filter(|token| !token.is_empty())
            {
                Some(token) => action.with_continuation_token(token),
                None => return Ok(entries),
            }
        }
    }

    /// Returns the response's body, or none if the object is missing. Every request may be repeated.
    fn send(
        &self,
        method: Method,
        url: &str,
        data: &[u8],
        bytes_max: u64,
        guard: Guard<'_>,
    ) -> Result<Option<Vec<u8>>> {
        let (data, mut cause) = (Bytes::copy_from_slice(data), String::new());
        for attempt in 0..ATTEMPTS_MAX {
            std::thread::sleep(FIRST_PAUSE * ((1 << attempt) - 1));
            guard()?;
            let request = Request::builder()
                .method(&method)
                .uri(url)
                .header(CONTENT_LENGTH, data.len());
            let request = request
                .body(Full::new(data.clone()))
                .map_err(cannot("build a request"))?;
            match self.exchange(request, bytes_max) {
                Ok((status, body)) if status.is_success() => return Ok(Some(body)),
                Ok((status, body)) => {
                    let code = error_code(&body).unwrap_or("no S3 error code");
                    cause = format!("{status} ({code})");
                    let is_busy =
                        status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                    if code == "NoSuchKey" && method != Method::PUT {
                        return Ok(None);
                    } else if !is_busy && code != "RequestTimeout" {
                        return Err(self.refusal(&cause));
                    }
                }
                Err(error) => {
                    let chain =
                        std::iter::successors(Some(&*error as &dyn Error), |&own| own.source());
                    cause = chain.last().map(ToString::to_string).unwrap_or_default();
                }
            }
        }
        let failure =
            Failure::with_code(TRY_AGAIN, format!("{} is unreachable: {cause}", self.url));
        Err(failure.hint("check the endpoint, and run the same command again"))
    }

    fn exchange(
        &self,
        request: Request<Full<Bytes>>,
        bytes_max: u64,
    ) -> Result<(StatusCode, Vec<u8>), Box<dyn Error + Send + Sync>> {
        let response = (self.transport)(request);
        let read = async move {
            let (mut response, mut body) = (response.await?, Vec::new());
            while body.len() as u64 <= bytes_max
                && let Some(frame) = response.body_mut().frame().await
            {
                body.extend_from_slice(&frame?.into_data().unwrap_or_default());
            }
            Ok::<_, Box<dyn Error + Send + Sync>>((response.status(), body))
        };
        let (sender, receiver) = std::sync::mpsc::channel();
        let task = self
            .handle
            .spawn(async move { sender.send(read.await).is_ok() });
        let received = receiver.recv_timeout(REQUEST_TIMEOUT);
        task.abort();
        received.map_err(|_| format!("no response within {REQUEST_TIMEOUT:?}"))?
    }

    fn refusal(&self, cause: &str) -> Failure {
        Failure::new(format!("cannot use {}: {cause}", self.url))
            .hint("check the endpoint, the region and the credentials, and that the bucket exists")
    }
}

impl Drop for Bucket {
    /// A plain drop would panic inside the caller's runtime.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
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

fn as_folder(name: &str) -> String {
    if name.is_empty() {
        String::new()
    } else {
        format!("{name}/")
    }
}

fn error_code(body: &[u8]) -> Option<&str> {
    let (code, _) = str::from_utf8(body)
        .ok()?
        .split_once("<Code>")?
        .1
        .split_once('<')?;
    (code.len() <= 64 && code.bytes().all(|byte| byte.is_ascii_alphanumeric())).then_some(code)
}

//! Requests to S3-compatible storage. `rusty-s3` signs them, and reads the listings.
//!
//! Every request may be repeated. An upload carries its MD5, which the server checks, and which a
//! bucket with Object Lock demands. A download is compared with its ETag. A signed URL is a secret,
//! so no message holds one.

mod errors;
mod http;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use dbos_operation::{Failure, Result, TRY_AGAIN, cannot, notify};
use hyper::header::{CONTENT_LENGTH, ETAG};
use hyper::{Method, Request, Response};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action, UrlStyle};

use super::Access;
use errors::{Backoff, Meaning};
use http::Http;

/// It allows for a clock that differs from the server's.
const SIGNATURE_LIFE: Duration = Duration::from_secs(15 * 60);
/// Of a listing or an error.
const XML_BYTES_MAX: u64 = 8 << 20;
const CONTENT_MD5: &str = "content-md5";
const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
/// Of one object whose content does not match its ETag.
const DOWNLOADS_MAX: u32 = 8;
/// So many equal downloads in a row show that an ETag is no MD5. A faulty link can repeat its damage.
const EQUAL_DOWNLOADS: u32 = 4;
/// A longer pause is announced.
const QUIET_PAUSE_MAX: Duration = Duration::from_secs(4);

/// Runs before and during each attempt at a change, and may forbid it.
pub type Guard<'a> = &'a dyn Fn() -> Result<()>;

pub struct Bucket {
    url: String,
    signer: rusty_s3::Bucket,
    /// Empty, or ends with a slash.
    prefix: String,
    credentials: Credentials,
    http: Http,
    /// Until the server shows otherwise, as with some kinds of encryption.
    has_md5_etags: AtomicBool,
}

pub struct Entry {
    pub name: String,
    /// Seconds since the epoch, by the server's clock. A folder has none.
    pub modified_s: Option<i64>,
}

/// What stays the same over the attempts of one request.
struct Call<'a> {
    method: Method,
    /// Gives a freshly signed URL.
    sign: &'a dyn Fn() -> String,
    data: Bytes,
    md5: Option<&'a str>,
    bytes_max: u64,
    guard: Guard<'a>,
}

impl<'a> Call<'a> {
    fn new(method: Method, sign: &'a dyn Fn() -> String) -> Self {
        Self {
            method,
            sign,
            data: Bytes::new(),
            md5: None,
            bytes_max: XML_BYTES_MAX,
            guard: &|| Ok(()),
        }
    }

    fn request(&self) -> Result<Request<Bytes>> {
        let mut request = Request::builder()
            .method(&self.method)
            .uri((self.sign)())
            .header(CONTENT_LENGTH, self.data.len());
        if let Some(md5) = self.md5 {
            request = request.header(CONTENT_MD5, md5);
        }
        (request.body(self.data.clone())).map_err(cannot("build a request"))
    }
}

/// The bucket and the prefix of a URL.
pub fn split(url: &str) -> Result<(&str, &str)> {
    let rest = url.trim_end_matches('/').strip_prefix("s3://");
    let rest = rest.unwrap_or_default();
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let is_bucket_letter = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_prefix_letter = |c: char| c.is_alphanumeric() || "-_./=+@,:!()' ".contains(c);
    if bucket.chars().all(is_bucket_letter)
        && prefix.chars().all(is_prefix_letter)
        && !rest.split('/').any(|part| matches!(part, "" | "." | ".."))
    {
        return Ok((bucket, prefix));
    }
    Err(Failure::usage(
        "expected a directory, or s3://BUCKET/PREFIX with a prefix of letters, digits, spaces and \
         - _ . / = + @ , : ! ( ) '",
    ))
}

impl Bucket {
    pub fn new(url: &str, access: &Access) -> Result<Self> {
        let (name, prefix) = split(url)?;
        let endpoint = Some(access.endpoint()?).filter(|text| !text.contains(['@', '?', '#']));
        let (credentials, region) = access.credentials_and_region()?;
        let signer = endpoint.and_then(|text| {
            let base = format!("{}/", text.trim_end_matches('/')).parse().ok()?;
            rusty_s3::Bucket::new(base, UrlStyle::Path, name.to_owned(), region).ok()
        });
        let signer = signer.ok_or_else(|| {
            Failure::usage("the S3 endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
        })?;
        Ok(Self {
            url: url.to_owned(),
            http: Http::new(signer.base_url().scheme())?,
            signer,
            prefix: as_folder(prefix),
            credentials,
            has_md5_etags: true.into(),
        })
    }

    /// An object that does not match its ETag is fetched again, until several downloads agree.
    pub fn get(&self, name: &str, bytes_max: u64) -> Result<Option<Vec<u8>>> {
        let key = format!("{}{name}", self.prefix);
        let action = self.signer.get_object(Some(&self.credentials), &key);
        let sign = || action.sign(SIGNATURE_LIFE).into();
        let call = Call {
            bytes_max: bytes_max.max(XML_BYTES_MAX),
            ..Call::new(Method::GET, &sign)
        };
        let mut previous = None;
        let mut equal = 0;
        for _ in 0..DOWNLOADS_MAX {
            let Some(response) = self.send(&call)? else {
                return Ok(None);
            };
            if response.body().len() as u64 > bytes_max || self.matches_etag(&response) {
                return Ok(Some(response.into_body()));
            }
            let is_repeated = previous.as_ref() == Some(response.body());
            equal = if is_repeated { equal + 1 } else { 1 };
            if equal == EQUAL_DOWNLOADS {
                self.has_md5_etags.store(false, Ordering::Relaxed);
                return Ok(previous);
            }
            previous = Some(response.into_body());
        }
        Err(self.unreachable("its responses arrive damaged"))
    }

    fn matches_etag(&self, response: &Response<Vec<u8>>) -> bool {
        let etag = errors::header(response, ETAG.as_str()).unwrap_or_default();
        let md5 = hex::decode(etag.trim_matches('"')).unwrap_or_default();
        md5.len() != size_of::<md5::Digest>()
            || !self.has_md5_etags.load(Ordering::Relaxed)
            || md5 == md5::compute(response.body()).0
    }

    pub fn put(&self, name: &str, data: &[u8], guard: Guard<'_>) -> Result<()> {
        let key = format!("{}{name}", self.prefix);
        let md5 = BASE64_STANDARD.encode(md5::compute(data).0);
        let mut action = self.signer.put_object(Some(&self.credentials), &key);
        action.headers_mut().insert(CONTENT_MD5, md5.as_str());
        let sign = || action.sign(SIGNATURE_LIFE).into();
        let call = Call {
            data: Bytes::copy_from_slice(data),
            md5: Some(&md5),
            guard,
            ..Call::new(Method::PUT, &sign)
        };
        let response = self.send(&call)?;
        response
            .map(drop)
            .ok_or_else(|| self.refusal("it has not stored an upload"))
    }

    pub fn delete(&self, name: &str, guard: Guard<'_>) -> Result<()> {
        let key = format!("{}{name}", self.prefix);
        let action = self.signer.delete_object(Some(&self.credentials), &key);
        let sign = || action.sign(SIGNATURE_LIFE).into();
        let call = Call {
            guard,
            ..Call::new(Method::DELETE, &sign)
        };
        self.send(&call).map(drop)
    }

    pub fn list(&self, folder: &str) -> Result<Vec<Entry>> {
        let prefix = format!("{}{}", self.prefix, as_folder(folder));
        let mut action = self.signer.list_objects_v2(Some(&self.credentials));
        action.with_prefix(prefix.as_str());
        action.with_delimiter("/");
        let mut entries = Vec::new();
        loop {
            let sign = || action.sign(SIGNATURE_LIFE).into();
            let response = self.send(&Call::new(Method::GET, &sign))?;
            let body = response.map(Response::into_body).unwrap_or_default();
            let page = in_amazons_namespace(&String::from_utf8_lossy(&body))
                .and_then(|xml| ListObjectsV2::parse_response(&xml).ok())
                .ok_or_else(|| self.refusal("its response is not an S3 listing"))?;
            let files = page.contents.into_iter();
            let files = files.map(|file| (file.key, file.last_modified));
            let folders = page.common_prefixes.into_iter();
            for (key, modified) in files.chain(folders.map(|folder| (folder.prefix, None))) {
                // A listing that silently lacked files would make retention remove their chunks.
                let name = (key.strip_prefix(&prefix))
                    .ok_or_else(|| self.refusal("its listing has a key outside the prefix"))?;
                if !name.is_empty() {
                    entries.push(Entry {
                        name: name.trim_end_matches('/').to_owned(),
                        modified_s: modified.map(|time| time.as_second()),
                    });
                }
            }
            match page.next_continuation_token {
                Some(token) => action.with_continuation_token(token),
                None => return Ok(entries),
            }
        }
    }

    /// Returns none if the object is missing.
    fn send(&self, call: &Call<'_>) -> Result<Option<Response<Vec<u8>>>> {
        let mut backoff = Backoff::default();
        loop {
            (call.guard)()?;
            let exchanged = self
                .http
                .exchange(&|| call.request(), call.bytes_max, call.guard);
            let (cause, meaning) = match exchanged? {
                Ok(response) if response.status().is_success() => return Ok(Some(response)),
                Ok(response) => (errors::describe(&response), errors::meaning(&response)),
                Err(cause) => (cause, Meaning::Fault),
            };
            let pause = match meaning {
                Meaning::Missing => return Ok(None),
                Meaning::Refused(hint) => return Err(self.refusal(&cause).hint(hint)),
                Meaning::Throttled(wanted) => backoff.after_throttling(wanted),
                Meaning::Fault => backoff.after_fault(),
            };
            let pause = pause.ok_or_else(|| self.unreachable(&cause))?;
            if pause > QUIET_PAUSE_MAX {
                notify(format!("{}: {cause}; asking again in {pause:?}", self.url));
            }
            std::thread::sleep(pause);
        }
    }

    fn unreachable(&self, cause: &str) -> Failure {
        Failure::with_code(TRY_AGAIN, format!("{} is unreachable: {cause}", self.url))
            .hint("check the endpoint, and run the same command again")
    }

    fn refusal(&self, cause: &str) -> Failure {
        Failure::new(format!("cannot use {}: {cause}", self.url))
            .hint("check that the endpoint is that of an S3 server")
    }
}

/// Other servers give their listings another namespace, or none.
fn in_amazons_namespace(xml: &str) -> Option<String> {
    let (_, rest) = xml.split_once("<ListBucketResult")?;
    let (_, content) = rest.split_once('>')?;
    Some(format!(
        r#"<ListBucketResult xmlns="{NAMESPACE}">{content}"#
    ))
}

fn as_folder(name: &str) -> String {
    if name.is_empty() {
        String::new()
    } else {
        format!("{name}/")
    }
}

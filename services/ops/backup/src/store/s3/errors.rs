//! What an error of an S3 server means, and when to ask again.
//!
//! An error's body may repeat the signed URL, which is a secret. Only its code reaches a message.

use std::time::{Duration, Instant};

use hyper::header::{DATE, LOCATION, RETRY_AFTER};
use hyper::{Response, StatusCode, Uri};

const FIRST_PAUSE: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(8);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// A request is given up after so many faults, but not before [`FAULT_PATIENCE`] has passed.
const FAULTS_MIN: u32 = 4;
const FAULT_PATIENCE: Duration = Duration::from_secs(15);
const THROTTLING_PATIENCE: Duration = Duration::from_secs(300);
/// Amazon refuses a request whose time differs from its own by 15 minutes.
const CLOCK_DIFFERENCE_MAX_S: i64 = 600;

#[derive(Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The object does not exist.
    Missing,
    /// The server asks for fewer requests, perhaps with the pause that it wants.
    Throttled(Duration),
    /// The request has failed or was damaged on its way.
    Fault,
    /// Asking again does not help. It has the hint.
    Refused(String),
}

/// The status and the code, for a message.
pub fn describe(response: &Response<Vec<u8>>) -> String {
    let code = code(response).unwrap_or("no S3 error code");
    format!("{} ({code})", response.status())
}

pub fn meaning(response: &Response<Vec<u8>>) -> Meaning {
    let status = response.status();
    match code(response).unwrap_or_default() {
        "NoSuchKey" => Meaning::Missing,
        "RequestTimeout" | "BadDigest" | "IncompleteBody" | "OperationAborted" => Meaning::Fault,
        code if code == "SlowDown"
            || status == StatusCode::SERVICE_UNAVAILABLE
            || status == StatusCode::TOO_MANY_REQUESTS =>
        {
            let seconds = header(response, RETRY_AFTER.as_str()).and_then(|s| s.parse().ok());
            Meaning::Throttled(Duration::from_secs(seconds.unwrap_or(0)).min(RETRY_AFTER_MAX))
        }
        _ if status == StatusCode::REQUEST_TIMEOUT => Meaning::Fault,
        _ if status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED => Meaning::Fault,
        code => Meaning::Refused(hint(response, code)),
    }
}

fn hint(response: &Response<Vec<u8>>, code: &str) -> String {
    let message = element(response, "Message").unwrap_or_default();
    let date = header(response, DATE.as_str());
    let date = date.and_then(|text| chrono::DateTime::parse_from_rfc2822(text).ok());
    let difference_s = date.map_or(0, |date| date.timestamp() - chrono::Utc::now().timestamp());
    let region = header(response, "x-amz-bucket-region").or(element(response, "Region"));
    if code == "ExpiredToken" {
        "the session token has expired: get new credentials".into()
    } else if code == "RequestTimeTooSkewed"
        || difference_s.abs() > CLOCK_DIFFERENCE_MAX_S
        || ["has expired", "not valid yet", "not yet valid"]
            .iter()
            .any(|text| message.contains(text))
    {
        "the clocks of this machine and of the server differ: set the wrong one".into()
    } else if let Some(region) = region.filter(|name| is_word(name) && code != "AccessDenied") {
        format!("the bucket is in the region {region}: check --s3-region and the endpoint")
    } else if response.status().is_redirection() {
        format!(
            "the server redirects to {}, and no redirect is followed: pass the bucket's own \
             endpoint with --s3-endpoint",
            redirected_host(response).unwrap_or_else(|| "another address".into())
        )
    } else {
        "check the endpoint, the region and the credentials, and that the bucket exists".into()
    }
}

/// The rest of the location may hold the signature.
fn redirected_host(response: &Response<Vec<u8>>) -> Option<String> {
    let location: Uri = header(response, LOCATION.as_str())?.parse().ok()?;
    location.host().map(str::to_owned)
}

pub fn header<'a>(response: &'a Response<Vec<u8>>, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

fn element<'a>(response: &'a Response<Vec<u8>>, name: &str) -> Option<&'a str> {
    let text = str::from_utf8(response.body()).ok()?;
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0)
}

fn code(response: &Response<Vec<u8>>) -> Option<&str> {
    element(response, "Code").filter(|code| is_word(code))
}

fn is_word(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    (1..=64).contains(&text.len()) && text.bytes().all(is_plain)
}

/// The pauses between the attempts of one request. They double.
#[derive(Default)]
pub struct Backoff {
    pauses: u32,
    faults: u32,
    first_fault: Option<Instant>,
    first_throttling: Option<Instant>,
}

impl Backoff {
    /// `None` gives the request up.
    pub fn after_fault(&mut self) -> Option<Duration> {
        self.faults += 1;
        let waited = self.first_fault.get_or_insert_with(Instant::now).elapsed();
        (self.faults < FAULTS_MIN || waited < FAULT_PATIENCE).then(|| self.next_pause())
    }

    /// `None` gives the request up.
    pub fn after_throttling(&mut self, wanted: Duration) -> Option<Duration> {
        let waited = (self.first_throttling.get_or_insert_with(Instant::now)).elapsed();
        (waited < THROTTLING_PATIENCE).then(|| self.next_pause().max(wanted))
    }

    fn next_pause(&mut self) -> Duration {
        let pause = FIRST_PAUSE.saturating_mul(2u32.saturating_pow(self.pauses));
        self.pauses += 1;
        pause.min(BACKOFF_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meaning_of(status: u16, header: (&str, &str), code: &str, message: &str) -> Meaning {
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        let response = Response::builder()
            .status(status)
            .header(header.0, header.1);
        meaning(&response.body(body.into_bytes()).unwrap())
    }

    #[test]
    fn a_refusal_names_its_cause() {
        let none = ("server", "s3");
        let long_ago = ("date", "Tue, 15 Nov 1994 08:12:31 GMT");
        let region = ("x-amz-bucket-region", "eu-west-1");
        let moved = ("location", "https://b.example/x?X-Amz-Signature=secret");
        for (status, header, code, message, cause) in [
            (403, none, "AccessDenied", "Request has expired", "clocks"),
            (403, none, "RequestTimeTooSkewed", "", "clocks"),
            (403, long_ago, "AccessDenied", "", "clocks"),
            (
                400,
                none,
                "ExpiredToken",
                "The token has expired",
                "session token",
            ),
            (301, region, "PermanentRedirect", "", "eu-west-1"),
            (307, moved, "TemporaryRedirect", "", "to b.example,"),
            (307, none, "", "", "redirects"),
            (403, region, "AccessDenied", "Access Denied", "credentials"),
        ] {
            let found = meaning_of(status, header, code, message);
            let is_named = matches!(&found, Meaning::Refused(hint) if hint.contains(cause));
            assert!(is_named, "{code}: {found:?}");
        }
    }

    #[test]
    fn a_timeout_without_a_code_is_repeated() {
        assert_eq!(meaning_of(408, ("server", "s3"), "", ""), Meaning::Fault);
    }

    #[test]
    fn a_throttled_request_waits_as_long_as_the_server_asks() {
        let wanted = Duration::from_secs(5);
        let found = meaning_of(503, ("retry-after", "5"), "SlowDown", "");
        assert_eq!(found, Meaning::Throttled(wanted));
        let mut backoff = Backoff::default();
        let pauses = [(); 7].map(|()| backoff.after_throttling(wanted).unwrap().as_secs());
        assert_eq!(pauses, [5, 5, 5, 5, 5, 8, 8]);
    }
}

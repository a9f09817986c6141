//! What is sent and what is received.

use std::time::{Duration, SystemTime};

use dbos_client::{Error, Result, Row, field};
use serde_json::Value;

pub const PAYLOAD_BYTES_MAX: usize = 1 << 20;
/// The most messages that one call sends, receives or acknowledges.
pub const BATCH_MAX: usize = 1000;
/// Counts the headers and the key once for each message.
pub const BATCH_BYTES_MAX: usize = 4 << 20;

pub type Headers = serde_json::Map<String, Value>;

/// The options of all messages of a batch.
#[derive(Clone, Debug, Default)]
pub struct SendOptions {
    pub headers: Headers,
    /// Messages with the same key are delivered in order, one at a time.
    pub key: Option<String>,
    /// None, or one per message. A message is dropped if a recent one had the same key.
    pub dedup_keys: Vec<String>,
    /// For queues only.
    pub delay: Option<Duration>,
    /// For queues only. It counts from the end of the delay.
    pub ttl: Option<Duration>,
}

impl SendOptions {
    pub(super) fn headers_json(&self) -> Option<String> {
        (!self.headers.is_empty()).then(|| Value::Object(self.headers.clone()).to_string())
    }

    pub(super) fn dedup_keys(&self) -> Option<&[String]> {
        Some(&self.dedup_keys[..]).filter(|keys| !keys.is_empty())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sent {
    /// In a topic, the offset. A duplicate has the id of the first message with its key.
    pub id: i64,
    pub duplicate: bool,
}

impl Sent {
    pub(super) fn all_of(rows: &[Row]) -> Result<Vec<Self>> {
        let sent = |row| {
            let (id, duplicate) = (field(row, 0)?, field(row, 1)?);
            Ok(Self { id, duplicate })
        };
        rows.iter().map(sent).collect()
    }
}

/// A leased message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    pub id: i64,
    /// Names this delivery in an acknowledgement.
    pub receipt: String,
    pub payload: Vec<u8>,
    pub headers: Headers,
    pub key: Option<String>,
    /// Set in a subscription.
    pub topic: Option<String>,
    /// Counts this delivery too.
    pub deliveries: i32,
    pub sent_at: SystemTime,
}

impl Delivery {
    pub(super) const COLUMNS: &str =
        "id, receipt, payload, headers::text, key, topic, deliveries, sent_at";

    /// From a row of [`Delivery::COLUMNS`].
    pub(super) fn of(row: &Row) -> Result<Self> {
        let headers = field::<Option<&str>>(row, 3)?.map(parse_headers);
        Ok(Self {
            id: field(row, 0)?,
            receipt: field(row, 1)?,
            payload: field(row, 2)?,
            headers: headers.unwrap_or_default(),
            key: field(row, 4)?,
            topic: field(row, 5)?,
            deliveries: field(row, 6)?,
            sent_at: field(row, 7)?,
        })
    }

    /// The token for a reply, if this message is a request.
    pub fn reply_to(&self) -> Option<&str> {
        let token = self.headers.get("reply-to")?.as_str()?;
        let (_, id) = token.rsplit_once('@')?;
        // A sender may use the header for something else, such as a mail address.
        let is_uuid = id.len() == 36 && id.bytes().all(|b| b == b'-' || b.is_ascii_hexdigit());
        is_uuid.then_some(token)
    }
}

/// Parses the column `headers`. The server accepts deeper nesting than the parser. Such headers
/// must not fail a whole batch, so they become one string under the name `json`. A number that a
/// double would round becomes a string too.
pub fn parse_headers(text: &str) -> Headers {
    dbos_text::json::parse(text)
        .and_then(serde_json::from_value)
        .unwrap_or_else(|_| Headers::from_iter([("json".into(), text.into())]))
}

/// Refuses a batch before it is sent, if the server would refuse it for its size.
pub(super) fn check_batch(payloads: &[&[u8]]) -> Result<()> {
    let sizes = || payloads.iter().map(|payload| payload.len());
    let limits = [
        (
            "payload",
            "bytes",
            sizes().max().unwrap_or(0),
            PAYLOAD_BYTES_MAX,
        ),
        ("batch", "messages", payloads.len(), BATCH_MAX),
        ("batch", "bytes", sizes().sum(), BATCH_BYTES_MAX),
    ];
    match limits.into_iter().find(|(_, _, found, most)| found > most) {
        Some((what, unit, found, most)) => {
            let message = format!("a {what} has {found} {unit}; the limit is {most}");
            Err(Error::request(message).sqlstate_is(sqlstate::PROGRAM_LIMIT_EXCEEDED))
        }
        None => Ok(()),
    }
}

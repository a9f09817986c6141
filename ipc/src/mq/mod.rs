//! Queues, topics and requests: a thin client of the procedures in the schema `mq`.
//!
//! [`Broker`] creates and opens queues, and publishes to topics. A [`Queue`] sends and receives. A
//! subscription is a queue too. docs/guides/queues.md states the guarantees.

pub(crate) mod access;
mod broker;
mod message;
mod queue;
mod receive;
mod request;
mod topics;

pub use access::Right;
pub use broker::{Broker, QueueSettings};
pub use message::{
    BATCH_BYTES_MAX, BATCH_MAX, Delivery, Headers, PAYLOAD_BYTES_MAX, SendOptions, Sent,
    parse_headers,
};
pub use queue::Queue;
pub use receive::{NO_LEASE, Rejection};
pub use request::Reply;
pub use topics::{Retention, Start};

use std::time::Duration;

/// A longer wait is several calls, because a statement times out after 30 s by default.
const WAIT_STEP: Duration = Duration::from_secs(20);

/// The partition key of all topics and subscriptions.
const TOPICS_HOME: &str = "sub";

/// As `mq.home`: the partition key of a shard, a receipt or a reply token.
fn home(name: &str) -> &str {
    name.split(['@', ':']).next().unwrap_or(name)
}

fn seconds(duration: Option<Duration>) -> Option<f64> {
    duration.as_ref().map(Duration::as_secs_f64)
}

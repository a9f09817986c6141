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
mod topic;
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
pub use topic::Topic;
pub use topics::{Retention, Start};

use std::sync::LazyLock;
use std::time::Duration;

/// A longer wait is several calls, because a statement times out after 30 s by default.
const WAIT_STEP: Duration = Duration::from_secs(20);

/// The partition key of all topics and subscriptions, except their further shards.
const TOPICS_HOME: &str = "sub";
const SHARDS_MAX: usize = 64;

/// As `mq.home`: the partition key of a shard, a receipt or a reply token.
fn home(name: &str) -> &str {
    let shard = name.split('@').next().unwrap_or(name);
    let of_subscription = shard.strip_prefix("sub:").and_then(|s| s.split_once('/'));
    match of_subscription.and_then(|(_, number)| number.parse().ok()) {
        Some(number) => topic_home(number),
        None => shard.split(':').next().unwrap_or(shard),
    }
}

/// As `mq.topic_home`: the partition key of a topic's shard.
fn topic_home(number: usize) -> &'static str {
    static HOMES: LazyLock<Vec<String>> = LazyLock::new(|| {
        let others = (1..SHARDS_MAX).map(|number| format!("{TOPICS_HOME}#{number}"));
        std::iter::once(TOPICS_HOME.to_owned())
            .chain(others)
            .collect()
    });
    HOMES.get(number).map_or(TOPICS_HOME, String::as_str)
}

/// As `mq.shard_number`.
fn shard_number(key: &str, shards: usize) -> usize {
    usize::from(md5::compute(key).0[0]) % shards
}

fn seconds(duration: Option<Duration>) -> Option<f64> {
    duration.as_ref().map(Duration::as_secs_f64)
}

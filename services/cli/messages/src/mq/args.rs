//! The arguments of `dbos queue` and `dbos topic`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::{Args, Subcommand, value_parser};
use cli_console::TargetArgs;
use dbos_text::{times, units};
use ipc::mq::{QueueSettings, SendOptions, Start};

use super::access::AccessCommand;

#[derive(Args)]
pub struct Common {
    #[command(flatten)]
    pub target: TargetArgs,
    /// Print one JSON object per line; a payload is the field text, or hex if it is not UTF-8
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Subcommand)]
pub enum QueueCommand {
    /// Create a queue, or change the settings of an existing one
    Create(CreateArgs),
    /// List the queues
    #[command(alias = "ls")]
    List,
    /// Show the counters and settings of a queue
    Show {
        /// The queue, or sub:NAME for a subscription
        queue: String,
    },
    /// Delete all messages of a queue
    Purge {
        /// The queue
        queue: String,
        /// Delete the dead letters instead
        #[arg(long)]
        dead: bool,
    },
    /// Remove a queue
    Rm {
        /// The queue
        queue: String,
        /// Remove it even if it has messages or dead letters
        #[arg(short, long)]
        force: bool,
    },
    /// Send a message and print its id; the exit code is 6 if the queue is full
    Send(SendArgs),
    /// Lease messages, and print a receipt and the payload of each
    ///
    /// A message that is not acknowledged within its lease is delivered again. The exit code is 6 if
    /// there is no message.
    #[command(alias = "recv")]
    Receive(ReceiveArgs),
    /// Show the oldest messages without leasing them
    Peek(PeekArgs),
    /// Acknowledge deliveries, which removes their messages; a late receipt gives exit code 1
    Ack {
        /// The queue
        queue: String,
        /// Receipts, as `receive` prints them
        #[arg(required = true)]
        receipts: Vec<String>,
    },
    /// End a failed delivery: the message is retried, or becomes a dead letter after its last one
    Reject(RejectArgs),
    /// Extend a lease
    Extend {
        /// The queue
        queue: String,
        /// The receipt, as `receive` prints it
        receipt: String,
        /// End the lease this long from now [default: the queue's lease]
        #[arg(long, value_parser = times::duration)]
        lease: Option<Duration>,
    },
    /// Send dead letters to their queue again
    Redrive {
        /// The queue
        queue: String,
        /// Send only the dead letter with this id
        #[arg(long)]
        id: Option<i64>,
    },
    /// Run a command once per message, with the payload on its standard input
    ///
    /// Exit code 0 acknowledges the message, and any other rejects it. The lease is extended while
    /// the command runs. If the message is a request, the command's output is the reply.
    ///
    /// The command gets DBOS_QUEUE, DBOS_MESSAGE_ID, DBOS_MESSAGE_KEY, DBOS_MESSAGE_HEADERS,
    /// DBOS_DELIVERY and DBOS_TOPIC. Ctrl-C waits for the running commands; a second one kills them.
    Consume(ConsumeArgs),
    /// Send a request and print its reply; the exit code is 5 after the timeout
    Request {
        /// The queue
        queue: String,
        #[command(flatten)]
        request: RequestArgs,
    },
    #[command(flatten)]
    Access(AccessCommand),
}

#[derive(Subcommand)]
pub enum TopicCommand {
    /// Publish a message and print its offset; the first message creates the topic
    #[command(alias = "pub")]
    Publish {
        /// The topic, such as orders.eu.paid
        topic: String,
        #[command(flatten)]
        batch: BatchArgs,
    },
    /// Print the messages of the topics that match a pattern, or run a command for each
    ///
    /// Without --group, the subscription ends with this command. A command is run as by
    /// `dbos queue consume`.
    #[command(alias = "sub")]
    Subscribe(SubscribeArgs),
    /// List the topics
    #[command(alias = "ls")]
    List {
        /// List the subscriptions and their lag instead
        #[arg(long)]
        subscriptions: bool,
    },
    /// Create a topic, or change what it keeps; the oldest messages go first
    ///
    /// A message stays until every durable group has read it. A topic that is full of such messages
    /// refuses publishers, with exit code 6.
    Create {
        /// The topic
        topic: String,
        /// Spread a new topic over this many shards; only each shard keeps its order [default: 1]
        #[arg(long, visible_alias = "partitions", value_name = "N")]
        shards: Option<i32>,
        /// Keep a message for this long [default: 7days]
        #[arg(long, value_parser = times::duration)]
        retention: Option<Duration>,
        /// Keep at most this many messages [default: 1000000]
        #[arg(long, value_name = "N")]
        max_messages: Option<i64>,
        /// Keep at most this much, such as 512M [default: 1G]
        #[arg(long, value_name = "SIZE", value_parser = size)]
        max_bytes: Option<i64>,
    },
    /// Remove a topic
    Rm {
        /// The topic
        topic: String,
        /// Remove it even if it has messages
        #[arg(short, long)]
        force: bool,
    },
    /// Move a group's subscription to an offset or a time
    #[command(group(clap::ArgGroup::new("start").required(true).args(["from_start", "from_offset", "from_time"])))]
    Replay {
        /// The group
        group: String,
        #[command(flatten)]
        start: StartArgs,
    },
    /// Remove a group's subscription; it asks first if that has messages or dead letters
    Unsubscribe {
        /// The group
        group: String,
        /// Do not ask
        #[arg(short, long)]
        yes: bool,
    },
    /// Publish a request and print the first reply; the exit code is 5 after the timeout
    Request {
        /// The topic
        topic: String,
        #[command(flatten)]
        request: RequestArgs,
    },
    #[command(flatten)]
    Access(AccessCommand),
}

#[derive(Args)]
pub struct CreateArgs {
    /// ASCII letters, digits, _ and -, in parts separated by dots; sub:NAME changes a subscription
    pub queue: String,
    /// Spread the queue over this many shards, each in one partition [default: 1]
    #[arg(long, visible_alias = "partitions", value_name = "N")]
    pub shards: Option<i32>,
    /// How long a consumer has a message before it is delivered again [default: 30s]
    #[arg(long, value_parser = times::duration)]
    pub lease: Option<Duration>,
    /// Make a message a dead letter after this many deliveries [default: 5]
    #[arg(long, value_name = "N")]
    pub max_deliveries: Option<i32>,
    /// The pause after the first failed delivery; it doubles up to 5 minutes [default: 1s]
    #[arg(long, value_parser = times::duration_or_zero)]
    pub backoff: Option<Duration>,
    /// Refuse senders beyond this many messages and dead letters [default: 1000000]
    #[arg(long, value_name = "N")]
    pub max_messages: Option<i64>,
    /// Refuse senders beyond this size, such as 512M [default: 1G]
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub max_bytes: Option<i64>,
    /// How long a deduplication key is remembered [default: 10m]
    #[arg(long, value_parser = times::duration)]
    pub dedup_window: Option<Duration>,
    /// Store each batch as one row: faster, but without provenance [default: false]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub packed: Option<bool>,
}

#[derive(Args)]
pub struct SendArgs {
    /// The queue
    pub queue: String,
    #[command(flatten)]
    pub batch: BatchArgs,
    /// Deliver the message no earlier than this from now, such as 30s or 2h
    #[arg(long, value_parser = times::duration_or_zero)]
    pub delay: Option<Duration>,
    /// Drop the message if it is still in the queue this long after the delay
    #[arg(long, value_parser = times::duration)]
    pub ttl: Option<Duration>,
}

#[derive(Args)]
pub struct PeekArgs {
    /// The queue
    pub queue: String,
    /// Show at most this many messages
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub limit: u32,
    /// Show the dead letters instead
    #[arg(long)]
    pub dead: bool,
    /// Print only the payloads; with a limit above 1, a line feed follows each
    #[arg(long, conflicts_with = "json")]
    pub raw: bool,
    /// Print all messages, and then look for new ones five times a second
    #[arg(short, long, conflicts_with_all = ["limit", "dead"])]
    pub follow: bool,
}

#[derive(Args)]
pub struct RejectArgs {
    /// The queue
    pub queue: String,
    /// The receipt, as `receive` prints it
    pub receipt: String,
    /// Retry after this long instead of the queue's back-off
    #[arg(long, value_parser = times::duration_or_zero)]
    pub delay: Option<Duration>,
    /// Make the message a dead letter at once
    #[arg(long, conflicts_with = "delay")]
    pub dead: bool,
    /// A text to store with the dead letter
    #[arg(long)]
    pub reason: Option<String>,
}

#[derive(Args)]
pub struct ConsumeArgs {
    /// The queue
    pub queue: String,
    #[command(flatten)]
    pub consumer: ConsumerArgs,
    /// Run the command in a sandbox, and commit its files, rows, messages and jobs together with
    /// the acknowledgement. It runs again if something that it has read has changed meanwhile. The
    /// next five options need it
    #[arg(long)]
    pub atomic: bool,
    #[command(flatten)]
    pub isolation: cli_console::IsolationArgs,
    #[command(flatten)]
    pub grants: cli_console::GrantArgs,
    /// The program and its arguments. A single argument with spaces is a shell command line
    #[arg(last = true, required = true)]
    pub command: Vec<OsString>,
}

#[derive(Args)]
pub struct MessageArgs {
    /// The payload; without it, or with -, standard input
    pub text: Option<OsString>,
    /// Take the payload from this file
    #[arg(short, long, conflicts_with = "text")]
    pub file: Option<PathBuf>,
    /// Add a header; repeat it for more
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = header)]
    pub headers: Vec<(String, String)>,
    /// Deliver the messages with this key in order, one at a time
    #[arg(long)]
    pub key: Option<String>,
}

#[derive(Args)]
pub struct BatchArgs {
    #[command(flatten)]
    pub message: MessageArgs,
    /// Send each line of text as a message, without its line end; empty lines are skipped
    #[arg(long)]
    pub lines: bool,
    /// Drop the message if a recent one had this key; with --lines, the Nth message has KEY:N
    #[arg(long, value_name = "KEY")]
    pub dedup_key: Option<String>,
}

#[derive(Args)]
pub struct RequestArgs {
    #[command(flatten)]
    pub message: MessageArgs,
    /// Wait this long for the reply
    #[arg(long, default_value = "10s", value_parser = times::duration)]
    pub timeout: Duration,
}

#[derive(Args)]
pub struct ReceiveArgs {
    /// The queue
    pub queue: String,
    /// Receive at most this many messages [default: 1; no limit with --follow]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Wait up to this long for the first message, such as 500ms or 10s
    #[arg(long, value_parser = times::duration_or_zero)]
    pub wait: Option<Duration>,
    /// Keep waiting for messages until Ctrl-C
    #[arg(short, long, conflicts_with = "wait")]
    pub follow: bool,
    /// Lease the messages for this long [default: the queue's lease]
    #[arg(long, value_parser = times::duration)]
    pub lease: Option<Duration>,
    /// Acknowledge each message once it is printed
    #[arg(long)]
    pub ack: bool,
    /// Print only the payloads, and the receipts on standard error; with a limit above 1, a line
    /// feed follows each payload
    #[arg(long, conflicts_with = "json")]
    pub raw: bool,
}

#[derive(Args)]
pub struct ConsumerArgs {
    /// End when no message is left; delayed and leased ones are waited for. The exit code is 1 if
    /// a message has become a dead letter meanwhile, or was missed
    #[arg(long)]
    pub drain: bool,
    /// End after this many deliveries. The exit code is 1 if a message has failed
    #[arg(long, value_name = "N")]
    pub limit: Option<u64>,
    /// Run up to this many commands at once
    #[arg(short, long, default_value_t = 1, value_name = "N", requires = "command",
          value_parser = value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// Deliver a message again this long after its consumer has died [default: the queue's lease]
    #[arg(long, value_parser = times::duration)]
    pub lease: Option<Duration>,
}

#[derive(Args)]
pub struct SubscribeArgs {
    /// A topic, in which * stands for one part and a final > for the rest, such as 'orders.*.paid'
    pub pattern: String,
    /// Use the durable subscription with this name, and create it if needed. Its subscribers share
    /// the messages. With --limit 0 it is only created
    #[arg(long, visible_alias = "durable", value_name = "NAME")]
    pub group: Option<String>,
    #[command(flatten)]
    pub start: StartArgs,
    #[command(flatten)]
    pub consumer: ConsumerArgs,
    /// Print only the payloads; unless the limit is 1, a line feed follows each
    #[arg(long, conflicts_with_all = ["json", "command"])]
    pub raw: bool,
    /// The program to run for each message, and its arguments
    #[arg(last = true)]
    pub command: Vec<OsString>,
}

#[derive(Args)]
#[group(multiple = false)]
pub struct StartArgs {
    /// Start with the oldest retained message, instead of the next new one
    #[arg(long)]
    pub from_start: bool,
    /// Start at this offset
    #[arg(long, value_name = "N", value_parser = value_parser!(i64).range(0..))]
    pub from_offset: Option<i64>,
    /// Start at this time, such as '2026-01-31 14:00+01', or this long ago, such as 10m
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = times::past)]
    pub from_time: Option<SystemTime>,
}

impl CreateArgs {
    pub fn settings(&self) -> QueueSettings {
        QueueSettings {
            shards: self.shards,
            lease: self.lease,
            max_deliveries: self.max_deliveries,
            backoff: self.backoff,
            max_messages: self.max_messages,
            max_bytes: self.max_bytes,
            dedup_window: self.dedup_window,
        }
    }
}

impl MessageArgs {
    pub fn options(&self) -> SendOptions {
        let headers = self.headers.iter().cloned();
        SendOptions {
            headers: headers.map(|(name, value)| (name, value.into())).collect(),
            key: self.key.clone(),
            ..SendOptions::default()
        }
    }
}

impl StartArgs {
    /// The resolved `--from-time`, to follow a message.
    pub fn shown_time(&self) -> String {
        let shown = self.from_time.map(times::shown);
        shown.map_or_else(String::new, |time| format!(", starting at {time}"))
    }

    pub fn start(&self) -> Start {
        match (self.from_offset, self.from_time) {
            _ if self.from_start => Start::Offset(0),
            (Some(offset), _) => Start::Offset(offset),
            (_, Some(time)) => Start::Time(time),
            _ => Start::New,
        }
    }
}

/// A size, or a plain number of bytes.
fn size(text: &str) -> Result<i64, String> {
    text.parse()
        .or_else(|_| units::size(text).map(|bytes| bytes as i64))
}

fn header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.into(), value.into())),
        _ => Err("expected NAME=VALUE, such as content-type=text/plain".into()),
    }
}

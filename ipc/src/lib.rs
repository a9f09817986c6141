//! Messages between processes: SQL in `sql/`, and this thin client.
//!
//! The module [`mq`] has queues and topics. The rest of this crate is the paper's mailboxes.
//!
//! Their state is in the tables `mailbox` and `message`, partitioned by receiver; sending and receiving are one transaction
//! each on the receiver's partition. A receiver's messages come in the order of their ids. Each message is a row, unless
//! its sender has packed a batch into one ([`Messages::send_packed`]).
//!
//! How often a message arrives: [`Messages::receive`] reads and deletes in one transaction. On a kernel cluster its reply is
//! kept under the client's session, so a message arrives exactly once even when a connection or a leader is lost on the
//! way. On a plain PostgreSQL a lost reply loses its messages; [`Messages::receive_ack`] deletes only what the caller has
//! acknowledged, and is right on every engine.
//!
//! A receive may wait for a message. On a kernel cluster it is parked at the receiver's partition, unproposed, and woken by
//! the send; on PostgreSQL the same procedure looks again and again.
//!
//! A mailbox holds `mailbox.message_limit` messages; a send past it is refused with 53400, of class `Retry`: at
//! once, because the client does not know whether anybody empties it. A sender that does may try again.

macro_rules! sql_file {
    ($name:literal) => {
        (
            concat!("ipc/sql/", $name),
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/sql/", $name)),
        )
    };
}

mod inbox;
pub mod mq;

use std::time::{Duration, Instant, SystemTime};

use dbos_client::{Call, Client, Error, Params, Result, Row, ToSql, field, first_field, first_row};
use futures::future::{join_all, try_join_all};

pub use inbox::Inbox;
pub use mq::access::{ACCESS, has_access_control, install_access};

/// Messages in one batch, which is one transaction.
pub const BATCH_MAX: usize = 256;
/// A larger batch is not packed, because a receiver cannot take a part of a row cheaply.
const PACKED_BYTES_MAX: usize = 1 << 20;

const SEND: &str = "SELECT msg_send($1, $2, $3)";
const SEND_BATCH: &str = "SELECT msg_send_batch($1, $2, $3)";
const SEND_PACKED: &str = "SELECT msg_send_packed($1, $2, $3)";
const RECEIVE: &str = "SELECT message_id, sender_id, sent_at, data FROM msg_receive($1, $2, $3)";

/// A longer wait for messages is several calls: a statement may wait for as long as its timeout, 30 s by default.
const WAIT_STEP: Duration = Duration::from_secs(5);

/// The service's migrations and procedures.
pub const SERVICE: dbos_client::Service = dbos_client::Service {
    name: "messages",
    tables: &[
        "mailbox",
        "message",
        "mq.shard",
        "mq.message",
        "mq.dead_letter",
        "mq.dedup",
        "mq.pending_reply",
        "mq.stream",
        "mq.topic",
        "mq.publication",
        "mq.topic_cursor",
        "mq.message_range",
        "mq.topic_shard",
    ],
    migrations: &[
        sql_file!("0001_tables.sql"),
        sql_file!("0002_queues.sql"),
        sql_file!("0003_missed.sql"),
        sql_file!("0004_ranges.sql"),
        sql_file!("0005_packed_batches.sql"),
        sql_file!("0006_held_messages.sql"),
        sql_file!("0007_counts.sql"),
    ],
    procedures: &[
        dbos_client::WAIT_FOR_CHANGE,
        sql_file!("send.sql"),
        sql_file!("receive.sql"),
        sql_file!("queues/checks.sql"),
        sql_file!("queues/shards.sql"),
        sql_file!("queues/ranges.sql"),
        sql_file!("queues/packed.sql"),
        sql_file!("queues/manage.sql"),
        sql_file!("queues/send.sql"),
        sql_file!("queues/topics.sql"),
        sql_file!("queues/manage_topics.sql"),
        sql_file!("queues/subscriptions.sql"),
        sql_file!("queues/receive.sql"),
        sql_file!("queues/leases.sql"),
        sql_file!("queues/requests.sql"),
        sql_file!("comments.sql"),
        sql_file!("queues/comments.sql"),
    ],
    replaceable: &[],
};

/// Brings the tables up to date and restores all procedures, also those of [`ACCESS`] if the database
/// has it.
pub async fn install(client: &Client) -> Result<()> {
    SERVICE.migrate(client).await?;
    let mut files = SERVICE.procedures.to_vec();
    if has_access_control(client).await? {
        install_access(client).await?;
        files.extend(ACCESS.procedures);
    }
    // One transaction, so that no caller meets a procedure without its gate.
    let texts: Vec<&str> = files.iter().map(|(_, sql)| *sql).collect();
    dbos_client::Service::load(client, &texts.join("\n")).await
}

/// A message as its receiver gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Grows with each message of the receiver.
    pub message_id: i64,
    pub sender_id: i64,
    pub sent_at: SystemTime,
    pub data: Vec<u8>,
}

/// The results of [`Messages::exchange`]. Either part may fail alone.
#[derive(Debug)]
pub struct Exchanged {
    /// The ids of the messages that were sent, in order.
    pub sent: Result<Vec<i64>>,
    pub received: Result<Vec<Message>>,
}

/// The procedures, by a client's connections.
#[derive(Clone, Debug)]
pub struct Messages {
    client: Client,
}

impl Messages {
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the message's id.
    pub async fn send(&self, receiver: i64, sender: i64, data: &[u8]) -> Result<i64> {
        let rows = self
            .client
            .call(receiver, SEND, &[&receiver, &sender, &data])
            .await?;
        first_field(&rows)
    }

    /// Sends up to [`BATCH_MAX`] messages to one receiver in one transaction: all or none. Returns their ids in order.
    pub async fn send_batch(
        &self,
        receiver: i64,
        sender: i64,
        batch: &[&[u8]],
    ) -> Result<Vec<i64>> {
        self.send_with(SEND_BATCH, receiver, sender, batch).await
    }

    /// As [`Messages::send_batch`], but a batch of up to 1 MiB is one row of `message`. It then costs
    /// about as much as one message. Triggers, policies and provenance also see one row.
    pub async fn send_packed(
        &self,
        receiver: i64,
        sender: i64,
        batch: &[&[u8]],
    ) -> Result<Vec<i64>> {
        self.send_with(packing(batch), receiver, sender, batch)
            .await
    }

    async fn send_with(
        &self,
        sql: &str,
        receiver: i64,
        sender: i64,
        batch: &[&[u8]],
    ) -> Result<Vec<i64>> {
        if batch.is_empty() {
            return Ok(Vec::new());
        }
        if batch.len() > BATCH_MAX {
            return Err(Error::request(format!(
                "a batch of {} messages, at most {BATCH_MAX}",
                batch.len()
            ))
            .hint("send several batches"));
        }
        let rows = self
            .client
            .call(receiver, sql, &[&receiver, &sender, &batch])
            .await?;
        ids_of(&rows, batch.len())
    }

    /// Sends the same data to several receivers in one transaction: to all or to none. Returns receivers and ids, by receiver.
    pub async fn broadcast(
        &self,
        receivers: &[i64],
        sender: i64,
        data: &[u8],
    ) -> Result<Vec<(i64, i64)>> {
        let Some(first) = receivers.first() else {
            return Ok(Vec::new());
        };
        let sql = "SELECT receiver_id, message_id FROM msg_broadcast($1, $2, $3)";
        let rows = self
            .client
            .call(*first, sql, &[&receivers, &sender, &data])
            .await?;
        rows.iter()
            .map(|row| Ok((field(row, 0)?, field(row, 1)?)))
            .collect()
    }

    /// Sends the same data to many receivers, pipelined: one transaction each, in no common order. What some of them cannot
    /// take the others get; on a cluster it is quicker than a broadcast.
    pub async fn fan_out(&self, receivers: &[i64], sender: i64, data: &[u8]) -> Vec<Result<i64>> {
        join_all(
            receivers
                .iter()
                .map(|receiver| self.send(*receiver, sender, data)),
        )
        .await
    }

    /// Sends the same data to many receivers: one transaction, all or none, for those of each partition, side by side. Between
    /// a broadcast and a fan-out, and quicker than both. Returns the ids in the order of `receivers`; after an error some
    /// partitions may have it.
    pub async fn multicast(&self, receivers: &[i64], sender: i64, data: &[u8]) -> Result<Vec<i64>> {
        let partition = |at: &usize| self.client.partition(receivers[*at]);
        let mut order: Vec<usize> = (0..receivers.len()).collect();
        // By receiver within a partition, so that two of them on PostgreSQL do not wait for each other's mailboxes.
        order.sort_by_key(|at| (partition(at), receivers[*at]));
        let parts = order.chunk_by(|a, b| partition(a) == partition(b));
        let batches = parts.flat_map(|part| part.chunks(BATCH_MAX));
        let sends = batches.map(|batch| {
            let batch = batch.iter().map(|at| receivers[*at]).collect();
            self.send_to_partition(batch, sender, data)
        });
        let ids = try_join_all(sends).await?.into_iter().flatten();
        let mut ids: Vec<(usize, i64)> = order.iter().copied().zip(ids).collect();
        ids.sort_unstable();
        Ok(ids.into_iter().map(|(_, id)| id).collect())
    }

    async fn send_to_partition(
        &self,
        receivers: Vec<i64>,
        sender: i64,
        data: &[u8],
    ) -> Result<Vec<i64>> {
        let calls: Vec<String> = (0..receivers.len())
            .map(|i| format!("msg_send(${}, $1, $2)", i + 3))
            .collect();
        let sql = format!("SELECT {}", calls.join(", "));
        let mut params: Vec<&(dyn ToSql + Sync)> = vec![&sender, &data];
        params.extend(receivers.iter().map(|r| r as &(dyn ToSql + Sync)));
        let rows = self.client.call(receivers[0], &sql, &params).await?;
        let row = first_row(&rows)?;
        (0..receivers.len())
            .map(|column| field(row, column))
            .collect()
    }

    /// Takes up to `limit` messages, oldest first: read and deleted in one transaction. If there are none, waits up to
    /// `wait` for one; that must be below the server's statement timeout.
    ///
    /// Dropping the future while it waits may lose the messages that it was about to return: use [`Messages::receive_ack`]
    /// where that happens.
    pub async fn receive(&self, receiver: i64, limit: i32, wait: Duration) -> Result<Vec<Message>> {
        let seconds = wait.as_secs_f64();
        self.messages(receiver, RECEIVE, &[&receiver, &limit, &seconds], wait)
            .await
    }

    /// Sends a batch as [`Messages::send_batch`] does, and meanwhile receives from the mailbox of
    /// `sender` as [`Messages::receive`] does. Use it to send a request and wait for the response:
    /// if one node leads both mailboxes, it takes one round trip.
    ///
    /// It returns when the receive has ended, even if the send has failed before.
    pub async fn exchange(
        &self,
        receiver: i64,
        sender: i64,
        batch: &[&[u8]],
        limit: i32,
        wait: Duration,
    ) -> Exchanged {
        let (sql, data): (_, &(dyn ToSql + Sync)) = match batch {
            [one] => (SEND, one),
            _ if (2..=BATCH_MAX).contains(&batch.len()) => (SEND_BATCH, &batch),
            _ => {
                // An empty batch sends nothing, and an oversized one is refused at once.
                let sent = self.send_batch(receiver, sender, batch).await;
                let received = self.receive(sender, limit, wait).await;
                return Exchanged { sent, received };
            }
        };
        let seconds = wait.as_secs_f64();
        let send = Call {
            key: receiver.into(),
            sql,
            params: &[&receiver, &sender, data],
        };
        let receive = Call {
            key: sender.into(),
            sql: RECEIVE,
            params: &[&sender, &limit, &seconds],
        };
        let [sent, received] = self.client.call_and_wait(send, receive, wait).await;
        Exchanged {
            sent: sent.and_then(|rows| ids_of(&rows, batch.len())),
            received: received.and_then(|rows| rows.iter().map(message).collect()),
        }
    }

    /// Deletes messages with ids up to `ack_up_to` (0 for none) and returns up to `limit` of those that follow, without
    /// deleting them. If there are none, waits up to `wait` for one.
    pub async fn receive_ack(
        &self,
        receiver: i64,
        ack_up_to: i64,
        limit: i32,
        wait: Duration,
    ) -> Result<Vec<Message>> {
        let began = Instant::now();
        // What a call deletes is there as long as the call waits: the first one does not wait if it acknowledges.
        let mut step = match ack_up_to {
            0 => wait.min(WAIT_STEP),
            _ => Duration::ZERO,
        };
        let mut received = self.unread_after(receiver, ack_up_to, limit, step).await?;
        while received.is_empty() && began.elapsed() < wait {
            step = wait.saturating_sub(began.elapsed()).min(WAIT_STEP);
            received = self.unread_after(receiver, 0, limit, step).await?;
        }
        Ok(received)
    }

    async fn unread_after(
        &self,
        receiver: i64,
        ack_up_to: i64,
        limit: i32,
        wait: Duration,
    ) -> Result<Vec<Message>> {
        let sql =
            "SELECT message_id, sender_id, sent_at, data FROM msg_receive_ack($1, $2, $3, $4)";
        let seconds = wait.as_secs_f64();
        let params: Params<'_> = &[&receiver, &ack_up_to, &limit, &seconds];
        self.messages(receiver, sql, params, wait).await
    }

    /// Deletes messages with ids up to `up_to`: what [`Messages::receive_ack`] has returned.
    pub async fn acknowledge(&self, receiver: i64, up_to: i64) -> Result<()> {
        let nothing_more = self.receive_ack(receiver, up_to, 0, Duration::ZERO);
        nothing_more.await.map(drop)
    }

    /// Number of messages waiting for a receiver.
    pub async fn unread(&self, receiver: i64) -> Result<i64> {
        let rows = self
            .client
            .read(receiver, "SELECT msg_unread($1)", &[&receiver])
            .await?;
        first_field(&rows)
    }

    /// Receivers with waiting messages and their numbers, most first.
    pub async fn unread_by_receiver(&self) -> Result<Vec<(i64, i64)>> {
        let sql = "SELECT receiver_id, count(*) + coalesce(sum(cardinality(more)), 0) \
                   FROM message GROUP BY 1 ORDER BY 2 DESC, 1";
        let rows = self.client.read_all(sql, &[]).await?;
        rows.iter()
            .map(|row| Ok((field(row, 0)?, field(row, 1)?)))
            .collect()
    }

    async fn messages(
        &self,
        receiver: i64,
        sql: &str,
        params: Params<'_>,
        wait: Duration,
    ) -> Result<Vec<Message>> {
        let rows = self
            .client
            .call_waiting(receiver, sql, params, wait)
            .await?;
        rows.iter().map(message).collect()
    }
}

fn message(row: &Row) -> Result<Message> {
    Ok(Message {
        message_id: field(row, 0)?,
        sender_id: field(row, 1)?,
        sent_at: field(row, 2)?,
        data: field(row, 3)?,
    })
}

/// The statement that sends `batch` in one row, if it fits.
fn packing(batch: &[&[u8]]) -> &'static str {
    let bytes: usize = batch.iter().map(|data| data.len()).sum();
    if bytes <= PACKED_BYTES_MAX {
        SEND_PACKED
    } else {
        SEND_BATCH
    }
}

/// The ids of `count` messages, from the last one's.
fn ids_of(rows: &[Row], count: usize) -> Result<Vec<i64>> {
    Ok(ids_up_to(first_field(rows)?, count))
}

fn ids_up_to(last: i64, count: usize) -> Vec<i64> {
    (last - count as i64 + 1..=last).collect()
}

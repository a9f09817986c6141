//! A mailbox as a standing call: the leader takes messages as they arrive, and pushes them.

use std::time::Duration;

use dbos_client::{Call, OwnedParams, Result, Rows, StandOptions, StandingCall, ToSql};

use crate::{BATCH_MAX, Exchanged, Message, Messages, SEND, ids_up_to, packing};

const TAKE: &str = "SELECT message_id, sender_id, sent_at, data, more FROM msg_take($1, $2)";
/// Batches that the leader may take ahead of the receiver.
const CREDITS: u16 = 32;
/// How often an inbox asks a server that has no standing calls.
const POLL: Duration = Duration::from_millis(5);

/// The messages of one receiver, in order. On a cluster each arrives exactly once, unless the
/// inbox has chosen [`StandOptions::at_most_once`].
///
/// The leader takes up to 32 batches out of the mailbox before they are asked for. Dropping the inbox
/// loses those, and [`Inbox::finish`] returns them. Dropping a future of the inbox loses nothing.
#[derive(Debug)]
pub struct Inbox {
    messages: Messages,
    receiver: i64,
    call: StandingCall,
}

impl Messages {
    /// An inbox that receives up to `limit` messages at a time, and the rest of a packed batch that
    /// begins among them. The inboxes of a client share one connection to each node.
    pub fn inbox(&self, receiver: i64, limit: i32) -> Inbox {
        Inbox::new(self, receiver, limit, StandOptions::default())
    }

    /// As [`Messages::inbox`], with a connection of its own.
    pub fn inbox_alone(&self, receiver: i64, limit: i32) -> Inbox {
        Inbox::new(self, receiver, limit, StandOptions::default().alone())
    }

    /// As [`Messages::inbox`]. Of `options`, only `alone` and `at_most_once` count.
    pub fn inbox_with(&self, receiver: i64, limit: i32, options: StandOptions) -> Inbox {
        Inbox::new(self, receiver, limit, options)
    }
}

impl Inbox {
    fn new(messages: &Messages, receiver: i64, limit: i32, options: StandOptions) -> Self {
        let params: OwnedParams = vec![Box::new(receiver), Box::new(limit)];
        let options = (options.credits(CREDITS).or_repeat()).repeating(POLL, Duration::ZERO);
        Self {
            messages: messages.clone(),
            receiver,
            call: messages.client().stand(receiver, TAKE, params, options),
        }
    }

    /// The next messages, oldest first. It returns none if none has arrived within `wait`.
    pub async fn receive(&mut self, wait: Duration) -> Result<Vec<Message>> {
        messages_of(self.call.next_within(wait).await?)
    }

    /// Sends a batch from this inbox's receiver to `to` as [`Messages::send_packed`] does, and meanwhile
    /// receives. It takes one round trip if the inbox is alone on its connection, and one node leads
    /// both mailboxes.
    pub async fn exchange(&mut self, to: i64, batch: &[&[u8]], wait: Duration) -> Exchanged {
        let from = self.receiver;
        let (sql, data): (_, &(dyn ToSql + Sync)) = match batch {
            [one] => (SEND, one),
            _ if (2..=BATCH_MAX).contains(&batch.len()) => (packing(batch), &batch),
            _ => {
                // An empty batch sends nothing, and an oversized one is refused at once.
                let sent = Box::pin(self.messages.send_batch(to, from, batch)).await;
                let received = self.receive(wait).await;
                return Exchanged { sent, received };
            }
        };
        let send = Call {
            key: to.into(),
            sql,
            params: &[&to, &from, data],
        };
        let (sent, received) = self.call.exchange(send, wait).await;
        Exchanged {
            sent: sent.and_then(|rows| Ok(ids_up_to(rows.field(0, 0)?, batch.len()))),
            received: received.and_then(messages_of),
        }
    }

    /// Stops receiving. Returns the messages that have left the mailbox and were not received yet.
    pub async fn finish(self) -> Result<Vec<Message>> {
        messages_of(self.call.finish().await?)
    }
}

fn messages_of(results: impl IntoIterator<Item = Rows>) -> Result<Vec<Message>> {
    let mut messages = Vec::new();
    for rows in results {
        if messages.is_empty() {
            messages = Vec::with_capacity(rows.len());
        }
        for row in 0..rows.len() {
            let (first_id, sender_id): (i64, i64) = (rows.field(row, 0)?, rows.field(row, 1)?);
            let (sent_at, first) = (rows.field(row, 2)?, rows.field(row, 3)?);
            let more: Option<Vec<Vec<u8>>> = rows.field(row, 4)?;
            let message = |(data, message_id)| Message {
                message_id,
                sender_id,
                sent_at,
                data,
            };
            messages.push(message((first, first_id)));
            if let Some(more) = more {
                messages.extend(more.into_iter().zip(first_id + 1..).map(message));
            }
        }
    }
    messages.sort_by_key(|message| message.message_id);
    Ok(messages)
}

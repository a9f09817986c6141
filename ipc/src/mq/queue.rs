//! Sending to a queue, and maintaining it in bounded steps.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dbos_client::{Client, Params, Result, first_field};

use super::message::check_batch;
use super::{Broker, SendOptions, Sent, home, seconds, shard_number};

/// A queue or a subscription. Clones share the client.
#[derive(Clone, Debug)]
pub struct Queue {
    pub(super) broker: Broker,
    /// The first shard has the queue's name.
    pub(super) shards: Arc<[String]>,
    lease: Duration,
    /// Spreads calls over the shards.
    turn: Arc<AtomicUsize>,
    /// Held by the one receiver that waits on all shards, through a standing call on each.
    pub(super) watch: Arc<tokio::sync::Mutex<()>>,
}

impl Queue {
    pub(super) fn new(broker: Broker, name: &str, shards: i32, lease: Duration) -> Self {
        let others = (1..shards).map(|number| format!("{name}/{number}"));
        Self {
            broker,
            shards: std::iter::once(name.to_owned()).chain(others).collect(),
            lease,
            watch: Arc::default(),
            turn: Arc::new(AtomicUsize::new(rand::random::<u8>().into())),
        }
    }

    pub fn name(&self) -> &str {
        &self.shards[0]
    }

    /// The columns `home` and `shard` of each shard.
    pub fn shards(&self) -> impl Iterator<Item = (&str, &str)> {
        self.shards
            .iter()
            .map(|shard| (home(shard), shard.as_str()))
    }

    pub fn broker(&self) -> &Broker {
        &self.broker
    }

    /// The queue's lease, as it was when the queue was opened.
    pub fn lease(&self) -> Duration {
        self.lease
    }

    pub(super) fn client(&self) -> &Client {
        &self.broker.client
    }

    pub(super) fn next_turn(&self) -> usize {
        self.turn.fetch_add(1, Ordering::Relaxed) % self.shards.len()
    }

    /// Sends all payloads or none. A full queue refuses them with 53400.
    pub async fn send(&self, payloads: &[&[u8]], options: &SendOptions) -> Result<Vec<Sent>> {
        check_batch(payloads)?;
        let (procedure, shard) = match (&options.key, &options.dedup_keys[..]) {
            // This procedure gives the error for a subscription.
            _ if home(self.name()) != self.name() => ("send_batch", 0),
            (Some(key), _) | (None, [key]) => ("send_at", shard_number(key, self.shards.len())),
            (None, []) => ("send_at", self.next_turn()),
            (None, _) => ("send_batch", 0),
        };
        let sql = format!("SELECT * FROM mq.{procedure}($1, $2, $3::text::jsonb, $4, $5, $6, $7)");
        let shard = self.shards[shard].as_str();
        let params: Params<'_> = &[
            &shard,
            &payloads,
            &options.headers_json(),
            &options.key,
            &options.dedup_keys(),
            &seconds(options.delay),
            &seconds(options.ttl),
        ];
        Sent::all_of(&self.client().call(shard, &sql, params).await?)
    }

    /// Removes the messages that have expired, and makes dead letters of those whose last lease has
    /// ended. A receive does that too.
    pub async fn sweep(&self) -> Result<()> {
        for shard in self.shards.iter() {
            let (sql, home) = ("SELECT mq.sweep($1, $2)", home(shard));
            while first_field::<i32>(&self.client().call(home, sql, &[&home, shard]).await?)? > 0 {}
        }
        Ok(())
    }

    /// Deletes the messages, or the dead letters, that exist now. Returns their number, and passes
    /// the number so far to `progress`.
    pub async fn purge(&self, dead: bool, progress: impl Fn(u64)) -> Result<u64> {
        self.sweep().await?;
        let mut total = 0;
        for shard in self.shards.iter() {
            let (sql, home) = ("SELECT mq.purge_at($1, $2, $3, $4)", home(shard));
            let params: Params<'_> = &[&home, shard, &dead, &self.last_id(shard, dead).await?];
            loop {
                let purged: i32 = first_field(&self.client().call(home, sql, params).await?)?;
                if purged == 0 {
                    break;
                }
                total += u64::from(purged.unsigned_abs());
                progress(total);
            }
        }
        Ok(total)
    }

    /// Sends one dead letter again, or all that exist now. Counts as [`Queue::purge`] does.
    pub async fn redrive(&self, id: Option<i64>, progress: impl Fn(u64)) -> Result<u64> {
        self.sweep().await?;
        let mut total = 0;
        for shard in self.shards.iter() {
            let (sql, home) = ("SELECT * FROM mq.redrive_at($1, $2, $3, $4)", home(shard));
            let (mut first, last) = match id {
                Some(id) => (id, id),
                None => (0, self.last_id(shard, true).await?),
            };
            loop {
                let params: Params<'_> = &[&home, shard, &first, &last];
                let rows = self.client().call(home, sql, params).await?;
                let Some(row) = rows.last() else { break };
                first = dbos_client::field::<i64>(row, 0)? + 1;
                total += rows.len() as u64;
                progress(total);
            }
        }
        Ok(total)
    }

    async fn last_id(&self, shard: &str, dead: bool) -> Result<i64> {
        let sql = if dead {
            "SELECT id FROM mq.dead_letter WHERE home = $1 AND shard = $2 ORDER BY id DESC LIMIT 1"
        } else if home(shard) == shard {
            // A packed message has no row, but a queue's ids follow from its counter.
            "SELECT (sent - 1) * shards + number + 1 FROM mq.shard WHERE home = $1 AND shard = $2"
        } else {
            "SELECT id FROM mq.message WHERE home = $1 AND shard = $2 ORDER BY id DESC LIMIT 1"
        };
        let rows = self
            .client()
            .read(home(shard), sql, &[&home(shard), &shard])
            .await?;
        if rows.is_empty() {
            Ok(0)
        } else {
            first_field(&rows)
        }
    }
}

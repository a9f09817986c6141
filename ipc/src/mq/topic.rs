//! Publishing to the shards of one topic.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dbos_client::{Error, Params, Result, field};

use super::message::check_batch;
use super::{Broker, SendOptions, Sent, TOPICS_HOME, shard_number, topic_home};

/// A topic, with the number of shards that it had when it was opened. Clones share the client.
#[derive(Clone, Debug)]
pub struct Topic {
    broker: Broker,
    name: Arc<str>,
    shards: usize,
    /// Spreads batches without a key over the shards.
    turn: Arc<AtomicUsize>,
}

impl Broker {
    /// Opens a topic for publishing. If it does not exist, the first publication creates it with one
    /// shard.
    pub async fn open_topic(&self, name: &str) -> Result<Topic> {
        let sql = "SELECT shards FROM mq.topic_shard WHERE home = $1 AND topic = $2";
        let params: Params<'_> = &[&TOPICS_HOME, &name];
        let rows = self.client.read(TOPICS_HOME, sql, params).await?;
        let shards = rows.first().map_or(Ok(1), |row| field::<i32>(row, 0))?;
        Ok(Topic {
            broker: self.clone(),
            name: name.into(),
            shards: usize::try_from(shards).unwrap_or(1),
            turn: Arc::new(AtomicUsize::new(rand::random::<u8>().into())),
        })
    }

    /// Publishes all payloads or none. The first publication creates the topic.
    ///
    /// For a topic with several shards, [`Topic::publish`] is faster.
    pub async fn publish(
        &self,
        topic: &str,
        payloads: &[&[u8]],
        options: &SendOptions,
    ) -> Result<Vec<Sent>> {
        self.publish_to(None, topic, payloads, options).await
    }

    /// Without `home`, the server chooses the shards.
    async fn publish_to(
        &self,
        home: Option<&str>,
        topic: &str,
        payloads: &[&[u8]],
        options: &SendOptions,
    ) -> Result<Vec<Sent>> {
        check_batch(payloads)?;
        if options.delay.or(options.ttl).is_some() {
            let message = "a topic's messages have no delay and no time to live";
            return Err(Error::request(message).sqlstate_is(sqlstate::INVALID_PARAMETER_VALUE));
        }
        let key = home.unwrap_or(TOPICS_HOME);
        let params: Params<'_> = &[
            &topic,
            &payloads,
            &options.headers_json(),
            &options.key,
            &options.dedup_keys(),
            &key,
        ];
        let (sql, params) = if home.is_some() {
            let sql = "SELECT * FROM mq.publish_at($6, $1, $2, $3::text::jsonb, $4, $5)";
            (sql, params)
        } else {
            let sql = "SELECT * FROM mq.publish_batch($1, $2, $3::text::jsonb, $4, $5)";
            (sql, &params[..5])
        };
        Sent::all_of(&self.client.call(key, sql, params).await?)
    }
}

impl Topic {
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn shards(&self) -> usize {
        self.shards
    }

    pub fn broker(&self) -> &Broker {
        &self.broker
    }

    /// As [`Broker::publish`], but calls the shard's partition directly.
    pub async fn publish(&self, payloads: &[&[u8]], options: &SendOptions) -> Result<Vec<Sent>> {
        let shard = match (&options.key, &options.dedup_keys[..]) {
            // The topic may have been created with shards since it was opened.
            _ if self.shards == 1 => None,
            (Some(key), _) | (None, [key]) => Some(shard_number(key, self.shards)),
            (None, []) => Some(self.turn.fetch_add(1, Ordering::Relaxed) % self.shards),
            (None, _) => None,
        };
        let home = shard.map(topic_home);
        self.broker
            .publish_to(home, &self.name, payloads, options)
            .await
    }
}

//! Topics and subscriptions.

use std::time::{Duration, SystemTime};

use dbos_client::{Params, Result, Row, first_field};

use super::{Broker, TOPICS_HOME, seconds};

/// What a topic keeps, besides the messages that a durable group has not read.
///
/// A limit that is `None` gets its default, or stays as it is.
#[derive(Clone, Copy, Debug, Default)]
pub struct Retention {
    pub time: Option<Duration>,
    pub messages: Option<i64>,
    pub bytes: Option<i64>,
}

/// The first message that a subscription gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The next one that is published.
    New,
    /// 0 is the oldest retained message.
    Offset(i64),
    Time(SystemTime),
}

impl Start {
    fn parts(self) -> (Option<i64>, Option<SystemTime>) {
        match self {
            Self::New => (None, None),
            Self::Offset(offset) => (Some(offset), None),
            Self::Time(time) => (None, Some(time)),
        }
    }
}

impl Broker {
    /// Returns false if the topic exists. It then gets the given limits.
    pub async fn create_topic(&self, topic: &str, keep: Retention) -> Result<bool> {
        let params: Params<'_> = &[&topic, &seconds(keep.time), &keep.messages, &keep.bytes];
        first_field(
            &self
                .call("SELECT mq.create_topic($1, $2, $3, $4)", params)
                .await?,
        )
    }

    /// As [`Broker::create_topic`], for a topic that spreads over partitions. Only each shard keeps the
    /// order of its messages, and only a subscription to the topic's own name gets them.
    pub async fn create_sharded_topic(
        &self,
        topic: &str,
        shards: i32,
        keep: Retention,
    ) -> Result<bool> {
        let sql = "SELECT mq.create_sharded_topic($1, $2, $3, $4, $5)";
        let time = seconds(keep.time);
        let params: Params<'_> = &[&topic, &shards, &time, &keep.messages, &keep.bytes];
        first_field(&self.call(sql, params).await?)
    }

    /// Without `force`, the topic must have no messages.
    pub async fn remove_topic(&self, topic: &str, force: bool) -> Result<()> {
        self.call("SELECT mq.drop_topic($1, $2)", &[&topic, &force])
            .await
            .map(drop)
    }

    /// Creates the subscription that [`Broker::open`] opens as `sub:NAME`. With `idle`, it is removed
    /// once nobody has received from it for that long. Returns false, with no change, if it exists
    /// with the same pattern.
    pub async fn subscribe(
        &self,
        name: &str,
        pattern: &str,
        start: Start,
        idle: Option<Duration>,
    ) -> Result<bool> {
        let (offset, time) = start.parts();
        let params: Params<'_> = &[&name, &pattern, &offset, &time, &seconds(idle)];
        first_field(
            &self
                .call("SELECT mq.subscribe($1, $2, $3, $4, $5)", params)
                .await?,
        )
    }

    /// Makes a subscription continue at `start`. Its open deliveries end.
    pub async fn replay(&self, name: &str, start: Start) -> Result<()> {
        let (offset, time) = start.parts();
        self.call("SELECT mq.replay($1, $2, $3)", &[&name, &offset, &time])
            .await
            .map(drop)
    }

    /// 55000 if a durable group has messages or dead letters. [`Broker::remove_queue`] can discard them.
    pub async fn unsubscribe(&self, name: &str) -> Result<()> {
        self.call("SELECT mq.unsubscribe($1)", &[&name])
            .await
            .map(drop)
    }

    /// Removes the messages beyond their topic's retention, and the idle temporary subscriptions.
    pub async fn maintain(&self) -> Result<()> {
        while first_field(&self.call("SELECT mq.maintain()", &[]).await?)? {}
        Ok(())
    }

    async fn call(&self, sql: &str, params: Params<'_>) -> Result<Vec<Row>> {
        self.client.call(TOPICS_HOME, sql, params).await
    }
}

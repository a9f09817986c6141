//! Topics and subscriptions.

use std::time::{Duration, SystemTime};

use dbos_client::{Error, Params, Result, Row, first_field};

use super::message::check_batch;
use super::{Broker, SendOptions, Sent, TOPICS_HOME, seconds};

/// What a topic keeps. A limit that is `None` gets its default, or stays as it is.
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

    /// Without `force`, the topic must have no messages.
    pub async fn remove_topic(&self, topic: &str, force: bool) -> Result<()> {
        self.call("SELECT mq.drop_topic($1, $2)", &[&topic, &force])
            .await
            .map(drop)
    }

    /// Publishes all payloads or none. The first publication creates the topic.
    pub async fn publish(
        &self,
        topic: &str,
        payloads: &[&[u8]],
        options: &SendOptions,
    ) -> Result<Vec<Sent>> {
        check_batch(payloads)?;
        if options.delay.or(options.ttl).is_some() {
            let message = "a topic's messages have no delay and no time to live";
            return Err(Error::request(message).sqlstate_is(sqlstate::INVALID_PARAMETER_VALUE));
        }
        let sql = "SELECT * FROM mq.publish_at($1, $2, $3, $4::text::jsonb, $5, $6)";
        let params: Params<'_> = &[
            &TOPICS_HOME,
            &topic,
            &payloads,
            &options.headers_json(),
            &options.key,
            &options.dedup_keys(),
        ];
        Sent::all_of(&self.call(sql, params).await?)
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

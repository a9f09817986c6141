//! Request and reply.

use std::time::{Duration, Instant};

use dbos_client::{Params, Result, field, first_field};

use super::message::check_batch;
use super::{Broker, Queue, SendOptions, TOPICS_HOME, WAIT_STEP, home};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reply {
    pub payload: Vec<u8>,
    /// Set if the responder has failed.
    pub error: Option<String>,
}

impl Queue {
    /// Sends a request, and returns its reply or `None` after `timeout`. Of `options`, only the
    /// headers and the key apply.
    pub async fn request(
        &self,
        payload: &[u8],
        options: &SendOptions,
        timeout: Duration,
    ) -> Result<Option<Reply>> {
        let call = ("request", self.name(), self.name());
        self.broker.ask(call, payload, options, timeout).await
    }
}

impl Broker {
    /// As [`Queue::request`], for a topic. Fails with P0002 if no subscription matches it.
    pub async fn request(
        &self,
        topic: &str,
        payload: &[u8],
        options: &SendOptions,
        timeout: Duration,
    ) -> Result<Option<Reply>> {
        self.ask(
            ("request_topic", TOPICS_HOME, topic),
            payload,
            options,
            timeout,
        )
        .await
    }

    /// Returns false if the request has timed out or has a reply already.
    pub async fn reply(&self, token: &str, reply: &Reply) -> Result<bool> {
        check_batch(&[&reply.payload])?;
        let params: Params<'_> = &[&home(token), &token, &reply.payload, &reply.error];
        let sql = "SELECT mq.reply_at($1, $2, $3, $4)";
        first_field(&self.client.call(home(token), sql, params).await?)
    }

    async fn ask(
        &self,
        (procedure, key, name): (&str, &str, &str),
        payload: &[u8],
        options: &SendOptions,
        timeout: Duration,
    ) -> Result<Option<Reply>> {
        check_batch(&[payload])?;
        let sql = format!("SELECT mq.{procedure}($1, $2, $3, $4::text::jsonb, $5)");
        let (seconds, headers) = (timeout.as_secs_f64(), options.headers_json());
        let params: Params<'_> = &[&name, &payload, &seconds, &headers, &options.key];
        let token: String = first_field(&self.client.call(key, &sql, params).await?)?;
        let start = Instant::now();
        loop {
            let step = timeout.saturating_sub(start.elapsed()).min(WAIT_STEP);
            let params: Params<'_> = &[&key, &token, &step.as_secs_f64()];
            let sql = "SELECT * FROM mq.await_reply_at($1, $2, $3)";
            if let Some(row) = self
                .client
                .call_waiting(key, sql, params, step)
                .await?
                .first()
            {
                let (payload, error) = (field(row, 0)?, field(row, 1)?);
                return Ok(Some(Reply { payload, error }));
            }
            if step.is_zero() {
                return Ok(None);
            }
        }
    }
}

//! Leasing messages, and ending or extending their leases.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use dbos_client::{
    Error, OwnedParams, Params, Result, ServerKind, StandOptions, field, first_field, first_row,
};
use futures::future::select_all;
use tokio::time::timeout;

use super::{BATCH_MAX, Delivery, Queue, TOPICS_HOME, WAIT_STEP, home, seconds};

/// The SQLSTATE for a receipt whose lease has expired or was ended.
pub const NO_LEASE: &str = "MQ001";

/// How often a receiver asks PostgreSQL.
const POLL: Duration = Duration::from_millis(25);

/// How a failed delivery ends.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rejection<'a> {
    /// Stored with the dead letter.
    pub reason: Option<&'a str>,
    /// Replaces the queue's back-off.
    pub delay: Option<Duration>,
    /// Makes a dead letter at once.
    pub dead: bool,
}

impl Queue {
    /// Leases up to `limit` messages, and waits up to `wait` for the first. `lease` replaces the
    /// queue's lease. If the future is dropped, what it has leased is delivered again later.
    pub async fn receive(
        &self,
        limit: usize,
        wait: Duration,
        lease: Option<Duration>,
    ) -> Result<Vec<Delivery>> {
        let (start, mut first) = (Instant::now(), self.next_turn());
        let step = || wait.saturating_sub(start.elapsed()).min(WAIT_STEP);
        // PostgreSQL would go on with the wait of a client that is gone, and lease a message for it.
        let polls = self.client().kind() == ServerKind::PostgreSql;
        let is_sharded = self.shards.len() > 1;
        let mut maintained = start;
        loop {
            for shard in self.shards[first..].iter().chain(&self.shards[..first]) {
                let step = if is_sharded || polls {
                    Duration::ZERO
                } else {
                    step()
                };
                let received = self.receive_at(shard, limit, step, lease).await?;
                if !received.is_empty() {
                    return Ok(received);
                }
            }
            if step().is_zero() {
                if !self.status().await?.1 {
                    return Ok(Vec::new());
                }
            } else if polls {
                tokio::time::sleep(POLL.min(step())).await;
            } else if is_sharded && let Ok(_only) = timeout(step(), self.watch.lock()).await {
                // No statement timeout ends a standing call. A subscriber has periodic work below.
                let left = wait.saturating_sub(start.elapsed());
                let is_queue = self.name() == home(self.name());
                first = self
                    .await_work(if is_queue { left } else { step() })
                    .await?;
            }
            if self.name() != home(self.name()) && maintained.elapsed() >= WAIT_STEP {
                // An idle subscriber does a step of the topics' retention.
                self.client()
                    .call(TOPICS_HOME, "SELECT mq.maintain()", &[])
                    .await?;
                maintained = Instant::now();
            }
        }
    }

    async fn receive_at(
        &self,
        shard: &str,
        limit: usize,
        wait: Duration,
        lease: Option<Duration>,
    ) -> Result<Vec<Delivery>> {
        let sql = format!(
            "SELECT {} FROM mq.receive_at($1, $2, $3, $4, $5)",
            Delivery::COLUMNS
        );
        let (home, limit) = (home(shard), i32::try_from(limit).unwrap_or(i32::MAX));
        let params: Params<'_> = &[&home, &shard, &limit, &wait.as_secs_f64(), &seconds(lease)];
        let rows = self.client().call_waiting(home, &sql, params, wait).await?;
        rows.iter().map(Delivery::of).collect()
    }

    /// Waits on all shards, over one connection to each node. Returns the index of the first that
    /// responds.
    async fn await_work(&self, wait: Duration) -> Result<usize> {
        // With one credit, a shard signals this receiver at most once.
        let options = StandOptions::default().credits(1);
        let options = options.repeating(Duration::ZERO, WAIT_STEP);
        let waits = self.shards.iter().map(|shard| {
            let home = home(shard);
            let mut params: OwnedParams =
                vec![Box::new(home.to_owned()), Box::new(WAIT_STEP.as_secs_f64())];
            let sql = if home == shard {
                "SELECT mq.await_at($1, $2)"
            } else {
                params.push(Box::new(shard.clone()));
                "SELECT mq.await_shard($1, $3, $2)"
            };
            let mut call = self.client().stand(home, sql, params, options);
            Box::pin(async move { call.next_within(wait).await })
        });
        let (result, index, _) = select_all(waits).await;
        result.map(|_| index)
    }

    /// True if no message is left to acknowledge. Dead letters do not count.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.status().await?.0)
    }

    /// The results of `mq.status_at`, for all shards together.
    async fn status(&self) -> Result<(bool, bool)> {
        let (mut is_empty, mut has_more) = (true, false);
        for shard in self.shards.iter() {
            let (sql, home) = ("SELECT * FROM mq.status_at($1, $2)", home(shard));
            let rows = self.client().read(home, sql, &[&home, shard]).await?;
            is_empty &= field::<bool>(first_row(&rows)?, 0)?;
            has_more |= field::<bool>(first_row(&rows)?, 1)?;
        }
        Ok((is_empty, has_more))
    }

    /// Removes the delivered messages. Returns the receipts that have no lease any more; they remove
    /// nothing.
    pub async fn ack(&self, receipts: &[&str]) -> Result<Vec<String>> {
        let mut by_shard: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for receipt in receipts {
            by_shard
                .entry(self.shard_of_receipt(receipt)?)
                .or_default()
                .push(receipt);
        }
        let mut refused = Vec::new();
        for (shard, receipts) in by_shard {
            let (sql, home) = ("SELECT mq.ack_at($1, $2, false)", home(shard));
            for batch in receipts.chunks(BATCH_MAX) {
                let rows = self.client().call(home, sql, &[&home, &batch]).await?;
                refused.extend(first_field::<Vec<String>>(&rows)?);
            }
        }
        Ok(refused)
    }

    /// Makes the lease end `lease` from now. Fails with [`NO_LEASE`] if it is over.
    pub async fn extend(&self, receipt: &str, lease: Duration) -> Result<()> {
        self.change_lease(receipt, "extend", Some(lease), None)
            .await
            .map(drop)
    }

    /// Gives a message back as if it had not been delivered.
    pub async fn release(&self, receipt: &str) -> Result<()> {
        self.change_lease(receipt, "release", None, None)
            .await
            .map(drop)
    }

    /// Ends a failed delivery. Returns true if the message has become a dead letter.
    pub async fn reject(&self, receipt: &str, how: Rejection<'_>) -> Result<bool> {
        let action = if how.dead { "bury" } else { "reject" };
        self.change_lease(receipt, action, how.delay, how.reason)
            .await
    }

    async fn change_lease(
        &self,
        receipt: &str,
        action: &str,
        time: Option<Duration>,
        reason: Option<&str>,
    ) -> Result<bool> {
        let home = home(self.shard_of_receipt(receipt)?);
        let params: Params<'_> = &[&home, &receipt, &action, &seconds(time), &reason];
        let sql = "SELECT mq.change_lease($1, $2, $3, $4, $5)";
        first_field(&self.client().call(home, sql, params).await?)
    }

    fn shard_of_receipt<'a>(&self, receipt: &'a str) -> Result<&'a str> {
        match receipt.split_once('@') {
            Some((shard, _)) if self.shards.iter().any(|own| own == shard) => Ok(shard),
            _ => {
                let message = format!("\"{receipt}\" is not a receipt of {}", self.name());
                Err(Error::request(message).sqlstate_is(sqlstate::INVALID_PARAMETER_VALUE))
            }
        }
    }
}

//! Creating, opening and removing queues.

use std::time::Duration;

use dbos_client::{Client, Error, Params, Result, field, first_field};

use super::{Queue, home, seconds};

/// The queues and topics of one database. Clones share the client.
#[derive(Clone, Debug)]
pub struct Broker {
    pub(super) client: Client,
}

/// A setting that is `None` gets its default, or stays as it is.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueueSettings {
    pub shards: Option<i32>,
    pub lease: Option<Duration>,
    pub max_deliveries: Option<i32>,
    /// The pause after the first failed delivery. It doubles with each further one.
    pub backoff: Option<Duration>,
    pub max_messages: Option<i64>,
    pub max_bytes: Option<i64>,
    pub dedup_window: Option<Duration>,
}

impl Broker {
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns false if the queue exists. It then gets the given settings.
    pub async fn create_queue(&self, name: &str, settings: QueueSettings) -> Result<bool> {
        let sql = "SELECT mq.create_queue($1, $2, $3, $4, $5, $6, $7, $8)";
        let params: Params<'_> = &[
            &name,
            &settings.shards,
            &seconds(settings.lease),
            &settings.max_deliveries,
            &seconds(settings.backoff),
            &settings.max_messages,
            &settings.max_bytes,
            &seconds(settings.dedup_window),
        ];
        first_field(&self.client.call(name, sql, params).await?)
    }

    /// Changes the settings of a queue or of `sub:NAME`, except the number of shards.
    pub async fn configure(&self, name: &str, settings: QueueSettings) -> Result<()> {
        let sql = "SELECT mq.configure($1, $2, $3, $4, $5, $6, $7)";
        let params: Params<'_> = &[
            &name,
            &seconds(settings.lease),
            &settings.max_deliveries,
            &seconds(settings.backoff),
            &settings.max_messages,
            &settings.max_bytes,
            &seconds(settings.dedup_window),
        ];
        self.client.call(home(name), sql, params).await.map(drop)
    }

    /// Chooses whether a queue stores each further batch as one row. That makes batches much cheaper,
    /// but their messages have no rows in `mq.message`, and no provenance.
    pub async fn set_packed(&self, name: &str, is_packed: bool) -> Result<()> {
        let params: Params<'_> = &[&name, &is_packed];
        let sql = "SELECT mq.set_packed($1, $2)";
        self.client.call(home(name), sql, params).await.map(drop)
    }

    /// Opens a queue, or a subscription as `sub:NAME`. Fails with P0002 if there is none, and with
    /// 42501 if the role has no right to it.
    pub async fn open(&self, name: &str) -> Result<Queue> {
        let sql =
            "SELECT shards, lease_s FROM mq.shard WHERE home = $1 AND shard = $2 AND number = 0";
        let rows = self
            .client
            .read(home(name), sql, &[&home(name), &name])
            .await?;
        let Some(row) = rows.first() else {
            // The access rules hide the queues of other roles, but this procedure names the cause.
            let sql = "SELECT is_empty FROM mq.status_at($1, $2)";
            let params: Params<'_> = &[&home(name), &name];
            self.client.read(home(name), sql, params).await?;
            let sql = "SELECT mq.no_such_queue($1)";
            self.client.read_all(sql, &[&name]).await?;
            return Err(Error::request(format!("no such queue: {name}")));
        };
        let lease = Duration::from_secs_f64(field(row, 1)?);
        Ok(Queue::new(self.clone(), name, field(row, 0)?, lease))
    }

    /// Without `force`, the queue must have no message and no dead letter. This is one transaction,
    /// so purge a long queue first.
    pub async fn remove_queue(&self, name: &str, force: bool) -> Result<()> {
        let sql = "SELECT mq.drop_queue($1, $2)";
        self.client
            .call(home(name), sql, &[&name, &force])
            .await
            .map(drop)
    }
}

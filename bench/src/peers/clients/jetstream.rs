//! NATS JetStream as a queue: a work-queue stream on file storage, with one pull consumer.
//!
//! The four requests of its API go over the core client, which keeps the library's JetStream
//! dependencies out of the `dbos` binary.

use anyhow::{Context, ensure};
use async_nats::{Client, Message, Subscriber};
use bytes::Bytes;
use futures::StreamExt;
use serde_json::{Value, json};

use crate::queues::{ALL_IN_USE, BATCH, Shape, Spec};
use crate::run::{Prepared, expect_equal, on_slots};

/// A stream with its connection.
struct Stream {
    client: Client,
    name: String,
    inbox: String,
    responses: Subscriber,
}

pub(crate) async fn prepare(url: &str, spec: Spec, in_flight: u32) -> anyhow::Result<Prepared> {
    ensure!(
        spec.shape == Shape::Batch && spec.stored == 0,
        "JetStream runs only the shape batch, without stored messages"
    );
    let mut streams = Vec::new();
    for _ in 0..in_flight {
        streams.push(Stream::create(url).await?);
    }
    let names: Vec<String> = streams.iter().map(|stream| stream.name.clone()).collect();
    let client = async_nats::connect(url).await?;
    let payload: Bytes = (0..spec.size).map(|_| rand::random::<u8>()).collect();
    let operation = on_slots(streams, ALL_IN_USE, async move |_, stream: &mut Stream| {
        stream.cycle(&payload).await
    });
    Ok(Prepared::new(operation, move |done| async move {
        let mut acknowledged = 0;
        for name in names {
            let info = api(&client, &format!("CONSUMER.INFO.{name}.bench"), None).await?;
            acknowledged += info["ack_floor"]["stream_seq"]
                .as_i64()
                .context("no ack floor")?;
            api(&client, &format!("STREAM.DELETE.{name}"), None).await?;
        }
        expect_equal("acknowledged messages", acknowledged, done * BATCH as u64)
    }))
}

async fn api(client: &Client, subject: &str, body: Option<Value>) -> anyhow::Result<Value> {
    let body = body.map(|body| body.to_string()).unwrap_or_default();
    response(
        &client
            .request(format!("$JS.API.{subject}"), body.into())
            .await?,
    )
}

fn response(message: &Message) -> anyhow::Result<Value> {
    let value: Value = serde_json::from_slice(&message.payload)?;
    ensure!(value["error"].is_null(), "JetStream: {}", value["error"]);
    Ok(value)
}

impl Stream {
    async fn create(url: &str) -> anyhow::Result<Self> {
        let client = async_nats::connect(url).await?;
        let name = uuid::Uuid::new_v4().simple().to_string();
        let stream =
            json!({"name": name, "subjects": [name], "retention": "workqueue", "storage": "file"});
        api(&client, &format!("STREAM.CREATE.{name}"), Some(stream)).await?;
        let consumer = json!({"stream_name": name, "config": {"durable_name": "bench", "ack_policy": "explicit"}});
        api(
            &client,
            &format!("CONSUMER.DURABLE.CREATE.{name}.bench"),
            Some(consumer),
        )
        .await?;
        let inbox = client.new_inbox();
        let responses = client.subscribe(inbox.clone()).await?;
        Ok(Self {
            client,
            name,
            inbox,
            responses,
        })
    }

    /// Publications are pipelined and all confirmed. Of the acknowledgements, only the last is.
    async fn cycle(&mut self, payload: &Bytes) -> anyhow::Result<()> {
        for _ in 0..BATCH {
            self.ask(self.name.clone(), payload.clone()).await?;
        }
        for _ in 0..BATCH {
            response(&self.next().await?)?;
        }
        let pull = format!("$JS.API.CONSUMER.MSG.NEXT.{}.bench", self.name);
        self.ask(pull, BATCH.to_string().into()).await?;
        for left in (0..BATCH).rev() {
            let message = self.next().await?;
            ensure!(message.payload == *payload, "a message has changed");
            let receipt = message.reply.context("a message without a receipt")?;
            match left {
                0 => drop(self.client.request(receipt, Bytes::new()).await?),
                _ => self.client.publish(receipt, Bytes::new()).await?,
            }
        }
        Ok(())
    }

    async fn ask(&self, subject: String, body: Bytes) -> anyhow::Result<()> {
        Ok(self
            .client
            .publish_with_reply(subject, self.inbox.clone(), body)
            .await?)
    }

    async fn next(&mut self) -> anyhow::Result<Message> {
        let patience = std::time::Duration::from_secs(30);
        tokio::time::timeout(patience, self.responses.next())
            .await?
            .context("the connection has ended")
    }
}

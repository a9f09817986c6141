//! Queues: sending, receiving and acknowledging. Each operation in flight has a queue of its own.

use std::time::Duration;

use anyhow::{Context, ensure};
use dbos_client::{Client, first_field};
use futures::future::{join_all, try_join_all};
use ipc::mq::{BATCH_BYTES_MAX, BATCH_MAX, Broker, Queue, QueueSettings, SendOptions};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;

use crate::run::{Operation, Prepared, Progress, expect_equal, on_slots, operation};

/// Messages of one operation, except in the shape `idle`.
pub const BATCH: usize = 100;
/// The largest payload for which a batch fits into one call.
pub const SIZE_MAX: usize = BATCH_BYTES_MAX / BATCH;
const PREFIX: &str = "dbos-bench-";
const PATIENCE: Duration = Duration::from_secs(30);
pub(crate) const ALL_IN_USE: &str = "all queues are in use";

/// What one operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Send a batch, receive a batch and acknowledge it. Stored messages are ready.
    Batch,
    /// The same on a packed queue.
    Packed,
    /// As `Batch`, but the stored messages are delayed by a day.
    Delayed,
    /// Send one message, which one of many waiting consumers receives and acknowledges.
    Idle,
}

impl Shape {
    pub const ALL: [(&'static str, Self); 4] = [
        ("batch", Self::Batch),
        ("packed", Self::Packed),
        ("delayed", Self::Delayed),
        ("idle", Self::Idle),
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spec {
    pub shape: Shape,
    /// Bytes of a payload.
    pub size: usize,
    /// Messages in all queues together before the run.
    pub stored: u32,
    /// Waiting consumers in the shape `idle`.
    pub consumers: u32,
}

pub(crate) async fn prepare(
    client: Client,
    spec: Spec,
    in_flight: u32,
    progress: Progress<'_>,
) -> anyhow::Result<Prepared> {
    ipc::SERVICE.migrate(&client).await?;
    let broker = Broker::new(client);
    remove_queues(&broker).await?;
    let count = if spec.shape == Shape::Idle {
        1
    } else {
        in_flight
    };
    let queues = try_join_all((0..count).map(|number| create(&broker, number, spec.shape))).await?;
    let payload: Vec<u8> = (0..spec.size).map(|_| rand::random()).collect();
    let stored = spec.stored / count;
    try_join_all(
        queues
            .iter()
            .map(|queue| fill(queue, spec.shape, stored, &payload, progress)),
    )
    .await?;
    let (operation, batch) = match spec.shape {
        Shape::Idle => (idle(queues[0].clone(), spec.consumers, payload).await, 1),
        _ => {
            let run = async move |_, queue: &mut Queue| cycle(queue, &payload).await;
            (on_slots(queues, ALL_IN_USE, run), BATCH as u64)
        }
    };
    Ok(Prepared::new(operation, move |done| async move {
        let sum = async |column: &str| {
            let sql =
                format!("SELECT sum({column})::int8 FROM mq.shard WHERE starts_with(queue, $1)");
            first_field::<i64>(&broker.client().read_all(&sql, &[&PREFIX]).await?)
        };
        expect_equal("acknowledged messages", sum("acked").await?, done * batch)?;
        expect_equal(
            "stored messages",
            sum("messages").await?,
            (stored * count).into(),
        )?;
        remove_queues(&broker).await
    }))
}

async fn create(broker: &Broker, number: u32, shape: Shape) -> anyhow::Result<Queue> {
    let settings = QueueSettings {
        max_messages: Some(1_000_000_000),
        max_bytes: Some(1 << 40),
        ..QueueSettings::default()
    };
    let name = format!("{PREFIX}{number}");
    broker.create_queue(&name, settings).await?;
    if shape == Shape::Packed {
        broker.set_packed(&name, true).await?;
    }
    Ok(broker.open(&name).await?)
}

async fn remove_queues(broker: &Broker) -> anyhow::Result<()> {
    let sql = "SELECT queue FROM mq.shard WHERE starts_with(queue, $1) AND number = 0";
    for row in broker.client().read_all(sql, &[&PREFIX]).await? {
        let queue = broker.open(row.try_get(0)?).await?;
        queue.purge(false, |_| ()).await?;
        broker.remove_queue(queue.name(), true).await?;
    }
    Ok(())
}

async fn fill(
    queue: &Queue,
    shape: Shape,
    count: u32,
    payload: &[u8],
    progress: Progress<'_>,
) -> anyhow::Result<()> {
    let options = SendOptions {
        delay: (shape == Shape::Delayed).then_some(Duration::from_secs(86_400)),
        ..SendOptions::default()
    };
    let mut left = count as usize;
    while left > 0 {
        let batch = left.min(BATCH_MAX).min(BATCH_BYTES_MAX / payload.len());
        queue.send(&vec![payload; batch], &options).await?;
        left -= batch;
        progress(format!("storing messages: {left} left in {}", queue.name()));
    }
    Ok(())
}

async fn cycle(queue: &Queue, payload: &[u8]) -> anyhow::Result<()> {
    queue
        .send(&[payload; BATCH], &SendOptions::default())
        .await?;
    let received = queue.receive(BATCH, PATIENCE, None).await?;
    let whole = received
        .iter()
        .filter(|delivery| delivery.payload == payload)
        .count();
    ensure!(whole == BATCH, "{whole} of {BATCH} messages arrived");
    let receipts: Vec<&str> = received.iter().map(|delivery| &*delivery.receipt).collect();
    ensure!(
        queue.ack(&receipts).await?.is_empty(),
        "a lease has expired"
    );
    Ok(())
}

/// Starts the consumers, which end when the operation is dropped.
async fn idle(queue: Queue, consumers: u32, payload: Vec<u8>) -> Operation {
    // Opens the consumers' connections before the run. A failure shows again below.
    join_all((0..consumers).map(|_| queue.receive(1, Duration::from_secs(1), None))).await;
    let (done, results) = mpsc::unbounded_channel();
    let mut tasks = JoinSet::new();
    for _ in 0..consumers {
        let (queue, done) = (queue.clone(), done.clone());
        tasks.spawn(async move { while done.send(consume_one(&queue).await).is_ok() {} });
    }
    let results = Mutex::new(results);
    operation(async move |_| {
        // The consumers end when the operation is dropped.
        let _consumers = &tasks;
        queue.send(&[&payload], &SendOptions::default()).await?;
        let result = tokio::time::timeout(PATIENCE, results.lock().await.recv()).await;
        result?.context("the consumers have ended")?
    })
}

async fn consume_one(queue: &Queue) -> anyhow::Result<()> {
    let received = queue.receive(1, Duration::MAX, None).await?;
    let receipt = &received.first().context("no message")?.receipt;
    ensure!(
        queue.ack(&[receipt]).await?.is_empty(),
        "a lease has expired"
    );
    Ok(())
}

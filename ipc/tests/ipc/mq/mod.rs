//! Queues, topics and requests.

mod access;
mod counts;
mod missed;
mod model;
mod queues;
mod ranges;
mod sharded_topics;
mod topics;
mod waiting;

use std::time::Duration;

use dbos_client::{Error, first_field};
use ipc::mq::{Broker, Delivery, Queue, QueueSettings, SendOptions};
use testkit::engines;

const NOW: Duration = Duration::ZERO;
const LONG: Duration = Duration::from_secs(25);
/// A lease or a time to live that a test lets pass.
const SHORT: Duration = Duration::from_millis(50);

async fn on_each_engine(test: impl AsyncFn(&Broker)) {
    for engine in engines() {
        let engine = engine.unwrap();
        println!("on {}", engine.name);
        let client = engine.client().await.unwrap();
        ipc::install(&client).await.unwrap();
        test(&Broker::new(client)).await;
    }
}

async fn create(broker: &Broker, name: &str, settings: QueueSettings) -> Queue {
    assert!(broker.create_queue(name, settings).await.unwrap());
    broker.open(name).await.unwrap()
}

fn keyed(key: &str) -> SendOptions {
    SendOptions {
        key: Some(key.into()),
        ..SendOptions::default()
    }
}

/// One payload per word.
fn words(text: &str) -> Vec<&[u8]> {
    text.split(' ').map(str::as_bytes).collect()
}

async fn send(queue: &Queue, text: &str) {
    queue
        .send(&words(text), &SendOptions::default())
        .await
        .unwrap();
}

fn texts(received: &[Delivery]) -> String {
    let texts = received.iter().map(|d| str::from_utf8(&d.payload).unwrap());
    texts.collect::<Vec<_>>().join(" ")
}

async fn ack(queue: &Queue, received: &[Delivery]) {
    let receipts: Vec<&str> = received.iter().map(|d| &*d.receipt).collect();
    assert_eq!(queue.ack(&receipts).await.unwrap(), [""; 0]);
}

/// Receives and acknowledges what is ready.
async fn take(queue: &Queue, limit: usize) -> String {
    let received = queue.receive(limit, NOW, None).await.unwrap();
    ack(queue, &received).await;
    texts(&received)
}

/// The one value of a statement, as text.
async fn try_sql(broker: &Broker, query: &str) -> Result<String, Error> {
    let sql = format!("SELECT coalesce(({query})::text, 'NULL')");
    first_field(&broker.client().read_all(&sql, &[]).await?)
}

async fn sql(broker: &Broker, query: &str) -> String {
    try_sql(broker, query).await.unwrap()
}

#[track_caller]
fn state<T: std::fmt::Debug>(result: Result<T, Error>) -> String {
    result.unwrap_err().sqlstate().unwrap().to_owned()
}

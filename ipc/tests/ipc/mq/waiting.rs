//! On the kernel, calls stay in one partition and waiting receivers cost nothing.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use testkit::Engine;

use super::*;

async fn kernel() -> (Engine, Broker) {
    let engine = Engine::kernel().unwrap();
    let broker = Broker::new(engine.client().await.unwrap());
    ipc::install(broker.client()).await.unwrap();
    (engine, broker)
}

#[tokio::test]
async fn the_frequent_calls_start_in_one_partition() {
    let (engine, _) = kernel().await;
    let connection = engine.connect().await.unwrap();
    for call in [
        "mq.send('q', 'x')",
        "* FROM mq.send_batch('q', '{x}')",
        "* FROM mq.receive('q')",
        "* FROM mq.receive('sub:s')",
        "mq.ack('q/1@1.a')",
        "mq.ack_batch('{q@1.a}')",
        "mq.extend('q@1.a')",
        "mq.reject('q@1.a')",
        "mq.publish('t', 'x')",
        "mq.request('q', 'x', 1)",
        "mq.request_topic('t', 'x', 1)",
        "mq.reply('q@a', 'x')",
        "* FROM mq.await_reply('q@a', 1)",
        "mq.await_at('q', 1)",
        "mq.maintain()",
    ] {
        let rows = connection
            .query(&format!("EXPLAIN SELECT {call}"), &[])
            .await
            .unwrap();
        let plan: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
        assert!(
            plan.iter().any(|line| line.contains("Partitions: one")),
            "{call}: {plan:?}"
        );
    }
}

#[tokio::test]
async fn a_send_wakes_receivers_for_all_its_messages_and_delays() {
    let (_engine, broker) = kernel().await;
    for (name, shards) in [("one", 1), ("three", 3)] {
        let queue = create(
            &broker,
            name,
            QueueSettings {
                shards: Some(shards),
                ..QueueSettings::default()
            },
        )
        .await;
        // A lost wake-up leaves a receiver waiting for its whole step of 20 s.
        let mut waiting: FuturesUnordered<_> =
            (0..30).map(|_| queue.receive(1, LONG, None)).collect();
        assert!(
            tokio::time::timeout(SHORT * 10, waiting.next())
                .await
                .is_err()
        );
        let delayed = SendOptions {
            delay: Some(SHORT * 4),
            ..SendOptions::default()
        };
        queue.send(&[&b"later"[..]; 10], &delayed).await.unwrap();
        queue
            .send(&[&b"now"[..]; 10], &SendOptions::default())
            .await
            .unwrap();
        let woken = waiting.by_ref().take(20).collect::<Vec<_>>();
        let woken = tokio::time::timeout(Duration::from_secs(15), woken)
            .await
            .unwrap();
        assert!(
            woken
                .into_iter()
                .all(|received| received.unwrap().len() == 1)
        );
    }
}

//! Leases, retries, order, limits and shards.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ipc::mq::{NO_LEASE, PAYLOAD_BYTES_MAX, QueueSettings, Rejection, SendOptions};
use tokio::time::sleep;

use super::*;

fn retrying(max_deliveries: i32) -> QueueSettings {
    QueueSettings {
        max_deliveries: Some(max_deliveries),
        backoff: Some(NOW),
        ..QueueSettings::default()
    }
}

#[tokio::test]
async fn a_late_or_repeated_acknowledgement_removes_nothing() {
    on_each_engine(async |broker| {
        let queue = create(broker, "q", retrying(5)).await;
        send(&queue, "a").await;
        let first = queue.receive(9, NOW, Some(SHORT)).await.unwrap().remove(0);
        let second = queue.receive(9, LONG, None).await.unwrap().remove(0);
        assert_eq!(
            (first.id, first.deliveries, second.id, second.deliveries),
            (1, 1, 1, 2)
        );
        assert_eq!(take(&queue, 9).await, "");
        assert_eq!(
            queue.ack(&[&first.receipt]).await.unwrap(),
            [&*first.receipt]
        );
        assert_eq!(state(queue.extend(&first.receipt, LONG).await), NO_LEASE);
        assert_eq!(
            state(try_sql(broker, &format!("mq.ack('{}')", first.receipt)).await),
            NO_LEASE
        );
        let view = "SELECT (depth, leased, redeliveries, acked) FROM mq.queues";
        assert_eq!(sql(broker, view).await, "(1,1,1,0)");
        assert_eq!(
            queue
                .ack(&[&second.receipt, &second.receipt])
                .await
                .unwrap()
                .len(),
            1
        );
        assert_eq!(sql(broker, view).await, "(0,0,1,1)");

        // A new queue of the same name uses the same ids.
        broker.remove_queue("q", false).await.unwrap();
        let queue = create(broker, "q", retrying(5)).await;
        send(&queue, "b").await;
        assert_eq!(queue.receive(1, NOW, None).await.unwrap()[0].id, 1);
        assert_eq!(queue.ack(&[&second.receipt]).await.unwrap().len(), 1);
        assert_eq!(state(queue.ack(&["q@x.y"]).await), "22023");
        assert_eq!(state(queue.ack(&["other@1.y"]).await), "22023");
    })
    .await;
}

#[tokio::test]
async fn failed_deliveries_back_off_and_end_as_dead_letters() {
    on_each_engine(async |broker| {
        let backoff = Duration::from_millis(100);
        let queue = create(
            broker,
            "q",
            QueueSettings {
                backoff: Some(backoff),
                ..retrying(3)
            },
        )
        .await;
        send(&queue, "poison").await;
        let mut received = queue.receive(1, NOW, None).await.unwrap().remove(0);
        queue.release(&received.receipt).await.unwrap();
        received = queue.receive(1, NOW, None).await.unwrap().remove(0);
        for (deliveries, pause) in [(1, backoff), (2, backoff * 2)] {
            assert_eq!(received.deliveries, deliveries);
            let start = Instant::now();
            assert!(
                !queue
                    .reject(&received.receipt, Rejection::default())
                    .await
                    .unwrap()
            );
            received = queue.receive(1, LONG, None).await.unwrap().remove(0);
            assert!(start.elapsed() >= pause);
        }
        let how = Rejection {
            reason: Some("bad"),
            ..Rejection::default()
        };
        assert!(queue.reject(&received.receipt, how).await.unwrap());
        assert_eq!(
            sql(broker, "SELECT (deliveries, reason) FROM mq.dead_letters").await,
            "(3,bad)"
        );
        assert!(queue.is_empty().await.unwrap());
        assert_eq!(state(broker.remove_queue("q", false).await), "55000");

        // The consumer of the last delivery dies.
        assert!(!broker.create_queue("q", retrying(1)).await.unwrap());
        assert_eq!(queue.redrive(None, drop).await.unwrap(), 1);
        let again = queue.receive(1, NOW, None).await.unwrap().remove(0);
        assert_eq!((&again.payload[..], again.deliveries), (&b"poison"[..], 1));
        queue.extend(&again.receipt, SHORT).await.unwrap();
        sleep(SHORT * 2).await;
        assert_eq!(take(&queue, 1).await, "");
        assert_eq!(
            sql(broker, "SELECT reason FROM mq.dead_letters").await,
            "the last lease ended"
        );
        assert_eq!(queue.purge(true, drop).await.unwrap(), 1);
        assert_eq!(
            sql(broker, "SELECT (depth, dead, bytes) FROM mq.queues").await,
            "(0,0,0)"
        );
    })
    .await;
}

#[tokio::test]
async fn a_key_has_one_delivery_at_a_time_in_order() {
    on_each_engine(async |broker| {
        let queue = create(broker, "q", retrying(2)).await;
        queue.send(&words("a1 a2"), &keyed("a")).await.unwrap();
        queue
            .send(
                &words("gone"),
                &SendOptions {
                    ttl: Some(SHORT),
                    ..keyed("a")
                },
            )
            .await
            .unwrap();
        queue.send(&words("a3"), &keyed("a")).await.unwrap();
        queue.send(&words("b1"), &keyed("b")).await.unwrap();
        let first = queue.receive(9, NOW, None).await.unwrap();
        assert_eq!(texts(&first), "a1 b1");
        sleep(SHORT * 2).await;
        assert_eq!(take(&queue, 9).await, "");
        for is_last in [false, true] {
            let a1 = match is_last {
                false => first[0].clone(),
                true => queue.receive(9, NOW, None).await.unwrap().remove(0),
            };
            assert_eq!(a1.payload, b"a1");
            assert_eq!(
                queue
                    .reject(&a1.receipt, Rejection::default())
                    .await
                    .unwrap(),
                is_last
            );
        }
        let second = queue.receive(9, NOW, None).await.unwrap();
        assert_eq!(texts(&second), "a2");
        queue.redrive(Some(1), drop).await.unwrap();
        assert_eq!(take(&queue, 9).await, "");
        ack(&queue, &second).await;
        assert_eq!([take(&queue, 9).await, take(&queue, 9).await], ["a1", "a3"]);
    })
    .await;
}

#[tokio::test]
async fn delays_time_limits_headers_and_deduplication_apply() {
    on_each_engine(async |broker| {
        let queue = create(broker, "q", QueueSettings::default()).await;
        let later = SendOptions {
            delay: Some(Duration::from_secs(3600)),
            ..SendOptions::default()
        };
        queue.send(&words("later"), &later).await.unwrap();
        // More than one sweep takes.
        let brief = SendOptions {
            ttl: Some(SHORT),
            ..SendOptions::default()
        };
        queue.send(&[&b"x"[..]; 600], &brief).await.unwrap();
        let mut options = SendOptions {
            dedup_keys: vec!["k".into(); 2],
            ..SendOptions::default()
        };
        options.headers.insert("a'\"".into(), "é\n".into());
        let sent = queue.send(&[b"\0\xff", b"twice"], &options).await.unwrap();
        assert_eq!(
            (sent[1].id, sent[0].duplicate, sent[1].duplicate),
            (sent[0].id, false, true)
        );
        sleep(SHORT * 2).await;
        let received = queue.receive(9, NOW, None).await.unwrap();
        assert_eq!(
            (received.len(), &received[0].payload[..]),
            (1, &b"\0\xff"[..])
        );
        assert_eq!(received[0].headers, options.headers);
        ack(&queue, &received).await;
        assert!(queue.send(&words("a b"), &options).await.unwrap()[0].duplicate);
        assert_eq!(
            sql(broker, "SELECT (depth, delayed, expired) FROM mq.queues").await,
            "(1,1,600)"
        );

        let forgetful = QueueSettings {
            dedup_window: Some(SHORT),
            ..QueueSettings::default()
        };
        let queue = create(broker, "forgetful", forgetful).await;
        for _ in 0..2 {
            assert!(!queue.send(&words("a b"), &options).await.unwrap()[0].duplicate);
            sleep(SHORT * 2).await;
        }
    })
    .await;
}

#[tokio::test]
async fn limits_refuse_the_sender_and_drop_nothing() {
    on_each_engine(async |broker| {
        let small = QueueSettings {
            max_messages: Some(3),
            max_bytes: Some(10),
            ..QueueSettings::default()
        };
        let (queue, plain) = (create(broker, "q", small).await, SendOptions::default());
        send(&queue, "a b").await;
        for refused in ["c d", "123456789"] {
            assert_eq!(state(queue.send(&words(refused), &plain).await), "53400");
        }
        queue
            .send(
                &words("brief"),
                &SendOptions {
                    ttl: Some(SHORT),
                    ..plain.clone()
                },
            )
            .await
            .unwrap();
        sleep(SHORT * 2).await;
        send(&queue, "12345678").await;
        assert_eq!(take(&queue, 9).await, "a b 12345678");
        for (call, expected) in [
            (
                "mq.send('q', decode(repeat('00', 1048577), 'hex'))",
                "54000",
            ),
            (
                "mq.send('q', '', jsonb_build_object('h', repeat('x', 16384)))",
                "54000",
            ),
            ("mq.send('q', '', in_key => repeat('k', 257))", "54000"),
            (
                "mq.send('q', '', in_dedup_key => repeat('k', 257))",
                "54000",
            ),
            ("mq.send('q', '', '[]')", "22023"),
            ("mq.send('q', '', in_delay_s => 'NaN')", "22023"),
            ("mq.send('q', NULL)", "22004"),
            ("mq.send('none', '')", "P0002"),
            ("SELECT id FROM mq.receive('none')", "P0002"),
            ("SELECT id FROM mq.receive('q', 1001)", "22023"),
            ("mq.create_queue('a/1')", "22023"),
            ("mq.create_queue(E'a\\n')", "22023"),
            ("mq.create_queue('q', 2)", "55000"),
            ("mq.ack(NULL)", "22023"),
        ] {
            assert_eq!(state(try_sql(broker, call).await), expected, "{call}");
        }

        let (queue, largest) = (
            create(broker, "large", QueueSettings::default()).await,
            vec![7; PAYLOAD_BYTES_MAX],
        );
        for _ in 0..2 {
            queue.send(&[&largest[..]; 4], &plain).await.unwrap();
        }
        assert_eq!(queue.receive(100, NOW, None).await.unwrap().len(), 4);
        assert_eq!(queue.purge(false, drop).await.unwrap(), 8);
    })
    .await;
}

#[tokio::test]
async fn competing_consumers_of_a_sharded_queue_keep_the_order_of_each_key() {
    on_each_engine(async |broker| {
        let queue = create(
            broker,
            "q",
            QueueSettings {
                shards: Some(5),
                ..QueueSettings::default()
            },
        )
        .await;
        let seen = std::sync::Mutex::new(BTreeMap::<String, Vec<String>>::new());
        let count = || seen.lock().unwrap().values().flatten().count();
        let consumers = join_all((0..3).map(async |_| {
            while count() < 60 {
                let received = queue
                    .receive(2, Duration::from_millis(300), None)
                    .await
                    .unwrap();
                for delivery in &received {
                    let (key, text) = (
                        delivery.key.clone().unwrap(),
                        texts(std::slice::from_ref(delivery)),
                    );
                    seen.lock().unwrap().entry(key).or_default().push(text);
                }
                ack(&queue, &received).await;
            }
        }));
        let producer = async {
            for key in (0..12).map(|key| format!("é{key}")) {
                queue.send(&words("1 2 3 4"), &keyed(&key)).await.unwrap();
                sql(broker, &format!("mq.send('q', '5', in_key => '{key}')")).await;
            }
        };
        tokio::join!(consumers, producer);
        assert!(
            seen.lock()
                .unwrap()
                .values()
                .all(|texts| texts.concat() == "12345")
        );
        assert_eq!(
            sql(broker, "SELECT count(*) > 2 FROM mq.shards WHERE acked > 0").await,
            "true"
        );
    })
    .await;
}

#[tokio::test]
async fn plain_sql_reaches_all_shards_of_a_queue() {
    on_each_engine(async |broker| {
        let queue = create(
            broker,
            "q",
            QueueSettings {
                shards: Some(5),
                ..QueueSettings::default()
            },
        )
        .await;
        let options = SendOptions {
            dedup_keys: ["a", "b", "c", "a"].map(String::from).into(),
            ..SendOptions::default()
        };
        let sent = queue.send(&words("a b c a"), &options).await.unwrap();
        assert_eq!(
            sql(broker, "mq.send('q', 'b', in_dedup_key => 'b')").await,
            sent[1].id.to_string()
        );
        for _ in 0..3 {
            assert_eq!(
                sql(broker, "SELECT mq.ack(receipt) FROM mq.receive('q', 1, 5)").await,
                "true"
            );
        }
        assert_eq!(
            sql(broker, "SELECT count(*) FROM mq.receive('q', 1, 0.1)").await,
            "0"
        );
        broker.remove_queue("q", false).await.unwrap();
        assert_eq!(
            sql(
                broker,
                "SELECT (SELECT count(*) FROM mq.shard) + count(*) FROM mq.dedup"
            )
            .await,
            "0"
        );
    })
    .await;
}

#[tokio::test]
async fn a_receiver_that_has_given_up_takes_nothing() {
    on_each_engine(async |broker| {
        let queue = create(broker, "q", QueueSettings::default()).await;
        assert!(
            tokio::time::timeout(SHORT * 4, queue.receive(1, LONG, None))
                .await
                .is_err()
        );
        // The server sees the connection close.
        sleep(SHORT * 10).await;
        send(&queue, "a").await;
        sleep(SHORT * 2).await;
        assert_eq!(take(&queue, 1).await, "a");
    })
    .await;
}

#[tokio::test]
async fn an_open_transaction_holds_only_its_own_message_and_its_rollback_returns_it() {
    for engine in testkit::engines() {
        let engine = engine.unwrap();
        let broker = Broker::new(engine.client().await.unwrap());
        ipc::install(broker.client()).await.unwrap();
        let queue = create(&broker, "q", QueueSettings::default()).await;
        send(&queue, "a b").await;
        let connection = engine.connect().await.unwrap();
        let begin = "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT * FROM mq.receive('q')";
        connection.batch_execute(begin).await.unwrap();
        send(&queue, "c").await;
        assert_eq!(take(&queue, 9).await, "b c");
        let rollback = async {
            sleep(SHORT).await;
            connection.batch_execute("ROLLBACK").await.unwrap();
        };
        let (received, ()) = tokio::join!(queue.receive(9, LONG, None), rollback);
        assert_eq!(texts(&received.unwrap()), "a");
    }
}

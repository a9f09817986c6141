//! Topics, subscriptions and requests.

use std::time::{Duration, SystemTime};

use futures::future::join_all;
use ipc::mq::{Rejection, Reply, Retention, Start};
use tokio::time::sleep;

use super::*;

async fn publish(broker: &Broker, topic: &str, text: &str) {
    broker
        .publish(topic, &words(text), &SendOptions::default())
        .await
        .unwrap();
}

async fn subscribe(broker: &Broker, name: &str, pattern: &str, start: Start) -> Queue {
    assert!(broker.subscribe(name, pattern, start, None).await.unwrap());
    broker.open(&format!("sub:{name}")).await.unwrap()
}

#[tokio::test]
async fn a_pattern_gets_its_topics_in_the_order_of_publication() {
    on_each_engine(async |broker| {
        publish(broker, "a.x", "old").await;
        let cases = [
            ("a.x", "1 2 6"),
            ("a.*", "1 2 3 6"),
            ("a.>", "1 2 3 5 6"),
            ("*.x", "1 2 4 6"),
            (">", "1 2 3 4 5 6 7"),
            ("*", "7"),
        ];
        let mut queues = Vec::new();
        for (number, (pattern, _)) in cases.iter().enumerate() {
            queues.push(subscribe(broker, &format!("s{number}"), pattern, Start::New).await);
        }
        for (topic, text) in [
            ("a.x", "1 2"),
            ("a.y", "3"),
            ("b.x", "4"),
            ("a.x.z", "5"),
            ("a.x", "6"),
            ("a", "7"),
        ] {
            publish(broker, topic, text).await;
        }
        let lags = "SELECT string_agg(lag::text, ' ' ORDER BY subscription) FROM mq.subscriptions";
        assert_eq!(sql(broker, lags).await, "3 4 5 4 7 1");
        for (queue, (pattern, expected)) in queues.iter().zip(cases) {
            let all = [take(queue, 1).await, take(queue, 100).await].join(" ");
            assert_eq!(all.trim(), expected, "{pattern}");
        }
        assert_eq!(sql(broker, lags).await, "0 0 0 0 0 0");
        assert!(
            !broker
                .subscribe("s0", "a.x", Start::Offset(0), None)
                .await
                .unwrap()
        );
        assert_eq!(
            state(broker.subscribe("s0", "b", Start::New, None).await),
            "55000"
        );
        for pattern in ["a.>.b", "a*", "a..b", ""] {
            assert_eq!(
                state(broker.subscribe("bad", pattern, Start::New, None).await),
                "22023"
            );
        }
        assert_eq!(
            state(broker.publish("a.*", &words("x"), &keyed("k")).await),
            "22023"
        );
        assert_eq!(
            state(queues[0].send(&words("x"), &keyed("k")).await),
            "42809"
        );
    })
    .await;
}

#[tokio::test]
async fn a_subscription_replays_from_an_offset_or_a_time() {
    on_each_engine(async |broker| {
        publish(broker, "t.a", "1 2").await;
        publish(broker, "t.b", "3").await;
        sleep(SHORT).await;
        let between = SystemTime::now();
        sleep(SHORT).await;
        publish(broker, "t.a", "4 5").await;
        let queue = subscribe(broker, "s", "t.*", Start::Offset(2)).await;
        let leased = queue.receive(2, NOW, None).await.unwrap();
        assert_eq!((leased[1].id, leased[1].topic.as_deref()), (3, Some("t.b")));
        let bury = Rejection {
            dead: true,
            ..Rejection::default()
        };
        queue.reject(&leased[1].receipt, bury).await.unwrap();
        for (start, expected) in [
            (Start::Time(between), "4 5"),
            (Start::Offset(0), "1 2 3 4 5"),
            (Start::New, ""),
        ] {
            broker.replay("s", start).await.unwrap();
            assert_eq!(take(&queue, 100).await, expected);
        }
        assert_eq!(queue.ack(&[&leased[0].receipt]).await.unwrap().len(), 1);
        assert_eq!(queue.redrive(None, drop).await.unwrap(), 1);
        assert_eq!(take(&queue, 100).await, "3");
        assert_eq!(
            sql(broker, "SELECT (messages, dead, bytes) FROM mq.shard").await,
            "(0,0,0)"
        );
        assert_eq!(state(broker.replay("s", Start::Offset(7)).await), "22023");
    })
    .await;
}

#[tokio::test]
async fn retention_removes_old_messages_and_idle_temporary_subscriptions() {
    on_each_engine(async |broker| {
        let limits = [
            ("count", Retention { messages: Some(2), ..Retention::default() }),
            ("size", Retention { bytes: Some(3), ..Retention::default() }),
            ("time", Retention { time: Some(SHORT), ..Retention::default() }),
        ];
        broker.subscribe("lasting", "*", Start::New, Some(LONG)).await.unwrap();
        let queue = broker.open("sub:lasting").await.unwrap();
        broker.subscribe("temporary", "*", Start::New, Some(SHORT * 2)).await.unwrap();
        for (topic, keep) in limits {
            assert!(broker.create_topic(topic, keep).await.unwrap());
            publish(broker, topic, "1 2 3 4").await;
        }
        assert_eq!(state(broker.publish("size", &words("long"), &SendOptions::default()).await), "54000");
        sleep(SHORT * 3).await;
        assert_eq!(take(&queue, 100).await, "3 4 2 3 4");
        broker.maintain().await.unwrap();
        let counts = "SELECT (sum(messages), sum(subscriptions), (SELECT count(*) FROM mq.publication)) FROM mq.topics";
        assert_eq!(sql(broker, counts).await, "(5,3,5)");
        assert_eq!(state(broker.open("sub:temporary").await), "P0002");
        assert_eq!(state(broker.remove_topic("size", false).await), "55000");
        broker.remove_topic("size", true).await.unwrap();
        broker.unsubscribe("lasting").await.unwrap();
        assert_eq!(sql(broker, counts).await, "(2,0,2)");
        assert_eq!(sql(broker, "SELECT (topics, subscriptions) FROM mq.stream").await, "(2,0)");
    })
    .await;
}

#[tokio::test]
async fn a_group_gets_each_message_of_concurrent_publishers_once() {
    on_each_engine(async |broker| {
        let queue = subscribe(broker, "group", "t.*", Start::New).await;
        let seen = std::sync::Mutex::new(Vec::new());
        let members = join_all((0..3).map(async |_| {
            while seen.lock().unwrap().len() < 120 {
                let received = queue
                    .receive(3, Duration::from_millis(300), None)
                    .await
                    .unwrap();
                seen.lock()
                    .unwrap()
                    .extend(received.iter().map(|d| (d.topic.clone(), d.id)));
                ack(&queue, &received).await;
            }
        }));
        let publishers = join_all(["t.a", "t.b", "t.c"].map(async |topic| {
            for _ in 0..20 {
                broker
                    .publish(topic, &words("x y"), &keyed(topic))
                    .await
                    .unwrap();
            }
        }));
        tokio::join!(members, publishers);
        let mut seen = seen.into_inner().unwrap();
        seen.sort_by_key(|(topic, _)| topic.clone());
        assert!(seen.windows(2).all(|pair| pair[0] < pair[1]), "{seen:?}");
        assert_eq!(seen.len(), 120);
    })
    .await;
}

#[tokio::test]
async fn a_busy_key_does_not_hide_the_messages_behind_it() {
    on_each_engine(async |broker| {
        let queue = subscribe(broker, "s", "t", Start::New).await;
        broker
            .publish("t", &[&b"busy"[..]; 300], &keyed("k"))
            .await
            .unwrap();
        publish(broker, "t", "free").await;
        assert_eq!(state(broker.remove_queue("sub:s", false).await), "55000");
        assert_eq!(texts(&queue.receive(1, NOW, None).await.unwrap()), "busy");
        let next = "SELECT convert_from(payload, 'UTF8') FROM mq.receive('sub:s')";
        assert_eq!(sql(broker, next).await, "free");
    })
    .await;
}

#[tokio::test]
async fn a_receive_does_not_deadlock_with_a_transaction_that_publishes_twice() {
    for engine in engines() {
        let engine = engine.unwrap();
        let broker = Broker::new(engine.client().await.unwrap());
        ipc::install(broker.client()).await.unwrap();
        let queue = subscribe(&broker, "s", "w.*", Start::New).await;
        publish(&broker, "w.a", "1").await;
        publish(&broker, "w.b", "2").await;
        let connection = engine.connect().await.unwrap();
        let begin = "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT mq.publish('w.b', '3')";
        connection.batch_execute(begin).await.unwrap();
        let rest = async {
            sleep(SHORT * 4).await;
            connection
                .batch_execute("SELECT mq.publish('w.a', '4'); COMMIT")
                .await
                .unwrap();
        };
        let (first, ()) = tokio::join!(take(&queue, 9), rest);
        assert_eq!([first, take(&queue, 9).await].join(" ").trim(), "1 2 3 4");
        assert_eq!(broker.client().stats().retries, 0, "on {}", engine.name);
    }
}

#[tokio::test]
async fn a_request_gets_its_first_reply_or_times_out() {
    on_each_engine(async |broker| {
        let plain = SendOptions::default();
        assert_eq!(
            state(broker.request("ask", b"?", &plain, LONG).await),
            "P0002"
        );
        let queue = create(
            broker,
            "q",
            QueueSettings {
                shards: Some(2),
                ..QueueSettings::default()
            },
        )
        .await;
        let subscription = subscribe(broker, "s", "ask", Start::New).await;
        assert_eq!(queue.request(b"nobody", &plain, SHORT).await.unwrap(), None);
        let respond = async |queue: &Queue| {
            let request = queue.receive(1, LONG, None).await.unwrap().remove(0);
            let reply = Reply {
                payload: request.payload.to_ascii_uppercase(),
                error: None,
            };
            for is_first in [true, false] {
                assert_eq!(
                    broker
                        .reply(request.reply_to().unwrap(), &reply)
                        .await
                        .unwrap(),
                    is_first
                );
            }
        };
        let (one, two, ..) = tokio::join!(
            queue.request(b"one", &plain, LONG),
            broker.request("ask", b"two", &plain, LONG),
            respond(&queue),
            respond(&subscription)
        );
        assert_eq!(
            [one, two].map(|reply| reply.unwrap().unwrap().payload),
            [b"ONE", b"TWO"]
        );
    })
    .await;
}

//! Topics that spread over partitions.

use std::collections::BTreeSet;

use ipc::mq::{Retention, Start};

use super::*;

async fn subscribe(broker: &Broker, name: &str, pattern: &str, idle: Option<Duration>) -> Queue {
    assert!(
        broker
            .subscribe(name, pattern, Start::New, idle)
            .await
            .unwrap()
    );
    broker.open(&format!("sub:{name}")).await.unwrap()
}

async fn drain(queue: &Queue) -> Vec<Delivery> {
    let mut all = Vec::new();
    while !queue.is_empty().await.unwrap() {
        let received = queue.receive(100, LONG, None).await.unwrap();
        ack(queue, &received).await;
        all.extend(received);
    }
    all
}

#[tokio::test]
async fn each_key_keeps_its_order_and_only_the_topics_name_matches() {
    on_each_engine(async |broker| {
        let wildcard = subscribe(broker, "early", ">", None).await;
        let keep = Retention::default();
        assert!(broker.create_sharded_topic("t", 3, keep).await.unwrap());
        assert!(!broker.create_topic("t", keep).await.unwrap());
        assert_eq!(state(broker.create_sharded_topic("t", 2, keep).await), "55000");
        let late = subscribe(broker, "late", "*", None).await;
        let queue = subscribe(broker, "s", "t", None).await;
        let topic = broker.open_topic("t").await.unwrap();
        let keys = ["a", "b", "c", "d", "e", "f"];
        for key in keys {
            topic.publish(&words("1 2"), &keyed(key)).await.unwrap();
            broker.publish("t", &words("3"), &keyed(key)).await.unwrap();
        }
        let counts = "SELECT (messages, subscriptions, (SELECT count(*) FROM mq.publications),
                              (SELECT lag FROM mq.subscriptions WHERE subscription = 's')) FROM mq.topics";
        assert_eq!(sql(broker, counts).await, "(18,1,18,18)");
        let all = drain(&queue).await;
        for key in keys {
            let own = all.iter().filter(|d| d.key.as_deref() == Some(key));
            assert_eq!(texts(&own.cloned().collect::<Vec<_>>()), "1 2 3");
        }
        assert_eq!(all.iter().map(|d| d.id).collect::<BTreeSet<_>>().len(), 18);
        assert_eq!(sql(broker, "SELECT count(DISTINCT home) FROM mq.publication").await, "3");
        assert!(wildcard.is_empty().await.unwrap() && late.is_empty().await.unwrap());

        assert_eq!(state(broker.replay("s", Start::Offset(2)).await), "22023");
        broker.replay("s", Start::Offset(0)).await.unwrap();
        assert_eq!(drain(&queue).await.len(), 18);

        let once = SendOptions {
            dedup_keys: keys.map(String::from).into(),
            ..SendOptions::default()
        };
        for is_duplicate in [false, true] {
            let sent = topic.publish(&words("1 2 3 4 5 6"), &once).await.unwrap();
            assert!(sent.iter().all(|sent| sent.duplicate == is_duplicate));
        }
        assert_eq!(drain(&queue).await.len(), 6);
        broker.remove_topic("t", true).await.unwrap();
        assert_eq!(state(broker.create_sharded_topic("t", 4, keep).await), "55000");
        broker.unsubscribe("s").await.unwrap();
        let left = "SELECT count(*) FROM (SELECT home FROM mq.shard UNION ALL SELECT home FROM mq.topic
                                          UNION ALL SELECT home FROM mq.topic_cursor) h WHERE home <> 'sub'";
        assert_eq!(sql(broker, left).await, "0");
    })
    .await;
}

#[tokio::test]
async fn a_subscriber_waits_on_all_shards_and_retention_reaches_each() {
    on_each_engine(async |broker| {
        let keep = Retention {
            messages: Some(6),
            ..Retention::default()
        };
        broker.create_sharded_topic("t", 3, keep).await.unwrap();
        let queue = subscribe(broker, "s", "t", Some(Duration::from_secs(600))).await;
        let (topic, options) = (
            broker.open_topic("t").await.unwrap(),
            SendOptions::default(),
        );
        for _ in 0..3 {
            let publish = async {
                tokio::time::sleep(SHORT).await;
                topic.publish(&words("a b"), &options).await.unwrap();
            };
            let (received, ()) = tokio::join!(queue.receive(9, LONG, None), publish);
            assert_eq!(texts(received.as_ref().unwrap()), "a b");
            ack(&queue, &received.unwrap()).await;
        }
        for _ in 0..3 {
            topic.publish(&words("c"), &options).await.unwrap();
            let from_sql =
                "SELECT string_agg(mq.ack(receipt)::text, '') FROM mq.receive('sub:s', 9)";
            assert_eq!(sql(broker, from_sql).await, "true");
        }
        assert_eq!(sql(broker, "SELECT messages FROM mq.topics").await, "6");
        let age = "UPDATE mq.publication SET sent_at = now() - interval '8 days';
                   UPDATE mq.topic SET trim_at = now(); UPDATE mq.shard SET expires_at = now()";
        broker.client().script(age).await.unwrap();
        broker.maintain().await.unwrap();
        let left = "SELECT (SELECT count(*) FROM mq.publication) + (SELECT count(*) FROM mq.shard)";
        assert_eq!(sql(broker, left).await, "0");
    })
    .await;
}

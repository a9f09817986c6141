//! A durable group holds its messages back. Any other subscription counts those that it has missed.

use ipc::mq::{Retention, Start};

use super::*;

const MISSED: &str = "SELECT string_agg(missed::text, ' ' ORDER BY shard) FROM mq.topic_cursor
                      WHERE topic = 't'";

async fn publish(broker: &Broker, topic: &str, text: &str) {
    let (payloads, options) = (words(text), SendOptions::default());
    broker.publish(topic, &payloads, &options).await.unwrap();
}

#[tokio::test]
async fn a_subscription_counts_the_messages_that_it_has_missed() {
    on_each_engine(async |broker| {
        let keep_five = Retention {
            time: None,
            messages: Some(5),
            bytes: None,
        };
        broker.create_topic("t", keep_five).await.unwrap();
        let mut queues = Vec::new();
        for name in ["all", "none", "some"] {
            broker
                .subscribe(name, "t", Start::New, Some(Duration::from_secs(600)))
                .await
                .unwrap();
            queues.push(broker.open(&format!("sub:{name}")).await.unwrap());
        }
        // Another topic leaves gaps in the offsets.
        publish(broker, "t", "1 2 3").await;
        publish(broker, "other", "x y").await;
        publish(broker, "t", "4 5").await;
        assert_eq!(take(&queues[0], 10).await, "1 2 3 4 5");
        assert_eq!(take(&queues[2], 2).await, "1 2");
        publish(broker, "t", "6 7 8 9").await;
        assert_eq!(sql(broker, MISSED).await, "0 4 2");
        publish(broker, "t", "10").await;
        assert_eq!(sql(broker, MISSED).await, "0 5 3");
        assert_eq!(take(&queues[0], 10).await, "6 7 8 9 10");

        // A receive skips messages that are too old, before retention deletes them.
        let age = "UPDATE mq.publication SET sent_at = now() - interval '8 days';
                   UPDATE mq.topic SET trim_at = now()";
        broker.client().script(age).await.unwrap();
        assert_eq!(take(&queues[2], 10).await, "");
        assert_eq!(sql(broker, MISSED).await, "0 5 8");
        broker.maintain().await.unwrap();
        assert_eq!(sql(broker, MISSED).await, "0 10 8");
    })
    .await;
}

#[tokio::test]
async fn a_durable_group_holds_its_messages_back() {
    on_each_engine(async |broker| {
        let limits = [("count", Some(3), None), ("size", None, Some(3))];
        for (topic, messages, bytes) in limits {
            let keep = Retention {
                time: None,
                messages,
                bytes,
            };
            broker.create_topic(topic, keep).await.unwrap();
            broker
                .subscribe(topic, topic, Start::New, None)
                .await
                .unwrap();
            let queue = broker.open(&format!("sub:{topic}")).await.unwrap();
            publish(broker, topic, "1 2 3").await;
            assert_eq!(take(&queue, 1).await, "1");
            let refused = broker
                .publish(topic, &words("4 5"), &SendOptions::default())
                .await;
            assert_eq!(state(refused), "53400");
            publish(broker, topic, "4").await;
            let lower = Retention {
                messages: Some(1),
                ..keep
            };
            broker.create_topic(topic, lower).await.unwrap();
            assert_eq!(state(broker.unsubscribe(topic).await), "55000");
            assert_eq!(take(&queue, 9).await, "2 3 4");
            broker.unsubscribe(topic).await.unwrap();
        }

        broker
            .subscribe("slow", "t", Start::New, None)
            .await
            .unwrap();
        publish(broker, "t", "1 2").await;
        let age = "UPDATE mq.publication SET sent_at = now() - interval '8 days';
                   UPDATE mq.topic SET trim_at = now()";
        broker.client().script(age).await.unwrap();
        broker.maintain().await.unwrap();
        publish(broker, "t", "3").await;
        assert_eq!(sql(broker, "SELECT lag FROM mq.subscriptions").await, "3");
        broker.replay("slow", Start::Offset(0)).await.unwrap();
        broker
            .subscribe("late", "t", Start::Offset(0), None)
            .await
            .unwrap();
        for (name, expected) in [("sub:late", "3"), ("sub:slow", "1 2 3")] {
            assert_eq!(take(&broker.open(name).await.unwrap(), 9).await, expected);
        }
        broker
            .client()
            .script("UPDATE mq.topic SET trim_at = now()")
            .await
            .unwrap();
        broker.maintain().await.unwrap();
        assert_eq!(
            sql(broker, "SELECT count(*) FROM mq.publication").await,
            "1"
        );
        assert_eq!(sql(broker, MISSED).await, "0 0");
    })
    .await;
}

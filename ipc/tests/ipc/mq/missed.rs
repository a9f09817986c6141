//! A subscription counts each message that retention removes before it was read, exactly once.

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
            broker.subscribe(name, "t", Start::New, None).await.unwrap();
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
